"""The experiments that the witness runs."""

from dataclasses import dataclass


@dataclass
class Experiment:
    title: str
    config: str
    # Arguments of `--set`.
    settings: list
    # True to compare counts, under strace; false to compare times and CPU time, which strace would distort.
    is_traced: bool


def of_config(path, settings):
    config = path.read_text(errors='replace')
    return [counted(path.stem, config, settings), timed(path.stem, config, settings)]


def counted(title, config, settings):
    return Experiment(f'{title}: counts', config, settings, is_traced=True)


def timed(title, config, settings):
    return Experiment(f'{title}: times', config, settings, is_traced=False)


# The time-outs are so long that no stall causes an election or a resend.
RAFT = '''
name = "witness"
[cluster]
protocol = "raft"
election_timeout = "60s"
[load]
resend = "60s"
[run]
warmup = "100ms"
'''
GOSSIP = '''
name = "witness-gossip"
[cluster]
protocol = "gossip"
transport = "tokio-tcp"
nodes = 200
[gossip]
style = "rumor"
interval = "50ms"
trials = 2
'''

# A counted window ends after some answers, so that a stall takes none away. Few commands are in flight, so that no turn of a node
# does much, and little can lie on the other side of the window's edges. The warm-up is short, because a follower that is late delivers
# its slots in the window.
COUNTED_CLOSED = ['arrival=closed', 'outstanding=4', 'batch.commands=2', 'warmup=50ms', 'run.until_answered=3200', 'duration=120s']
COUNTED_OPEN = ['arrival=constant', 'rate=500', 'in_flight_limit=4', 'run.until_answered=600', 'duration=120s']
# Commands take a long way, through a follower and the logs, so that the client's part, which the wire does not show, is small.
TIMED_OPEN = ['arrival=constant', 'rate=500', 'entry=forward', 'storage.durability=page-cache', 'duration=2s']
TIMED_ONE_BY_ONE = ['arrival=closed', 'outstanding=1', 'duration=2s']
# The segments are small, so that many are prepared in the window.
SYNCED = ['transport=tokio-tcp', 'storage.durability=fsync', 'storage.segment=64KiB']
# Datagrams do not show which node sent them. With two replicas, no node can fall behind and read its counters long after the rest.
COUNTED_QUIC = ['transport=quic', 'replicas=2', 'idle_timeout=120s']

BUILT_IN = [
    counted('raft over uring', RAFT, ['transport=uring', *COUNTED_CLOSED]),
    counted('raft over uring, threads shared', RAFT, ['transport=uring', 'threads=shared', *COUNTED_CLOSED]),
    counted('raft over uring, a process each', RAFT, ['transport=uring', 'placement=processes', *COUNTED_CLOSED]),
    counted('raft over uring, open loop', RAFT, ['transport=uring', *COUNTED_OPEN]),
    counted('raft over tokio-tcp', RAFT, ['transport=tokio-tcp', *COUNTED_CLOSED]),
    counted('raft over tokio-tcp, logs synced', RAFT, [*SYNCED, *COUNTED_CLOSED]),
    counted('raft over quic', RAFT, [*COUNTED_QUIC, *COUNTED_CLOSED]),
    counted('gossip over tokio-tcp', GOSSIP, []),
    timed('raft over uring', RAFT, ['transport=uring', *TIMED_OPEN]),
    timed('raft over tokio-tcp', RAFT, ['transport=tokio-tcp', *TIMED_OPEN]),
    timed('raft over tokio-tcp, logs synced', RAFT, [*TIMED_OPEN, *SYNCED]),
    timed('raft over quic', RAFT, ['transport=quic', *TIMED_OPEN]),
    timed('raft over uring, one command at a time', RAFT, ['transport=uring', *TIMED_ONE_BY_ONE]),
    timed('raft over uring, a process each, one at a time', RAFT, ['transport=uring', 'placement=processes', *TIMED_ONE_BY_ONE]),
]
