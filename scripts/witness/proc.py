"""Samples /proc: the CPU time of a program's threads, their waits for a core, and steal time (proc(5))."""

import os
import re
import time
from bisect import bisect_left, bisect_right
from collections import Counter, namedtuple
from glob import glob
from pathlib import Path

from . import MS, SECOND, Failure

# `totals` are nanoseconds so far, by the first word of a thread's name, and by ALL, CLIENT_WAIT and STEAL.
Sample = namedtuple('Sample', 'at totals')
Schedstat = namedtuple('Schedstat', 'running waiting')
Pause = namedtuple('Pause', 'began ended')


class Samples:
    def __init__(self, samples):
        if len(samples) < 2:
            raise Failure('the run ended before /proc was sampled twice')
        self.samples = samples
        self.moments = [sample.at for sample in samples]
        # Times in which the sampler did not run, and so perhaps nothing did.
        self.pauses = [Pause(*pair) for pair in zip(self.moments, self.moments[1:]) if pair[1] - pair[0] > MAX_INTERVAL]

    def at_least(self, keys, began, ended):
        """Returns a lower bound on the time that was spent between two moments."""
        return max(0, self.total(keys, self.index_before(ended)) - self.total(keys, self.index_after(began)))

    def at_most(self, keys, began, ended):
        return self.total(keys, self.index_after(ended)) - self.total(keys, self.index_before(began))

    def paused(self, began, ended):
        """Returns the whole length of the pauses that reach between two moments."""
        return sum(pause.ended - pause.began for pause in self.pauses if pause.began <= ended and began <= pause.ended)

    def index_before(self, moment):
        return max(0, bisect_right(self.moments, moment) - 1)

    def index_after(self, moment):
        return min(len(self.moments) - 1, bisect_left(self.moments, moment))

    def total(self, keys, index):
        return sum(self.samples[index].totals[key] for key in keys)


def sample_until_exit(process):
    """Returns a list of samples of a process and its descendants."""
    samples = []
    # Keeps the last reading of tasks that have ended.
    tasks = {}
    while process.poll() is None:
        tasks.update(read_tasks(process.pid))
        totals = Counter({STEAL: parse_steal(Path('/proc/stat').read_text(), os.sched_getaffinity(0))})
        for role, schedstat in tasks.values():
            totals[ALL] += schedstat.running
            totals[role] += schedstat.running
            totals[CLIENT_WAIT] += schedstat.waiting if role == 'client' else 0
        samples.append(Sample(time.time_ns(), totals))
        time.sleep(INTERVAL / SECOND)
    return samples


def read_tasks(root):
    """Returns the role and the schedstat of each thread of a process and of its descendants."""
    tasks = {}
    processes = [root]
    for process in processes:
        for task in map(Path, glob(f'/proc/{process}/task/*')):
            try:
                role = (task / 'comm').read_text(errors='replace').strip().partition(' ')[0]
                tasks[task] = role, parse_schedstat((task / 'schedstat').read_text())
                processes += (task / 'children').read_text().split()
            except OSError:
                continue  # The thread has just ended.
    return tasks


def parse_schedstat(text):
    match = re.fullmatch(r'(\d+) (\d+) \d+\n', text, re.ASCII)
    if not match:
        raise Failure(f'a schedstat in /proc is not three numbers: {text[:80]!r}')
    return Schedstat(int(match[1]), int(match[2]))


def parse_steal(stat, cores):
    """Returns the time that the host of this virtual machine took from a core, as the mean over `cores`."""
    lines = re.findall(r'^cpu(\d+)(?: \d+){7} (\d+)', stat, re.M | re.ASCII)
    ticks = [int(stolen) for core, stolen in lines if int(core) in cores]
    if not ticks:
        raise Failure('/proc/stat has no steal time for the cores of this process')
    return sum(ticks) * SECOND // os.sysconf('SC_CLK_TCK') // len(ticks)


ALL = 'all threads'
CLIENT_WAIT = 'wait of clients'
STEAL = 'steal time'
INTERVAL = 10 * MS
MAX_INTERVAL = 50 * MS
