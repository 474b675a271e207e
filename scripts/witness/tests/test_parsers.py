"""The parsers read what was written, and refuse damaged input with a message."""

import io
import json
import os
import random
import struct
import unittest
from contextlib import suppress

from .. import MS, SECOND, US, Failure, capture, counts, proc, results, times, trace
from ..capture import BatchId, Packet
from ..table import Table
from . import generated
from .generated import Scenario, datagram, escaped, frame, hello, log_write, pcap_file, segment

SMALL = generated.Run(Scenario(batches=2))
BATCH = struct.pack('<IIQQ', 3, 2, 7, 0) + bytes(8)


def connection(*segments):
    """Returns the cluster of a connection from client 3 to replica 0, with these segments after the hellos."""
    opening = [
        segment(1, 2, 99, 0x02), segment(2, 1, 499, 0x12),
        segment(1, 2, 100, 0x10, hello(3, is_client=True)), segment(2, 1, 500, 0x10, hello(0, is_client=False)),
    ]
    cluster, = capture.parse(pcap_file(enumerate([*opening, *segments]))).clusters
    return cluster


def request(offset, payload):
    return segment(1, 2, 164 + offset, 0x10, payload)


def strace_line(task, microseconds, event):
    return f'{task}<{escaped(b"storage")}> 5.{microseconds:06} {event}\n'


class Captures(unittest.TestCase):
    def test_a_batch_is_sent_with_its_first_byte_and_answered_with_the_last(self):
        submit = frame(0x80, 3, body=BATCH)
        answer = frame(0x81, 0, words=(6, 2, 1))
        answers = segment(2, 1, 564, 0x10, answer[:10]), segment(2, 1, 574, 0x10, answer[10:])
        batch, = connection(request(0, submit[:30]), request(30, submit[30:]), *answers).batches()
        self.assertEqual((batch.id, batch.commands, batch.sent, batch.answered), (BatchId(3, 0, 7), 2, 4, 7))

    def test_reordered_and_retransmitted_bytes_count_once(self):
        submit = frame(0x80, 3, body=BATCH)
        cluster = connection(request(50, submit[50:]), request(0, submit[:40]), request(20, submit[20:60]), request(0, submit))
        self.assertEqual(sum(packet.size for packet in cluster.streams[0].packets), 64 + len(submit))
        self.assertEqual([(each.size, each.began, each.ended) for each in cluster.streams[0].frames], [(len(submit), 5, 6)])

    def test_a_resent_batch_counts_from_its_first_copy(self):
        submit = frame(0x80, 3, body=BATCH)
        self.assertEqual([batch.sent for batch in connection(request(0, submit), request(len(submit), submit)).batches()], [4])

    def test_a_gap_in_a_stream_is_refused(self):
        self.assertRaisesRegex(Failure, 'lacks bytes that node 3 sent', connection, request(1, b'x'))

    def test_datagrams_are_counted_without_headers(self):
        self.assertEqual(capture.parse(pcap_file([(9, datagram(1, 2, b'abc'))])).datagrams, {(1, 2): [Packet(9, 3)]})

    def test_a_generated_run_is_read_whole_although_its_sequence_numbers_wrap(self):
        run = generated.Run(Scenario('closed', batches=120))
        cluster, = capture.parse(run.pcap()).clusters
        self.assertEqual(cluster.clients, {generated.CLIENT})
        self.assertEqual(len(cluster.batches()), run.sequence)
        sent = sum(packet.size for stream in cluster.streams for packet in stream.packets)
        self.assertEqual(sent, sum(counters['wire bytes'] for counters in run.counters.values()))


class Traces(unittest.TestCase):
    def test_a_call_that_another_thread_interrupts_is_joined(self):
        first, second = trace.parse(
            strace_line(1, 10, 'fdatasync(3 <unfinished ...>')
            + strace_line(2, 20, 'futex(0x1, FUTEX_WAKE, 1) = -1 EAGAIN (Try again) <0.000005>')
            + strace_line(1, 30, '<... fdatasync resumed>) = 0 <0.000019>'))
        spans = [(call.name, call.began % SECOND, call.ended % SECOND, call.result) for call in first.calls + second.calls]
        self.assertEqual(spans, [('futex', 20 * US, 25 * US, -1), ('fdatasync', 10 * US, 30 * US, 0)])
        self.assertEqual(first.name, 'storage')

    def test_signals_and_restarted_calls_are_no_calls(self):
        events = (
            'futex(0x1, FUTEX_WAIT, 1) = ? ERESTARTSYS (To be restarted if SA_RESTART is set) <5.000000>',
            '--- SIGSTOP {si_signo=SIGSTOP, si_code=SI_USER, si_pid=1, si_uid=0} ---', '--- stopped by SIGSTOP ---',
            'exit(0) = ?', '+++ exited with 0 +++',
        )
        self.assertEqual(trace.parse(''.join(strace_line(1, 0, event) for event in events)), [])

    def test_calls_on_a_mutex_are_incidental_and_those_on_other_futexes_are_not(self):
        events = (
            '0x1, FUTEX_WAIT_BITSET_PRIVATE, 2, NULL', '0x1, FUTEX_WAKE_PRIVATE, 1',
            '0x2, FUTEX_WAIT_BITSET_PRIVATE, 2, NULL', '0x2, FUTEX_WAIT_BITSET_PRIVATE, 3, NULL', '0x2, FUTEX_WAKE_PRIVATE, 1',
        )
        threads = trace.parse(''.join(strace_line(1, 0, f'futex({event}) = 0 <0.000001>') for event in events))
        incidental = [call.is_incidental(trace.mutexes_of(threads)) for call in threads[0].calls]
        self.assertEqual(incidental, [True, True, False, False, False])

    def test_a_batch_is_durable_once_a_later_sync_of_its_file_has_succeeded(self):
        file, other = (f'3<{escaped(b"/replica-1/" + name)}>' for name in (b'1.log', b'mark'))
        entry = log_write(frame(0x03, 0, body=BATCH))
        events = (
            f'fdatasync({file}) = 0', f'pwritev2({file}, [{{iov_base="{escaped(entry)}"}}], 1, 0, 0) = {len(entry)}',
            f'fdatasync({other}) = 0', f'fdatasync({file}) = -1 EIO (Input/output error)', f'fdatasync({file}) = 0',
        )
        threads = trace.parse(''.join(strace_line(1, 10 * at, f'{event} <0.000002>') for at, event in enumerate(events)))
        self.assertEqual(trace.durable_moments(threads, {3}), {BatchId(3, 0, 7): {1: 5 * SECOND + 42 * US}})

    def test_records_without_a_whole_head_take_it_from_the_one_before(self):
        write = log_write(frame(0x03, 0, body=b'ab'), b'\x82cd', b'\xc2\x01\0\0\0e', b'\0' + frame(0x04, 0, body=b'f'))
        self.assertEqual(list(trace.records_in(write)), [(3, 0, b'ab'), (3, 0, b'cd'), (3, 0, b'e'), (4, 0, b'f')])


class Proc(unittest.TestCase):
    def test_steal_time_is_the_mean_over_the_usable_cores(self):
        stat = ''.join(f'cpu{core} 1 2 3 4 5 6 7 {ticks} 0 0\n' for core, ticks in (('', 99), (0, 10), (1, 30), (2, 59)))
        self.assertEqual(proc.parse_steal(stat, {0, 1}), 20 * SECOND // os.sysconf('SC_CLK_TCK'))

    def test_bounds_come_from_the_samples_within_and_around(self):
        samples = proc.Samples([proc.Sample(at * MS, {'client': at}) for at in (0, 10, 20, 30, 530)])
        self.assertEqual([bound(['client'], 5 * MS, 25 * MS) for bound in (samples.at_least, samples.at_most)], [10, 30])
        self.assertEqual([samples.paused(0, until * MS) for until in (25, 35)], [0, 500 * MS])


MANIFEST = json.dumps({'spec': {'run': {'warmup': '200ms'}}})
POINTS = ''.join(json.dumps({'world': world, 'window_ns': 1500 * MS}) + '\n' for world in ('virtual', 'real'))
LOG = '#[BaseTime: 100.000 (seconds since epoch)]\n' + ''.join(f'Tag=response,{at}.000,1.000\n' for at in (1, 2, 7, 8))


class Results(unittest.TestCase):
    def test_a_point_takes_its_window_from_its_own_lines_of_the_log(self):
        point, = results.parse(MANIFEST, POINTS, LOG)
        self.assertEqual((point.warmup, point.closed), (200 * MS, 108_500 * MS))


def damaged(data, count):
    """Yields copies of `data` that are cut off, or have random bytes in a few places."""
    chance = random.Random(len(data))
    for _ in range(count):
        yield data[:chance.randrange(len(data))]
        garbled = bytearray(data)
        for _ in range(chance.randrange(1, 6)):
            garbled[chance.randrange(len(data))] = chance.choice((chance.randrange(256), chance.choice(data)))
        yield bytes(garbled)


class Damage(unittest.TestCase):
    """Damaged input may be read or refused, but raises nothing except a Failure."""

    def test_a_damaged_capture_gives_a_verdict_or_a_message(self):
        threads = trace.parse(SMALL.strace())
        for data in damaged(SMALL.pcap(), 25):
            with suppress(Failure):
                cluster = capture.cluster_at(capture.parse(data).clusters, SMALL.noticed)
                times.compare(Table(io.StringIO()), SMALL.point(), cluster, SMALL.samples())
                counts.compare(Table(io.StringIO()), SMALL.point(), cluster, {}, threads)

    def test_a_damaged_trace_gives_a_verdict_or_a_message(self):
        cluster, = capture.parse(SMALL.pcap()).clusters
        for data in damaged(SMALL.strace().encode(), 25):
            with suppress(Failure):
                counts.compare(Table(io.StringIO()), SMALL.point(), cluster, {}, trace.parse(data.decode(errors='replace')))

    def test_damaged_results_and_files_of_proc_are_read_or_give_a_message(self):
        parsers = {
            MANIFEST: lambda text: results.parse(text, POINTS, LOG),
            POINTS: lambda text: results.parse(MANIFEST, text, LOG),
            LOG: lambda text: results.parse(MANIFEST, POINTS, text),
            '81260301 402317 212\n': proc.parse_schedstat,
            'cpu0 1 2 3 4 5 6 7 8 0 0\n': lambda text: proc.parse_steal(text, {0}),
        }
        for text, parse in parsers.items():
            for data in damaged(text.encode(), 100):
                with suppress(Failure):
                    parse(data.decode(errors='replace'))

    def test_messages_name_the_damage(self):
        self.assertRaisesRegex(Failure, 'not a pcap file', capture.parse, b'')
        self.assertRaisesRegex(Failure, r'ends within the packet at byte \d+', capture.parse, SMALL.pcap()[:-1])
        self.assertRaisesRegex(Failure, 'shorter than its headers', capture.parse, pcap_file([(0, request(0, b'')[:36])]))
        self.assertRaisesRegex(Failure, 'ends within a line', trace.parse, SMALL.strace()[:-1])
        self.assertRaisesRegex(Failure, 'line 2 of the log of strace is damaged', trace.parse, strace_line(1, 0, 'exit(0) = ?') + '?\n')
        self.assertRaisesRegex(Failure, 'stored run is damaged', results.parse, MANIFEST, POINTS[:-9], LOG)
