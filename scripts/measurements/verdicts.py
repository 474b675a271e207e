#!/usr/bin/env python3
"""Checks that real runs end with a verdict that repeats. Takes half an hour, on a machine with nothing else to do.

    scripts/measurements/verdicts.py PROGRAM [PART...]

| part | runs | goal |
|---|---|---|
| `default` | `quorumbench run`, ten times | each takes at most 90 s, and has a result and a bottleneck; its ratios are known to 7 %; the mean ratio lies in eight intervals |
| `copies` | Raft against a copy of itself, ten times | called different at most once; with 15 % less throughput in the copy's windows, found nine times |
| `windows` | `quorumbench run`, and then windows of 5 s | most are sustained at 0.8 of a protocol's max throughput, and most are not at 1.25 of it |
"""

import json
import math
import statistics
import subprocess
import sys
import tempfile
import time
from collections import defaultdict
from pathlib import Path

RUNS = 10
MAX_SECONDS = 90
MAX_PRECISION = 0.07
LONG_WINDOWS = 3
# The election timeout changes nothing without a fault.
COPIES = ["--set", "protocol=raft", "--set", "election_timeout=300ms,301ms", "--set", "question.by=election_timeout",
          "--set", "budget=40s"]


def run(program: str, *arguments: str) -> dict:
    command = [program, "run", "--quiet", "--json", *arguments]
    return json.loads(subprocess.run(command, check=True, stdout=subprocess.PIPE).stdout)


def precision(comparison: dict) -> float:
    low, high = comparison["interval"] or (0, math.inf)
    return math.sqrt(high / low) - 1 if low > 0 else math.inf


def default_runs(program: str, out: str) -> list[str]:
    """Returns the goals that were missed."""
    missed = []
    # The logarithms of each pair's ratio and of its interval's ends, in the order of the alphabet.
    pairs: dict[str, list[list[float]]] = defaultdict(list)
    for number in range(1, RUNS + 1):
        began = time.monotonic()
        document = run(program, "--out", out)
        seconds = time.monotonic() - began
        rates = ", ".join(f"{curve['axes']['protocol']} {curve['max_throughput']:,.0f}" for curve in document["curves"])
        print(f"run {number}, {seconds:.0f} s: {rates}", flush=True)
        decided = [each for each in document["comparisons"] if each["verdict"] in ("same", "different")]
        limits = {curve["bottleneck"] and curve["bottleneck"]["resource"] for curve in document["curves"]}
        if seconds > MAX_SECONDS or len(decided) != 2 or limits & {None, "unknown"}:
            missed.append(f"run {number} took {seconds:.0f} s, and answered {document['answer']}")
        for each in decided:
            names = [each["axes"]["protocol"], each["over"]["protocol"]]
            sign = 1 if names == sorted(names) else -1
            pairs["/".join(sorted(names))].append([sign * math.log(value) for value in (each["ratio"], *each["interval"])])
            print(f"  {'/'.join(names)}: {each['ratio']:.3f} ±{precision(each):.1%}, {each['verdict']}", flush=True)
            if precision(each) > MAX_PRECISION:
                missed.append(f"run {number} knows {'/'.join(names)} only to {precision(each):.1%}")
    for name, logs in pairs.items():
        mean = statistics.mean(ratio for ratio, _, _ in logs)
        outside = sum(not min(ends) <= mean <= max(ends) for _, *ends in logs)
        print(f"{name}: {math.exp(mean):.3f} on average, outside of {outside} of {len(logs)} intervals")
        if outside > 2:
            missed.append(f"{outside} intervals of {name} miss their mean")
    return missed


def slow_the_copy(folder: Path) -> None:
    """Takes 15 % of the throughput of the copy's most repeated rate, which is the one that measures its max throughput."""
    path = folder / "points.jsonl"
    lines = [json.loads(line) for line in path.read_text().splitlines()]
    copy = [line for line in lines if line["axes"]["election_timeout"] == "301ms"]
    saturating = statistics.mode(line["axes"]["rate"] for line in copy)
    for line in copy:
        if line["axes"]["rate"] == saturating:
            line["completed_per_s"] *= 0.85
    path.write_text("".join(json.dumps(line) + "\n" for line in lines))


def copies(program: str, out: str) -> list[str]:
    """Returns the goals that were missed."""
    different = found = 0
    for number in range(1, RUNS + 1):
        document = run(program, "--out", out, *COPIES)
        slow_the_copy(Path(document["run"]))
        same, slower = (each["comparisons"][0] for each in (document, run(program, "--resume", document["run"])))
        ratio = f"{same['ratio']:.3f} ±{precision(same):.1%}" if same["ratio"] else document["answer"]
        print(f"copy {number}: {ratio}, {same['verdict']}; slowed: {slower['verdict']}", flush=True)
        different += same["verdict"] == "different"
        found += slower["verdict"] == "different" and (slower["ratio"] or 1) < 1
    print(f"the copy was called different in {different} of {RUNS} runs, and the slower one was found in {found}")
    return [] if different <= 1 and found >= RUNS - 1 else ["the error rates for a copy are too high"]


def long_windows(program: str, out: str) -> list[str]:
    """Returns the goals that were missed."""
    missed = []
    for curve in run(program, "--out", out)["curves"]:
        protocol = curve["axes"]["protocol"]
        if protocol == "star":
            continue
        rates = [round(share * curve["max_throughput"]) for share in (0.8, 1.25)]
        settings = [f"protocol={protocol}", f"rate={rates[0]},{rates[1]}", "duration=5s", f"repetitions={LONG_WINDOWS}"]
        points = run(program, "--out", out, *(f"--set={setting}" for setting in settings))["points"]
        sustained = [point for point in points if not any(text.startswith("overloaded") for text in point["warnings"])]
        below, above = (sum(point["axes"]["rate"] == rate for point in sustained) for rate in rates)
        text = f"{protocol} sustained {rates[0]:,}/s in {below} of {LONG_WINDOWS} windows, and {rates[1]:,}/s in {above}"
        print(text, flush=True)
        if not above < LONG_WINDOWS / 2 < below:
            missed.append(text)
    return missed


def main() -> None:
    parts = {"default": default_runs, "copies": copies, "windows": long_windows}
    program, *chosen = sys.argv[1:] or [""]
    if not program or set(chosen) - set(parts):
        sys.exit(__doc__)
    with tempfile.TemporaryDirectory() as out:
        missed = [goal for name in chosen or parts for goal in parts[name](program, out)]
    if missed:
        sys.exit("\n".join(f"missed: {goal}" for goal in missed))


if __name__ == "__main__":
    main()
