"""Finds when each node read its counters, and which events it can have counted in between.

A node reads its counters in its first turn after the window opens, and after it closes. That may be seconds late, but strace shows
the moment. What remains unknown is bounded by the order of events, and not by the speed of the machine.
"""

import re
from bisect import bisect_left, bisect_right
from collections import namedtuple

from . import MS, NEVER, Failure
from .results import MAX_ROUNDING
from .table import Range

# Bounds on an unknown moment.
Span = namedtuple('Span', 'earliest latest')
# The spans in which a node read its counters.
Edges = namedtuple('Edges', 'opening closing')
# An amount that was added to a counter within a span.
Event = namedtuple('Event', 'span amount')


class Readings:
    """The edges of all nodes of one point."""

    def __init__(self, point, threads):
        # Nodes are stopped only after the conductor has seen the window closed.
        self.threads = [
            thread for thread in threads
            if thread.calls[0].began <= point.closed and point.closed - MAX_ROUNDING <= thread.calls[-1].ended
        ]
        metered = [thread for thread in self.threads if NODE_THREAD.fullmatch(thread.name) and readings_of(thread)]
        if not metered:
            raise Failure('strace saw no node read its counters: nodes must run on this machine')
        self.by_name = {thread.name: edges_of(thread, point) for thread in metered}
        self.shares_threads = point.shares_threads
        self.replicas = point.axes['replicas']
        self.of_all = Edges(*map(hull, zip(*self.by_name.values())))

    def of_thread(self, thread):
        return self.by_name.get(thread.name)

    def of_node(self, node):
        if self.shares_threads:
            return self.of_all
        name = f'replica {node}' if node < self.replicas else f'client {node - self.replicas}'
        return self.by_name.get(name, self.of_all)


def edges_of(thread, point):
    """Returns the edges of the nodes on a thread (engine/harness/src/cluster/reports/meter.rs)."""
    role, more_nodes = NODE_THREAD.fullmatch(thread.name).groups('0')
    # A shared thread has a meter for each node and one of its own. A replica's own thread takes a third reading when it ends.
    meters = int(more_nodes) + 2 if point.shares_threads else 1
    expected = 2 * meters + (role == 'replica' and not point.shares_threads)
    readings = readings_of(thread)
    opening = hull(readings[:meters])
    if len(readings) >= expected:
        return Edges(opening, hull(readings[meters:2 * meters]))
    # A node that got no turn between the window's end and its own reports its last periodic reading.
    looks = [call.began for call in thread.calls if call.is_metering and call.began < point.closed - MAX_ROUNDING]
    return Edges(opening, Span(max(looks, default=-NEVER) - MAX_READING_AGE, NEVER))


def readings_of(thread):
    """Returns the spans in which a thread read counters: from each look at its schedstat to its next other call."""
    readings = []
    for index, call in enumerate(thread.calls):
        if call.opens_schedstat:
            later = (other.began for other in thread.calls[index:] if not other.is_metering)
            readings.append(Span(call.began, next(later, thread.calls[-1].ended)))
    return readings


def hull(spans):
    return Span(min(span.earliest for span in spans), max(span.latest for span in spans))


def around(moments, at, before, after):
    """Returns the span from the `before`-th of the sorted `moments` before `at` to the `after`-th after it; 0 means `at`."""
    first = bisect_left(moments, at) - before
    last = bisect_right(moments, at) + after - 1
    earliest = moments[first] if before and first >= 0 else -NEVER
    latest = moments[last] if after and last < len(moments) else NEVER
    return Span(earliest if before else at, latest if after else at)


def count(events, edges):
    """Returns the range from the events that are certainly between the edges to those that may be."""
    opening, closing = edges
    least = sum(amount for span, amount in events if opening.latest < span.earliest and span.latest < closing.earliest)
    most = sum(amount for span, amount in events if opening.earliest <= span.latest and span.earliest <= closing.latest)
    return Range(least, most)


def total(ranges):
    ranges = list(ranges)
    return Range(sum(each.least for each in ranges), sum(each.most for each in ranges))


NODE_THREAD = re.compile(r'(replica|client) [0-9]+(?: \+([0-9]+))?')
# A node takes a turn every 20 ms, and a reading in a turn if its last is 20 ms old.
MAX_READING_AGE = 40 * MS
