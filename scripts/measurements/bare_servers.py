"""Single servers on loopback that sync nothing, for `generators.py`.

Each function starts one in the current folder, and returns a function that reads the server's own count of requests.
"""

from __future__ import annotations

import itertools
import json
import os
import re
import shutil
import signal
import socket
import struct
import subprocess
import urllib.request
from collections.abc import Callable
from contextlib import ExitStack
from pathlib import Path
from typing import Any

from running_clusters import HOST, free_ports, retry

Counter = Callable[[], int]

HTTP, LINES, VALKEY, VALKEY_TLS, POSTGRES, MONGODB, ETCD, ETCD_PEER = free_ports(8)
HERE = Path(__file__).resolve().parent
NOBODY = 65534
WEB = urllib.request.build_opener(urllib.request.ProxyHandler({}))
NGINX = f"""daemon off; master_process off; pid nginx.pid; error_log stderr; events {{ worker_connections 2048; }}
http {{ access_log off; keepalive_requests 1000000000;
  client_body_temp_path t; proxy_temp_path t; fastcgi_temp_path t; uwsgi_temp_path t; scgi_temp_path t;
  server {{ listen {HOST}:{HTTP}; location / {{ return 200 ""; }} location = /status {{ return 200 leader; }}
    location = /count {{ stub_status; }}
    location ~ trial$ {{ root www; dav_methods PUT DELETE; create_full_put_path on; }} }} }}"""


def end(process: subprocess.Popen[Any], stop: signal.Signals) -> None:
    process.send_signal(stop)
    try:
        process.wait(10)
    except subprocess.TimeoutExpired:
        process.kill()
        process.wait()


def start(stack: ExitStack, *command: str, user: int | None = None) -> None:
    process = subprocess.Popen(command, stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL, user=user)
    stack.callback(end, process, signal.SIGINT)


def ask(port: int, request: bytes, is_complete: Callable[[bytes], bool]) -> bytes:
    with socket.create_connection((HOST, port), 10) as connection:
        connection.sendall(request)
        reply = b""
        while not is_complete(reply):
            if not (more := connection.recv(65536)):
                raise ConnectionResetError
            reply += more
        return reply


def nginx(stack: ExitStack) -> Counter:
    Path("nginx.conf").write_text(NGINX)
    start(stack, "nginx", "-e", "stderr", "-p", os.getcwd(), "-c", "nginx.conf")
    own = itertools.count()
    return lambda: int(WEB.open(f"http://{HOST}:{HTTP}/count").read().splitlines()[2].split()[2]) - next(own)


def empty(stack: ExitStack) -> Counter:
    subprocess.run(["cc", "-O2", "-o", "empty", HERE / "empty_server.c"], check=True)
    start(stack, "./empty", str(LINES))
    return lambda: int(ask(LINES, b"1 status 0\n", lambda reply: reply.endswith(b"\n")).split()[4])


def valkey(stack: ExitStack) -> Counter:
    tls = f"--tls-port {VALKEY_TLS} --tls-cert-file node.pem --tls-key-file client.key --tls-auth-clients no"
    start(stack, "valkey-server", "--bind", HOST, "--port", str(VALKEY), "--save", "", *tls.split())

    def count() -> int:
        reply = ask(VALKEY, b"INFO commandstats\r\nPING\r\n", lambda reply: b"+PONG" in reply)
        return sum(map(int, re.findall(rb"cmdstat_[gs]et:calls=(\d+)", reply)))

    return count


def sql(query: str) -> bytes:
    login = b"\0\3\0\0user\0postgres\0\0"
    messages = [
        struct.pack(">I", 4 + len(login)),
        login,
        b"Q",
        struct.pack(">I", 5 + len(query)),
        query.encode(),
        b"\0",
    ]
    return ask(POSTGRES, b"".join(messages), lambda reply: reply.count(b"Z\0\0\0\5") == 2)


def postgres(stack: ExitStack) -> Counter:
    user = NOBODY if os.geteuid() == 0 else None
    os.mkdir("pg")
    if user:
        shutil.chown("pg", user)
        shutil.chown("node.key", user)
    options = ["--username=postgres", "--auth=trust", "--no-sync", "--no-locale", "--encoding=UTF8"]
    subprocess.run(["initdb", *options, "pg"], check=True, capture_output=True, user=user)
    settings = [f"listen_addresses={HOST}", f"port={POSTGRES}", "unix_socket_directories=", "fsync=off"]
    settings += ["ssl=on", "ssl_cert_file=../node.pem", "ssl_key_file=../node.key", "max_connections=300"]
    settings += ["shared_preload_libraries=pg_stat_statements"]
    start(stack, "postgres", "-D", "pg", *(f"--{each}" for each in settings), user=user)
    retry(lambda: sql("create table kv (k text primary key, v text not null); create extension pg_stat_statements"))
    # The texts of the queries would take the server a millisecond to read.
    query = "select '<' || sum(calls) || '>' from pg_stat_statements(false)"
    return lambda: int(re.findall(rb"<(\d+)>", sql(query))[0])


def bson(document: dict[str, Any]) -> bytes:
    def element(key: str, value: Any) -> bytes:
        name = key.encode() + b"\0"
        if isinstance(value, str):
            return b"\2" + name + struct.pack("<i", len(value) + 1) + value.encode() + b"\0"
        if isinstance(value, bool):
            return b"\x08" + name + bytes([value])
        if isinstance(value, dict):
            return b"\3" + name + bson(value)
        return b"\4" + name + bson({str(index): item for index, item in enumerate(value)})

    body = b"".join(element(*pair) for pair in document.items())
    return struct.pack("<i", len(body) + 5) + body + b"\0"


def op_msg(command: dict[str, Any]) -> bytes:
    body = bson(command)
    return struct.pack("<iiiiIB", 21 + len(body), 1, 0, 2013, 0, 0) + body


def mongod(stack: ExitStack) -> Counter:
    os.mkdir("mongo")
    place = [f"--bind_ip={HOST}", f"--port={MONGODB}", "--dbpath=mongo", "--nounixsocket"]
    start(stack, "mongod", *place, "--wiredTigerCacheSizeGB=0.5")
    status = op_msg({"serverStatus": True, "none": True, "opcounters": True, "$db": "admin"})

    def count() -> int:
        reply = ask(MONGODB, status, lambda reply: len(reply) > 4 and len(reply) >= struct.unpack_from("<i", reply)[0])
        at = reply.index(b"\x12update\0", reply.index(b"\3opcounters\0")) + 8
        return int(struct.unpack_from("<q", reply, at)[0])

    return count


def etcd(stack: ExitStack) -> Counter:
    client, peer = f"http://{HOST}:{ETCD}", f"http://{HOST}:{ETCD_PEER}"
    urls = [f"--listen-client-urls={client}", f"--advertise-client-urls={client}", f"--listen-peer-urls={peer}"]
    urls += [f"--initial-advertise-peer-urls={peer}", f"--initial-cluster=default={peer}"]
    start(stack, "etcd", "--data-dir=etcd", "--unsafe-no-fsync", *urls)
    return lambda: int(json.load(WEB.open(f"{client}/v3/maintenance/status", b"{}", 10))["header"]["revision"])
