"""The command line. scripts/witness.sh calls it as root, in a network namespace of its own."""

import argparse
import signal
import sys
import tempfile
from pathlib import Path

from . import Failure, capture, counts, experiments, runs, times, trace
from .table import INCONCLUSIVE_EXIT_CODE, Table


def main():
    parser = argparse.ArgumentParser(prog='witness.sh', usage='%(prog)s [--counts] [CONFIG [--set KEY=VALUE]...]')
    parser.add_argument('program')
    parser.add_argument('config', nargs='?', type=Path)
    parser.add_argument('--counts', action='store_true')
    parser.add_argument('--set', action='append', default=[])
    arguments = parser.parse_intermixed_args()
    if arguments.set and not arguments.config:
        parser.error('--set needs a config')
    signal.signal(signal.SIGTERM, lambda number, _: sys.exit(128 + number))
    chosen = experiments.of_config(arguments.config, arguments.set) if arguments.config else experiments.BUILT_IN
    chosen = [experiment for experiment in chosen if experiment.is_traced or not arguments.counts]

    table = Table(sys.stdout)
    with tempfile.TemporaryDirectory(prefix='witness-') as name:
        folder = Path(name)
        with capture.capturing(folder / 'capture'):
            finished = [runs.run(arguments.program, each, folder / str(number)) for number, each in enumerate(chosen)]
        packets = capture.parse((folder / 'capture').read_bytes())
        for run in finished:
            compare(table, run, packets)
    return table.conclude(sys.stderr)


def compare(table, run, packets):
    """Adds a section to the table for each point of a run."""
    threads = trace.parse(run.trace_path.read_text(errors='replace')) if run.trace_path else []
    clusters = packets.clusters_between(run.began, run.ended)
    gossiping = (cluster for cluster in clusters if not cluster.clients)
    for number, point in enumerate(run.points, 1):
        table.begin(run.experiment.title + (f', point {number}' if len(run.points) > 1 else ''))
        if point.has_clients:
            cluster = capture.cluster_at(clusters, point.closed) if point.has_readable_frames else None
            if run.trace_path:
                counts.compare(table, point, cluster, packets.datagrams, threads)
            else:
                times.compare(table, point, cluster, run.samples)
        elif run.trace_path and point.has_readable_frames:
            counts.compare_gossip(table, point, next(gossiping, None))


try:
    sys.exit(main())
except (Failure, OSError) as failure:
    print(f'witness: {failure}', file=sys.stderr)
    sys.exit(INCONCLUSIVE_EXIT_CODE)
except KeyboardInterrupt:
    sys.exit(128 + signal.SIGINT)
