#!/usr/bin/env python3
"""Holds CPU times against /proc, and named bottlenecks against the effect of relieving them, in real time.

    scripts/measurements/bottlenecks.py [PROGRAM]

It needs an idle machine, and takes three minutes. Ends with exit code 1 if a row fails.
"""

import json
import os
import subprocess
import sys
import tempfile
import time
from pathlib import Path
from statistics import median

PROGRAM = Path(sys.argv[1] if len(sys.argv) > 1 else "target/release/quorumbench").resolve()
TOLERANCE = 0.15
MIN_GAIN = 1.1
PAIRS = 3
RATE = 20_000
CLOSED = ["arrival=closed", "outstanding=256"]
# The name of each bottleneck, the settings that plant it, and those that relieve it.
PLANTED = [
    ("batch.window", ["emulation=shape", "delay=3ms", "commands=1", "window=4", "rate=3000"], ["window=8"]),
    (
        "a link between replicas",
        ["emulation=shape", "bandwidth=2MiB", "payload=1KiB", "replicas=3", "clients=2", "rate=3600"],
        ["bandwidth=4MiB"],
    ),
    # No disk and no core can be made faster, so each gets less work for a command.
    ("the disk", [*CLOSED, "durability=fsync", "payload=256KiB", "commands=1", "transport=mem"], ["payload=128KiB"]),
    (
        "the leader's CPU",
        ["rate=8000000", "replicas=1", "transport=mem", "machine=kv", "keys=uniform:400000", "payload=1KiB"],
        ["keys=uniform:1"],
    ),
]


def start(folder: str, settings: list[str], polling: str = "on") -> subprocess.Popen[bytes]:
    """Starts a run of one point on two cores."""
    config = Path(folder, "x.toml")
    config.write_text('name = "x"\nrun = { warmup = "500ms", duration = "2s", repetitions = 1 }\n')
    options = [word for setting in settings for word in ("--set", setting)]
    return subprocess.Popen(
        [PROGRAM, "run", config.name, "--quiet", *options],
        cwd=folder,
        env={**os.environ, "QUORUMBENCH_POLLING": polling},
        stdout=subprocess.DEVNULL,
        preexec_fn=lambda: os.sched_setaffinity(0, sorted(os.sched_getaffinity(0))[:2]),
    )


def new_folder() -> tempfile.TemporaryDirectory[str]:
    """Returns a folder beside the program, since that of temporary files may be in memory."""
    return tempfile.TemporaryDirectory(dir=PROGRAM.parent)


def measure(settings: list[str]) -> dict:
    """Returns the stored line of a run."""
    with new_folder() as folder:
        if start(folder, settings).wait() != 0:
            sys.exit(f"the run failed: {' '.join(settings)}")
        return json.loads(next(Path(folder).glob("results/*/points.jsonl")).read_text())


def kernel_ns(settings: list[str]) -> float:
    """Returns the CPU time for a command that /proc shows while no node polls."""
    with new_folder() as folder:
        process = start(folder, settings, polling="off")
        readings = []
        while process.poll() is None:
            fields = Path(f"/proc/{process.pid}/stat").read_text().rpartition(")")[2].split()
            readings.append((time.monotonic(), (int(fields[11]) + int(fields[12])) / os.sysconf("SC_CLK_TCK")))
            time.sleep(0.25)
    cores = [(cpu - before) / (at - then) for (then, before), (at, cpu) in zip(readings, readings[2:])]
    return median(cores) * 1e9 / RATE


def check_cpu(transport: str, replicas: int) -> bool:
    settings = [f"transport={transport}", f"replicas={replicas}", f"rate={RATE}"]
    pairs = [(measure(settings), kernel_ns(settings)) for _ in range(PAIRS)]
    ratio = median(line["cost"]["cpu_ns_per_command"] / ns for line, ns in pairs)
    is_marked = any(line["nodes"]["polled"] for line, _ in pairs)
    print(f"{transport}, {replicas} replicas: cpu is {ratio:.2f} of /proc's{', and marked' if is_marked else ''}")
    return is_marked or abs(ratio - 1) <= TOLERANCE


def check_name(expected: str, settings: list[str], relief: list[str]) -> bool:
    relieved = {setting.partition("=")[0] for setting in relief}
    kept = [setting for setting in settings if setting.partition("=")[0] not in relieved]
    pairs = [(measure(settings), measure(kept + relief)) for _ in range(PAIRS)]
    names = [line.get("limit", {}).get("name") for line, _ in pairs]
    gain = median(after["completed_per_s"] / before["completed_per_s"] for before, after in pairs)
    print(f"{expected}: named in {names.count(expected)} of {PAIRS} runs; {relief[0]} gives {gain:.2f}x")
    return 2 * names.count(expected) > PAIRS and gain >= MIN_GAIN


def main() -> int:
    held = [check_cpu(transport, replicas) for transport in ("tcp", "mem") for replicas in (3, 9, 25)]
    held += [check_name(*planted) for planted in PLANTED]
    return 0 if all(held) else 1


if __name__ == "__main__":
    sys.exit(main())
