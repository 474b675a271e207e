#!/usr/bin/env python3
"""Counts how often one slow sync costs etcd its leader, for a comparison with `storage.blocking` (docs/measure/durability.md).

    scripts/measurements/etcd-slow-sync.py TIMEOUT_MS [TRIALS]

Starts three members on loopback with this election timeout. In each trial, strace delays the syncs of some members' WAL
while one key is written. Needs etcd, strace, and the permission to trace a sibling process, which root has.
"""

# The share of trials in which three replicas lost their leader, for etcd and then for simulated `raft`:
#
#     slow disks   sync, in timeouts   timeout 500 ms   1 s            2 s
#     leader       0.8                 0 %, 0 %         0 %, 0 %       0 %, 0 %
#                  1.0                 15 %, 2 %        5 %, 0 %       0 %, 0 %
#                  1.2                 30 %, 30 %       25 %, 30 %     50 %, 30 %
#                  1.5                 90 %, 70 %       80 %, 70 %     80 %, 70 %
#                  2.0                 100 %, 100 %     100 %, 100 %   100 %, 100 %
#     followers    0.8                 0 %, 0 %         0 %, 0 %       0 %, 0 %
#                  1.5                 50 %, 100 %      65 %, 100 %    50 %, 100 %
#                  2.5                 100 %, 100 %     100 %, 100 %   95 %, 100 %
#     all          2.5                 0 %, 0 %         5 %, 0 %       0 %, 0 %
#
# etcd loses a slow leader slightly sooner, because its timeouts are whole ticks. It tolerates slow followers for
# longer, because its leader checks for a quorum once in each timeout, and ours at every heartbeat.
#
# etcd's figures are from 20 trials each, so one near 50 % is uncertain by 22 points. They were measured with etcd
# 3.4.23, pre-vote and heartbeats of 100 ms, on two shared cores of an AMD EPYC that other programs kept busy. The
# simulated figures are the `elections` in 50 seeds of this config, with `target`, `extra` and `election_timeout` set
# for each cell:
#
#     name = "one-slow-sync"
#     question.metrics = ["elections"]
#     cluster = { transport = "sim", election_timeout = "1s", heartbeat = "100ms", commit_notice = "immediate" }
#     storage.blocking = true
#     cost.sync = "1ms"
#     load = { arrival = "constant", rate = 10 }
#     run = { warmup = "0s", duration = "10s", repetitions = 50 }
#     faults = [{ at = "100ms", kind = "slow-disk", target = 0, extra = "1500ms", for = "100ms" }]

import contextlib
import json
import random
import signal
import socket
import subprocess
import sys
import tempfile
import time
import urllib.request
from pathlib import Path

# The slow disks, and the time of their sync in election timeouts.
CASES = [("leader", 0.8), ("leader", 1.0), ("leader", 1.2), ("leader", 1.5), ("leader", 2.0)]
CASES += [("followers", 0.8), ("followers", 1.5), ("followers", 2.5), ("all", 2.5)]
HEARTBEAT_MS = 100
PATIENCE_S = 60
# Time in which an election that a sync has caused shows in every member's term.
SETTLING_S = 0.3
# Ignores the proxies of the environment.
HTTP = urllib.request.build_opener(urllib.request.ProxyHandler({}))


def free_urls(count):
    with contextlib.ExitStack() as stack:
        listeners = [stack.enter_context(socket.create_server(("127.0.0.1", 0))) for _ in range(count)]
        return [f"http://127.0.0.1:{listener.getsockname()[1]}" for listener in listeners]


@contextlib.contextmanager
def running(command, **options):
    process = subprocess.Popen(command, **options)
    try:
        yield process
    finally:
        process.kill()
        process.wait()


class Member:
    def __init__(self, process, url, folder):
        self.process = process
        self.url = url
        self.folder = folder

    def call(self, path, body):
        with HTTP.open(f"{self.url}/v3/{path}", json.dumps(body).encode(), PATIENCE_S) as response:
            return json.load(response)

    def status(self):
        return self.call("maintenance/status", {})

    @contextlib.contextmanager
    def slow_syncs(self, seconds):
        """Delays the syncs of the WAL, but not those of the database."""
        command = ["strace", "-f", "-o", "/dev/null", "-p", str(self.process.pid), "-e", "trace=fdatasync"]
        command += ["-e", f"inject=fdatasync:delay_enter={round(seconds * 1e6)}"]
        command += [f"--trace-path={path}" for path in self.folder.glob("member/wal/*.wal")]
        with running(command, stderr=subprocess.PIPE, text=True) as strace:
            said = strace.stderr.readline()
            if "attached" not in said:
                sys.exit(f"strace cannot trace etcd: {said}")
            # strace names the threads before it has resumed them.
            time.sleep(SETTLING_S)
            yield
            strace.terminate()
            strace.wait()


def start(stack, timeout_ms):
    root = Path(stack.enter_context(tempfile.TemporaryDirectory())).resolve()
    urls = free_urls(6)
    cluster = ",".join(f"m{index}={url}" for index, url in enumerate(urls[3:]))
    members = []
    for index, (client, peer) in enumerate(zip(urls[:3], urls[3:])):
        folder = root / f"m{index}"
        command = ["etcd", f"--name=m{index}", f"--data-dir={folder}", f"--initial-cluster={cluster}"]
        command += [f"--listen-client-urls={client}", f"--advertise-client-urls={client}"]
        command += [f"--listen-peer-urls={peer}", f"--initial-advertise-peer-urls={peer}"]
        command += [f"--election-timeout={timeout_ms}", f"--heartbeat-interval={HEARTBEAT_MS}", "--pre-vote=true"]
        process = stack.enter_context(running(command, stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL))
        members.append(Member(process, client, folder))
    return members


def agreed_leader(members):
    """Waits until all members name the same leader. Returns it, and its term."""
    deadline = time.monotonic() + PATIENCE_S
    while time.monotonic() < deadline:
        with contextlib.suppress(OSError):
            statuses = [member.status() for member in members]
            views = {(status.get("leader"), status["raftTerm"]) for status in statuses}
            for member, status in zip(members, statuses):
                if views == {(status["header"]["member_id"], status["raftTerm"])}:
                    return member, status["raftTerm"]
        time.sleep(0.05)
    sys.exit("etcd has elected no leader")


def loses_leader(members, disks, seconds, timeout_s):
    # etcd draws its members' timeouts once in each term, so every trial needs a term of its own.
    leader, _ = agreed_leader(members)
    successor = members[members.index(leader) - 1]
    leader.call("maintenance/transfer-leadership", {"targetID": successor.status()["header"]["member_id"]})
    leader, term = agreed_leader(members)
    # The leader checks its quorum once in each timeout, counted from its election.
    time.sleep(random.random() * timeout_s)
    followers = [member for member in members if member is not leader]
    with contextlib.ExitStack() as stack:
        for member in {"leader": [leader], "followers": followers, "all": members}[disks]:
            stack.enter_context(member.slow_syncs(seconds))
        began = time.monotonic()
        # The write fails if its leader is lost.
        with contextlib.suppress(OSError):
            HTTP.open(f"{leader.url}/v3/kv/put", b'{"key": "a2V5"}', seconds).close()
        time.sleep(max(0, began + seconds - time.monotonic()))
    time.sleep(SETTLING_S)
    return agreed_leader(members)[1] != term


def main():
    if len(sys.argv) not in (2, 3) or not all(argument.isdigit() for argument in sys.argv[1:]):
        sys.exit(__doc__)
    timeout_ms = int(sys.argv[1])
    trials = int(sys.argv[2]) if len(sys.argv) == 3 else 20
    if timeout_ms < 5 * HEARTBEAT_MS:
        sys.exit(f"etcd needs a timeout of at least five heartbeats: {5 * HEARTBEAT_MS} ms")
    # The members must end with the script.
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(1))
    with contextlib.ExitStack() as stack:
        members = start(stack, timeout_ms)
        for disks, timeouts in CASES:
            sync_ms = round(timeouts * timeout_ms)
            lost = sum(loses_leader(members, disks, sync_ms / 1000, timeout_ms / 1000) for _ in range(trials))
            print(f"timeout {timeout_ms} ms, sync of {sync_ms} ms at {disks}: {lost} of {trials} lost", flush=True)


if __name__ == "__main__":
    main()
