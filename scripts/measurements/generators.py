#!/usr/bin/env python3
"""Compares quorumbench's load generator with the best peer of each wire protocol, on the same running server.

Usage: generators.py QUORUMBENCH [CASE ...]

Both sides write to 10,000 keys in a closed loop, with the same connections and open requests. Throughput is the server's own count in
a steady window, and CPU time is the generator's in that window. p50 is what each tool prints. Rounds are interleaved, and a ratio
is the median of the rounds' ratios. A case is skipped if its server is missing. It needs an idle machine.

The variables ROUNDS and RUN_S set the number and the seconds of the rounds. ETCD_BENCHMARK names etcd's own tool.
"""

from __future__ import annotations

import ctypes
import glob
import json
import os
import re
import selectors
import shutil
import signal
import socket
import statistics
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable
from contextlib import ExitStack
from pathlib import Path
from typing import NamedTuple

import bare_servers as servers
from bare_servers import Counter
from running_clusters import HOST, make_certificates, retry

ROUNDS = int(os.environ.get("ROUNDS", "3"))
RUN_S = int(os.environ.get("RUN_S", "2"))
KEYS = 10_000
PREFIX = "quorumbench-00c0ffee00c0ffee-"
# The requests that show that a generator has begun: more than the greetings of its connections.
FIRST_REQUESTS = 500
HTTP_DESCRIPTION = """name = "web"
[http]
put = "PUT /kv/{key} {value}"
get = "GET /kv/{key}"
delete = "DELETE /kv/{key}"
status = "GET /status"
leads = "leader"
"""
LIBC = ctypes.CDLL(None)
SELF = str(Path(__file__).resolve())


class Load(NamedTuple):
    connections: int
    depth: int = 1
    """The requests that are open on each connection."""
    value_bytes: int = 16
    is_reading: bool = False
    has_tls: bool = False

    @property
    def value(self) -> str:
        """Letters and digits that do not compress, as ours are."""
        return os.urandom(self.value_bytes).hex()[: self.value_bytes]


class Generator(NamedTuple):
    command: list[object]
    find_p50_us: Callable[[str], float]
    """Takes the command's output."""
    preloaded_keys: int = 0


class Case(NamedTuple):
    server: Callable[[ExitStack], Counter]
    ours: Generator
    peer: Generator


class Figures(NamedTuple):
    per_s: float
    cpu_us: float
    p50_us: float


def ours(program: str, system: str, port: int, load: Load, *own_settings: str) -> Generator:
    name = system.removesuffix(".toml")
    config = ["my-etcd", "--set=arrival=closed"] if name == "etcd" else ["system-gate", f"--system={system}"]
    own = [f"endpoints={HOST}:{port}", f"max_bytes={'900MiB' if name == 'etcd' else '1024GiB'}", *own_settings]
    settings = [f"{name}.{each}" for each in own + ["ca=ca.pem"] * load.has_tls]
    settings += [f"outstanding={load.connections * load.depth}", f"payload={load.value_bytes}B", "repetitions=1"]
    settings += [f"reads={int(load.is_reading)}", "warmup=200ms", f"duration={RUN_S * 1000 - 200}ms"]

    def find_p50_us(_: str) -> float:
        (points,) = Path("out").glob("*/points.jsonl")
        return float(json.loads(points.read_text())["response_ns"]["p50"] / 1000)

    command: list[object] = [program, "run", *config, *(f"--set={each}" for each in settings), "--quiet", "--out=out"]
    return Generator(command, find_p50_us, KEYS * load.is_reading)


def wrk(load: Load) -> Generator:
    Path("put.lua").write_text(f'wrk.method = "PUT"\nwrk.body = "{load.value}"\n')

    def find_p50_us(text: str) -> float:
        number, unit = re.findall(r"50%\s+([\d.]+)(\w+)", text)[0]
        return float(number) * {"us": 1, "ms": 1e3, "s": 1e6}[unit]

    url = f"http://{HOST}:{servers.HTTP}/kv/{PREFIX}1000"
    return Generator(
        ["wrk", "-t1", f"-c{load.connections}", f"-d{RUN_S}s", "--latency", "-s", "put.lua", url], find_p50_us
    )


def valkey_benchmark(port: int, load: Load) -> Generator:
    key = PREFIX[:-8] + "__rand_int__"
    command: list[object] = ["valkey-benchmark", "-h", HOST, "-p", port, "-c", load.connections, "-P", load.depth]
    command += ["-r", KEYS, "--duration", RUN_S, "--csv", *["--tls", "--cacert", "ca.pem"] * load.has_tls]
    command += ["GET", key] if load.is_reading else ["SET", key, load.value]
    return Generator(command, lambda text: 1000 * float(text.strip().splitlines()[-1].split(",")[4].strip('"')))


def pgbench(load: Load) -> Generator:
    script = Path(f"{len(glob.glob('*.sql'))}.sql")
    key = f"'{PREFIX}' || :k"
    write = f"insert into kv values ({key}, :v) on conflict (k) do update set v = excluded.v"
    script.write_text(
        f"\\set k random(1, {KEYS})\n{f'select v from kv where k = {key}' if load.is_reading else write}\n"
    )

    def find_p50_us(_: str) -> float:
        (log,) = Path("out").glob("log.*")
        return statistics.median(int(line.split()[2]) for line in log.read_text().splitlines())

    url = f"postgresql://postgres@{HOST}:{servers.POSTGRES}/postgres?sslmode={'require' if load.has_tls else 'disable'}"
    options = ["--no-vacuum", "--protocol=prepared", f"--file={script}", f"--define=v={load.value}"]
    options += [
        f"--client={load.connections}",
        f"--time={RUN_S}",
        "--log",
        "--log-prefix=out/log",
        "--sampling-rate=0.02",
    ]
    return Generator(["pgbench", *options, url], find_p50_us)


def etcd_benchmark(load: Load) -> Generator:
    command: list[object] = [os.environ.get("ETCD_BENCHMARK", "etcd-benchmark"), f"--endpoints={HOST}:{servers.ETCD}"]
    command += ["--conns=1", f"--clients={load.depth}", "--precise", "put", "--key-size=34", "--val-size=16"]
    command += [f"--key-space-size={KEYS}", f"--total={30_000 * RUN_S}"]
    return Generator(command, lambda text: 1e6 * float(re.findall(r"50% in ([\d.e-]+) secs", text)[0]))


def replay_to_mongodb(port: int, connections: int) -> None:
    """Sends ready messages, since MongoDB has no tool of its own. Prints p50 in microseconds."""
    blank = "_" * 16
    updates = ([{"q": {"_id": f"{PREFIX}{key}"}, "u": {"v": blank}, "upsert": True}] for key in range(KEYS))
    messages = [servers.op_msg({"update": "kv", "updates": each, "$db": "bench"}) for each in updates]
    idle = [socket.create_connection((HOST, port)) for _ in range(connections)]
    selector = selectors.DefaultSelector()
    for connection in idle:
        selector.register(connection, selectors.EVENT_READ, connection)
    latencies, sent_at = [], {}
    end_at, sent = time.monotonic() + RUN_S, 0
    while time.monotonic() < end_at:
        for connection in idle:
            sent += 1
            # The server does less for a write that changes nothing.
            value = b"%016x" % (int(end_at) << 24 | sent)
            connection.send(messages[sent * 7919 % KEYS].replace(blank.encode(), value))
            sent_at[connection] = time.monotonic()
        idle = [key.data for key, _ in selector.select()]
        for connection in idle:
            if b"\x10n\0\1\0\0\0" not in connection.recv(4096):
                sys.exit("error: a write has failed")
            latencies.append(time.monotonic() - sent_at[connection])
    print(1e6 * statistics.median(latencies))


def cases(program: str) -> dict[str, Case]:
    Path("web.toml").write_text(HTTP_DESCRIPTION)
    Path("bare.toml").write_text('name = "bare"\n')

    def valkey(load: Load) -> Case:
        port = servers.VALKEY_TLS if load.has_tls else servers.VALKEY
        own = ours(program, "valkey", port, load, f"pool={load.connections}", f"pipeline={load.depth}", "wait=0")
        return Case(servers.valkey, own, valkey_benchmark(port, load))

    def postgres(load: Load) -> Case:
        settings = [f"pool={load.connections}", f"sslmode={'auto' if load.has_tls else 'disable'}"]
        return Case(servers.postgres, ours(program, "postgres", servers.POSTGRES, load, *settings), pgbench(load))

    def mongodb(load: Load) -> Case:
        settings = [f"pool={load.connections}", "w=1", "journal=false", "read_concern=local"]
        replay = Generator([sys.executable, SELF, "--replay", servers.MONGODB, load.connections], float)
        return Case(servers.mongod, ours(program, "mongodb", servers.MONGODB, load, *settings), replay)

    many, piped = Load(128), Load(1, 128)
    all_cases = {
        "http": Case(servers.nginx, ours(program, "web.toml", servers.HTTP, many), wrk(many)),
        "lines": Case(
            servers.empty, ours(program, "bare.toml", servers.LINES, piped), valkey_benchmark(servers.LINES, piped)
        ),
        "etcd": Case(servers.etcd, ours(program, "etcd", servers.ETCD, piped), etcd_benchmark(piped)),
        "mongodb": mongodb(Load(16)),
        "valkey-piped": valkey(Load(8, 16)),
    }
    for name, case, load in ("valkey", valkey, Load(64)), ("postgres", postgres, Load(32)):
        all_cases |= {
            name: case(load),
            f"{name}-one": case(Load(1)),
            # The peer reads the keys that it has written in the first of these cases.
            f"{name}-reads": case(load._replace(is_reading=True)),
            f"{name}-tls": case(load._replace(has_tls=True)),
        }
    large = {"valkey-16k": valkey(Load(64, 1, 16 << 10)), "postgres-16k": postgres(Load(32, 1, 16 << 10))}
    return all_cases | large


def cpu_s(process: subprocess.Popen[bytes]) -> float:
    clock = ctypes.c_int()
    LIBC.clock_getcpuclockid(process.pid, ctypes.byref(clock))
    return time.clock_gettime(clock.value)


def measure(generator: Generator, count: Counter) -> Figures:
    shutil.rmtree("out", ignore_errors=True)
    os.mkdir("out")
    before = count()
    with open("output", "w") as output:
        process = subprocess.Popen(list(map(str, generator.command)), stdout=output, stderr=subprocess.STDOUT)
    try:
        while process.poll() is None and count() < before + generator.preloaded_keys + FIRST_REQUESTS:
            time.sleep(0.05)
        samples = []
        for pause_s in 0.1 * RUN_S, 0.5 * RUN_S:
            time.sleep(pause_s)
            if process.poll() is None:
                samples.append((count(), time.monotonic(), cpu_s(process)))
        process.wait(30 * RUN_S)
    finally:
        servers.end(process, signal.SIGINT)
    text = Path("output").read_text()
    if process.returncode or len(samples) < 2:
        sys.exit(f"error: {generator.command[0]} has ended early, or with an error: {text[-2000:]}")
    requests, wall_s, spent_s = (last - first for first, last in zip(*samples, strict=True))
    return Figures(requests / wall_s, 1e6 * spent_s / requests, generator.find_p50_us(text))


def compare(name: str, case: Case, count: Counter) -> None:
    has_peer = shutil.which(str(case.peer.command[0])) is not None
    own: list[Figures] = []
    peer: list[Figures] = []
    sides = [(case.ours, own), (case.peer, peer)][: 1 + has_peer]
    for turn in range(ROUNDS):
        for generator, figures in sides[:: -1 if turn % 2 else 1]:
            figures.append(measure(generator, count))
    line = f"{name:15}"
    for _, figures in sides:
        per_s, cpu_us, p50_us = map(statistics.median, zip(*figures, strict=True))
        line += f"{per_s:12,.0f}{cpu_us:8.2f}{p50_us:8,.0f}"
    if has_peer:
        pairs = list(zip(own, peer, strict=True))
        for ratios in [a.per_s / b.per_s for a, b in pairs], [b.cpu_us / a.cpu_us for a, b in pairs]:
            line += f"{statistics.median(ratios):7.2f} ({min(ratios):.2f}-{max(ratios):.2f})"
    print(line, flush=True)


def main() -> None:
    program = os.path.abspath(sys.argv[1]) if "/" in sys.argv[1] else sys.argv[1]
    os.environ["PATH"] += "".join(f":{each}" for each in ["/usr/sbin", *glob.glob("/usr/lib/postgresql/*/bin")])
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(1))
    with tempfile.TemporaryDirectory() as folder, ExitStack() as stack:
        os.chmod(folder, 0o755)
        os.chdir(folder)
        make_certificates(Path(folder))
        counters: dict[object, Counter] = {}
        print(
            f"{'':15}{'ours: per s':>12}  CPU us  p50 us{'peer: per s':>12}  CPU us  p50 us   throughput         per CPU-second"
        )
        for name, case in cases(program).items():
            if name not in (sys.argv[2:] or [name]):
                continue
            try:
                count = counters[case.server] = counters.get(case.server) or case.server(stack)
            except FileNotFoundError as error:
                print(f"{name} is skipped: {error}")
                continue
            retry(lambda count=count: count() >= 0)  # type: ignore[misc]
            compare(name, case, count)


if __name__ == "__main__":
    if sys.argv[1] == "--replay":
        replay_to_mongodb(*map(int, sys.argv[2:]))
    else:
        main()
