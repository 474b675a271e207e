#!/usr/bin/env python3
"""Compares the memory that a run announces with what etcd or ZooKeeper takes.

    scripts/measurements/system-memory.py PROGRAM etcd ETCD
    scripts/measurements/system-memory.py PROGRAM zookeeper JAR

Each row starts a fresh member on loopback, writes each key once, and reads for three seconds: at a modest rate, or with as many open
requests as the run allows. It gives the growth of etcd's peak resident memory, or of ZooKeeper's heap after full collections.
Ends with exit code 1 if an estimate is less than twice that.

The table has MiB of growth, from one run each on two virtual cores of an Intel Xeon at 2 GHz, with G1 of OpenJDK 17.
The last three rows read in a closed loop, so their estimates include open requests.

| value | keys | etcd: estimate | 3.4.23 | 3.5.16 | 3.5.30 | ZooKeeper: estimate | 3.8.0 | 3.9.3 | 3.9.6 |
|--:|--:|--:|--:|--:|--:|--:|--:|--:|--:|
| 100 B | 30,000 | 175 | 65 | 60 | 64 | 31 | 14 | 13 | 13 |
| 10 KiB | 2,000 | 205 | 97 | 78 | 93 | 79 | 34 | 30 | 30 |
| 100 KiB | 300 | 295 | 117 | 109 | 109 | 300 | 117 | 88 | 88 |
| 520 KiB | 60 | 305 | 130 | 121 | 119 | 600 | 240 | 180 | 180 |
| 1,023 KiB | 60 | 600 | 231 | 233 | 240 | 600 | 240 | 180 | 180 |
| 100 B | 2 | 128 | 41 | 32 | 22 | 128 | 0 | 0 | 0 |
| 100 KiB | 2 | 130 | 25 | 21 | 24 | 130 | 1 | 1 | 1 |
| 1,023 KiB | 2 | 148 | 44 | 36 | 41 | 148 | 8 | 6 | 7 |
"""

import contextlib
import re
import socket
import subprocess
import sys
import tempfile
import time
from pathlib import Path

MIB = 1 << 20
OPEN_BYTES = 128 * MIB
# The size of a value, and the number of keys.
LOADS = [("100B", 30_000), ("10KiB", 2_000), ("100KiB", 300), ("520KiB", 60), ("1023KiB", 60)]
FEW_KEYS = 2


def free_port():
    with socket.create_server(("127.0.0.1", 0)) as listener:
        return listener.getsockname()[1]


def answer(port, question):
    try:
        with socket.create_connection(("127.0.0.1", port), timeout=2) as connection:
            connection.sendall(question)
            return connection.makefile("rb").read()
    except OSError:
        return b""


class Etcd:
    def __init__(self, program, folder, port):
        url, peer = f"http://127.0.0.1:{port}", f"http://127.0.0.1:{free_port()}"
        self.port = port
        self.command = [program, f"--listen-client-urls={url}", f"--advertise-client-urls={url}", f"--listen-peer-urls={peer}",
                        f"--initial-advertise-peer-urls={peer}", f"--initial-cluster=default={peer}"]

    def is_ready(self):
        return b"true" in answer(self.port, b"GET /health HTTP/1.0\r\n\r\n")

    def peak_bytes(self, process):
        return int(re.search(r"VmHWM:\s*(\d+)", Path(f"/proc/{process.pid}/status").read_text())[1]) << 10


class ZooKeeper:
    def __init__(self, jar, folder, port):
        self.port, self.log = port, folder / "gc.log"
        (folder / "zoo.cfg").write_text(
            f"dataDir=data\nclientPortAddress=127.0.0.1\nclientPort={port}\nadmin.enableServer=false\nforceSync=no\n")
        full_collections = ["-XX:G1PeriodicGCInterval=300", "-XX:-G1PeriodicGCInvokesConcurrent", "-XX:MarkSweepDeadRatio=0"]
        self.command = ["java", "-Xms1000m", "-Xmx1000m", "-XX:+UseG1GC", *full_collections, "-Xlog:gc:gc.log", "-cp", jar,
                        "org.apache.zookeeper.server.ZooKeeperServerMain", "./zoo.cfg"]

    def is_ready(self):
        return b"Mode" in answer(self.port, b"srvr") and self.peak_bytes(None) > 0

    def peak_bytes(self, _):
        return max(map(int, re.findall(r"Pause Full.*->(\d+)M", self.log.read_text())), default=0) * MIB


def measure(program, system, server_program, settings):
    """Returns the notes of a run with these settings, and the growth of a fresh member."""
    with tempfile.TemporaryDirectory() as folder, contextlib.ExitStack() as stack:
        port = free_port()
        server = {"etcd": Etcd, "zookeeper": ZooKeeper}[system](server_program, Path(folder), port)
        process = subprocess.Popen(server.command, cwd=folder, stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL)
        stack.callback(process.wait)
        stack.callback(process.kill)
        while not server.is_ready():
            if process.poll() is not None:
                sys.exit(f"{server_program} ended with exit code {process.returncode}")
            time.sleep(0.2)
        before = server.peak_bytes(process)
        usual = [f"protocol={system}", f"{system}.endpoints=127.0.0.1:{port}", f"{system}.max_bytes=2GiB", "reads=1"]
        usual += [f"{system}.max_log_bytes=2GiB"]
        arguments = [word for setting in usual + settings for word in ("--set", setting)]
        run = subprocess.run([program, "run", "my-etcd", "--quiet", *arguments], cwd=folder, capture_output=True, text=True)
        if run.returncode != 0:
            sys.exit(run.stderr)
        return " ".join(run.stderr.split()), server.peak_bytes(process) - before


def announced_bytes(notes):
    number, unit = re.search(r"which take up to ([\d.,]+) (B|kB|MB)", notes).groups()
    return float(number.replace(",", "")) * {"B": 1, "kB": 1e3, "MB": 1e6}[unit]


def main():
    if len(sys.argv) != 4 or sys.argv[2] not in ("etcd", "zookeeper"):
        sys.exit(__doc__)
    program, system, server_program = sys.argv[1:]
    program, server_program = (str(Path(path).absolute()) if "/" in path else path for path in (program, server_program))
    rows = [(size, keys, [f"rate={min(keys, 500)}"], 0) for size, keys in LOADS]
    rows += [(size, FEW_KEYS, ["arrival=closed", f"outstanding={min(keys, 8192)}"], OPEN_BYTES) for size, keys in LOADS[::2]]
    print("| value | keys | reads | estimate, MiB | measured, MiB |\n|--:|--:|---|--:|--:|")
    has_margin = True
    for size, keys, load, open_bytes in rows:
        notes, measured = measure(program, system, server_program, [f"payload={size}", f"keys=uniform:{keys}", *load])
        estimate = announced_bytes(notes) + open_bytes
        has_margin &= estimate >= 2 * measured
        print(f"| {size} | {keys:,} | {load[0]} | {estimate / MIB:.0f} | {measured / MIB:.0f} |", flush=True)
    sys.exit(not has_margin)


if __name__ == "__main__":
    main()
