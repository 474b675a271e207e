"""Runs an experiment under strace, or while /proc is sampled."""

import os
import re
import subprocess
import sys
import tempfile
import time
from contextlib import contextmanager, suppress
from dataclasses import dataclass
from pathlib import Path

from . import Failure, proc, results, trace
from .experiments import Experiment


@dataclass
class Run:
    experiment: Experiment
    began: int
    ended: int
    points: list
    # The log of strace; None if the run was sampled instead.
    trace_path: Path
    samples: proc.Samples


def run(program, experiment, folder):
    folder.mkdir()
    (folder / 'config.toml').write_text(experiment.config)
    command = [program, 'run', folder / 'config.toml', '--quiet', '--out', folder / 'out']
    for setting in experiment.settings:
        command += ['--set', setting]
    began = time.time_ns()
    trace_path = None
    samples = None
    if experiment.is_traced:
        trace_path = folder / 'trace'
        with running([*trace.COMMAND, '-o', trace_path, *command], experiment.title):
            pass
    else:
        with highest_priority(), running(command, experiment.title) as process:
            sampled = proc.sample_until_exit(process)
        samples = proc.Samples(sampled)
    return Run(experiment, began, time.time_ns(), results.read(folder / 'out'), trace_path, samples)


@contextmanager
def running(command, title):
    """Starts a command, and on leaving waits for it to succeed."""
    with tempfile.TemporaryFile('w+', errors='replace') as errors:
        with subprocess.Popen(command, stdout=subprocess.DEVNULL, stderr=errors) as process:
            try:
                yield process
                process.wait()
            finally:
                process.terminate()
        if process.returncode:
            errors.seek(0)
            raise Failure(f'{title}: the run ended with exit code {process.returncode}:\n{errors.read().rstrip()}')


@contextmanager
def highest_priority():
    """Takes cores before other programs do, where that is permitted. A client without a core is late to see an answer."""
    # Absent or empty where sessions have no scheduling groups; then the process's own priority is enough.
    group = Path('/proc/self/autogroup')
    group_nice = re.search(r'nice (-?\d+)', group.read_text()) if group.exists() else None
    own_nice = os.getpriority(os.PRIO_PROCESS, 0)
    try:
        os.setpriority(os.PRIO_PROCESS, 0, MIN_NICE)
        if group_nice:
            group.write_text(str(MIN_NICE))
    except PermissionError:
        print('witness: may not raise its priority; on a busy machine, times may be inconclusive', file=sys.stderr)
    try:
        yield
    finally:
        with suppress(PermissionError):
            os.setpriority(os.PRIO_PROCESS, 0, own_nice)
            if group_nice:
                group.write_text(group_nice[1])


MIN_NICE = -20
