#!/usr/bin/env python3
"""Measures the tables of docs/speed.md: two programs in turn, and synced logs beside plain writers.

    scripts/speed.py BASELINE [PROGRAM [TURNS]]

Figures are medians over the turns. "CPU" includes polling, and "work" does not. Logs are written below the current folder.
"""

import json
import multiprocessing
import os
import subprocess
import sys
import tempfile
import time
from pathlib import Path
from statistics import median

CONFIG = """
name = "speed"
cluster = { protocol = "raft", transport = "mem" }
batch = { commands = 64, window = 32 }
load = { arrival = "closed", outstanding = 1024, payload = "16B" }
run = { warmup = "200ms", duration = "700ms" }
"""
ROWS = [
    "protocol=raft",
    "protocol=multipaxos",
    "protocol=zab",
    "threads=own",
    "commands=1",
    "commands=1 outstanding=1",
    "transport=uring",
    "transport=uring protocol=multipaxos",
    "transport=uring protocol=zab",
    "transport=uring protocol=star",
    "transport=uring protocol=echo",
    "transport=quic",
]
# With small segments, logs recycle them before the warm-up ends.
SYNCED = "transport=uring durability=fsync window=4096 segment=4MiB snapshot_bytes=16MiB warmup=1500ms duration=1s"
# Bytes of a command, and commands outstanding.
DISK_ROWS = [(16, 1024), (16, 16384), (1000, 4096)]
LOGS = 3
FILE_BYTES = 64 << 20
PREFIX_BYTES = 4


def measure(program: Path, settings: str) -> dict:
    """Returns the result of one point."""
    with tempfile.TemporaryDirectory(dir=".") as folder:
        Path(folder, "speed.toml").write_text(CONFIG)
        command = [program, "run", "speed.toml", "--out", "out", *(f"--set={each}" for each in settings.split())]
        ran = subprocess.run(command, cwd=folder, capture_output=True, text=True, check=False)
        if ran.returncode != 0:
            sys.exit(f"{settings}: exit code {ran.returncode}\n{ran.stderr}")
        return json.loads(next(Path(folder).glob("out/*/points.jsonl")).read_text())


def cpu_ns(point: dict) -> float:
    polling = point.get("polling") or {}
    polled_ns = polling.get("replica_cpu_ns", 0) + polling.get("client_cpu_ns", 0)
    return point["cost"]["cpu_ns_per_command"] + polled_ns / point["commands"]


def write_plainly(path: Path, size: int) -> float:
    """Overwrites a file for a second, with a sync after each write. Returns the bytes a second."""
    block = b"Z" * size
    writes = 0
    with open(path, "r+b", buffering=0) as file:
        began = time.monotonic()
        while time.monotonic() < began + 1:
            os.pwrite(file.fileno(), block, writes * size % FILE_BYTES)
            os.fdatasync(file.fileno())
            writes += 1
        return writes * size / (time.monotonic() - began)


def measure_disk(program: Path, payload: int, outstanding: int) -> tuple[float, float, float]:
    """Returns the bytes of commands in a write, those logged a second, and the bytes a second of plain writers."""
    point = measure(program, f"{SYNCED} payload={payload}B outstanding={outstanding}")
    logged = LOGS * point["completed_per_s"] * (PREFIX_BYTES + payload)
    size = round(logged / point["storage"]["writes_per_s"])
    with tempfile.TemporaryDirectory(dir=".") as folder, multiprocessing.Pool(LOGS) as writers:
        paths = [Path(folder, str(log)) for log in range(LOGS)]
        for path in paths:
            with open(path, "wb", buffering=0) as file:
                file.writelines([bytes(size)] * (FILE_BYTES // size + 2))
                os.fsync(file.fileno())
        return size, logged, sum(writers.starmap(write_plainly, [(path, size) for path in paths], chunksize=1))


def print_programs(programs: list[Path], turns: int) -> None:
    points = {row: ([], []) for row in ROWS}
    for turn in range(turns):
        for row in ROWS:
            for side in (turn % 2, 1 - turn % 2):
                settings = f"threads=shared {row}" if side == 0 else row.replace("threads=own", "pin=spread")
                points[row][side].append(measure(programs[side], settings))
    print("| settings | work, ns | CPU, ns | baseline | M commands/s | baseline | p50, us | baseline |\n|---|" + "---:|" * 7)
    figures = [(cpu_ns, 0), (lambda point: point["completed_per_s"] / 1e6, 2), (lambda point: point["response_ns"]["p50"] / 1e3, 0)]
    for row, sides in points.items():
        cells = [f"{median(map(figure, side)):,.{digits}f}" for figure, digits in figures for side in sides]
        work_ns = median(point["cost"]["cpu_ns_per_command"] for point in sides[0])
        print(f"| `{row}` | {work_ns:,.0f} | {' | '.join(cells)} |", flush=True)


def print_disk(program: Path, turns: int) -> None:
    print("\n| payload | outstanding | kB a write | logs, MB/s | plain writers, MB/s |\n|" + "---:|" * 5)
    for payload, outstanding in DISK_ROWS:
        size, logged, plain = map(median, zip(*(measure_disk(program, payload, outstanding) for _ in range(turns))))
        print(f"| {payload} | {outstanding:,} | {size / 1e3:.0f} | {logged / 1e6:.0f} | {plain / 1e6:.0f} |")


def main(baseline: str, program: str = "target/release/quorumbench", turns: str = "7") -> None:
    print_programs([Path(program).resolve(), Path(baseline).resolve()], int(turns))
    print_disk(Path(program).resolve(), int(turns))


if __name__ == "__main__":
    if len(sys.argv) not in (2, 3, 4) or sys.argv[1].startswith("-"):
        sys.exit(__doc__)
    main(*sys.argv[1:])
