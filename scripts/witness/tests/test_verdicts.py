"""True figures pass and wrong ones fail, also where the machine stalled or had its cores stolen."""

import copy
import io
import unittest
from functools import cache

from .. import MS, SECOND, US, Failure, capture, counts, times, trace
from ..results import Point
from ..table import Range, Table, Verdict
from . import generated
from .generated import Scenario

STEPS = ('before sending', 'in the cluster', 'before the answer is seen')
QUIET = [Scenario(), Scenario('closed', batches=400)]
STOLEN = [Scenario(steal_share=0.1, seed=2), Scenario('closed', batches=400, steal_share=0.1, seed=2)]
STALLED = [Scenario(stall=60 * MS), Scenario('closed', batches=400, stall=5 * SECOND, stalled_step=STEPS[2])]
# The wire does not show whether these delays were within a command's time.
HIDDEN = [
    Scenario(stall=SECOND, stalled_step=STEPS[0], batches=40, stalled_batch=20),
    Scenario(stall=SECOND, stalled_step=STEPS[2], batches=40, stalled_batch=20),
    Scenario(steal_share=1, steal_piece=500 * US, batches=40),
]
AT_THE_EDGES = [
    Scenario('closed', batches=160, stall=5 * SECOND, stalled_step=step, stalled_batch=batch)
    for batch, step in ((0, STEPS[0]), (0, STEPS[2]), (159, STEPS[0]), (159, STEPS[1]))
]
PROBING = [
    Scenario('closed', seed, stall=5 * SECOND, stalled_step=STEPS[2], stalled_batch=159, is_probing=True) for seed in range(8)
]

# The path of each count in a result, and the row that must find its error.
COUNTS = {
    'commands': 'commands',
    'completed_per_s': 'answers',
    'cost.messages_per_slot': 'messages a slot',
    'cost.bytes_per_slot': 'their bytes a slot',
    'cost.wire_bytes_per_command': 'wire bytes',
    'cost.syscalls_per_command': 'system calls',
    'storage.writes_per_s': 'log writes',
    'storage.written_bytes_per_s': 'log bytes',
    'storage.syncs_per_s': 'syncs',
}
TIMES = {
    f'{name}_ns.{statistic}': f'{statistic} {name} time, us' for name in ('response', 'service') for statistic in ('mean', 'p50')
}
CPU = {
    'cost.cpu_ns_per_command': 'CPU a command, us',
    'cost.replica_cpu_ns_per_command': 'of replicas, us',
    'cost.client_cpu_ns_per_command': 'of clients, us',
}


class Observed:
    """A generated run, as the parsers read it."""

    def __init__(self, scenario):
        self.run = generated.Run(scenario)
        self.point = self.run.point()
        self.cluster, = capture.parse(self.run.pcap()).clusters
        self.samples = self.run.samples()

    def counts(self, factor=1, paths=()):
        table = Table(io.StringIO())
        counts.compare(table, self.planted(factor, paths), self.cluster, {}, threads_of(self))
        return table

    def times(self, factor=1, paths=()):
        table = Table(io.StringIO())
        times.compare(table, self.planted(factor, paths), self.cluster, self.samples)
        return table

    def planted(self, factor, paths):
        """Returns the point with some figures multiplied."""
        result = copy.deepcopy(self.point.result)
        for path in paths:
            parent, _, key = path.rpartition('.')
            figures = result[parent] if parent else result
            figures[key] = type(figures[key])(figures[key] * factor)
        return Point(result, self.point.warmup, self.point.closed)


observed = cache(Observed)


@cache
def threads_of(run):
    return trace.parse(run.run.strace())


def figures(table, verdict):
    return {row.figure for row in table.rows if row.verdict == verdict}


def exit_code(table):
    return table.conclude(io.StringIO())


class Counts(unittest.TestCase):
    def test_true_counts_pass_and_counts_7_percent_off_fail(self):
        for scenario in QUIET[:1] + STOLEN[:1] + STALLED[:1] + AT_THE_EDGES + PROBING:
            with self.subTest(scenario):
                table = observed(scenario).counts()
                self.assertEqual(exit_code(table), 0, table.out.getvalue())
                rows = {row.figure: row for row in table.rows}
                for figure in COUNTS.values():
                    _, _, reported, witnessed, _ = rows[figure]
                    self.assertTrue(0.93 * reported < witnessed.least and witnessed.most < 1.07 * reported, rows[figure])

    def test_each_count_has_a_row_that_finds_its_error(self):
        run = observed(AT_THE_EDGES[0])
        # Costs are reported per answer, so wrong answers would hide whether their rows work.
        for paths in ['completed_per_s'], COUNTS.keys() - {'completed_per_s'}:
            for factor in 0.93, 1.07:
                table = run.counts(factor, paths)
                self.assertLessEqual({COUNTS[path] for path in paths}, figures(table, Verdict.OFF))
                self.assertEqual(exit_code(table), 1)

    def test_an_answer_before_its_sync_fails(self):
        for disturbance in {}, {'stall': 5 * SECOND, 'stalled_batch': 10}, {'steal_share': 1}:
            with self.subTest(disturbance):
                table = observed(Scenario('closed', batches=40, early_batch=10, **disturbance)).counts()
                row, = (row for row in table.rows if row.verdict == Verdict.OFF)
                self.assertRegex(row.figure, '^early')
                self.assertEqual(row.witnessed, Range(1, 1))

    def test_a_log_that_is_never_synced_fails(self):
        run = observed(Scenario('closed', batches=40))
        table = Table(io.StringIO())
        counts.compare(table, run.point, run.cluster, {}, trace.parse(run.run.strace().replace('fdatasync', 'fadvise64')))
        self.assertEqual({figure.split(',')[0] for figure in figures(table, Verdict.OFF)}, {'syncs', 'early'})

    def test_a_node_that_missed_its_last_reading_may_report_an_older_one(self):
        run = observed(QUIET[0])
        lines = run.run.strace().splitlines(keepends=True)
        _, closing, _ = (line for line in lines if line.startswith('101<') and 'openat' in line)
        lines.remove(closing)
        # The follower's last periodic reading.
        thread, _, _ = closing.partition(' ')
        seconds = (run.point.closed - 10 * MS) / SECOND
        lines.append(f'{thread} {seconds:.6f} clock_gettime(CLOCK_THREAD_CPUTIME_ID, {{}}) = 0 <0.000001>\n')
        lines.sort(key=lambda line: line.split()[1])
        table = Table(io.StringIO())
        counts.compare(table, run.planted(0.98, ['storage.syncs_per_s']), run.cluster, {}, trace.parse(''.join(lines)))
        self.assertEqual(exit_code(table), 0, table.out.getvalue())
        self.assertEqual(figures(run.counts(0.98, ['storage.syncs_per_s']), Verdict.OFF), {'syncs'})

    def test_too_few_commands_are_inconclusive(self):
        self.assertEqual(exit_code(observed(Scenario('closed', batches=8)).counts()), 2)

    def test_a_window_without_answers_does_not_pass(self):
        run = observed(QUIET[0])
        self.assertRaisesRegex(Failure, 'nothing was answered', run.counts, 0, ['completed_per_s'])
        self.assertRaisesRegex(Failure, 'nothing was answered', run.times, 0, ['completed_per_s'])

    def test_an_empty_table_does_not_pass(self):
        self.assertEqual(exit_code(Table(io.StringIO())), 2)

    def test_the_bytes_of_gossip_are_those_of_the_protocols_frames(self):
        cluster = observed(Scenario('closed', batches=40)).cluster
        sent = sum(counters['message bytes'] for counters in observed(Scenario('closed', batches=40)).run.counters.values())
        for factor, seen, expected in (1, cluster, 0), (0.93, cluster, 1), (1.07, cluster, 1), (1, None, 1), (0, None, 2):
            result = {'epidemic': {'nodes': 10, 'trials': 2}, 'real': {'wire_bytes_per_node': {'mean': factor * sent / 20}}}
            table = Table(io.StringIO())
            counts.compare_gossip(table, Point(result, 0, None), seen)
            self.assertEqual(exit_code(table), expected)


class Times(unittest.TestCase):
    def test_true_times_pass(self):
        for scenario in QUIET + STOLEN + STALLED:
            with self.subTest(scenario):
                table = observed(scenario).times()
                self.assertEqual(exit_code(table), 0, table.out.getvalue())

    def test_times_and_cpu_times_that_are_too_short_or_too_long_fail(self):
        for scenario in QUIET + STOLEN + STALLED:
            for factor in 0.7, 1.5:
                with self.subTest(scenario, factor=factor):
                    table = observed(scenario).times(factor, TIMES | CPU)
                    self.assertEqual(figures(table, Verdict.OFF), {*TIMES.values(), *CPU.values()})
                    self.assertEqual(exit_code(table), 1)

    def test_a_mean_that_leaves_out_a_stall_fails(self):
        for scenario in STALLED:
            with self.subTest(scenario):
                response = observed(scenario).point.result['response_ns']
                table = observed(scenario).times(response['p50'] / response['mean'], ['response_ns.mean'])
                self.assertEqual(figures(table, Verdict.OFF), {'mean response time, us'})

    def test_a_tail_that_is_too_short_fails(self):
        table = observed(STALLED[0]).times(0.7, ['response_ns.p90', 'response_ns.p99'])
        self.assertEqual(figures(table, Verdict.OFF), {'p90 response time, us', 'p99 response time, us'})

    def test_delays_that_the_wire_does_not_show_are_inconclusive_and_no_false_alarm(self):
        for scenario in HIDDEN:
            with self.subTest(scenario):
                table = observed(scenario).times()
                self.assertEqual(exit_code(table), 2, table.out.getvalue())

    def test_no_disturbance_lets_a_wrong_time_pass(self):
        for scenario in HIDDEN:
            for factor in 0.7, 1.5:
                with self.subTest(scenario, factor=factor):
                    self.assertFalse(figures(observed(scenario).times(factor, TIMES), Verdict.AGREES) & {*TIMES.values()})

    def test_no_disturbance_excuses_a_time_shorter_than_that_on_the_wire(self):
        for scenario in HIDDEN:
            with self.subTest(scenario):
                table = observed(scenario).times(0.7, ['response_ns.p50'])
                self.assertEqual(figures(table, Verdict.OFF), {'p50 response time, us'})
