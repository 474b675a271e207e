"""Reads the log of strace: system calls by thread, and what they did to the replicas' logs."""

import re
import struct
from collections import defaultdict, namedtuple
from dataclasses import dataclass, field
from functools import cache

from . import SECOND, US, Failure
from .capture import BATCH_HEAD, MIN_FOREIGN_KIND, BatchId

COMMAND = ['strace', '-f', '-ttt', '-T', '-Y', '-y', '-xx', '-s', '65536']


@dataclass(slots=True)
class Call:
    name: str
    # The call as strace wrote it on entry. All strings are in hexadecimal.
    text: str
    began: int
    ended: int = None
    result: int = None

    @property
    def opens_schedstat(self):
        """Whether a thread begins to read its wait for a core. It does so when it reads its counters at an edge of the window."""
        return self.name == 'openat' and SCHEDSTAT in self.text

    @property
    def is_metering(self):
        """Whether a thread reads its own CPU time or its wait for a core, to report it."""
        return self.name == 'clock_gettime' or SCHEDSTAT in self.text

    @property
    def is_sync(self):
        return self.name == 'fdatasync' or 'RWF_DSYNC' in self.text

    def is_incidental(self, mutexes):
        """Returns whether the call allocates, contends for a mutex or informs the conductor. Nodes do not count such calls."""
        if futex := FUTEX.match(self.text):
            return futex[1] in mutexes
        return self.name in ALLOCATOR_CALLS or self.name == 'write' and EVENTFD not in self.text

    def log_file(self):
        """Returns the file that the call used; None unless it succeeded on a file of a log."""
        return log_file_of(self.text.partition('>')[0]) if self.result >= 0 else None


LogFile = namedtuple('LogFile', 'replica path')


@cache
def log_file_of(call_start):
    match = FIRST_PATH.fullmatch(call_start)
    path = match and LOG_PATH.search(decode(match[1]))
    return LogFile(int(path[1]), path.string) if path else None


@dataclass
class Thread:
    # The last name that it had.
    name: str = ''
    # The calls that returned, in order.
    calls: list = field(default_factory=list)


def parse(text):
    """Returns the threads that completed a call."""
    if not text.endswith('\n'):
        raise Failure('the log of strace ends within a line: is the disk full?')
    threads = defaultdict(Thread)
    unfinished = {}
    for number, line in enumerate(text[:-1].split('\n'), 1):
        match = LINE.fullmatch(line)
        if not match:
            raise Failure(f'line {number} of the log of strace is damaged: {line[:80]!r}')
        task, name, seconds, microseconds, event = match.groups()
        at = int(seconds) * SECOND + int(microseconds) * US
        entry = ENTRY.match(event)
        if entry and event.endswith('<unfinished ...>'):
            unfinished[task] = Call(entry[1], event, at)
            continue
        # Signals, exits and calls that will be restarted have no result.
        returned = RETURN.match(event, max(0, event.rfind(' = ')))
        if not returned:
            continue
        call = Call(entry[1], event, at) if entry else unfinished.pop(task, None)
        if call:
            call.result = int(returned[1])
            call.ended = at + round(float(returned[2]) * SECOND) if entry else at
            threads[task].name = decode(name)
            threads[task].calls.append(call)
    return list(threads.values())


def mutexes_of(threads):
    """Returns the addresses of contended mutexes. Unlike other futexes, a mutex is only ever awaited in one state."""
    awaited = defaultdict(set)
    for thread in threads:
        for call in thread.calls:
            if (futex := FUTEX.match(call.text)) and futex[2].startswith('WAIT'):
                awaited[futex[1]].add(futex[3])
    return {address for address, states in awaited.items() if states == {CONTENDED}}


def durable_moments(threads, clients):
    """Returns for each batch the moment at which it became durable at each replica."""
    durable = defaultdict(dict)
    for thread in threads:
        # One thread writes and syncs a log, so all that it wrote before a sync is covered by that sync.
        unsynced = defaultdict(list)
        for call in thread.calls:
            file = call.log_file() if call.name in ('pwritev2', 'fdatasync') else None
            if file and call.name == 'pwritev2':
                data = b''.join(map(unhex, STRING.findall(call.text)))
                unsynced[file] += batches_in(data[:call.result], clients)
            if file and call.is_sync:
                for batch in unsynced.pop(file, []):
                    durable[batch].setdefault(file.replica, call.ended)
    return durable


def batches_in(data, clients):
    """Yields the batches in bytes that were written to a log."""
    for kind, group, body in records_in(data):
        if kind < MIN_FOREIGN_KIND and len(body) >= MIN_BATCH_BYTES:
            client, commands, sequence = BATCH_HEAD.unpack_from(body)
            if client in clients and commands and MIN_BATCH_BYTES + MIN_COMMAND_BYTES * commands <= len(body):
                yield BatchId(client, group, sequence)


def records_in(data):
    """Yields the kind, the group and the body of each record in a write. `wal/records.rs` describes the format."""
    start = data.find(WRITE_MAGIC)
    if not 0 <= start <= len(data) - WRITE_HEADER.size - 1 - RECORD_HEAD.size or data[start + WRITE_HEADER.size] != WHOLE_HEAD:
        return
    [count] = WRITE_HEADER.unpack_from(data, start)
    at = start + WRITE_HEADER.size
    for _ in range(count):
        if at >= len(data) or data[at] == WHOLE_HEAD and at + RECORD_HEAD.size >= len(data):
            return
        tag = data[at]
        at += 1
        if tag == WHOLE_HEAD:
            body_bytes, kind, group, stage = RECORD_HEAD.unpack_from(data, at)
            at += RECORD_HEAD.size
        elif tag & NEW_LENGTH:
            body_bytes = int.from_bytes(data[at:at + 4], 'little')
            at += 4
        if stage != FINISHED_SNAPSHOT:
            yield kind, group, data[at:at + body_bytes]
            at += body_bytes


@cache
def decode(text):
    return unhex(text).decode(errors='replace')


def unhex(text):
    return bytes.fromhex(text.replace('\\x', ''))


def to_hex(data):
    return ''.join(f'\\x{byte:02x}' for byte in data)


HEX = r'((?:\\x[0-9a-f]{2})*)'
LINE = re.compile(rf'(\d+)<{HEX}> +(\d+)\.(\d{{6}}) (.*)', re.ASCII)
ENTRY = re.compile(r'(\w+)\(')
RETURN = re.compile(r' = (-?\d+).*<(\d+\.\d+)>$', re.ASCII)
FIRST_PATH = re.compile(rf'\w+\(\d+<{HEX}')
STRING = re.compile(f'"{HEX}"')
LOG_PATH = re.compile(r'/replica-([0-9]+)/[^/]*$')
SCHEDSTAT = to_hex(b'/schedstat')
EVENTFD = to_hex(b'[eventfd]')
ALLOCATOR_CALLS = ('brk', 'madvise', 'mmap', 'mprotect', 'munmap')
FUTEX = re.compile(r'futex\((\w+), FUTEX_([^,]+), (\d+)')
# The state of a contended mutex of Rust's standard library.
CONTENDED = '2'
WRITE_MAGIC = b'QBba'
WRITE_HEADER = struct.Struct('<32xI28x')
RECORD_HEAD = struct.Struct('<IBxH4xI48x')
WHOLE_HEAD = 0
NEW_LENGTH = 0x40
# The body of such a record has its own file.
FINISHED_SNAPSHOT = 2
MIN_BATCH_BYTES = 24
MIN_COMMAND_BYTES = 4
