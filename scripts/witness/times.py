"""Compares response and service times, throughput and CPU time.

A client reads its clock before a request is on the wire, and after the answer was. So no command's time is shorter than that on
the wire, on any machine. It may be longer by the client's own work and waits, as far as /proc and the capture show them.

Times and CPU time come from a second run, without strace. They must lie within these bounds:

- The mean and p50 are at least those on the wire. They are at most that, plus the client's CPU time, wait for a core
  and steal time per request, plus delays that its next request shows.
- p90 and p99 are at least those on the wire, and have no upper bound.
- With one command at a time, the mean, p50 and p90 are the distance between requests, give or take its jitter.
- CPU time, and the client's wait for a core, lie between the samples of /proc just inside and just outside the window.

A mean, a p50 or a CPU time is inconclusive if its range includes 0.7 or 1.5 times the figure. That happens on a busy
machine, and where the client's own part is a third of a time or more.
"""

import math
from bisect import bisect_left, bisect_right
from collections import defaultdict
from statistics import fmean

from . import MS, NEVER, SECOND, US, Failure
from .proc import ALL, CLIENT_WAIT, STEAL
from .table import Range


def compare(table, point, cluster, samples):
    """Compares a point with clients. `cluster` is None if its frames cannot be read."""
    if not point.answers:
        raise Failure(f'{table.section}: nothing was answered in the window; use a longer `duration`')
    if cluster:
        batches = cluster.batches()
        add(table, 'answers a second', point.result['completed_per_s'], throughput(point, batches, samples))
        # Frames of emulated links wait before they are on the wire.
        if point.axes['emulation'] == 'none':
            compare_times(table, point, batches, samples)
    compare_cpu(table, point, samples)


def add(table, figure, reported, witnessed):
    is_conclusive = MIN_FACTOR * reported < witnessed.least and witnessed.most < MAX_FACTOR * reported
    table.add(figure, reported, witnessed, is_conclusive)


def edge_doubt(point, samples):
    """Returns how much earlier than the conductor saw it the window may have closed."""
    return MAX_CONDUCTOR_DELAY + samples.paused(point.closed - MAX_CONDUCTOR_DELAY, point.closed)


def throughput(point, batches, samples):
    doubt = edge_doubt(point, samples)
    opened = point.closed - point.window
    # A pause at the opening may lie between an answer and the client's look at it.
    paused = samples.paused(opened - doubt, opened)
    least = sum(batch.commands for batch in batches if opened + doubt <= batch.answered < point.closed - doubt)
    most = sum(batch.commands for batch in batches if opened - doubt - paused <= batch.answered < point.closed + doubt)
    return Range(least, most).divided(point.window / SECOND)


def compare_times(table, point, batches, samples):
    result = point.result
    if result['errors'] or result['resent'] or any(batch.answered == NEVER for batch in batches):
        table.add('commands resent or given up', result['errors'] + result['resent'], Range(0, NEVER), is_conclusive=False)
        return
    by_client = defaultdict(list)
    for batch in batches:
        by_client[batch.id.client].append(batch)
    clients = [Client(point, own, samples, len(by_client)) for own in by_client.values()]
    sent = sum(batch.commands for batch in batches)
    if not 0 < result['commands'] <= sent:
        table.add('commands', result['commands'], Range(1, sent))
        return
    # The commands of the window are the last that were sent. Among several clients, that is true only roughly.
    services = sorted((pair for client in clients for pair in client.service_times()), key=lambda pair: pair[0])
    services = [bounds for _, bounds in services[-result['commands']:]]
    doubt = HISTOGRAM_SHARE if len(clients) == 1 else SEVERAL_CLIENTS_SHARE
    figures = {'service': summarise(services)}
    if point.axes['arrival'] == 'closed':
        if point.axes['outstanding'] == 1 and len(clients) == 1:
            figures['service'].update(one_by_one(batches[-result['commands']:], services))
        figures['response'] = figures['service']
    elif clients[0].due:
        figures['response'] = summarise(clients[0].response_times()[-result['commands']:])
    for name, ranges in figures.items():
        for statistic, witnessed in ranges.items():
            figure = f'{statistic} {name} time, us'
            reported = result[f'{name}_ns'][statistic] / US
            witnessed = witnessed.widened(doubt).divided(US)
            if statistic in TAILS and witnessed.most == NEVER:
                table.add(figure, reported, witnessed)
            else:
                add(table, figure, reported, witnessed)


class Client:
    """Bounds on the times that one client can have measured."""

    def __init__(self, point, batches, samples, clients):
        self.batches = batches
        self.samples = samples
        self.is_closed = point.axes['arrival'] == 'closed'
        self.sends = sorted({batch.sent for batch in batches})
        self.answers = sorted({batch.answered for batch in batches})
        self.overhead = self.mean_overhead(point) / clients + MAX_WAKE_UP
        # The latest moment at which each command can have been due; empty without a constant schedule of its own.
        self.due = []
        self.gap = None
        # The same for the first and the last command of each send.
        self.first_due = {}
        self.last_due = {}
        if point.axes['arrival'] == 'constant' and clients == 1:
            self.find_schedule(SECOND / point.result['offered_per_s'])

    def mean_overhead(self, point):
        """Returns how long the clients ran, waited for a core, or had it stolen, per exchange with the cluster."""
        opened = point.closed - point.window
        exchanges = min(len(moments) - bisect_left(moments, opened) for moments in (self.sends, self.answers))
        keys = [ALL if point.shares_threads else 'client', CLIENT_WAIT, STEAL]
        return self.samples.at_most(keys, opened, point.closed) / max(1, exchanges)

    def find_schedule(self, gap):
        """Places the schedule as late as it can be: no command leaves before it is due."""
        self.gap = gap
        sent = [batch.sent for batch in self.batches for _ in range(batch.commands)]
        start = min(at - round(index * gap) for index, at in enumerate(sent))
        self.due = [start + round(index * gap) for index in range(len(sent))]
        self.first_due = dict(zip(reversed(sent), reversed(self.due)))
        self.last_due = dict(zip(sent, self.due))

    def service_times(self):
        """Yields for each command when it was sent, and the range of its service time."""
        for batch in self.batches:
            wire = batch.answered - batch.sent
            bounds = Range(wire, wire + self.overhead + self.delay_before(batch.sent) + self.delay_after(batch.answered))
            yield from [(batch.sent, bounds)] * batch.commands

    def response_times(self):
        """Returns the range of each command's response time."""
        answers = (batch.answered for batch in self.batches for _ in range(batch.commands))
        return [Range(at - due, at - due + self.overhead + self.delay_after(at)) for at, due in zip(answers, self.due)]

    def delay_before(self, sent):
        """Returns how long the client may have been held up between reading its clock and sending."""
        if self.is_closed:
            answer = bisect_left(self.answers, sent) - 1
            return sent - self.answers[answer] if answer >= 0 else 0
        if not self.due:
            return self.samples.paused(sent - MS, sent)
        previous = bisect_left(self.sends, sent) - 1
        delay = sent - max(self.last_due[sent], self.sends[previous] if previous >= 0 else 0)
        return delay if delay > self.gap else 0

    def delay_after(self, answered):
        """Returns how long the client may have been held up before it saw an answer. Its next request shows that."""
        following = bisect_right(self.sends, answered)
        if following == len(self.sends):
            return self.samples.paused(answered, answered + MS) + MAX_LAST_DELAY
        sent = self.sends[following]
        if self.is_closed:
            return sent - answered
        if not self.due:
            return self.samples.paused(answered, answered + MS)
        # Shorter delays are part of the mean overhead.
        return sent - answered if sent - self.first_due[sent] > self.gap else 0


def summarise(times):
    """Returns the range of each statistic, given that of each command. A mean overhead does not bound the tails from above."""
    least = [time.least for time in times]
    most = [time.most for time in times]
    ranges = {'mean': Range(fmean(least), fmean(most)), 'p50': Range(percentile(least, 50), percentile(most, 50))}
    return ranges | {name: Range(percentile(least, rank), NEVER) for name, rank in TAILS.items()}


def one_by_one(batches, times):
    """Returns narrower ranges for one command at a time: each begins at the very reading of the clock that ends the one before."""
    if len(batches) < 2:
        return {}
    pairs = list(zip(batches, batches[1:]))
    distances = [after.sent - before.sent for before, after in pairs]
    turnarounds = [after.sent - before.answered for before, after in pairs]
    # A time differs from the distance between two requests as far as the client's way to the wire varies.
    jitter = percentile(turnarounds, 90) - percentile(turnarounds, 10)
    whole = batches[-1].answered - batches[0].sent
    ends = sum(time.most - time.least for time in (times[0], times[-1]))
    ranges = {'mean': Range(whole, whole + ends).divided(len(batches))}
    for rank in 50, 90:
        wire = percentile([time.least for time in times], rank)
        least = max(wire, percentile(distances, rank - RANK_DOUBT) - jitter)
        ranges[f'p{rank}'] = Range(least, percentile(distances, rank + RANK_DOUBT) + jitter)
    return ranges


def percentile(values, rank):
    return sorted(values)[math.ceil(rank * len(values) / 100) - 1]


def compare_cpu(table, point, samples):
    """Compares CPU times, with the polling that a result lists apart."""
    result = point.result
    cost = result['cost']
    polling = result['polling']
    rows = [('CPU a command, us', 'cpu_ns_per_command', polling['replica_cpu_ns'] + polling['client_cpu_ns'], [ALL])]
    # The kernel does not know how nodes divide a thread.
    if not point.shares_threads:
        rows.append(('of replicas, us', 'replica_cpu_ns_per_command', polling['replica_cpu_ns'], ['replica', 'storage']))
        rows.append(('of clients, us', 'client_cpu_ns_per_command', polling['client_cpu_ns'], ['client']))
    for figure, key, polled, threads in rows:
        reported = (cost[key] + polled / point.answers) / US
        add(table, figure, reported, spent(point, samples, threads).divided(point.answers * US))
    if result['client_core_wait'] is not None and point.axes['clients'] == 1 and not point.shares_threads:
        reported = result['client_core_wait'] * point.window + polling['client_core_wait_ns']
        table.add('client without a core, ms', reported / MS, spent(point, samples, [CLIENT_WAIT]).divided(MS))


def spent(point, samples, keys):
    doubt = edge_doubt(point, samples)
    opened = point.closed - point.window
    least = samples.at_least(keys, opened + doubt + samples.paused(opened, opened + doubt), point.closed - doubt)
    most = samples.at_most(keys, opened - doubt, point.closed + doubt)
    return Range(least, most).widened(CPU_SHARE)


TAILS = {'p90': 90, 'p99': 99}
# A figure is inconclusive unless these multiples of it would be off.
MIN_FACTOR = 0.7
MAX_FACTOR = 1.5
# The longest that the conductor and the nodes take to notice an edge of the window, unless everything pauses.
MAX_CONDUCTOR_DELAY = 10 * MS
# The time in which an idle core wakes up, which the kernel books to no thread.
MAX_WAKE_UP = 10 * US
# The longest that a client takes to see an answer after which it sends nothing, unless everything pauses.
MAX_LAST_DELAY = 1 * MS
# In percentiles.
RANK_DOUBT = 1
# Times are stored with three digits.
HISTOGRAM_SHARE = 0.002
SEVERAL_CLIENTS_SHARE = 0.03
# The kernel adds to a running thread's CPU time only at its ticks, and a sample takes time.
CPU_SHARE = 0.01
