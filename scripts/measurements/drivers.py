#!/usr/bin/env python3
"""Compares the bundled drivers with pgbench and valkey-benchmark, in turn and on clusters of the same description.

Usage: drivers.py QUORUMBENCH [postgres] [valkey]

Each tool writes values of 16 bytes to 10,000 keys: one at a time for p50, and over all connections of the driver's pool for max
throughput. valkey-benchmark cannot send WAIT after a write, so Valkey is asynchronous here.
"""

import json
import os
import signal
import statistics
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import NamedTuple

ROUNDS = 3
SECONDS = 5
# The time for the rest of a cluster's start, and for its warm-up, once its driver runs.
SETTLING_S = 12
PUT = "\\set k random(1, 10000)\ninsert into kv values (:k, '0123456789abcdef') on conflict (k) do update set v = excluded.v"


class Figures(NamedTuple):
    p50_ms: float
    max_per_s: float


class Product(NamedTuple):
    overrides: list[str]
    own_tool: Callable[[list[str]], Figures]


def output(*command: str) -> str:
    return subprocess.run(command, check=True, capture_output=True, text=True).stdout


def pgbench(members: list[str]) -> Figures:
    Path("put.sql").write_text(PUT)
    url = f"postgresql://quorumbench@{','.join(members)}/postgres?target_session_attrs=read-write"

    def latencies_us(connections: int) -> list[int]:
        options = ["--no-vacuum", "--protocol=prepared", "--file=put.sql", "--log", f"--time={SECONDS}"]
        output("pgbench", *options, f"--client={connections}", url)
        (log,) = Path().glob("pgbench_log.*")
        lines = log.read_text().splitlines()
        log.unlink()
        return [int(line.split()[2]) for line in lines]

    return Figures(statistics.median(latencies_us(1)) / 1000, len(latencies_us(32)) / SECONDS)


def valkey_benchmark(members: list[str]) -> Figures:
    host, port = members[0].rsplit(":", 1)

    def fields(connections: int, requests: int) -> list[float]:
        options = ["-h", host, "-p", port, "-t", "set", "-d", "16", "-r", "10000", "--csv"]
        # It reads no variable. The password is that of a cluster on loopback, which ends with this measurement.
        options += ["-a", os.environ["PGPASSWORD"]]
        row = output("valkey-benchmark", *options, "-c", str(connections), "-n", str(requests)).splitlines()[1]
        return [float(field.strip('"')) for field in row.split(",")[1:]]

    # The columns are the throughput, and the mean, the minimum and p50 of the latency.
    return Figures(fields(1, 20_000)[3], fields(64, 300_000)[0])


PRODUCTS = {"postgres": Product([], pgbench), "valkey": Product(["valkey.wait=0"], valkey_benchmark)}


def command(program: str, name: str, overrides: list[str]) -> list[str]:
    settings = [f"--set={each}" for each in ["repetitions=1", *PRODUCTS[name].overrides, *overrides]]
    return [program, "run", "system-gate", "--system", name, "--quiet", *settings]


def through_driver(program: str, name: str) -> Figures:
    with tempfile.TemporaryDirectory(dir=".") as out:
        output(*command(program, name, ["outstanding=[1,128]", f"duration={SECONDS}s"]), "--out", out)
        (points,) = Path(out).glob("*/points.jsonl")
        lines = {line["axes"]["outstanding"]: line for line in map(json.loads, points.read_text().splitlines())}
    return Figures(lines[1]["response_ns"]["p50"] / 1e6, lines[128]["completed_per_s"])


def members_of_driver(run: int) -> list[str] | None:
    """Returns the members' addresses, from the command line of a run's driver, and gives its password to the tools."""
    for children in Path(f"/proc/{run}/task").glob("*/children"):
        for child in children.read_text().split():
            words = Path(f"/proc/{child}/cmdline").read_text().split("\0")
            for index, word in enumerate(words):
                if word.endswith("_driver.py"):
                    variables = Path(f"/proc/{child}/environ").read_text().split("\0")
                    password = dict(each.partition("=")[::2] for each in variables)["QUORUMBENCH_PASSWORD"]
                    os.environ["PGPASSWORD"] = password
                    return words[index + 2].split(",")
    return None


@contextmanager
def idle_cluster(program: str, name: str) -> Iterator[list[str]]:
    """Keeps a cluster running under one write per second."""
    arguments = command(program, name, ["arrival=constant", "rate=1", "duration=10m"])
    with subprocess.Popen(arguments, stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL) as run:
        try:
            while (members := members_of_driver(run.pid)) is None:
                if run.poll() is not None:
                    sys.exit(f"{name} did not start")
                time.sleep(0.5)
            time.sleep(SETTLING_S)
            yield members
        finally:
            run.send_signal(signal.SIGINT)


def main() -> None:
    program = os.path.abspath(sys.argv[1]) if "/" in sys.argv[1] else sys.argv[1]
    with tempfile.TemporaryDirectory() as folder:
        os.chdir(folder)
        # All runs share one trial, so the only cluster of a later run is that of its point.
        os.environ["QUORUMBENCH_TRIALS"] = f"{folder}/trials.json"
        for name in sys.argv[2:] or PRODUCTS:
            ours, theirs = [], []
            for _ in range(ROUNDS):
                ours.append(through_driver(program, name))
                with idle_cluster(program, name) as members:
                    theirs.append(PRODUCTS[name].own_tool(members))
            driver, own = (Figures(*map(statistics.median, zip(*each, strict=True))) for each in (ours, theirs))
            print(f"{name}: p50 {driver.p50_ms:.2f} ms through the driver, and {own.p50_ms:.2f} ms with its own tool")
            share = driver.max_per_s / own.max_per_s
            print(f"{name}: max throughput {driver.max_per_s:,.0f}/s of {own.max_per_s:,.0f}/s, or {share:.0%}")


if __name__ == "__main__":
    main()
