"""Compares commands, messages, bytes, system calls and syncs, and checks that no answer precedes its sync.

No range depends on how fast the machine is. Figures per command or per second are multiplied back into totals.

Counts come from a run under tcpdump and strace. They cover commands, answers, messages and their bytes, wire bytes,
system calls, log writes and their bytes, and syncs. Each node reads its counters at the edges of the measured window,
and strace shows when. A range allows for the few packets and calls that may lie on either side of these readings.
A count is inconclusive if the top of its range is more than 1.5 times the bottom.

With synced logs, `early` counts the answers that were sent before a majority had the batch on disk. It must be 0.
"""

import math
from collections import defaultdict

from . import NEVER, SECOND, Failure, trace
from .capture import APPLIED, MIN_FOREIGN_KIND
from .edges import Edges, Event, Readings, Span, around, count, total
from .table import Range


def compare(table, point, cluster, datagrams, threads):
    """Compares a point with clients. `cluster` is None if its frames cannot be read."""
    if not point.answers:
        raise Failure(f'{table.section}: nothing was answered in the window; use a longer `duration`')
    result = point.result
    readings = Readings(point, threads)
    if cluster:
        add(table, 'commands', result['commands'], commands(point, cluster, readings))
        add(table, 'answers', point.answers, answers(cluster, readings))
        compare_messages(table, point, cluster, readings)
    if point.has_wire:
        witnessed = segment_bytes(cluster, readings) if cluster else datagram_bytes(datagrams, readings)
        add(table, 'wire bytes', result['cost']['wire_bytes_per_command'] * point.answers, witnessed.widened(UNSENT_SHARE))
    reported = result['cost']['syscalls_per_command'] * point.answers + result['polling']['syscalls']
    add(table, 'system calls', reported, system_calls(readings).widened(UNCOUNTED_CALLS_SHARE))
    # io_uring writes and syncs without system calls.
    if result['storage'] and point.axes['transport'] != 'uring':
        compare_logs(table, point, readings)
        if cluster and point.axes['durability'] == 'fsync':
            compare_early_answers(table, point, cluster, readings)


def compare_gossip(table, point, cluster):
    """Compares the bytes of all trials, which have no window."""
    if 'epidemic' not in point.result:
        return
    epidemic = point.result['epidemic']
    reported = point.result['real']['wire_bytes_per_node']['mean'] * epidemic['nodes'] * epidemic['trials']
    frames = [frame for stream in cluster.streams for frame in stream.frames] if cluster else []
    sent = sum(frame.size for frame in frames if frame.kind < MIN_FOREIGN_KIND)
    add(table, 'wire bytes', reported, Range(sent, sent).widened(UNSENT_SHARE))


def add(table, figure, reported, witnessed):
    table.add(figure, reported, witnessed, is_conclusive=0 < witnessed.most <= MAX_SPREAD * witnessed.least)


def commands(point, cluster, readings):
    """Returns the commands that were due in the window. Clients send them all, however late, and none after them."""
    result = point.result
    batches = cluster.batches()
    if point.axes['arrival'] == 'constant':
        # The first command is due one gap after the start.
        warming_up = max(0, math.ceil(point.warmup * result['offered_per_s'] / SECOND) - 1)
        sent = sum(batch.commands for batch in batches) - warming_up
        return Range(sent - 1, sent + 1 + result['errors'])
    ranges = []
    for client in cluster.clients:
        sends = cluster.sends_by_peer(client)
        own = [batch for batch in batches if batch.id.client == client]
        events = [Event(held(point, around(sends[batch.receiver], batch.sent, 1, 1)), batch.commands) for batch in own]
        ranges.append(count(events, Edges(readings.of_node(client).opening, Span(NEVER, NEVER))))
    least, most = total(ranges)
    # A Poisson loop that is behind sends commands of the warm-up within the window.
    rate = result['offered_per_s']
    behind = 2 * rate * result['send_lag_ns']['max'] / SECOND if rate else 0
    return Range(least - behind, most + result['errors'])


def answers(cluster, readings):
    """Returns the commands whose answers the clients saw in the window."""
    batches = cluster.batches()
    ranges = []
    for client in cluster.clients:
        sends = cluster.sends_by_peer(client).values()
        own = [batch for batch in batches if batch.id.client == client and batch.answered < NEVER]
        # An answer may just miss one turn, and the next turn sends before it reads the counters.
        events = [Event(min(around(moments, batch.answered, 0, 3) for moments in sends), batch.commands) for batch in own]
        ranges.append(count(events, readings.of_node(client)))
    return total(ranges)


def compare_messages(table, point, cluster, readings):
    """Compares what replicas sent to each other."""
    cost = point.result['cost']
    streams = [stream for stream in cluster.streams if not cluster.clients & {stream.sender, stream.receiver}]
    if not cost['messages_per_slot'] and not any(stream.frames for stream in streams):
        return
    messages = []
    sizes = []
    for stream in streams:
        moments = [packet.at for packet in stream.packets]
        frames = [frame for frame in stream.frames if frame.kind < MIN_FOREIGN_KIND]
        events = [Event(held(point, sending(moments, frame.began)), frame.size) for frame in frames]
        sizes.append(count(events, readings.of_node(stream.sender)))
        messages.append(count([Event(event.span, 1) for event in events], readings.of_node(stream.sender)))
    delivered = slots(point, cluster, readings)
    for figure, key, ranges in ('messages a slot', 'messages_per_slot', messages), ('their bytes a slot', 'bytes_per_slot', sizes):
        least, most = total(ranges).widened(UNSENT_SHARE)
        per_slot = Range(least / max(1, delivered.most), most / delivered.least if delivered.least else NEVER)
        add(table, figure, cost[key] or 0, per_slot)


def slots(point, cluster, readings):
    """Returns the slots of the replica that delivered most. Answers name the last slot that their sender has delivered."""
    answers_by_sender = defaultdict(list)
    last_slots = defaultdict(int)
    for stream in cluster.streams:
        moments = [packet.at for packet in stream.packets]
        for frame in stream.frames:
            if frame.kind == APPLIED:
                answers_by_sender[stream.sender].append((frame, held(point, sending(moments, frame.began))))
    leading = []
    every = []
    for sender, frames in answers_by_sender.items():
        own = []
        for frame, span in sorted(frames, key=lambda pair: pair[0].began):
            own.append(Event(span, max(0, frame.words[2] - last_slots[frame.group])))
            last_slots[frame.group] += own[-1].amount
        leading.append(count(own, readings.of_node(sender)))
        every += own
    # A follower that is behind when the window opens delivers earlier slots in it.
    replicas = {stream.sender for stream in cluster.streams} - cluster.clients
    behind = min(around(cluster.sends(node), readings.of_node(node).opening.earliest, 3, 0).earliest for node in replicas)
    return Range(total(leading).least, count(every, Edges(Span(behind, behind), readings.of_all.closing)).most)


def segment_bytes(cluster, readings):
    return total(sent_bytes(stream.packets, readings.of_node(stream.sender)) for stream in cluster.streams)


def datagram_bytes(datagrams, readings):
    began = min(thread.calls[0].began for thread in readings.threads if readings.of_thread(thread))
    ended = max(thread.calls[-1].ended for thread in readings.threads if readings.of_thread(thread))
    flows = ([packet for packet in packets if began <= packet.at <= ended] for packets in datagrams.values())
    return total(sent_bytes(packets, readings.of_all) for packets in flows)


def sent_bytes(packets, edges):
    moments = [packet.at for packet in packets]
    return count([Event(sending(moments, packet.at), packet.size) for packet in packets], edges)


def sending(moments, at):
    """Returns when a packet was counted: when it was queued, or when the kernel reported it sent."""
    return around(moments, at, MAX_QUEUED_PACKETS, MAX_QUEUED_PACKETS)


def held(point, span):
    """Extends a span by the time that an emulated link may have held a frame before it reached the wire."""
    if point.axes['emulation'] == 'none':
        return span
    return Span(span.earliest - point.result['service_ns']['max'], span.latest)


def system_calls(readings):
    """Returns the calls of the nodes' threads, and of the threads that write their logs."""
    mutexes = trace.mutexes_of(readings.threads)
    ranges = []
    for thread in readings.threads:
        is_writer = thread.name == 'storage'
        if edges := edges_of_writer(thread, readings) if is_writer else readings.of_thread(thread):
            # A writer reads its CPU time after each write, and counts that.
            calls = [(call, span) for call, span in calling(thread) if is_writer or not call.is_metering]
            ranges.append(count([Event(span, 1) for call, span in calls if not call.is_incidental(mutexes)], edges))
    return total(ranges)


def compare_logs(table, point, readings):
    writes = []
    syncs = []
    sizes = []
    for thread in readings.threads:
        edges = edges_of_writer(thread, readings)
        calls = [(call, span) for call, span in calling(thread) if call.name in LOG_CALLS and call.log_file()]
        writes.append(count([Event(span, 1) for call, span in calls if call.name == 'pwritev2'], edges))
        sizes.append(count([Event(span, call.result) for call, span in calls], edges))
        # The syncs of segments that are being prepared are not reported.
        if thread.name == 'storage':
            syncs.append(count([Event(span, 1) for call, span in calls if call.is_sync], edges))
    storage = point.result['storage']
    add(table, 'log writes', round(storage['writes_per_s'] * point.window / SECOND), total(writes))
    add(table, 'log bytes', round(storage['written_bytes_per_s'] * point.window / SECOND), total(sizes))
    if point.axes['durability'] == 'fsync':
        add(table, 'syncs', round(storage['syncs_per_s'] * point.window / SECOND), total(syncs))


def edges_of_writer(thread, readings):
    """Returns the edges of the replica whose log a thread writes."""
    files = (call.log_file() for call in thread.calls if call.name in LOG_CALLS)
    file = next(filter(None, files), None)
    return readings.of_node(file.replica) if file else readings.of_all


def calling(thread):
    """Yields each call with the span in which it was counted: after the call before it, and before the next."""
    calls = thread.calls
    for index, call in enumerate(calls):
        earliest = calls[index - 1].ended if index else -NEVER
        yield call, Span(earliest, calls[index + 1].began if index + 1 < len(calls) else NEVER)


def compare_early_answers(table, point, cluster, readings):
    """Counts the batches that were answered before a majority had synced them, in the whole run."""
    majority = (point.axes['replicas'] - point.axes.get('observers', 0)) // 2 + 1
    durable = trace.durable_moments(readings.threads, cluster.clients)
    answered = [batch for batch in cluster.batches() if batch.is_logged and batch.answered < NEVER]
    early = sum(sum(at < batch.answered for at in durable[batch.id].values()) < majority for batch in answered)
    table.add(f'early, of {len(answered)} answers', 0, Range(early, early), is_conclusive=bool(answered))


LOG_CALLS = ('pwritev2', 'pwrite64', 'write', 'writev', 'fdatasync')
# The packets of one stream between counting a frame and sending it: those of the turn that ends, and of the next.
MAX_QUEUED_PACKETS = 2
# Frames that were counted and still queued when their node ended.
UNSENT_SHARE = 0.002
# Calls that a signal interrupted, and calls that a library made or saved without the node's knowledge.
UNCOUNTED_CALLS_SHARE = 0.01
# A count is inconclusive if the most that it can be is more than this multiple of the least.
MAX_SPREAD = 1.5
