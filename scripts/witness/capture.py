"""Captures the loopback interface with tcpdump, and reads the frames and batches in the capture.

The wire format is in protocols/src/wire.rs, transports/src/hello.rs, engine/node/src/load/request.rs and engine/node/src/load/batch.rs.
"""

import os
import socket
import struct
import subprocess
import time
from bisect import bisect_left
from collections import defaultdict, namedtuple
from contextlib import contextmanager
from dataclasses import dataclass, field

from . import NEVER, SECOND, Failure

# The payload of a TCP segment or of a datagram.
Packet = namedtuple('Packet', 'at size')
Hello = namedtuple('Hello', 'node run role')
# `began` and `ended` are the moments of its first and its last byte. `body` is only the start of its body.
Frame = namedtuple('Frame', 'kind group words body size began ended')
BatchId = namedtuple('BatchId', 'client group sequence')


@dataclass
class Batch:
    id: BatchId
    commands: int
    is_logged: bool
    # The replica to which it was first sent, and when.
    receiver: int
    sent: int
    answered: float = NEVER


@dataclass
class Stream:
    """One direction of a TCP connection between two nodes."""

    sender: int
    receiver: int
    packets: list
    frames: list


@dataclass
class Cluster:
    """The nodes of one point, and all that they sent over TCP."""

    began: int
    streams: list = field(default_factory=list)
    clients: set = field(default_factory=set)

    def batches(self):
        """Returns the batches that hold commands, in the order in which they were first sent."""
        frames = [(frame, stream.receiver) for stream in self.streams for frame in stream.frames]
        batches = {}
        # Batches without an answer, by client and group, and then by sequence number.
        waiting = defaultdict(dict)
        for frame, receiver in sorted(frames, key=lambda pair: pair[0].began):
            if frame.kind in (SUBMIT, READ) and len(frame.body) == BATCH_HEAD.size:
                client, commands, sequence = BATCH_HEAD.unpack(frame.body)
                batch = Batch(BatchId(client, frame.group, sequence), commands, frame.kind == SUBMIT, receiver, frame.began)
                if batch.id not in batches:
                    batches[batch.id] = waiting[client, frame.group][sequence] = batch
            elif frame.kind in (APPLIED, SERVED):
                first = frame.words[0]
                answered = range(first, first + (frame.words[1] if frame.kind == APPLIED else 1))
                own = waiting[receiver, frame.group]
                for sequence in [sequence for sequence in own if sequence in answered]:
                    own.pop(sequence).answered = frame.ended
        return [batch for batch in batches.values() if batch.commands]

    def sends(self, node):
        """Returns the moments at which a node sent anything, in order."""
        return sorted(packet.at for stream in self.streams if stream.sender == node for packet in stream.packets)

    def sends_by_peer(self, node):
        """Returns those moments for each peer. They count turns, since one turn can send to all peers, as when a client probes."""
        moments = defaultdict(list)
        for stream in self.streams:
            if stream.sender == node:
                moments[stream.receiver] += [packet.at for packet in stream.packets]
        return {peer: sorted(own) for peer, own in moments.items()}


@dataclass
class Capture:
    # In the order in which they began.
    clusters: list
    # Packets by source and target port.
    datagrams: dict

    def clusters_between(self, began, ended):
        return [cluster for cluster in self.clusters if began <= cluster.began <= ended]


def cluster_at(clusters, moment):
    """Returns the cluster with clients that ran at `moment`."""
    earlier = [cluster for cluster in clusters if cluster.clients and cluster.began <= moment]
    if not earlier:
        raise Failure('the capture shows no client of this run: nodes must talk over IPv4 on the loopback interface')
    return earlier[-1]


@contextmanager
def capturing(path):
    """Captures every packet from entering to leaving."""
    # tcpdump stays root, or it would lose the right to write its file.
    command = ['tcpdump', '-i', 'lo', '-Z', 'root', '--time-stamp-precision=nano', '-B', str(BUFFER_KIB), '-s', '0']
    with subprocess.Popen([*command, '-w', path, 'tcp or udp'], stderr=subprocess.PIPE, text=True) as tcpdump:
        try:
            greeting = tcpdump.stderr.readline()
            if 'listening on' not in greeting:
                raise Failure(f'tcpdump did not start: {greeting.strip()}')
            yield
            is_flushed = flush(path)
        finally:
            tcpdump.terminate()
        summary = tcpdump.stderr.read()
    if not is_flushed or '\n0 packets dropped by kernel' not in summary:
        raise Failure(f'the capture has lost packets; use a lower `rate` or a shorter `duration`:\n{summary.strip()}')


def flush(path):
    """Sends a last datagram, and returns whether it reached the file. tcpdump drops what it still holds when it ends."""
    mark = os.urandom(16)
    with socket.socket(socket.AF_INET, socket.SOCK_DGRAM) as own:
        own.bind(('127.0.0.1', 0))
        own.sendto(mark + bytes(PADDING_BYTES), own.getsockname())
    # Counts polls and not time, so that a stall does not use up the limit.
    for _ in range(MAX_POLLS):
        with path.open('rb') as file:
            file.seek(max(0, path.stat().st_size - 2 * PADDING_BYTES))
            if mark in file.read():
                return True
        time.sleep(POLL_S)
    return False


def parse(data):
    """Returns the capture in the bytes of a pcap file."""
    if len(data) < FILE_HEAD_BYTES or not data.startswith(MAGIC):
        raise Failure('the capture is not a pcap file with times in nanoseconds')
    reader = PacketReader()
    offset = FILE_HEAD_BYTES
    while offset < len(data):
        try:
            seconds, nanoseconds, kept, _ = RECORD_HEAD.unpack_from(data, offset)
            start = offset + RECORD_HEAD.size
            if start + kept > len(data):
                raise Failure(f'the capture ends within the packet at byte {offset}')
            reader.add(seconds * SECOND + nanoseconds, data[start:start + kept])
        except (struct.error, IndexError):
            raise Failure(f'the capture is damaged: the packet at byte {offset} is shorter than its headers') from None
        offset = start + kept
    return reader.capture()


class PacketReader:
    """Sorts packets by connection."""

    def __init__(self):
        self.reassemblers = []
        # The latest connection of each pair of ports.
        self.by_ports = {}
        self.datagrams = defaultdict(list)

    def add(self, at, ethernet):
        if ethernet[12:14] != IPV4:
            return
        ip = ethernet[14:]
        inner = ip[(ip[0] & 15) * 4:]
        ports = struct.unpack_from('>HH', inner)
        if ip[9] == socket.IPPROTO_UDP:
            self.datagrams[ports].append(Packet(at, len(inner) - UDP_HEAD_BYTES))
            return
        sequence, _, head_words, flags = struct.unpack_from('>IIBB', inner, 4)
        if flags & SYN:
            reassembler = self.by_ports[ports] = Reassembler(sequence + 1)
            self.reassemblers.append(reassembler)
            if flags & ACK and (reverse := self.by_ports.get(ports[::-1])):
                reassembler.reverse = reverse
                reverse.reverse = reassembler
        elif ports in self.by_ports:
            self.by_ports[ports].add(at, sequence, inner[(head_words >> 4) * 4:])

    def capture(self):
        clusters = {}
        for reassembler in self.reassemblers:
            hello = reassembler.hello()
            if not hello or not reassembler.reverse:
                continue
            if reassembler.ahead:
                raise Failure(f'the capture lacks bytes that node {hello.node} sent')
            peer = reassembler.reverse.hello()
            cluster = clusters.setdefault(hello.run, Cluster(reassembler.packets[0].at))
            cluster.streams.append(Stream(hello.node, peer and peer.node, reassembler.packets, list(reassembler.frames())))
            if hello.role == CLIENT_ROLE:
                cluster.clients.add(hello.node)
        return Capture(list(clusters.values()), self.datagrams)


class Reassembler:
    """Puts the bytes of one direction of a TCP connection in order. Retransmitted bytes count once."""

    def __init__(self, first_sequence):
        self.first_sequence = first_sequence
        self.data = bytearray()
        self.packets = []
        # The length of `data` after each packet.
        self.ends = []
        # Payloads that came before their turn, by their offset in the stream.
        self.ahead = {}
        self.reverse = None

    def add(self, at, sequence, payload):
        if not payload:
            return
        offset = (sequence - self.first_sequence) % (1 << 32)
        self.ahead[offset] = max(payload, self.ahead.get(offset, b''), key=len)
        while self.ahead and (offset := min(self.ahead)) <= len(self.data):
            if new := self.ahead.pop(offset)[len(self.data) - offset:]:
                self.data += new
                self.packets.append(Packet(at, len(new)))
                self.ends.append(len(self.data))

    def hello(self):
        """Returns the first frame's content; None if the sender is not a node."""
        if len(self.data) < HEAD.size:
            return None
        _, kind, _, node, _, _, _, run, role, _, _ = HEAD.unpack_from(self.data)
        return Hello(node, run, role) if kind == HELLO else None

    def frames(self):
        """Yields the complete frames after the hello."""
        start = HEAD.size
        while start + HEAD.size <= len(self.data):
            body_bytes, kind, group, _, mark, *words = HEAD.unpack_from(self.data, start)
            end = start + HEAD.size + body_bytes
            if end > len(self.data):
                return
            for at, size in self.bodies(start + HEAD.size, body_bytes, mark):
                body = self.data[at:at + min(size, BATCH_HEAD.size)]
                yield Frame(kind, group, words, body, HEAD.size + size, self.arrival(start + 1), self.arrival(end))
            start = end

    def bodies(self, at, size, mark):
        """Yields the offset and the size of a frame's body, or of each body that is packed in it."""
        if mark >> PACKED_SHIFT != PACKED:
            yield at, size
            return
        for _ in range(mark & 0xFFFF):
            (size,) = LENGTH.unpack_from(self.data, at)
            yield at + LENGTH.size, size
            at += LENGTH.size + size

    def arrival(self, length):
        """Returns the moment at which the stream reached this length."""
        return self.packets[bisect_left(self.ends, length)].at


# A frame's head: the body's length, kind, group, sender, a mark and six words.
HEAD = struct.Struct('<IBxHII6Q')
# A packed frame has these high bits in its mark, and the number of its frames in the low 16. Each body follows its length.
PACKED_SHIFT, PACKED = 22, 1 << 8
LENGTH = struct.Struct('<H')
# The start of a batch: client, commands and sequence number.
BATCH_HEAD = struct.Struct('<IIQ')
# Kinds below this one belong to the protocol.
MIN_FOREIGN_KIND = 0x80
SUBMIT = 0x80
APPLIED = 0x81
READ = 0x84
SERVED = 0x85
HELLO = 0xFF
CLIENT_ROLE = 1

MAGIC = struct.pack('<I', 0xA1B23C4D)
FILE_HEAD_BYTES = 24
RECORD_HEAD = struct.Struct('<4I')
IPV4 = b'\x08\x00'
UDP_HEAD_BYTES = 8
SYN = 0x02
ACK = 0x10

# Holds all packets of the counted experiments, even if tcpdump gets no core while they run.
BUFFER_KIB = 256 << 10
# More than tcpdump's buffer for its file.
PADDING_BYTES = 32 << 10
POLL_S = 0.05
MAX_POLLS = 1200
