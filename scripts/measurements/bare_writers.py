"""Two programs that do less than synced logs: plain writers, and writers in a quorum. `speed.py` measures them."""

import contextlib
import multiprocessing
import os
import select
import socket
import time
from pathlib import Path

LOGS = 3
COUNT_BYTES = 8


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
