#!/usr/bin/env python3
"""Holds the throughput that `network.nic` predicts against real TCP, whose replicas each send through a class of `tc`.

    scripts/measurements/nics.py [PROGRAM]

It needs root and an idle machine, and takes three minutes. Each real run has a network namespace of its own. Ends with exit
code 1 if a prediction is off by more than 5 %, apart from the bytes that `tc` does not count.
"""

import json
import subprocess
import sys
import tempfile
from pathlib import Path

PROGRAM = Path(sys.argv[1] if len(sys.argv) > 1 else "target/release/quorumbench").resolve()
TOLERANCE = 0.05
# The bytes of a full packet on a cable, over those that `tc` counts.
UNCOUNTED = 1538 / 1514
PORT = 7100
# Protocol, replicas, Mbit/s, payload, commands of a batch, and relays.
CASES = [
    ("raft", 3, 100, "1KiB", 8, "off"),
    ("raft", 5, 100, "1KiB", 8, "off"),
    ("raft", 9, 100, "1KiB", 8, "off"),
    ("multipaxos", 5, 20, "256B", 1, "off"),
    ("zab", 7, 50, "64B", 8, "off"),
    ("raft", 3, 50, "128B", 8, "off"),
    ("multipaxos", 9, 20, "16B", 8, "off"),
    ("zab", 3, 400, "16KiB", 1, "off"),
    ("raft", 25, 200, "4KiB", 4, "off"),
    ("raft", 5, 1000, "16KiB", 4, "off"),
    ("raft", 9, 100, "1KiB", 32, "tree:2"),
    ("raft", 5, 100, "1KiB", 32, "chain"),
    ("zab", 9, 50, "4KiB", 15, "chain"),
]
CONFIG = """name = "x"
cluster = {{ protocol = "{protocol}", replicas = {replicas}, relays = "{relays}", election_timeout = "5s" }}
batch.commands = {commands}
load = {{ arrival = "closed", outstanding = {outstanding}, payload = "{payload}", resend = "10s" }}
run = {{ warmup = "2s", duration = "10s" }}
"""
SHAPE = f"""set -e
ip link set lo up mtu 1500
tc qdisc add dev lo root handle 1: htb
# Batches travel towards higher ids, and so leave from the port that their sender listens on.
for id in $(seq "$2"); do
    tc class add dev lo parent 1: classid 1:$id htb rate "$1"mbit burst 32k quantum 60000
    tc filter add dev lo parent 1: protocol ip u32 match ip sport $(({PORT} + id - 1)) 0xffff flowid 1:$id
done
shift 2
exec "$@"
"""


def throughput(config: str, wrapper: list[str], settings: list[str]) -> float:
    with tempfile.TemporaryDirectory() as folder:
        Path(folder, "x.toml").write_text(config)
        options = [word for setting in settings for word in ("--set", setting)]
        command = [*wrapper, str(PROGRAM), "run", "x.toml", "--quiet", *options]
        subprocess.run(command, cwd=folder, stdout=subprocess.DEVNULL, check=True)
        return float(json.loads(next(Path(folder).glob("results/*/points.jsonl")).read_text())["completed_per_s"])


def main() -> int:
    print("protocol    replicas  Mbit/s  payload  commands   relays      real  predicted   error")
    errors = []
    for protocol, replicas, mbit, payload, commands, relays in CASES:
        config = CONFIG.format(
            protocol=protocol,
            replicas=replicas,
            relays=relays,
            payload=payload,
            commands=commands,
            outstanding=8 * commands,
        )
        shaped = ["unshare", "--net", "sh", "-c", SHAPE, "sh", str(mbit), str(replicas)]
        real = throughput(config, shaped, [f"base_port={PORT}"])
        predicted = throughput(config, [], ["transport=sim", f"nic={mbit}Mbit"])
        errors.append(predicted / real - 1)
        case = f"{protocol:10}  {replicas:8}  {mbit:6}  {payload:>7}  {commands:8}  {relays:>7}"
        print(f"{case}  {real:8,.0f}  {predicted:9,.0f}  {errors[-1]:+6.1%}")
    return int(any(abs((1 + error) * UNCOUNTED - 1) > TOLERANCE for error in errors))


if __name__ == "__main__":
    sys.exit(main())
