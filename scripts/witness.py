#!/usr/bin/env python3
"""Runs points under tcpdump, strace and /proc, and holds what quorumbench reports against what these saw.

  witness.py PROGRAM                                raft over each transport, with synced logs, as processes; and gossip
  witness.py PROGRAM CONFIG [--set KEY=VALUE]...    points of your own

Each experiment runs twice: under tcpdump and /proc for times, rates, bytes and CPU time, and under tcpdump and strace, which
slows it, for system calls and syncs. A stall at the edge of a window puts a figure off once, and a wrong report does so each
time: an experiment with a figure that is off is repeated. The exit code is 1 if a figure stays off, and 2 if nothing could be
measured.

scripts/witness.sh calls this as root in a network namespace of its own. docs/witness.md explains the figures.
"""
import json, math, os, re, struct, subprocess, sys, tempfile, threading, time
from bisect import bisect_left, bisect_right
from collections import defaultdict
from contextlib import contextmanager, suppress
from glob import glob
from pathlib import Path

RAFT = '''
name = "witness"
[cluster]
protocol = "raft"
election_timeout = "2s"
[load]
arrival = "constant"
rate = 1_000
[run]
warmup = "200ms"
duration = "1s"
'''
GOSSIP = '''
name = "witness-gossip"
[cluster]
protocol = "gossip"
transport = "tokio-tcp"
nodes = 200
[gossip]
style = "rumor"
interval = "50ms"
trials = 2
'''
# Small segments, so that many are prepared in the window.
SYNCED = ['transport=tokio-tcp', 'storage.durability=fsync', 'storage.segment=64KiB']
ONE_BY_ONE = ['transport=uring', 'arrival=closed', 'outstanding=1']
CASES = [
    ('raft over uring', RAFT, ['transport=uring']),
    ('raft over tokio-tcp', RAFT, ['transport=tokio-tcp']),
    ('raft over quic', RAFT, ['transport=quic']),
    ('raft over tokio-tcp, logs synced', RAFT, SYNCED),
    ('raft over uring, a process each, one command at a time', RAFT, [*ONE_BY_ONE, 'placement=processes']),
    # With fewer than four cores, these nodes share threads.
    ('raft over uring, one command at a time', RAFT, ONE_BY_ONE),
    ('gossip over tokio-tcp', GOSSIP, []),
]

# The wire format: protocols/src/wire.rs, transports/src/hello.rs, engine/src/load/request.rs and engine/src/load/batch.rs.
HEAD_BYTES, FIRST_FOREIGN_KIND, HELLO = 64, 0x80, 0xFF
SUBMIT, APPLIED, READ, SERVED = 0x80, 0x81, 0x84, 0x85
CLIENT = 1

MAX_TRIES = 3
RANK_DOUBT = 0.5  # In percentiles.
CLOCK_DOUBT_US = 20  # Between a client's look at the clock and its frame on the wire.


# --- What tcpdump saw -------------------------------------------------------------------------------------------------------

class Capture:
    """tcpdump on the loopback, from entering to leaving."""

    def __init__(self, path):
        self.path = path

    def __enter__(self):
        # Stays root; otherwise tcpdump drops the right to write its file.
        command = ['tcpdump', '-i', 'lo', '-Z', 'root', '--time-stamp-precision=nano', '-B', '65536', '-s', '0']
        self.tcpdump = subprocess.Popen([*command, '-w', self.path, 'tcp or udp'], stderr=subprocess.PIPE, text=True)
        first = self.tcpdump.stderr.readline()
        if 'listening on' not in first:
            raise Failure(f'tcpdump: {first.strip()}')
        return self

    def __exit__(self, *_):
        time.sleep(1.5)  # It hands buffers over up to a second late, and drops what it still has when it ends.
        self.tcpdump.terminate()
        said = self.tcpdump.communicate()[1]
        if '\n0 packets dropped by kernel' not in said:
            raise Failure(f'the capture is not whole, use a lower rate: {said.strip()}')


class Stream:
    """One direction of a TCP connection: its bytes in order, and when each was there."""

    def __init__(self, first):
        self.next, self.bytes, self.ends, self.times, self.early, self.back = first, bytearray(), [], [], {}, None

    def feed(self, at, sequence, payload):
        ahead = (sequence - self.next) & 0xFFFFFFFF
        if 0 < ahead < 1 << 31:
            self.early[sequence] = (at, payload)
            return
        payload = payload[-ahead & 0xFFFFFFFF:]  # Retransmitted bytes count once.
        if payload:
            self.bytes += payload
            self.ends.append(len(self.bytes))
            self.times.append(at)
            self.next = (self.next + len(payload)) & 0xFFFFFFFF
        if self.next in self.early:
            later, more = self.early.pop(self.next)
            self.feed(max(at, later), self.next, more)

    def hello(self):
        """(node, run, role), if a quorumbench node sends here."""
        if len(self.bytes) >= HEAD_BYTES and self.bytes[4] == HELLO:
            _, _, run, role = struct.unpack_from('<4Q', self.bytes, 16)
            return struct.unpack_from('<I', self.bytes, 8)[0], run, role

    def frames(self):
        data, at = bytes(self.bytes), HEAD_BYTES
        (sender, _, _), (receiver, _, _) = self.hello(), self.back.hello() or (None, None, None)
        while at + HEAD_BYTES <= len(data):
            body, kind, _, group = struct.unpack_from('<IBBH', data, at)
            end = at + HEAD_BYTES + body
            if end > len(data):
                return
            yield Frame(sender, receiver, kind, group, struct.unpack_from('<6Q', data, at + 16),
                        data[at + HEAD_BYTES:min(end, at + HEAD_BYTES + 24)], end - at,
                        self.times[bisect_right(self.ends, at)], self.times[bisect_left(self.ends, end)])
            at = end


class Frame:
    __slots__ = 'sender', 'receiver', 'kind', 'group', 'words', 'body', 'bytes', 'begun', 'ended'

    def __init__(self, *values):
        for name, value in zip(self.__slots__, values):
            setattr(self, name, value)


class Cluster:
    """All that nodes of one run said to each other over TCP."""

    def __init__(self):
        self.frames, self.clients = [], set()

    def span(self):
        """When its first and its last frame were on the wire."""
        times = [frame.begun for frame in self.frames]
        return min(times, default=NEVER), max(times, default=NEVER)

    def batches(self):
        """Each batch of commands, when it was first asked for and when answered: (client, group, sequence) -> Batch."""
        batches = {}
        for frame in sorted(self.frames, key=lambda frame: frame.begun):
            if frame.kind in (SUBMIT, READ) and len(frame.body) >= 16:
                client, commands, sequence = struct.unpack_from('<IIQ', frame.body)
                if commands:
                    batches.setdefault((client, frame.group, sequence), Batch(commands, frame.begun))
            elif frame.kind in (APPLIED, SERVED):
                first, many = frame.words[0], frame.words[1] if frame.kind == APPLIED else 1
                for sequence in range(first, first + many):
                    batch = batches.get((frame.receiver, frame.group, sequence))
                    if batch and batch.answered == NEVER:
                        batch.answered = frame.ended
        return batches


class Batch:
    def __init__(self, commands, sent):
        self.commands, self.sent, self.answered = commands, sent, NEVER


NEVER = float('inf')


def read_capture(path):
    """The clusters that spoke over TCP, in order, and (time, bytes) of what each segment and datagram carried."""
    data, open_streams, streams, carried, at = Path(path).read_bytes(), {}, [], [], 24
    while at + 16 <= len(data):
        seconds, nanoseconds, kept, _ = struct.unpack_from('<4I', data, at)
        frame, at = at + 16, at + 16 + kept
        if at > len(data) or data[frame + 12:frame + 14] != b'\x08\x00':
            continue
        when, packet = seconds + nanoseconds / 1e9, frame + 14
        inner = packet + (data[packet] & 15) * 4
        end = packet + struct.unpack_from('>H', data, packet + 2)[0] or at
        if data[packet + 9] == 17:
            carried.append((when, struct.unpack_from('>H', data, inner + 4)[0] - 8))
            continue
        source, target, sequence = struct.unpack_from('>HHI', data, inner)
        payload = data[inner + (data[inner + 12] >> 4) * 4:end]
        if data[inner + 13] & 2:
            stream = open_streams[source, target] = Stream((sequence + 1) & 0xFFFFFFFF)
            streams.append(stream)
            if data[inner + 13] & 16:
                stream.back, open_streams[target, source].back = open_streams[target, source], stream
        elif payload and (source, target) in open_streams:
            open_streams[source, target].feed(when, sequence, payload)
            carried.append((when, len(payload)))
    clusters = defaultdict(Cluster)
    for stream in streams:
        if stream.back and stream.hello():
            node, run, role = stream.hello()
            clusters[run].frames += stream.frames()
            clusters[run].clients |= {node} if role == CLIENT else set()
    return list(clusters.values()), carried


# --- What /proc saw ---------------------------------------------------------------------------------------------------------

class Processes:
    """CPU time of a program's threads and of its children's, and the cores' steal time, every few milliseconds."""

    def __init__(self, root):
        self.root, self.samples, self.over = root, [], threading.Event()
        self.thread = threading.Thread(target=self.watch)
        self.thread.start()

    def watch(self):
        spent = {}  # CPU time by task, including tasks that have ended.
        while not self.over.wait(0.01):
            processes = [self.root]
            for process in processes:
                for task in map(Path, glob(f'/proc/{process}/task/*')):  # Empty if the process has just ended.
                    try:
                        name = (task / 'comm').read_text().split()[0]
                        running, waiting, _ = map(int, (task / 'schedstat').read_text().split())
                        processes += map(int, (task / 'children').read_text().split())
                        spent[task] = name, running, waiting
                    except (OSError, ValueError, IndexError):
                        continue  # It has just ended.
            sums = defaultdict(int, steal=steal_ns())
            for name, running, waiting in spent.values():
                sums['all'] += running
                sums[name] += running
                sums[name, 'waiting'] += waiting
            self.samples.append((time.time(), sums))

    def end(self):
        self.over.set()
        self.thread.join()

    def used(self, what, begin, close):
        """Nanoseconds from `begin` to `close`, and how far off that may be: what was spent between the samples around each."""
        def at(moment):
            after = min(max(bisect_left(self.samples, moment, key=lambda sample: sample[0]), 1), len(self.samples) - 1)
            (early, before), (late, behind) = self.samples[after - 1:after + 1]
            between = behind[what] - before[what]
            return before[what] + between * (moment - early) / (late - early), between
        (first, doubt), (last, more) = at(begin), at(close)
        return last - first, doubt + more


def steal_ns():
    """Returns the time that the host of this virtual machine took from a core, as the mean over the usable ones (proc(5))."""
    cores = re.findall(r'^cpu(\d+)(?: \d+){7} (\d+)', Path('/proc/stat').read_text(), re.M)
    usable = os.sched_getaffinity(0)
    return sum(int(ticks) for core, ticks in cores if int(core) in usable) * 1e9 / os.sysconf('SC_CLK_TCK') / len(usable)


# --- What strace saw --------------------------------------------------------------------------------------------------------

class Call:
    __slots__ = 'thread', 'name', 'text', 'begun', 'ended', 'result'

    def is_metering(self):
        """Returns whether a thread reads its own CPU time or its wait for a core, to report it."""
        return self.name == 'clock_gettime' or SCHEDSTAT in self.text


SCHEDSTAT = ''.join(f'\\x{byte:02x}' for byte in b'/schedstat')


def unhex(text):
    return bytes.fromhex(text.replace('\\x', ''))


def read_trace(path):
    """The calls, in the order in which they ended."""
    line = re.compile(r'(\d+)<([^>]*)>\s+(\d+\.\d+) (.*)')
    over, open_calls = re.compile(r'\) += (-?\d+).*<(\d+\.\d+)>$'), {}
    for text in open(path, errors='replace'):
        if not (match := line.match(text)):
            continue
        task, name, when, said = match[1], match[2], float(match[3]), match[4]
        if said.startswith('<... '):
            call = open_calls.pop(task, None)
        elif match := re.match(r'(\w+)\(', said):
            call = Call()
            call.thread, call.name, call.text, call.begun = unhex(name).decode(errors='replace'), match[1], said, when
            if said.endswith('<unfinished ...>'):
                open_calls[task] = call
                continue
        else:
            continue
        if call and (match := over.search(said)):
            call.result = int(match[1])
            call.ended = when if said.startswith('<... ') else when + float(match[2])
            yield call


class Logs:
    """What was written to logs, and when which batch was durable in how many."""

    def __init__(self, calls, clients):
        self.writes, self.syncs, self.written = [], [], []  # Each: when it ended, and how much.
        self.durable, in_file = defaultdict(dict), defaultdict(list)
        for call in calls:
            match = re.match(r'\w+\(\d+<([^>]*)>', call.text)
            file = Path(unhex(match[1]).decode(errors='replace')) if match and '\\x' in match[1] else None
            if not file or not file.parent.name.startswith('replica-') or call.result < 0:
                continue
            if call.name in ('pwritev2', 'pwrite64', 'write', 'writev'):
                self.written.append((call.ended, call.result))
            if call.name == 'pwritev2':
                self.writes.append((call.ended, 1))
                batches = batches_in(b''.join(map(unhex, re.findall(r'"([^"]*)"', call.text))), clients)
                in_file[file] += batches
            if call.name == 'fdatasync' or 'DSYNC' in call.text:
                self.syncs.append((call.ended, 1))
                # One thread writes a log, so that all it wrote before was in the file when the sync began.
                for batch in in_file.pop(file, []):
                    self.durable[batch].setdefault(file.parent, call.ended)


def batches_in(data, clients):
    """(client, group, sequence) of each batch of commands in what was written to a log."""
    for client in clients:
        for match in re.finditer(re.escape(struct.pack('<I', client)), data):
            at = match.start()
            if HEAD_BYTES <= at <= len(data) - 24:
                length, kind, _, group = struct.unpack_from('<IBBH', data, at - HEAD_BYTES)
                _, commands, sequence = struct.unpack_from('<IIQ', data, at)
                if kind < FIRST_FOREIGN_KIND and 0 < commands and 24 + 4 * commands <= length and sequence < 1 << 40:
                    yield client, group, sequence


# --- Both, side by side -----------------------------------------------------------------------------------------------------

class Failure(Exception):
    """Nothing could be measured."""


class Table:
    """Figures as reported and as witnessed, and which are further apart than allowed."""

    def __init__(self):
        self.off = set()

    def point(self, case, title):
        self.case, self.title, self.blur = case, title, 0.0
        print(f'\n{title}\n  {"figure":32}{"reported":>14}{"witnessed":>14}{"difference":>12}{"allowed":>12}')

    def row(self, figure, reported, seen, share, least=0.0):
        """Allows `share` of what was seen, and what may lie on the other side of the window's edges, or `least` if that is more."""
        allowed = max(abs(seen) * (share + self.blur), least)
        off = abs(reported - seen) > allowed
        if off:
            self.off.add((self.case, f'{self.title}: {figure}'))
        numbers = f'{reported:14,.2f}{seen:14,.2f}{reported - seen:+12,.2f}{allowed:12,.2f}'
        print(f'  {figure:32}{numbers}{"  OFF" if off else ""}', flush=True)


class Point:
    """A point of a run, and its window on the wall clock."""

    def __init__(self, result, begin):
        self.result, self.begin = result, begin
        self.seconds = result.get('window_ns', 0) / 1e9
        self.close = begin + self.seconds
        self.blur = 0.0

    def commands(self, batches, clients):
        """(intended, sent, answered) of each command. Sets the window's end by the last: clients send until then."""
        ordered = sorted(batches.values(), key=lambda batch: batch.sent)
        commands = [(batch.sent, batch.sent, batch.answered) for batch in ordered for _ in range(batch.commands)]
        noticed, self.close = self.close, ordered[-1].sent
        if self.has_schedule(clients):
            # A constant schedule: no command leaves before it is due.
            gap = 1 / self.result['offered_per_s']
            start = min(sent - count * gap for count, (_, sent, _) in enumerate(commands))
            commands = [(start + count * gap, sent, answered) for count, (_, sent, answered) in enumerate(commands)]
            self.close = commands[-1][0] + gap / 2
        self.begin = self.close - self.seconds
        # The run noticed its end so much later: on a busy machine, as late as threads read their counters.
        self.blur = 2 * abs(noticed - self.close) / self.seconds
        return commands

    def has_schedule(self, clients):
        return self.result['axes']['arrival'] == 'constant' and len(clients) == 1

    def contains(self, moment):
        return self.begin <= moment < self.close

    def inside(self, events):
        return sum(count for at, count in events if self.contains(at))


def read_points(folder):
    """The points of a run's folder that were measured in real time."""
    log = (folder / 'latency.hlog').read_text()
    base = float(re.search(r'BaseTime: ([\d.]+)', log)[1])
    seconds = iter(re.findall(r'^Tag=[^,]*,([\d.]+)', log, re.M))
    for line in (folder / 'points.jsonl').read_text().splitlines():
        result, begin = json.loads(line), 0.0
        if 'window_ns' in result:
            begin = base + float(next(seconds))
            for _ in range(1, -(-result['window_ns'] // 10**9)):
                next(seconds)
        if result['world'] == 'real':
            yield Point(result, begin)


def compare_load(table, point, cluster, carried, processes):
    """Times, rates, bytes and CPU time of a run that only tcpdump watched."""
    result, cost, done = point.result, point.result['cost'], point.result['completed_per_s'] * point.seconds
    if cluster:
        commands = point.commands(cluster.batches(), cluster.clients)
        done = sum(point.contains(answered) for _, _, answered in commands)
        commands = [command for command in commands if command[0] >= point.begin]
        table.blur = point.blur
        # Without a schedule the window's end is only known as exactly as requests follow each other.
        exactly = (0.002, 2) if point.has_schedule(cluster.clients) else (0.01, 5)
        table.row('commands', result['commands'], len(commands), *exactly)
        table.row('answers a second', result['completed_per_s'], done / point.seconds, 0.01, 2)
        if result['axes']['emulation'] == 'none':  # Frames of emulated links wait before they are on the wire.
            compare_times(table, point, cluster, commands, processes)
        compare_messages(table, point, cluster)
    if result['axes']['transport'] != 'mem' and result['axes']['emulation'] != 'packets':
        table.row('wire bytes a command', cost['wire_bytes_per_command'], point.inside(carried) / done, 0.02)
    polling = result['polling']
    replicas_ns, clients_ns = polling['replica_cpu_ns'], polling['client_cpu_ns']
    for figure, cpu_ns, polled_ns, threads in (
            ('CPU a command, us', cost['cpu_ns_per_command'], replicas_ns + clients_ns, ['all']),
            ('of replicas, us', cost['replica_cpu_ns_per_command'], replicas_ns, ['replica', 'storage']),
            ('of clients, us', cost['client_cpu_ns_per_command'], clients_ns, ['client'])):
        if threads != ['all'] and 'threads' in result.get('chosen', {}):
            continue  # The kernel does not know how nodes divide a thread.
        used, doubt = map(sum, zip(*(processes.used(name, point.begin, point.close) for name in threads)))
        table.row(figure, (cpu_ns + polled_ns / done) / 1e3, used / done / 1e3, 0.03, (0.03 * used + doubt) / done / 1e3)


def compare_times(table, point, cluster, commands, processes):
    """Service and response times. A client sees an answer once it has a core, which the wire does not show."""
    result = point.result
    if result['axes'].get('outstanding') == 1 and len(cluster.clients) == 1:
        # A closed loop sends the next command as soon as it sees an answer, so the wire shows that moment too.
        sent = [sent for _, sent, _ in commands]
        times = [after - before for before, after in zip(sent, sent[1:])]
        for share in 50, 90:
            compare_percentile(table, result, 'service', share, times, CLOCK_DOUBT_US)
        return
    waited, doubt = processes.used(('client', 'waiting'), point.begin, point.close)
    stolen, _ = processes.used('steal', point.begin, point.close)
    if len(cluster.clients) == 1 and result.get('client_core_wait') is not None and 'threads' not in result.get('chosen', {}):
        polled = result['polling']['client_core_wait_ns'] / point.seconds / 1e9
        reported = (result['client_core_wait'] + polled) * 100
        table.row('client without a core, %', reported, waited / point.seconds / 1e7, 0.05, 0.5 + doubt / point.seconds / 1e7)
    # The kernel knows how long its threads waited for a core: to send, and to see the answer. Most commands of a batch
    # have the longest waits, so that the mean over waits is less than that over commands.
    sends = sorted({sent for _, sent, _ in commands})
    waited_us, stolen_us = (3 * ns / 1e3 / len(sends) for ns in (waited, stolen))
    spans = {'service': [(sent, answer) for _, sent, answer in commands if answer < NEVER]}
    if point.has_schedule(cluster.clients):
        spans['response'] = [(intended, answer) for intended, _, answer in commands if answer < NEVER]
    sends.append(NEVER)
    for name, pairs in spans.items():
        times = [answer - start for start, answer in pairs]
        # Stolen time may have hit any thread. It counts only as long as the client sent nothing after the answer.
        until_send = [sends[bisect_right(sends, answer)] - start for start, answer in pairs]
        silent_us = percentile_us(until_send, 50) - percentile_us(times, 50)
        compare_percentile(table, result, name, 50, times, 100 + max(waited_us, min(waited_us + stolen_us, silent_us)))


def compare_percentile(table, result, name, share, times, late_us):
    """A percentile of `times` on the wire. A late client explains a longer time in the result, and never a shorter one."""
    reported = result[f'{name}_ns'][f'p{share}'] / 1e3
    # Commands at the window's edges shift the ranks, which matters where the times lie far apart.
    below, exact, above = (percentile_us(times, share + shift) for shift in (-RANK_DOUBT, 0, RANK_DOUBT))
    allowed = above - exact + late_us if reported > exact else exact - below + CLOCK_DOUBT_US
    table.row(f'p{share} {name} time, us', reported, exact, 0.03, allowed)


def percentile_us(seconds, share):
    return sorted(seconds)[math.ceil(share * len(seconds) / 100) - 1] * 1e6


def compare_messages(table, point, cluster):
    """What replicas said to each other, over the slots of the replica that answered."""
    cost, delivered = point.result['cost'], defaultdict(list)
    inside = [frame for frame in cluster.frames if point.begin <= frame.begun < point.close]
    for frame in inside:
        if frame.kind == APPLIED:
            delivered[frame.group].append(frame.words[2])
    slots = sum(max(slots) - min(slots) for slots in delivered.values())
    if slots and cost['messages_per_slot']:
        own = [frame.bytes for frame in inside if frame.kind < FIRST_FOREIGN_KIND and frame.receiver not in cluster.clients]
        table.row('messages a slot', cost['messages_per_slot'], len(own) / slots, 0.02)
        table.row('their bytes a slot', cost['bytes_per_slot'], sum(own) / slots, 0.02)


def compare_calls(table, point, cluster, calls):
    """System calls and syncs of a run that strace watched."""
    result, done = point.result, point.result['completed_per_s'] * point.seconds
    batches, clients = (cluster.batches(), cluster.clients) if cluster else ({}, set())
    if batches:
        point.commands(batches, clients)
        table.blur = point.blur
    own = [(call.begun, 1) for call in calls if call.thread.startswith(('replica', 'client')) and not call.is_metering()
           or call.thread == 'storage']
    reported = result['cost']['syscalls_per_command'] + result['polling']['syscalls'] / done
    table.row('system calls a command', reported, point.inside(own) / done, 0.03)
    first, last = cluster.span() if cluster else (point.begin, point.close)
    logs = Logs((call for call in calls if first <= call.ended <= last), clients)
    if result['storage'] and logs.writes:
        storage = result['storage']
        table.row('log writes a second', storage['writes_per_s'], point.inside(logs.writes) / point.seconds, 0.01, 4)
        table.row('syncs a second', storage['syncs_per_s'], point.inside(logs.syncs) / point.seconds, 0.01, 4)
        table.row('KiB written a second', storage['written_bytes_per_s'] / 1024, point.inside(logs.written) / 1024 / point.seconds, 0.03)
    if logs.durable:
        majority = result['axes']['replicas'] // 2 + 1
        answered = {name: batch.answered for name, batch in batches.items() if batch.answered < NEVER}
        early = [name for name, at in answered.items() if sum(end < at for end in logs.durable[name].values()) < majority]
        table.row(f'early, of {len(answered)} answers', 0, len(early), 0)
        if early:  # No stall explains that, so nothing is repeated.
            sys.exit(f'off: {table.title}: answers were sent before their batches were durable')


def compare_gossip(table, point, cluster):
    """What nodes sent, whoever they live with."""
    result = point.result
    nodes = result['epidemic']['nodes'] * result['epidemic']['trials']
    own = [frame.bytes for frame in cluster.frames if frame.kind < FIRST_FOREIGN_KIND]
    table.row('wire bytes a node', result['real']['wire_bytes_per_node']['mean'], sum(own) / nodes, 0.001)


# --- Running ----------------------------------------------------------------------------------------------------------------

class Run:
    """One run of the program, and what was seen of it."""

    def __init__(self, program, config, settings, folder, traced):
        folder.mkdir()
        (folder / 'config.toml').write_text(config)
        command = [program, 'run', folder / 'config.toml', '--quiet', '--out', folder / 'out']
        command += [part for setting in settings for part in ('--set', setting)]
        self.trace = folder / 'trace' if traced else None
        if traced:
            command = ['strace', '-f', '-ttt', '-T', '-Y', '-y', '-xx', '-s', '65536', '-o', self.trace, *command]
        process = subprocess.Popen(command, stdout=subprocess.DEVNULL, stderr=subprocess.PIPE, text=True)
        self.processes = None if traced else Processes(process.pid)
        said = process.communicate()[1]
        if self.processes:
            self.processes.end()
        if process.returncode:
            raise Failure(f'{" ".join(map(str, command))} ended with exit code {process.returncode}:\n{said}')
        self.points = list(read_points(next((folder / 'out').iterdir())))


@contextmanager
def first_in_line():
    """Has cores before other sessions of this machine, where it may, or a client would often be late to see an answer."""
    group = Path('/proc/self/autogroup')  # Absent or empty where sessions have no groups: then the process's own is enough.
    named = re.search(r'nice (-?\d+)', group.read_text()) if group.exists() else None
    try:
        os.nice(-20)
        if named:
            group.write_text('-20')
    except PermissionError:
        print('witness: may not go first: on a busy machine, figures may be off', file=sys.stderr)
    try:
        yield
    finally:
        if named:
            with suppress(PermissionError):
                group.write_text(named[1])


def main(program, *arguments):
    cases = CASES
    if arguments:
        config, settings = Path(arguments[0]), [each for each in arguments[1:] if each != '--set']
        cases = [(config.stem, config.read_text(), settings)]
    off = witness(program, cases)
    for _ in range(1, MAX_TRIES):
        if off:
            print('\nRepeating the experiments with a figure that is off.')
            titles = {title for title, _ in off}
            off &= witness(program, [case for case in cases if case[0] in titles])
    for _, figure in sorted(off):
        print(f'off: {figure}', file=sys.stderr)
    return 1 if off else 0


def witness(program, cases):
    """Runs each case once, prints its table, and returns (its title, figure) for each figure that is off."""
    with tempfile.TemporaryDirectory(prefix='witness-') as folder:
        folder, runs = Path(folder), []
        with first_in_line(), Capture(folder / 'capture'):
            for number, (title, config, settings) in enumerate(cases):
                run = Run(program, config, settings, folder / f'{number}', traced=False)
                runs.append((title, run))
                if any('cost' in point.result for point in run.points):
                    runs.append((title, Run(program, config, settings, folder / f'{number}-traced', traced=True)))
        if not any(run.points for _, run in runs):
            raise Failure('none of these points is measured in real time')
        clusters, carried = read_capture(folder / 'capture')
        return report(runs, clusters, carried)


def report(runs, clusters, carried):
    table, gossiping = Table(), iter([cluster for cluster in clusters if not cluster.clients])
    for title, run in runs:
        calls = list(read_trace(run.trace)) if run.trace else []
        for number, point in enumerate(run.points, 1):
            if 'epidemic' in point.result and point.result['axes']['transport'] in ('mem', 'quic'):
                continue  # Nothing of it can be read on the wire.
            which = f', point {number}' if len(run.points) > 1 else ''
            table.point(title, title + which + (', under strace' if run.trace else ''))
            if 'epidemic' in point.result:
                compare_gossip(table, point, next(gossiping))
                continue
            if not point.result['completed_per_s']:
                raise Failure(f'{table.title}: nothing was answered')
            middle = (point.begin + point.close) / 2
            cluster = next((each for each in clusters if each.clients and each.span()[0] <= middle <= each.span()[1]), None)
            if run.trace:
                compare_calls(table, point, cluster, calls)
            else:
                compare_load(table, point, cluster, carried, run.processes)
    return table.off


if __name__ == '__main__':
    if len(sys.argv) < 2 or sys.argv[1] in ('-h', '--help'):
        sys.exit(__doc__)
    try:
        sys.exit(main(*sys.argv[1:]))
    except Failure as failure:
        print(f'witness: {failure}', file=sys.stderr)
        sys.exit(2)
