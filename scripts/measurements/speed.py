#!/usr/bin/env python3
"""Measures the tables of docs/internals/speed.md and docs/systems/libraries.md, and writes them into these pages.

    cargo build --release --features libraries && scripts/measurements/speed.py [TABLE]...

Most tables are one run with `repetitions = "auto"`, and show its answer. The others compare with a program or a quantity that a
run cannot measure, so this script interleaves them: each turn measures every row once, in a random order, and a ratio is the
geometric mean of those of the turns. All results are kept in results/reference/speed. Logs are written below the current folder.
"""

import argparse
import csv
import json
import math
import multiprocessing
import os
import random
import re
import subprocess
import sys
import tempfile
import time
from abc import ABC, abstractmethod
from collections import defaultdict
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass
from pathlib import Path
from statistics import fmean, median, quantiles, stdev

import bare_writers

ROOT = Path(__file__).resolve().parents[2]
STORE = ROOT / "results/reference/speed"
PAGES = [ROOT / "docs/internals/speed.md", ROOT / "docs/systems/libraries.md"]
CONFIG = """
name = "speed"
cluster = { protocol = "raft", transport = "uring" }
batch = { commands = 64, bytes = "2MiB" }
load = { arrival = "closed", outstanding = "auto", payload = "16B" }
run = { warmup = "300ms", duration = "600ms" }
"""
AUTO = "warmup=50ms duration=120ms repetitions=auto"
SWEEP = """
name = "sweep"
cluster = { protocol = ["raft", "multipaxos", "zab"], transport = "sim", replicas = [3, 5, 7, 9] }
load = { rate = [20000, 40000, 60000] }
run = { warmup = "50ms", duration = "250ms" }
"""
# The warm-up writes many of the million keys.
KV = "machine=kv warmup=1200ms duration=400ms"
HEAD_BYTES = 64
BATCH_HEAD_BYTES = 24
PREFIX_BYTES = 4
LENGTH_BYTES = 2
# Bytes of a value, commands of a batch, and commands outstanding.
SIZES = {"16 B": (16, 64, 256), "1 KiB": (1 << 10, 64, 256), "64 KiB": (64 << 10, 1, 32), "1 MiB": (1 << 20, 1, 32)}
LARGE_MIX = "99.99% 16B + 0.01% 1MB"
SYNCED = "durability=fsync window=4096 warmup=2500ms duration=1s"
# Bytes of a command, commands outstanding, and MiB between snapshots. The last is small enough for logs to recycle their
# segments before the warm-up ends.
DISK_ROWS = [(16, 1024, 16), (16, 16384, 32), (1000, 384, 32), (1000, 4096, 256)]
SEGMENTS = 4
# Student's t for 95 %, by the degrees of freedom.
STUDENT = [math.inf, 12.71, 4.30, 3.18, 2.78, 2.57, 2.45, 2.36, 2.31, 2.26, 2.23, 2.20, 2.18, 2.16, 2.14, 2.13]

Sample = dict[str, float]
Rows = dict[str, Callable[[], Sample]]
# The values of each turn, by row and metric.
Samples = dict[str, dict[str, list[float]]]


@dataclass
class Run:
    # The document of `--json`.
    output: dict
    seconds: float
    peak_mib: float


def run(*settings: str, config: str = CONFIG, cores: list[int] | None = None) -> Run:
    """Runs a config, on all cores unless some are given."""
    with tempfile.TemporaryDirectory(dir=".") as folder:
        Path(folder, "speed.toml").write_text(config)
        taskset = ["taskset", "--cpu-list", ",".join(map(str, cores))] if cores else []
        command = [OPTIONS.program.resolve(), "run", "speed.toml", "--json", "--quiet", *(f"--set={each}" for each in settings)]
        began = time.monotonic()
        with subprocess.Popen([*taskset, *command], cwd=folder, stdout=subprocess.PIPE) as program:
            output = program.stdout.read()
            _, status, usage = os.wait4(program.pid, 0)
        seconds = time.monotonic() - began
        if status != 0:
            sys.exit(f"{settings}: exit code {os.waitstatus_to_exitcode(status)}")
        return Run(json.loads(output), seconds, usage.ru_maxrss / 1024)


def measure(*settings: str, config: str = CONFIG) -> dict:
    """Returns the result of one point."""
    return run(*settings, config=config).output["points"][0]


def sample_of(point: dict) -> Sample:
    times = point["response_ns"]
    cpu_ns = point["cost"]["cpu_ns_per_command"]
    return {"per_s": point["completed_per_s"], "cpu_ns": cpu_ns, "p50_us": times["p50"] / 1e3, "p99_us": times["p99"] / 1e3}


def row_of(settings: str) -> Callable[[], Sample]:
    return lambda: sample_of(measure(*settings.split()))


def bare_row_of(kind: str, payload: int, commands: int, outstanding: int) -> Callable[[], Sample]:
    bench = ["cargo", "bench", "--quiet", "--profile", "release", "-p", "quorumbench-transports", "--bench", "floor", "--"]
    batch_bytes = HEAD_BYTES + commands * (PREFIX_BYTES + payload)
    command = [*([OPTIONS.floor] if OPTIONS.floor else bench), str(batch_bytes), str(outstanding // commands), *kind.split()]
    return lambda: {"per_s": commands * float(subprocess.check_output(command, cwd=ROOT).split()[0])}


def number_text(value: float) -> str:
    """Formats three digits."""
    return f"{float(f'{value:.3g}'):,.{max(0, 2 - math.floor(math.log10(value)))}f}"


def spread_text(values: list[float]) -> str:
    """Formats the median, and half the distance between the quartiles."""
    low, middle, high = quantiles(values, method="inclusive")
    return f"{number_text(middle)} ±{50 * (high - low) / middle:.0f} %"


def ratio_text(values: list[float], bases: list[float]) -> str:
    if values is bases:
        return "1"
    logs = [math.log(value / base) for value, base in zip(values, bases)]
    error = STUDENT[min(len(logs), len(STUDENT)) - 1] * stdev(logs) / math.sqrt(len(logs))
    return "{:.2f} ({:.2f} to {:.2f})".format(*(math.exp(fmean(logs) + sign * error) for sign in (0, -1, 1)))


def markdown(titles: list[str], lines: list[list[str]]) -> str:
    rule = "|---|" + "--:|" * (len(titles) - 1)
    return "\n".join([f"| {' | '.join(titles)} |", rule, *(f"| {' | '.join(cells)} |" for cells in lines)]) + "\n"


class Answer:
    """The answer of one run, with a row for each value of the first axis.

    With a `base`, throughput is a multiple of that row's, so that the manual does not state Raft's peak once more.
    """

    SUFFIX = "json"

    def __init__(self, settings: str = "", base: dict[str, str] | None = None, **axes: list) -> None:
        self.base = base
        self.settings = [*dict(each.split("=") for each in f"{AUTO} {settings}".split()).items()]
        self.axes = axes

    def take(self, path: Path) -> None:
        question = f'question = {{ metrics = ["throughput", "cpu"], by = {json.dumps(list(self.axes))} }}'
        axes = [(key, json.dumps(values)) for key, values in self.axes.items()]
        settings = [f"{key}={value}" for key, value in [*self.settings, *axes, ("budget", OPTIONS.budget)]]
        output = run(*settings, config=CONFIG + question).output
        parts = [f'"{key}": [\n' + ",\n".join(map(json.dumps, output[key])) + "\n]" for key in ("answer", "cells", "comparisons")]
        path.write_text("{" + ",\n".join(parts) + "}\n")

    def render(self, path: Path) -> str:
        stored = json.loads(path.read_text())
        compared = next(iter(self.axes))
        lines = []
        throughputs = [cell for cell in stored["cells"] if cell["figure"] == "throughput"]
        for cell in throughputs:
            unit = next(it["value"] for it in throughputs if it["axes"] == cell["axes"] | self.base) if self.base else 1
            cpu = next(it for it in stored["cells"] if it["figure"] == "cpu" and it["axes"] == cell["axes"])
            leads = [it for it in stored["comparisons"] if it["figure"] == "throughput" and it["over"] == cell["axes"]]
            ratios = ["{:.2f} ({:.2f} to {:.2f}) for `{}`".format(it["ratio"], *it["interval"], it["axes"][compared]) for it in leads]
            settings = " ".join(f"{key}={cell['axes'][key]}" for key in self.axes if key in cell["axes"])
            lines.append([f"`{settings}`", self.value_text(cell, unit), self.value_text(cpu), ", ".join(ratios)])
        title = "throughput / " + ", ".join(f"`{value}`" for value in self.base.values()) if self.base else "commands/s"
        return markdown(["settings", title, "CPU, ns", "throughput of the fastest / this row"], lines)

    @staticmethod
    def value_text(cell: dict, unit: float = 1) -> str:
        low, high = cell["interval"]
        return f"{number_text(cell['value'] / unit)} ±{50 * (high - low) / cell['value']:.0f} %"


class Interleaved(ABC):
    """A table whose rows this script measures in turns."""

    SUFFIX = "csv"

    @abstractmethod
    def rows(self) -> Rows: ...

    @abstractmethod
    def text(self, samples: Samples) -> str: ...

    def take(self, path: Path) -> None:
        rows = self.rows()
        taken = defaultdict(list)
        for _ in range(OPTIONS.turns):
            # Rows that are compared with each other share a prefix, and follow each other.
            for row in sorted(random.sample(list(rows), len(rows)), key=lambda row: row.rpartition(": ")[0]):
                taken[row].append(rows[row]())
        with open(path, "w", newline="") as file:
            writer = csv.writer(file, lineterminator="\n")
            writer.writerow(["row", "turn", "metric", "value"])
            for row in rows:
                for turn, sample in enumerate(taken[row]):
                    writer.writerows([row, turn, metric, f"{value:.1f}"] for metric, value in sample.items())

    def render(self, path: Path) -> str:
        samples: Samples = defaultdict(lambda: defaultdict(list))
        with open(path, newline="") as file:
            for line in csv.DictReader(file):
                samples[line["row"]][line["metric"]].append(float(line["value"]))
        return self.text(samples)


class Loads(Interleaved):
    """Raft's throughput over the commands outstanding."""

    OUTSTANDING = (256, 1024, 4096, 16384, 32768, 65536)
    COLUMNS = (
        ("64 commands per batch", "commands=64"),
        ("one command per batch", "commands=1"),
        ("one, with `window = 65536`", "commands=1 window=65536"),
    )

    def rows(self) -> Rows:
        short = "warmup=100ms duration=200ms"
        return {f"{key}: {load}": row_of(f"{short} {key} outstanding={load}") for _, key in self.COLUMNS for load in self.OUTSTANDING}

    def text(self, samples: Samples) -> str:
        lines = [[f"{load:,}", *(spread_text(samples[f"{key}: {load}"]["per_s"]) for _, key in self.COLUMNS)] for load in self.OUTSTANDING]
        return markdown(["outstanding", *(title for title, _ in self.COLUMNS)], lines)


class Sizes(Interleaved):
    """Transports beside each other and beside their floors, by the size of a value."""

    RATIOS = (
        ("uring", "tokio-tcp"),
        ("uring", "bare tcp"),
        ("uring", "bare tcp log"),
        ("tokio-tcp", "bare tcp log"),
        ("quic", "bare quic"),
    )

    def rows(self) -> Rows:
        rows = {}
        for size, (payload, commands, outstanding) in SIZES.items():
            load = f"payload={payload}B commands={commands} outstanding={outstanding}"
            rows |= {f"{size}: {name}": row_of(f"{load} transport={name}") for name in ("uring", "tokio-tcp", "quic")}
            rows |= {f"{size}: bare {name}": bare_row_of(name, payload, commands, outstanding) for name in ("tcp", "tcp log", "quic")}
        return rows

    def text(self, samples: Samples) -> str:
        lines = []
        for size in SIZES:
            ratios = [ratio_text(*(samples[f"{size}: {name}"]["per_s"] for name in pair)) for pair in self.RATIOS]
            lines.append([size, spread_text(samples[f"{size}: uring"]["per_s"]), *ratios])
        return markdown(["value", "uring, commands/s", *(" / ".join(pair) for pair in self.RATIOS)], lines)


class Floors(Interleaved):
    """Raft over QUIC and TCP, beside bare programs that move as many bytes."""

    # Commands of a batch, commands outstanding, and the bytes that a packed frame adds to each command besides its prefix.
    LOADS = ((1, 4096, LENGTH_BYTES + BATCH_HEAD_BYTES), (64, 16384, 0))
    RATIOS = (("quic", "uring"), ("bare quic log", "uring"), ("bare quic log", "bare tcp log"))

    def rows(self) -> Rows:
        rows = {}
        for commands, outstanding, added in self.LOADS:
            load = f"commands={commands} outstanding={outstanding}"
            rows |= {f"{commands}: {name}": row_of(f"{load} transport={name}") for name in ("uring", "quic")}
            # The commands of a closed loop travel together, so the bare programs get them as two batches.
            for name in ("tcp log", "quic log"):
                rows[f"{commands}: bare {name}"] = bare_row_of(name, added + 16, outstanding // 2, outstanding)
        return rows

    def text(self, samples: Samples) -> str:
        lines = []
        for commands, *_ in self.LOADS:
            ratios = [ratio_text(*(samples[f"{commands}: {name}"]["per_s"] for name in pair)) for pair in self.RATIOS]
            lines.append([str(commands), *ratios])
        return markdown(["commands per batch", *(" / ".join(pair) for pair in self.RATIOS)], lines)


class LargeAmongSmall(Interleaved):
    """Small commands with and without a few large ones, at half the max throughput of that mix, and a large one alone."""

    def rows(self) -> Rows:
        rate = median(measure(f"payload={LARGE_MIX}")["completed_per_s"] for _ in range(3)) / 2
        config = CONFIG.replace('arrival = "closed", outstanding = "auto"', f"rate = {rate:.2g}")
        rows = {each: lambda each=each: sample_of(measure(f"payload={each}", "wait=yield", config=config)) for each in ("16B", LARGE_MIX)}
        return rows | {"1MB": row_of("payload=1MB commands=1 outstanding=1")}

    def text(self, samples: Samples) -> str:
        added = [mixed - small for mixed, small in zip(samples[LARGE_MIX]["p99_us"], samples["16B"]["p99_us"])]
        low, middle, high = (10 * round(us / 10) for us in quantiles(added, method="inclusive"))
        added_texts = {LARGE_MIX: f"{middle:,.0f} ({low:,.0f} to {high:,.0f})"}
        lines = [
            [f"`{each}`", *(spread_text(row[name]) for name in ("per_s", "p50_us", "p99_us")), added_texts.get(each, "")]
            for each, row in samples.items()
        ]
        return markdown(["`payload`", "commands/s", "p50, us", "p99, us", "added to p99, us (quartiles)"], lines)


class Memory(Interleaved):
    """The peak memory of a whole run."""

    SETTINGS = ("replicas=3", "replicas=60", "replicas=60 transport=tokio-tcp", "replicas=60 machine=kv keys=uniform:100")

    def rows(self) -> Rows:
        return {each: lambda each=each: {"peak_mib": run(*each.split()).peak_mib} for each in self.SETTINGS}

    def text(self, samples: Samples) -> str:
        base = samples[self.SETTINGS[0]]["peak_mib"]
        lines = [[f"`{each}`", spread_text(row["peak_mib"]), ratio_text(row["peak_mib"], base)] for each, row in samples.items()]
        return markdown(["settings", "peak memory, MiB", "ratio"], lines)


class Sweep(Interleaved):
    """A sweep in virtual time on one core and on two. Its floor is a whole sweep on each of the two at once."""

    def __init__(self) -> None:
        self.figures: list[Sample] = []

    def rows(self) -> Rows:
        first, second = sorted(os.sched_getaffinity(0))[:2]
        placements = {"one core": [[first]], "two cores": [[first, second]], "a sweep on each of two cores": [[first], [second]]}
        return {name: lambda cores=cores: self.measure(cores) for name, cores in placements.items()}

    def measure(self, cores_of_runs: list[list[int]]) -> Sample:
        with ThreadPoolExecutor() as threads:
            runs = list(threads.map(lambda cores: run(config=SWEEP, cores=cores), cores_of_runs))
        for each in runs:
            figures = [sample_of(point) for point in each.output["points"]]
            self.figures = self.figures or figures
            if figures != self.figures:
                sys.exit("the figures of a sweep in virtual time differ between two runs")
        return {"per_min": sum(60 * len(figures) / each.seconds for each in runs)}

    def text(self, samples: Samples) -> str:
        base = samples["one core"]["per_min"]
        lines = [[each, spread_text(row["per_min"]), ratio_text(row["per_min"], base)] for each, row in samples.items()]
        return markdown(["simulated on", "points a minute", "ratio"], lines)


class Logs(Interleaved):
    """Synced logs beside two programs that do less."""

    def rows(self) -> Rows:
        return {f"{row[0]} B, {row[1]:,}": lambda row=row: self.measure(*row) for row in DISK_ROWS}

    @staticmethod
    def measure(payload: int, outstanding: int, snapshot_mib: int) -> Sample:
        sizes = f"snapshot_bytes={snapshot_mib}MiB segment={snapshot_mib // SEGMENTS}MiB"
        point = measure(*f"{SYNCED} {sizes} payload={payload}B outstanding={outstanding}".split())
        # This counts only the commands. The bare writers get the same bytes per sync and the same file size as the logs.
        logged = bare_writers.LOGS * point["completed_per_s"] * (PREFIX_BYTES + payload)
        size = round(logged / point["storage"]["syncs_per_s"])
        with tempfile.TemporaryDirectory(dir=".") as folder:
            paths = bare_writers.zeroed_files(folder, snapshot_mib << 20, size)
            with multiprocessing.Pool(bare_writers.LOGS) as writers:
                plain = sum(writers.starmap(bare_writers.write_plainly, [(path, size) for path in paths], chunksize=1))
            in_quorum = bare_writers.write_in_quorum(paths, outstanding * (PREFIX_BYTES + payload))
        return {"sync_kb": size / 1e3, "logged_mb": logged / 1e6, "plain_mb": plain / 1e6, "quorum_mb": in_quorum / 1e6}

    def text(self, samples: Samples) -> str:
        lines = []
        for each, row in samples.items():
            ratios = [ratio_text(row["logged_mb"], row[name]) for name in ("plain_mb", "quorum_mb")]
            lines.append([each, spread_text(row["sync_kb"]), spread_text(row["logged_mb"]), *ratios])
        titles = ["value, outstanding", "kB a sync", "commands logged, MB/s", "/ plain writers", "/ writers in a quorum"]
        return markdown(titles, lines)


CONSENSUS = ["star", "raft", "multipaxos", "zab"]
RAFT = {"protocol": "raft"}
TABLES = {
    "loads": Loads(),
    "one-command": Answer("commands=1", RAFT, protocol=CONSENSUS),
    "transports": Answer("commands=1", {"transport": "uring"}, transport=["uring", "tokio-tcp", "quic"]),
    "floors": Floors(),
    "null": Answer(base=RAFT, protocol=["echo", *CONSENSUS, "crdt-store"]),
    "threads": Answer(base={"threads": "own"}, threads=["own", "shared"]),
    # On two cores, the leader and a follower apply their commands on the same core.
    "kv": Answer(KV, RAFT, protocol=[*CONSENSUS, "crdt-store"]),
    "kv-logs": Answer("machine=kv warmup=1200ms duration=2s", durability=["none", "fsync"], commands=[1, 64]),
    "25-replicas": Answer("replicas=25", protocol=CONSENSUS),
    "liars": Answer("replicas=4", protocol=["raft", "tendermint"], signatures=["none", "ed25519"]),
    "sizes": Sizes(),
    # The kernel copies each byte twice a hop, and the leader makes half of these copies. Pinned to one core with a
    # follower, the leader may wait while the other core is idle. So `pin = "auto"` leaves large values unpinned where
    # nodes outnumber cores.
    "pinning": Answer("payload=1MiB commands=1 outstanding=32 warmup=300ms duration=400ms", pin=["off", "spread"]),
    "large-among-small": LargeAmongSmall(),
    "logs": Logs(),
    "memory": Memory(),
    "sweep": Sweep(),
    "libraries": Answer(base=RAFT, protocol=["raft", "omnipaxos", "raft-rs", "openraft"], commands=[1, 64]),
    "libraries-kv": Answer(f"{KV} commands=1", RAFT, protocol=["raft", "omnipaxos", "raft-rs", "openraft"]),
}


def main() -> None:
    for name in OPTIONS.tables or TABLES:
        if name not in TABLES:
            sys.exit(f"there is no table {name}, only: {', '.join(TABLES)}")
        table = TABLES[name]
        path = STORE / f"{name}.{table.SUFFIX}"
        if not OPTIONS.stored:
            table.take(path)
        mark = f"<!-- {path.relative_to(ROOT)} -->\n"
        text = mark + table.render(path)
        print(text, flush=True)
        for page in PAGES:
            page.write_text(re.sub(re.escape(mark) + r"(\|.*\n)*", text, page.read_text()))


PARSER = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
PARSER.add_argument("tables", nargs="*", metavar="TABLE", help=f"all, or some of: {', '.join(TABLES)}")
PARSER.add_argument("--program", type=Path, default=ROOT / "target/release/quorumbench")
PARSER.add_argument("--floor", type=Path, help="the benchmark `floor`, if cargo is not to build it")
PARSER.add_argument("--budget", default="2m", help="the value of `run.budget` for each table that is one run")
PARSER.add_argument("--turns", type=int, choices=range(2, 100), metavar="N", default=8)
PARSER.add_argument("--stored", action="store_true", help="measure nothing, and write the tables of the stored samples")
OPTIONS = PARSER.parse_args()

if __name__ == "__main__":
    main()
