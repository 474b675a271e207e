#!/usr/bin/env python3
"""Drills a running cluster of each bundled system, and fails if a run breaks a promise of `docs/systems/drills.md`.

Usage: drills.py QUORUMBENCH [postgres] [mongodb] [valkey] [consul]

Each cluster gets bad input, a closed loop up to the run's limit, a run that is killed, and a switchover beside a client of its own.
"""

from __future__ import annotations

import contextlib
import itertools
import json
import os
import re
import shlex
import signal
import subprocess
import sys
import tempfile
import threading
import time
from collections.abc import Iterator
from datetime import datetime
from pathlib import Path
from typing import Any, NamedTuple

from running_clusters import CLUSTERS, PASSWORD, Postgres, RunningCluster, ValkeySentinel, retry

MAX_BYTES = 4 << 20
# The manual's bounds on the growth of a member, as multiples of `max_bytes`.
BOUNDS = {
    "postgres": {"data": 2, "log": 3},
    "mongodb": {"data": 2, "log": 4, "memory": 10},
    "valkey": {"log": 2, "memory": 2},
    "consul": {"log": 8, "memory": 25},
}
# With the pools of `system-drill`.
MAX_CONNECTIONS = {"postgres": 10, "mongodb": 10, "valkey": 10, "consul": 18}
# A Sentinel takes over half of this time to demote the old primary.
RECOVERY_S = 20
PAUSE_S = 0.01


class Ended(NamedTuple):
    code: int
    output: str


def require(condition: bool, problem: str) -> None:
    if not condition:
        sys.exit(f"error: {problem}")


class Operator:
    """Runs the program against one cluster."""

    def __init__(self, program: str, cluster: RunningCluster, folder: Path) -> None:
        self.program = program
        self.cluster = cluster
        self.folder = folder
        self.runs = 0

    def start(self, *options: str, password: str = PASSWORD, **changes: str) -> subprocess.Popen[str]:
        name = self.cluster.name
        settings = [f"--set={name}.{key}={value}" for key, value in (self.cluster.settings() | changes).items()]
        self.runs += 1
        return self.launch(
            ["run", "system-drill", "--system", name, f"--out={self.runs}", *settings, *options], password
        )

    def launch(self, arguments: list[str], password: str = PASSWORD) -> subprocess.Popen[str]:
        environment = os.environ | {"QUORUMBENCH_PASSWORD": password}
        command = [self.program, *arguments]
        return subprocess.Popen(
            command, cwd=self.folder, env=environment, text=True, stdout=subprocess.PIPE, stderr=subprocess.STDOUT
        )

    def finish(self, run: subprocess.Popen[str]) -> Ended:
        output = run.communicate()[0]
        stored = [path.read_bytes() for path in self.folder.rglob("*") if path.is_file()]
        require(all(PASSWORD.encode() not in text for text in [output.encode(), *stored]), "the password has leaked")
        return Ended(run.returncode, " ".join(output.split()))

    def await_writes(self) -> None:
        """Waits until a run has added something to the cluster, and a moment longer."""
        retry(lambda: any(key.startswith("quorumbench") for key in self.cluster.contents()))
        time.sleep(3)

    def result(self) -> Any:
        (points,) = (self.folder / str(self.runs)).glob("*/points.jsonl")
        return json.loads(points.read_text())

    @contextlib.contextmanager
    def leaving_nothing(self) -> Iterator[None]:
        yield
        left = [key for key in self.cluster.contents() if key.startswith("quorumbench")]
        require(not left, f"{self.cluster.name} still has {left[:3]}")

    def give_bad_input(self) -> None:
        other_ca = str(self.cluster.folder / "other-ca.pem")
        for run, remedy in (
            (self.start(password="a wrong one"), "QUORUMBENCH_PASSWORD"),
            (self.start(ca=other_ca), "certificate"),
        ):
            with self.leaving_nothing():
                code, output = self.finish(run)
                require(code == 1 and remedy in output.partition("error")[2], f"no error names {remedy}: {output}")

    def fill(self) -> None:
        """Compares the growth of the leader, and the connections to it, with their bounds."""
        name = self.cluster.name
        before = self.cluster.usage()
        growth = dict.fromkeys(before, 0)
        connections = 0
        with self.leaving_nothing():
            run = self.start("--until-stopped", "--quiet", "--set=arrival=closed", max_bytes=f"{MAX_BYTES}B")
            while run.poll() is None:
                time.sleep(0.2)
                growth = {key: max(growth[key], now - before[key]) for key, now in self.cluster.usage().items()}
                connections = max(connections, most_connections(self.cluster, self.folder))
            code, output = self.finish(run)
        require(code == 1 and "the run stops before it fills" in output, f"no limit stopped the run: {output}")
        multiples = {key: round(each / MAX_BYTES, 2) for key, each in growth.items()}
        print(f"{name}: growth in multiples of max_bytes {multiples}, and {connections} connections to a member")
        require(all(multiples[key] <= bound for key, bound in BOUNDS[name].items()), f"its bounds are {BOUNDS[name]}")
        require(0 < connections <= MAX_CONNECTIONS[name], f"its bound is {MAX_CONNECTIONS[name]} connections")

    def stall_commits(self, cluster: Postgres) -> None:
        """Makes each commit wait for a standby that does not exist. A client that gave such a commit up would leave its backend behind."""
        with self.leaving_nothing():
            run = self.start("--until-stopped")
            self.await_writes()
            cluster.configure("synchronous_standby_names = 'absent'")
            time.sleep(RECOVERY_S)
            (backends,) = cluster.admin(
                "select count(*) from pg_stat_activity where application_name like 'quorumbench%'"
            )
            cluster.configure("synchronous_standby_names = ''")
            time.sleep(5)
            run.send_signal(signal.SIGINT)
            code, output = self.finish(run)
        print(f"postgres: {backends} backends after commits have stalled for {RECOVERY_S} s")
        require(code == 0 and backends <= MAX_CONNECTIONS["postgres"], output)

    def approach_maxmemory(self, cluster: ValkeySentinel) -> None:
        cluster.client.config_set("maxmemory-policy", "allkeys-lru")
        cluster.client.config_set("maxmemory", cluster.usage()["memory"] + (8 << 20))
        with self.leaving_nothing():
            code, output = self.finish(self.start("--until-stopped", "--set=arrival=closed", "--set=payload=10KiB"))
        require(code == 1 and "maxmemory" in output and cluster.client.info()["evicted_keys"] == 0, output)
        cluster.client.config_set("maxmemory", 0)

    def kill_and_remove(self) -> None:
        with self.leaving_nothing():
            run = self.start("--until-stopped", max_bytes="1MiB")
            self.await_writes()
            run.kill()
            command = re.findall(r"removes its keys: quorumbench (.*? --remove-keys \S+)", self.finish(run).output)[0]
            require(self.finish(self.launch(shlex.split(command))).code == 0, f"`{command}` fails")

    def drill(self) -> None:
        """Compares the downtime and the lost writes with those of the operator's own client."""
        acknowledged: dict[str, float] = {}
        is_over = threading.Event()

        def write() -> None:
            while not is_over.wait(PAUSE_S):
                with contextlib.suppress(Exception):
                    key = f"own-{len(acknowledged)}"
                    self.cluster.put(key)
                    acknowledged[key] = time.time()

        writer = threading.Thread(target=write, daemon=True)
        with self.leaving_nothing():
            run = self.start("--until-stopped", "--check")
            self.await_writes()
            writer.start()
            time.sleep(1)
            acted_at = time.time()
            self.cluster.switch_over()
            time.sleep(RECOVERY_S)
            is_over.set()
            writer.join()
            # A dropped terminal.
            run.send_signal(signal.SIGHUP)
            code, output = self.finish(run)
        times = list(acknowledged.values())
        own_wait_s = max(later - earlier for earlier, later in itertools.pairwise(times))
        lost_at = [acknowledged[key] for key in acknowledged.keys() - self.cluster.contents()]
        own_loss_s = max(lost_at, default=0) - min(lost_at, default=0)

        line = self.result()
        require(bool(line["faults"]), f"the drill saw no fault: {output}")
        fault = max(line["faults"], key=lambda fault: (fault["lost"], fault["gap_ns"]))
        window_at = datetime.fromisoformat(line["system"]["began_at"]).timestamp()
        delay_s = min((window_at + each["at_ns"] / 1e9 - acted_at for each in line["faults"]), key=abs)
        wait_s, loss_s = fault["gap_ns"] / 1e9, fault["lost"] / line["offered_per_s"]
        print(
            f"{self.cluster.name}: began {delay_s:.2f} s after the action; waited {wait_s:.2f} s, own client {own_wait_s:.2f} s"
        )
        print(f"{self.cluster.name}: lost the writes of {loss_s:.2f} s, own client {own_loss_s:.2f} s")
        require(code == (5 if fault["lost"] else 0), f"the exit code is {code}: {output}")
        require(-0.1 < delay_s < 1, "the fault began at another time")
        require(abs(wait_s - own_wait_s) < 0.5 and abs(loss_s - own_loss_s) < 0.5, "the two clients disagree")


def most_connections(cluster: RunningCluster, folder: Path) -> int:
    """Returns the most connections that the processes below a folder have to one member."""
    sockets = subprocess.run(["ss", "-tnpH", "state", "established"], capture_output=True, text=True, check=True).stdout
    counts = dict.fromkeys(cluster.ports, 0)
    for port, process in re.findall(r":(\d+) +users:.*?pid=(\d+)", sockets):
        with contextlib.suppress(OSError):
            if int(port) in counts and Path(f"/proc/{process}/cwd").readlink().is_relative_to(folder):
                counts[int(port)] += 1
    return max(counts.values())


def main() -> None:
    program = os.path.abspath(sys.argv[1]) if "/" in sys.argv[1] else sys.argv[1]
    for kind in CLUSTERS:
        if kind.name not in (sys.argv[2:] or BOUNDS):
            continue
        with tempfile.TemporaryDirectory() as servers, tempfile.TemporaryDirectory() as results:
            cluster = kind(Path(servers))
            try:
                cluster.start()
                cluster.put("own")
                operator = Operator(program, cluster, Path(results))
                operator.give_bad_input()
                operator.fill()
                if isinstance(cluster, Postgres):
                    operator.stall_commits(cluster)
                if isinstance(cluster, ValkeySentinel):
                    operator.approach_maxmemory(cluster)
                operator.kill_and_remove()
                operator.drill()
                require("own" in cluster.contents(), f"{kind.name} has lost its own data")
            finally:
                cluster.stop()


if __name__ == "__main__":
    main()
