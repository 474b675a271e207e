"""Reads what quorumbench has stored of a run."""

import json
import math
import re
from dataclasses import dataclass

from . import MS, SECOND, US, Failure


@dataclass
class Point:
    """A point that was measured in real time."""

    # Its line of points.jsonl.
    result: dict
    warmup: int
    # The moment at which the conductor saw the window closed, to within MAX_ROUNDING; None without clients.
    closed: int

    @property
    def axes(self):
        return self.result['axes']

    @property
    def window(self):
        return self.result['window_ns']

    @property
    def answers(self):
        """The commands that were answered in the window, by which each cost was divided."""
        return round(self.result['completed_per_s'] * self.window / SECOND)

    @property
    def has_clients(self):
        return self.closed is not None

    @property
    def has_wire(self):
        """Whether frames cross the loopback interface."""
        return self.axes['transport'] != 'mem' and self.axes.get('emulation') != 'packets'

    @property
    def has_readable_frames(self):
        return self.has_wire and self.axes['transport'] != 'quic'

    @property
    def shares_threads(self):
        return 'threads' in self.result.get('chosen', {})


def read(out):
    """Returns the points of the only run in the folder `out`."""
    folder = next(out.iterdir())
    log = folder / 'latency.hlog'
    manifest = (folder / 'manifest.json').read_text()
    return parse(manifest, (folder / 'points.jsonl').read_text(), log.read_text() if log.exists() else '')


def parse(manifest, lines, log):
    """Returns the points, given the text of manifest.json, points.jsonl and latency.hlog."""
    try:
        warmup = parse_duration(json.loads(manifest)['spec']['run']['warmup'])
        base = re.search(r'BaseTime: ([\d.]+)', log)
        # The log has a line for each second of each window.
        starts = iter(re.findall(r'^Tag=[^,]*,([\d.]+)', log, re.M))
        points = []
        for line in lines.splitlines():
            result = json.loads(line)
            closed = None
            if 'window_ns' in result:
                seconds = [next(starts) for _ in range(math.ceil(result['window_ns'] / SECOND))]
                closed = round((float(base[1]) + float(seconds[0])) * SECOND) + result['window_ns']
            if result['world'] == 'real':
                points.append(Point(result, warmup, closed))
    except (ValueError, LookupError, TypeError, StopIteration) as error:
        raise Failure(f'the stored run is damaged, or from another version of quorumbench: {error!r}') from None
    if any(point.result.get('faults') for point in points):
        raise Failure('points with faults cannot be witnessed: remove `faults` from the config')
    return points


def parse_duration(text):
    return round(sum(float(number) * UNITS[unit] for number, unit in re.findall(r'([\d.]+) ?([a-z]+)', text)))


UNITS = {'ns': 1, 'us': US, 'ms': MS, 's': SECOND, 'm': 60 * SECOND, 'min': 60 * SECOND, 'h': 3600 * SECOND}
# The log gives its base time and each start in milliseconds.
MAX_ROUNDING = 2 * MS
