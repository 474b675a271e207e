#!/usr/bin/env python3
"""Measures the tables of docs/speed.md.

    scripts/speed.py [PROGRAM [TURNS]]

Each turn measures every row once, and figures are medians over the turns. Logs are written below the current folder.
"""

import contextlib
import json
import multiprocessing
import os
import select
import socket
import subprocess
import sys
import tempfile
import time
from pathlib import Path
from statistics import median

CONFIG = """
name = "speed"
cluster = { protocol = "raft", transport = "uring" }
batch = { commands = 64, window = 32 }
load = { arrival = "closed", outstanding = 1024, payload = "16B" }
run = { warmup = "200ms", duration = "700ms" }
"""
# The warm-up writes most of the million keys.
KV = "machine=kv warmup=1s"
# Rows that are measured with `null` and with `kv`.
ROWS = [
    "protocol=raft",
    "protocol=multipaxos",
    "protocol=zab",
    "protocol=star",
    "protocol=echo",
    "protocol=crdt-store",
    "threads=shared",
    "transport=quic",
    "transport=mem",
    "transport=mem commands=1",
]
OTHER_ROWS = [
    f"{KV} payload=100B keys=zipf:1e6:0.99 load.reads=0.5",
    "machine=bank scheme=2pc groups=3 copies=1 outstanding=512",
]
SYNCED = "durability=fsync window=4096 warmup=2500ms duration=1s"
# Bytes of a command, commands outstanding, and MiB between snapshots. The last is small enough for logs to recycle their
# segments before the warm-up ends, and at least 64 times the outstanding bytes, which they record again after each snapshot.
DISK_ROWS = [(16, 1024, 16), (16, 16384, 32), (1000, 384, 32), (1000, 4096, 256)]
SEGMENTS = 4
LOGS = 3
PREFIX_BYTES = 4
COUNT_BYTES = 8


def measure(program: Path, settings: str) -> dict:
    """Returns the result of one point."""
    with tempfile.TemporaryDirectory(dir=".") as folder:
        Path(folder, "speed.toml").write_text(CONFIG)
        command = [program, "run", "speed.toml", "--out", "out", *(f"--set={each}" for each in settings.split())]
        ran = subprocess.run(command, cwd=folder, capture_output=True, text=True, check=False)
        if ran.returncode != 0:
            sys.exit(f"{settings}: exit code {ran.returncode}\n{ran.stderr}")
        return json.loads(next(Path(folder).glob("out/*/points.jsonl")).read_text())


def write_plainly(path: Path, size: int) -> float:
    """Overwrites a file for a second, with a sync after each write. Returns the bytes a second."""
    block = b"Z" * size
    writes = 0
    room = path.stat().st_size - size
    with open(path, "r+b", buffering=0) as file:
        began = time.monotonic()
        while time.monotonic() < began + 1:
            os.pwrite(file.fileno(), block, writes * size % room)
            os.fdatasync(file.fileno())
            writes += 1
        return writes * size / (time.monotonic() - began)


def connected() -> tuple[socket.socket, socket.socket]:
    """Returns both ends of a TCP connection over loopback."""
    with socket.create_server(("127.0.0.1", 0)) as listener:
        ends = socket.create_connection(listener.getsockname()), listener.accept()[0]
    for end in ends:
        end.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        # The logs use CUBIC too, where this user may set it.
        with contextlib.suppress(OSError):
            end.setsockopt(socket.IPPROTO_TCP, socket.TCP_CONGESTION, b"cubic")
    return ends


def receive_count(source: socket.socket) -> int:
    """Returns the latest of the counts of bytes that have arrived."""
    return int.from_bytes(source.recv(4096 * COUNT_BYTES)[-COUNT_BYTES:], "little")


def send_count(target: socket.socket, count: int) -> None:
    target.sendall(count.to_bytes(COUNT_BYTES, "little"))


def follow(path: Path, leader: socket.socket, window: int, is_local: bool) -> None:
    """Writes and syncs what has arrived, and acknowledges it. The leader's own writer is told only the count of bytes."""
    buffer = memoryview(bytearray(b"Z" * window))
    synced = 0
    room = path.stat().st_size - window
    with open(path, "r+b", buffering=0) as file:
        while True:
            size = min(receive_count(leader) - synced, window) if is_local else leader.recv_into(buffer)
            os.pwrite(file.fileno(), buffer[:size], synced % room)
            os.fdatasync(file.fileno())
            synced += size
            send_count(leader, synced)


def lead(client: socket.socket, writers: list[socket.socket], window: int) -> None:
    """Passes the client's bytes on to the writers, and answers with the count that a majority has synced."""
    buffer = memoryview(bytearray(window))
    synced = dict.fromkeys(writers, 0)
    received = answered = 0
    while True:
        for source in select.select([*writers, client], [], [])[0]:
            if source is client:
                size = client.recv_into(buffer)
                received += size
                send_count(writers[0], received)
                for follower in writers[1:]:
                    follower.sendall(buffer[:size])
            else:
                synced[source] = receive_count(source)
            committed = sorted(synced.values())[(LOGS - 1) // 2]
            if committed > answered:
                answered = committed
                send_count(client, answered)


def write_in_quorum(paths: list[Path], window: int) -> float:
    """Replicates bare bytes for a second, with `window` of them outstanding. Returns the bytes a second of all writers."""
    client, to_client = connected()
    to_writers, to_leader = zip(socket.socketpair(), *(connected() for _ in paths[1:]))
    process = multiprocessing.get_context("fork").Process
    nodes = [process(target=follow, args=(path, to_leader[log], window, log == 0)) for log, path in enumerate(paths)]
    nodes.append(process(target=lead, args=(to_client, to_writers, window)))
    block = memoryview(b"Z" * window)
    sent = answered = 0
    for node in nodes:
        node.daemon = True
        node.start()
    began = time.monotonic()
    while time.monotonic() < began + 1:
        client.sendall(block[: answered + window - sent])
        sent = answered + window
        answered = receive_count(client)
    seconds = time.monotonic() - began
    for node in nodes:
        node.terminate()
        node.join()
    for end in (client, to_client, *to_writers, *to_leader):
        end.close()
    return LOGS * answered / seconds


def zeroed_files(folder: str, file_bytes: int, size: int) -> list[Path]:
    """Makes a file for each log, filled by writes of `size` bytes."""
    paths = [Path(folder, str(log)) for log in range(LOGS)]
    for path in paths:
        with open(path, "wb", buffering=0) as file:
            file.writelines([bytes(size)] * (file_bytes // size + 2))
            os.fsync(file.fileno())
    return paths


def measure_disk(program: Path, payload: int, outstanding: int, snapshot_mib: int) -> tuple[float, ...]:
    """Returns the bytes of commands in a sync, and then the bytes a second for each further column of `print_disk`."""
    sizes = f"snapshot_bytes={snapshot_mib}MiB segment={snapshot_mib // SEGMENTS}MiB"
    point = measure(program, f"{SYNCED} {sizes} payload={payload}B outstanding={outstanding}")
    logged = LOGS * point["completed_per_s"] * (PREFIX_BYTES + payload)
    size = round(logged / point["storage"]["syncs_per_s"])
    with tempfile.TemporaryDirectory(dir=".") as folder:
        paths = zeroed_files(folder, snapshot_mib << 20, size)
        with multiprocessing.Pool(LOGS) as writers:
            plain = sum(writers.starmap(write_plainly, [(path, size) for path in paths], chunksize=1))
        in_quorum = write_in_quorum(paths, outstanding * (PREFIX_BYTES + payload))
    return size, logged, point["storage"]["written_bytes_per_s"], plain, in_quorum


def cells_of(points: list[dict]) -> str:
    """Returns the medians of throughput, CPU time and p50."""
    per_s = median(point["completed_per_s"] for point in points)
    cpu_ns = median(point["cost"]["cpu_ns_per_command"] for point in points)
    p50_ns = median(point["response_ns"]["p50"] for point in points)
    return f"{per_s / 1e6:.2f} | {cpu_ns:,.0f} | {p50_ns / 1e3:,.0f}"


def print_rows(program: Path, turns: int) -> None:
    points = {settings: [] for row in ROWS for settings in (row, f"{row} {KV}")} | {row: [] for row in OTHER_ROWS}
    for _ in range(turns):
        for settings, measured in points.items():
            measured.append(measure(program, settings))
    print("| settings | `null`, M/s | CPU, ns | p50, us | `kv`, M/s | CPU, ns | p50, us |\n|---|" + "---:|" * 6)
    for row in ROWS:
        print(f"| `{row}` | {cells_of(points[row])} | {cells_of(points[f'{row} {KV}'])} |")
    print("\n| settings | M/s | CPU, ns | p50, us |\n|---|" + "---:|" * 3)
    for row in OTHER_ROWS:
        print(f"| `{row.replace(KV, 'machine=kv')}` | {cells_of(points[row])} |", flush=True)


def print_disk(program: Path, turns: int) -> None:
    print("\n| payload | outstanding | kB a sync | commands logged, MB/s | all bytes of logs | plain writers | writers in a quorum |")
    print("|" + "---:|" * 7)
    for payload, outstanding, snapshot_mib in DISK_ROWS:
        measured = [measure_disk(program, payload, outstanding, snapshot_mib) for _ in range(turns)]
        size, *rates = map(median, zip(*measured))
        cells = [f"{rate / 1e6:.0f}" for rate in rates]
        print(f"| {payload} | {outstanding:,} | {size / 1e3:.0f} | {' | '.join(cells)} |", flush=True)


def main(program: str = "target/release/quorumbench", turns: str = "5") -> None:
    print_rows(Path(program).resolve(), int(turns))
    print_disk(Path(program).resolve(), int(turns))


if __name__ == "__main__":
    if len(sys.argv) > 3 or any(argument.startswith("-") for argument in sys.argv[1:]):
        sys.exit(__doc__)
    main(*sys.argv[1:])
