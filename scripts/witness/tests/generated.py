"""Generates what tcpdump, strace and /proc would see of a run, and the figures that a correct program would report.

One client sends one batch at a time over TCP to three replicas with synced logs. The figures come from the model's own counters
and clock, and not from the witness's code.
"""

import math
import random
import struct
from collections import Counter, defaultdict
from dataclasses import dataclass
from functools import cache
from itertools import product

from .. import MS, SECOND, US, proc
from ..results import Point

START = 1_800_000_000 * SECOND
WARMUP = 10 * MS
GAP = 1 * MS
LEADER = 0
FOLLOWERS = (1, 2)
CLIENT = 3


@dataclass(frozen=True)
class Scenario:
    # 'constant', or 'closed' with one command at a time.
    arrival: str = 'constant'
    seed: int = 1
    # The window closes after so many batches.
    batches: int = 160
    # Everything stops for `stall` nanoseconds, at this step of this batch of the window. Steps are 'before sending',
    # 'in the cluster' and 'before the answer is seen'.
    stall: int = 0
    stalled_step: str = 'in the cluster'
    stalled_batch: int = 80
    # True if the client probes all replicas in the turns in which it sends a batch, or just misses an answer.
    is_probing: bool = False
    # The share of the time that the host takes, in pieces of `steal_piece` nanoseconds.
    steal_share: float = 0
    steal_piece: int = 30 * US
    # This batch is answered when only the leader has synced it.
    early_batch: int = None


class Run:
    def __init__(self, scenario):
        self.scenario = scenario
        self.chance = random.Random(scenario.seed)
        self.now = START
        self.packets = []
        self.calls = []
        self.sampled = []
        self.spent = Counter()
        self.sequences = {}
        # Counters by node, and their values at each reading.
        self.counters = defaultdict(Counter)
        self.readings = defaultdict(list)
        self.response_times = []
        self.service_times = []
        self.connect()
        self.load()

    def pcap(self):
        return pcap_file(self.packets)

    def strace(self):
        return ''.join(strace_line(*call) for call in self.calls)

    def samples(self):
        return proc.Samples(self.sampled)

    def point(self):
        """Returns the true figures."""
        counted = sum((closing - opening for opening, closing, *_ in self.readings.values()), Counter())
        window = self.closed - self.opened
        spent = self.spent_at_close - self.spent_at_opening
        answers = counted['answers']
        result = {
            'axes': {
                'arrival': self.scenario.arrival, 'outstanding': 1, 'clients': 1, 'replicas': 3, 'transport': 'tokio-tcp',
                'emulation': 'none', 'durability': 'fsync',
            },
            'window_ns': window,
            'offered_per_s': SECOND / GAP if self.scenario.arrival == 'constant' else None,
            'completed_per_s': answers * SECOND / window,
            'commands': len(self.service_times),
            'errors': 0,
            'resent': 0,
            'response_ns': statistics(self.response_times),
            'service_ns': statistics(self.service_times),
            'client_core_wait': spent[proc.CLIENT_WAIT] / window,
            'cost': {
                'cpu_ns_per_command': spent[proc.ALL] / answers,
                'replica_cpu_ns_per_command': spent['replica'] / answers,
                'client_cpu_ns_per_command': spent['client'] / answers,
                'syscalls_per_command': counted['calls'] / answers,
                'wire_bytes_per_command': counted['wire bytes'] / answers,
                'messages_per_slot': counted['messages'] / counted['slots'],
                'bytes_per_slot': counted['message bytes'] / counted['slots'],
            },
            'polling': {'replica_cpu_ns': 0, 'client_cpu_ns': 0, 'client_core_wait_ns': 0, 'syscalls': 0},
            'storage': {
                'writes_per_s': counted['writes'] * SECOND / window,
                'syncs_per_s': counted['syncs'] * SECOND / window,
                'written_bytes_per_s': counted['log bytes'] * SECOND / window,
            },
        }
        return Point(result, WARMUP, self.noticed)

    def connect(self):
        for node, peer in (CLIENT, LEADER), *product((CLIENT, LEADER), FOLLOWERS):
            for sender, receiver, flags in (node, peer, 0x02), (peer, node, 0x12):
                # Sequence numbers wrap around within the run.
                first = (1 << 32) - self.chance.randrange(1, 20_000)
                self.packets.append((self.now, segment(port(sender, receiver), port(receiver, sender), first, flags)))
                self.sequences[sender, receiver] = first + 1
            for sender, receiver in (node, peer), (peer, node):
                self.send(sender, receiver, hello(sender, is_client=sender == CLIENT))

    def load(self):
        scenario = self.scenario
        self.opened = self.now + WARMUP
        self.closed = math.inf
        self.spent_at_opening = None
        next_due = self.now + GAP
        first_measured = None
        for self.sequence in range(1 << 20):
            if scenario.arrival == 'constant':
                self.idle_until(next_due)
                due = range(next_due, min(self.now, self.closed - 1) + 1, GAP)
                next_due += len(due) * GAP
            else:
                due = [self.now] if self.now < self.closed else []
            if self.now >= self.opened and first_measured is None:
                first_measured = self.sequence
                self.spent_at_opening = self.spent.copy()
            self.batch = None if first_measured is None else self.sequence - first_measured
            if self.batch == scenario.batches - 1:
                self.closed = self.now + 100 * US
            if not due:
                break
            self.exchange(due)
        self.noticed = self.now
        self.spent_at_close = self.spent.copy()
        for node in LEADER, *FOLLOWERS, CLIENT:
            self.end_turn(node, self.now)
        self.idle_until(self.now + 30 * MS)
        for node in LEADER, *FOLLOWERS:
            self.read_schedstat(node)
            self.call(node, 'futex(0x10, FUTEX_WAIT_BITSET_PRIVATE, 7, NULL)', thread='storage')
        self.call(CLIENT, 'close(5)')

    def exchange(self, due):
        """Takes one batch from the client through the cluster and back."""
        sent = self.now
        body = struct.pack('<IIQQ', CLIENT, len(due), self.sequence, 0) + b'command!' * len(due)
        self.work('client', 12 * US, 'before sending')
        self.send(CLIENT, LEADER, frame(0x80, CLIENT, body=body))
        self.probe(FOLLOWERS)
        self.end_turn(CLIENT, sent)
        entry = frame(0x03, LEADER, body=body)
        for follower in FOLLOWERS:
            self.send(LEADER, follower, entry)
        self.write_log(LEADER, entry)
        self.work('replica', self.chance.randrange(200, 400) * US, 'in the cluster')
        if self.scenario.is_probing and self.batch is None:
            # The window may open in a turn that only probes.
            self.probe((LEADER, *FOLLOWERS))
            self.end_turn(CLIENT, self.now)
        answer = frame(0x81, LEADER, words=(self.sequence, 1, self.sequence + 1))
        is_early = self.batch is not None and self.batch == self.scenario.early_batch
        if is_early:
            self.send(LEADER, CLIENT, answer)
        for follower in FOLLOWERS:
            self.write_log(follower, entry)
            self.send(follower, LEADER, frame(0x04, follower))
            self.end_turn(follower, self.now)
        self.counters[LEADER]['slots'] += 1
        if not is_early:
            self.send(LEADER, CLIENT, answer)
        self.end_turn(LEADER, self.now)
        self.spent[proc.CLIENT_WAIT] += 10 * US
        self.now += 10 * US
        self.probe((LEADER, *FOLLOWERS))
        self.work('client', self.chance.randrange(10, 20) * US, 'before the answer is seen')
        self.counters[CLIENT]['answers'] += len(due) if self.opened <= self.now < self.closed else 0
        for moment in due:
            if moment >= self.opened:
                self.response_times.append(self.now - moment)
                self.service_times.append(self.now - sent)

    def probe(self, replicas):
        if self.scenario.is_probing:
            for replica in replicas:
                self.send(CLIENT, replica, frame(0x86, CLIENT))

    def work(self, role, duration, step):
        scenario = self.scenario
        self.now += duration
        self.spent[role] += duration
        self.spent[proc.ALL] += duration
        stolen = int(scenario.steal_share * duration / scenario.steal_piece + self.chance.random()) * scenario.steal_piece
        self.now += stolen
        self.spent[proc.STEAL] += stolen
        self.sample()
        if (step, self.batch) == (scenario.stalled_step, scenario.stalled_batch):
            self.now += scenario.stall

    def idle_until(self, moment):
        while self.now < moment:
            self.now = min(moment + 5 * US, self.now + GAP)
            self.sample()

    def sample(self):
        if not self.sampled or self.now >= self.sampled[-1].at + proc.INTERVAL:
            self.sampled.append(proc.Sample(self.now, self.spent.copy()))

    def end_turn(self, node, began):
        """Reads a node's counters if this is its first turn after an edge of the window."""
        for taken, edge in enumerate((self.opened, self.closed)):
            if len(self.readings[node]) == taken and began >= edge:
                self.read_schedstat(node)
                counters = self.counters[node].copy()
                # Answers are counted by the clock.
                if not taken:
                    counters['answers'] = 0
                self.readings[node].append(counters)
        self.call(node, 'epoll_wait(4, [], 1024, -1)')

    def read_schedstat(self, node):
        self.log(node, f'openat(AT_FDCWD, "{escaped(b"/proc/thread-self/schedstat")}", O_RDONLY)', 9)

    def send(self, sender, receiver, data):
        self.call(sender, 'writev(5, [], 1)', len(data))
        sequence = self.sequences[sender, receiver]
        self.packets.append((self.now, segment(port(sender, receiver), port(receiver, sender), sequence, 0x10, data)))
        self.sequences[sender, receiver] += len(data)
        self.counters[sender]['wire bytes'] += len(data)
        if data[4] < 0x80:
            self.counters[sender].update({'messages': 1, 'message bytes': len(data)})

    def write_log(self, node, entry):
        data = log_write(entry)
        file = f'7<{escaped(b"/logs/replica-%d/1.log" % node)}>'
        self.call(node, f'pwritev2({file}, [{{iov_base="{escaped(data)}"}}], 1, 0, 0)', len(data), 'storage')
        self.call(node, f'fdatasync({file})', thread='storage')
        self.counters[node].update({'writes': 1, 'syncs': 1, 'log bytes': len(data)})

    def call(self, node, text, result=0, thread=None):
        self.log(node, text, result, thread)
        self.counters[node]['calls'] += 1

    def log(self, node, text, result, thread=None):
        self.calls.append((self.now + US, node, thread, text, result))
        self.now += 3 * US


def strace_line(at, node, thread, text, result):
    name = thread or ('client 0' if node == CLIENT else f'replica {node}')
    task = 100 + node + 10 * bool(thread)
    return f'{task}<{escaped(name.encode())}> {at // SECOND}.{at % SECOND // US:06} {text} = {result} <0.000001>\n'


def statistics(times):
    ordered = sorted(times)
    percentiles = {f'p{rank}': ordered[-(-rank * len(ordered) // 100) - 1] for rank in (50, 90, 99)}
    return {'mean': sum(times) / len(times), 'max': ordered[-1], **percentiles}


def port(node, peer):
    return 40_000 + 10 * node + peer


def frame(kind, sender, words=(), body=b''):
    return struct.pack('<IBBHII6Q', len(body), kind, 0, 0, sender, 0, *(*words, 0, 0, 0, 0, 0, 0)[:6]) + body


def log_write(first, *later):
    """Returns a write to a log: one whole record, and others with their tags."""
    return struct.pack('<4s28xI28xB', b'QBba', 1 + len(later), 0) + first + b''.join(later)


def hello(node, is_client):
    return frame(0xFF, node, words=(0, 0, 77, int(is_client)))


def segment(source, target, sequence, flags, payload=b''):
    return packet(6, struct.pack('>HHIIBB6x', source, target, sequence % (1 << 32), 0, 5 << 4, flags) + payload)


def datagram(source, target, payload):
    return packet(17, struct.pack('>4H', source, target, 8 + len(payload), 0) + payload)


def packet(protocol, inner):
    return bytes(12) + b'\x08\x00' + struct.pack('>BxH5xB10x', 0x45, 20 + len(inner), protocol) + inner


def pcap_file(packets):
    records = (struct.pack('<4I', *divmod(at, SECOND), len(data), len(data)) + data for at, data in packets)
    return struct.pack('<IHH4I', 0xA1B23C4D, 2, 4, 0, 0, 1 << 18, 1) + b''.join(records)


@cache
def escaped(data):
    return '\\x' + data.hex('_').replace('_', '\\x')
