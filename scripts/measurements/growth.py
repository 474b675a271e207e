#!/usr/bin/env python3
"""Measures what ten times the work costs, and prints the table for docs/internals/speed.md.

    scripts/measurements/growth.py [PROGRAM]

Each row runs the program with some work and with ten times as much. CPU time and memory should grow by ten or less.
Only `median-counter` needs more rounds for more nodes, and over a million nodes do not fit in the processor's cache.
Ends with exit code 1 if one grows by more than twice what is expected.
"""

import json
import os
import shutil
import subprocess
import sys
import tempfile
from datetime import datetime, timedelta
from pathlib import Path

PROGRAM = Path(sys.argv[1] if len(sys.argv) > 1 else "target/release/quorumbench").resolve()
# Factor by which caches and noise may raise the expected growth.
ALLOWANCE = 2
# The exit codes of a comparison that is worse or undecided: other seeds have other figures.
WORSE, UNDECIDED = 3, 6
VIRTUAL = """
name = "growth"
cluster = { protocol = "raft", transport = "sim" }
load = { arrival = "poisson", rate = 200 }
run = { warmup = "10ms", duration = "100ms" }
"""
MEASURED = """
name = "growth"
cluster = { protocol = "raft", transport = "mem" }
load = { arrival = "constant", rate = 2_000 }
run = { warmup = "100ms", duration = "1s" }
"""
GOSSIP = """
name = "growth"
cluster = { protocol = "gossip", transport = "population" }
run = { repetitions = 1 }
"""


def measure(*arguments):
    """Returns the CPU time in seconds and the peak memory in MiB of one run of the program."""
    with open("said", "w") as said:
        child = subprocess.Popen([PROGRAM, *map(str, arguments)], stdout=said, stderr=said)
        _, status, usage = os.wait4(child.pid, 0)
    child.returncode = os.waitstatus_to_exitcode(status)
    if child.returncode not in (0, WORSE, UNDECIDED):
        sys.exit(f"{' '.join(map(str, arguments))}: exit code {child.returncode}\n{Path('said').read_text()[-2000:]}")
    return usage.ru_utime + usage.ru_stime, usage.ru_maxrss / 1024


def run(config, *settings, out="runs"):
    """Measures an experiment."""
    Path("growth.toml").write_text(config)
    return measure("run", "growth.toml", "--quiet", "--out", out, *(f"--set={each}" for each in settings))


def stored(out, *settings):
    """Runs an experiment in virtual time, and returns the folder of its results."""
    shutil.rmtree(out, ignore_errors=True)
    run(VIRTUAL, *settings, out=out)
    return next(Path(out).iterdir())


def rates(count):
    return f"rate=[{','.join(str(1000 + rate) for rate in range(count))}]"


def exports(points):
    run_folder = stored("exported", rates(points), "duration=20ms")
    formats = ["hlog", "hgrm", "csv", "json", "benchstat", "bencher", "github-action", "otava", "prometheus"]
    costs = [measure("export", run_folder, "--format", each, "--out", f"exported-{each}") for each in formats]
    return sum(cpu for cpu, _ in costs), max(memory for _, memory in costs)


def comparison(*settings):
    return measure("compare", stored("base", *settings), stored("new", *settings, "seed=2"))


def history(nights):
    """Looks at a made-up history: the same run each night, with other response times."""
    night = stored("night", "repetitions=3")
    manifest = json.loads((night / "manifest.json").read_text())
    lines = [json.loads(line) for line in (night / "points.jsonl").read_text().splitlines()]
    shutil.rmtree("nights", ignore_errors=True)
    for day in range(nights):
        folder = Path("nights", str(day))
        folder.mkdir(parents=True)
        started = datetime(2020, 1, 1) + timedelta(days=day)
        manifest["started"] = started.strftime("%Y-%m-%dT%H:%M:%SZ")
        slower = 1.2 if day >= nights // 2 else 1.0
        moved = [
            {**line, "response_ns": {name: time * slower * (1 + day * 37 % 5 / 100) for name, time in line["response_ns"].items()}}
            for line in lines
        ]
        (folder / "manifest.json").write_text(json.dumps(manifest))
        (folder / "points.jsonl").write_text("".join(json.dumps(line) + "\n" for line in moved))
    return measure("history", "nights")


def recovery(payload_kib):
    """Kills a replica, which reads its log again: 2,000 commands a second, until then for a second."""
    faults = 'faults = [{ at = "1s", kind = "restart", target = "follower" }]\n'
    storage = 'storage = { durability = "page-cache" }\n'
    return run(
        faults + storage + MEASURED, f"payload={payload_kib}KiB", "duration=2s", "snapshot_bytes=1000GB", "batch.bytes=1MiB"
    )


def grid(points):
    values = list(range(1, round(points**0.5) + 1))
    return f"commands={values}", f"window={values}", "warmup=1ms", "duration=5ms", "rate=10000"


def family(protocol, *settings):
    return run(VIRTUAL, f"protocol={protocol}", *settings)


def trials(protocol, *settings):
    return run(GOSSIP, f"protocol={protocol}", "transport=sim", "trials=1", *settings)


def search(values):
    Path("tuned.toml").write_text(f'tune = ["batch.commands"]\nbatch.commands = {list(range(1, values + 1))}\n{VIRTUAL}')
    return measure("tune", "tuned.toml", "--quiet", "--out", "tuned", "--goal", "min-p50", "--set", "rate=10000")


ROWS = [
    ("points of a run", 200, lambda size: run(VIRTUAL, rates(size), "duration=20ms")),
    ("points of a grid, in a report", 250, lambda size: measure("report", stored("grid", *grid(size)), "--out", "grid.html")),
    ("values that `tune` may try", 20, search),
    ("seeds of `sim`", 30, lambda size: measure("sim", "--protocol", "raft", "--seed", 1, "--seeds", size)),
    ("points, in all exports", 200, exports),
    ("points, compared", 200, lambda size: comparison(rates(size), "duration=20ms")),
    ("repetitions, compared", 100, lambda size: comparison(f"repetitions={size}", "duration=20ms", "rate=2000")),
    ("runs, in a short `history`", 50, history),
    ("runs, in a long `history`", 600, history),
    ("replicas, in virtual time", 6, lambda size: run(VIRTUAL, f"replicas={size}", "duration=5s")),
    ("replicas, over TCP", 6, lambda size: run(MEASURED, f"replicas={size}", "transport=tcp", "rate=200")),
    ("clients, in virtual time", 6, lambda size: run(VIRTUAL, f"clients={size}", f"rate={size * 100}", "duration=5s")),
    ("consensus groups", 10, lambda size: run(MEASURED, f"groups={size}", f"rate={size * 100}")),
    ("seconds, virtual", 360, lambda size: run(VIRTUAL, f"duration={size}s", "rate=800", "clients=8", "jitter=1ms")),
    ("seconds, measured", 1, lambda size: run(MEASURED, f"duration={size}s")),
    ("KiB a command, in a log that is read again", 4, recovery),
    ("seconds, transactions", 20, lambda size: family("raft", "machine=bank", "groups=3", f"duration={size}s")),
    ("seconds, `nwr`", 60, lambda size: family("nwr", "machine=kv", "reads=0.5", f"duration={size}s")),
    ("seconds, `crdt-store`", 60, lambda size: family("crdt-store", "machine=kv", f"duration={size}s")),
    ("seconds, editing", 20, lambda size: family("crdt-store", "machine=text", "clients=3", f"duration={size}s")),
    ("seconds, `tendermint`", 20, lambda size: family("tendermint", "replicas=4", "signatures=none", f"duration={size}s")),
    ("seconds, `nakamoto`", 600, lambda size: family("nakamoto", "chain.interval=100ms", "rate=10", f"duration={size}s")),
    ("nodes, SWIM", 1000, lambda size: trials("swim", f"nodes={size}")),
    ("updates, `crdt`", 1000, lambda size: trials("crdt", "nodes=15", "crdt.type=or-set", "update_rate=15", f"replication.updates={size}")),
    ("updates, `database`", 200, lambda size: trials("database", "nodes=50", "update_rate=5", f"replication.updates={size}")),
    ("nodes, rumors", 100_000, lambda size: run(GOSSIP, f"nodes={size}", "trials=10", "k=2")),
    ("nodes, `median-counter`", 1_000_000, lambda size: run(GOSSIP, f"nodes={size}", "trials=1", "style=median-counter")),
]
# Expected growth of CPU time and of memory, where it is not ten.
EXPECTED = {
    "nodes, `median-counter`": (20, 10),
}


def main():
    print("| ten times as many | from | CPU time | | memory | |\n|---|---|---|---|---|---|", flush=True)
    exceeded = []
    for what, size, cost in ROWS:
        (cpu, memory), (more_cpu, more_memory) = cost(size), cost(10 * size)
        cpu_growth, memory_growth = EXPECTED.get(what, (10, 10))
        if more_cpu / cpu > ALLOWANCE * cpu_growth or more_memory / memory > ALLOWANCE * memory_growth:
            exceeded.append(what)
        times = f"{cpu:.2f} to {more_cpu:.2f} s | x {more_cpu / cpu:.1f}"
        print(f"| {what} | {size:,} | {times} | {memory:.0f} to {more_memory:.0f} MiB | x {more_memory / memory:.1f} |", flush=True)
    return f"grew more than expected: {'; '.join(exceeded)}" if exceeded else 0


if __name__ == "__main__":
    with tempfile.TemporaryDirectory() as folder:
        os.chdir(folder)
        sys.exit(main())
