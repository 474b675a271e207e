"""Clusters of the bundled systems as an operator has them: three members on loopback, with TLS, a password and data of their own.

Each has a client that shares no code with quorumbench's.
"""

from __future__ import annotations

import contextlib
import http.client
import json
import os
import pwd
import shutil
import signal
import socket
import ssl
import subprocess
import time
from abc import ABC, abstractmethod
from collections.abc import Callable
from pathlib import Path
from typing import Any, TypeVar

import psycopg
from pymongo import MongoClient
from valkey import Valkey
from valkey.cluster import ValkeyCluster
from valkey.sentinel import Sentinel

HOST = "127.0.0.1"
PASSWORD = "Tr0ub4dor&3/correct-horse"
PATIENCE_S = 90

T = TypeVar("T")


def retry(action: Callable[[], T]) -> T:
    """Repeats an action until it raises no exception and returns something true."""
    deadline = time.monotonic() + PATIENCE_S
    while True:
        try:
            if result := action():
                return result
            raise TimeoutError("the condition never held")
        except Exception:
            if time.monotonic() > deadline:
                raise
        time.sleep(0.1)


def free_ports(count: int) -> list[int]:
    with contextlib.ExitStack() as stack:
        return [int(stack.enter_context(socket.create_server((HOST, 0))).getsockname()[1]) for _ in range(count)]


def make_certificates(folder: Path) -> None:
    """Writes an authority, a certificate of it for both servers and clients, and an authority that has signed nothing."""
    request = [
        "openssl",
        "req",
        "-x509",
        "-newkey",
        "ec",
        "-pkeyopt",
        "ec_paramgen_curve:P-256",
        "-nodes",
        "-days",
        "2",
    ]
    leaf = [
        "-CA",
        "ca.pem",
        "-CAkey",
        "ca.key",
        "-addext",
        f"subjectAltName=IP:{HOST}",
        "-addext",
        "basicConstraints=CA:false",
    ]
    for name, options in ("ca", []), ("other-ca", []), ("node", leaf):
        files = ["-subj", f"/CN={name}", "-keyout", f"{name}.key", "-out", f"{name}.pem"]
        subprocess.run([*request, *files, *options], cwd=folder, check=True, capture_output=True)
    # A server may run as another user, and then owns its key.
    shutil.copy(folder / "node.key", folder / "client.key")
    (folder / "both.pem").write_text((folder / "node.key").read_text() + (folder / "node.pem").read_text())


class RunningCluster(ABC):
    """Starts its members in a folder. Member 0 leads at first, unless the product chooses."""

    name: str
    user: str | None = None

    def __init__(self, folder: Path) -> None:
        self.folder = folder
        self.ports = free_ports(3)
        self.processes: list[subprocess.Popen[bytes]] = []
        self.owner: int | None = None
        self.ca, self.cert, self.key = (str(folder / file) for file in ("ca.pem", "node.pem", "node.key"))
        self.client_key = str(folder / "client.key")
        make_certificates(folder)

    def spawn(self, *command: str) -> subprocess.Popen[bytes]:
        with (self.folder / "servers.log").open("a") as log:
            process = subprocess.Popen(command, cwd=self.folder, stdout=log, stderr=log, user=self.owner)
        self.processes.append(process)
        return process

    def stop(self) -> None:
        for process in self.processes:
            process.kill()
            process.wait()

    def endpoints(self) -> list[int]:
        return self.ports

    def settings(self) -> dict[str, str]:
        endpoints = ",".join(f"{HOST}:{port}" for port in self.endpoints())
        user = {"user": self.user} if self.user else {}
        return {"endpoints": endpoints, "ca": self.ca, "cert": self.cert, "key": self.client_key, **user}

    @abstractmethod
    def start(self) -> None: ...

    @abstractmethod
    def switch_over(self) -> None:
        """Hands the leadership to another member, as an operator would."""

    @abstractmethod
    def put(self, key: str) -> None:
        """Writes a key with the operator's own client."""

    @abstractmethod
    def contents(self) -> set[str]:
        """Lists all keys, tables and databases."""

    @abstractmethod
    def usage(self) -> dict[str, int]:
        """Returns the bytes of each resource at the leader."""


class Postgres(RunningCluster):
    """A primary and two asynchronous standbys."""

    name = "postgres"
    user = "app"

    def start(self) -> None:
        if os.geteuid() == 0:
            self.owner = pwd.getpwnam("nobody").pw_uid
            for path in self.folder, self.key:
                shutil.chown(path, self.owner)
        self.spawn("initdb", "--no-sync", "--no-locale", "--encoding=UTF8", "--username=postgres", "m0").wait()
        rules = "local all,replication postgres trust\nhostssl all app all scram-sha-256 clientcert=verify-ca\n"
        (self.folder / "m0/pg_hba.conf").write_text(rules)
        with (self.folder / "m0/postgresql.conf").open("a") as conf:
            conf.write(
                f"listen_addresses='{HOST}'\nunix_socket_directories='{self.folder}'\ndynamic_shared_memory_type=mmap\n"
            )
            conf.write(f"ssl=on\nssl_ca_file='{self.ca}'\nssl_cert_file='{self.cert}'\nssl_key_file='{self.key}'\n")
        self.leader = 0
        self.servers = [self.launch(0)]
        retry(lambda: self.admin("select 1"))
        self.admin(f"create role app login password '{PASSWORD}'; grant create on schema public to app")
        self.admin("create table own (k text primary key); alter table own owner to app")
        for member in 1, 2:
            source = ["-h", str(self.folder), "-p", str(self.ports[0]), "-U", "postgres"]
            self.spawn("pg_basebackup", *source, "--checkpoint=fast", "--no-sync", "-R", "-D", f"m{member}").wait()
            self.servers.append(self.launch(member))
        retry(lambda: len(self.admin("select pid from pg_stat_replication where state = 'streaming'")) == 2)
        self.connection: psycopg.Connection[Any] | None = None

    def launch(self, member: int) -> subprocess.Popen[bytes]:
        return self.spawn("postgres", "-D", f"m{member}", "-p", str(self.ports[member]))

    def stop(self) -> None:
        for server in self.processes:
            server.send_signal(signal.SIGQUIT)
            server.wait()

    def admin(self, query: str, member: int | None = None) -> list[Any]:
        port = self.ports[self.leader if member is None else member]
        with psycopg.connect(host=str(self.folder), port=port, user="postgres", autocommit=True) as connection:
            cursor = connection.execute(query)
            return [row[0] for row in cursor] if cursor.description else []

    def configure(self, setting: str) -> None:
        self.admin(f"alter system set {setting}")
        self.admin("select pg_reload_conf()")

    def switch_over(self) -> None:
        old, self.leader = self.leader, (self.leader + 1) % 3
        self.servers[old].send_signal(signal.SIGINT)
        self.servers[old].wait()
        self.admin("select pg_promote()")
        source = f"host={self.folder} port={self.ports[self.leader]} user=postgres"
        for member in {0, 1, 2} - {self.leader}:
            (self.folder / f"m{member}/standby.signal").touch()
            (self.folder / f"m{member}/postgresql.auto.conf").write_text(f"primary_conninfo='{source}'\n")
        self.admin("select pg_reload_conf()", 3 - old - self.leader)
        self.servers[old] = self.launch(old)

    def put(self, key: str) -> None:
        if self.connection is None or self.connection.closed:
            self.connection = psycopg.connect(
                host=",".join([HOST] * 3),
                port=",".join(map(str, self.ports)),
                user=self.user,
                password=PASSWORD,
                dbname="postgres",
                sslmode="verify-full",
                sslrootcert=self.ca,
                sslcert=self.cert,
                sslkey=self.client_key,
                target_session_attrs="read-write",
                autocommit=True,
            )
        self.connection.execute("insert into own values (%s) on conflict do nothing", [key])

    def contents(self) -> set[str]:
        return {*self.admin("select k from own"), *self.admin("select relname from pg_class")}

    def usage(self) -> dict[str, int]:
        log = self.admin("select (pg_current_wal_insert_lsn() - '0/0')::bigint")
        return {"data": self.admin("select pg_database_size('postgres')")[0], "log": log[0]}


class MongoDb(RunningCluster):
    """A replica set."""

    name = "mongodb"
    user = "app"

    def start(self) -> None:
        (self.folder / "keyfile").write_text("membersonly")
        (self.folder / "keyfile").chmod(0o600)
        for member, port in enumerate(self.ports):
            (self.folder / f"m{member}").mkdir()
            tls = ["--tlsMode=requireTLS", f"--tlsCAFile={self.ca}", "--tlsCertificateKeyFile=both.pem"]
            place = [f"--bind_ip={HOST}", f"--port={port}", f"--dbpath=m{member}", "--nounixsocket"]
            self.spawn(
                "mongod",
                "--replSet=rs",
                "--keyFile=keyfile",
                "--wiredTigerCacheSizeGB=0.5",
                "--oplogSize=990",
                *tls,
                *place,
            )
        hosts = [f"{HOST}:{port}" for port in self.ports]
        access: dict[str, Any] = {
            "tlsCAFile": self.ca,
            "tlsCertificateKeyFile": str(self.folder / "both.pem"),
            "tls": True,
        }
        with MongoClient[Any](hosts[0], directConnection=True, **access) as first:
            config = {"_id": "rs", "members": [{"_id": index, "host": host} for index, host in enumerate(hosts)]}
            retry(lambda: first.admin.command("replSetInitiate", config))
        with MongoClient[Any](hosts, **access) as anyone:
            retry(lambda: anyone.admin.command("createUser", "root", pwd="operator", roles=["root"]))
        self.client = MongoClient[Any](hosts, username="root", password="operator", **access)
        self.client.admin.command(
            "createUser", self.user, pwd=PASSWORD, roles=[{"role": "readWrite", "db": "quorumbench"}]
        )

    def switch_over(self) -> None:
        self.client.admin.command("replSetStepDown", 30)

    def put(self, key: str) -> None:
        self.client.own.own.replace_one({"_id": key}, {}, upsert=True)

    def contents(self) -> set[str]:
        return {*self.client.own.own.distinct("_id"), *self.client.list_database_names()}

    def usage(self) -> dict[str, int]:
        data = self.client.quorumbench.command("dbStats")
        status = self.client.admin.command("serverStatus")
        return {
            "data": int(data["dataSize"] + data["indexSize"]),
            "log": self.client.local.command("collStats", "oplog.rs")["size"],
            "memory": status["mem"]["resident"] << 20,
        }


class ValkeySentinel(RunningCluster):
    """A primary, two replicas and a Sentinel."""

    name = "valkey"

    def start(self) -> None:
        (self.sentinel_port,) = free_ports(1)
        shared = f"bind {HOST}\nport 0\ntls-replication yes\ntls-ca-cert-file {self.ca}\n"
        shared += f"tls-cert-file {self.cert}\ntls-key-file {self.key}\n"
        for member, port in enumerate(self.ports):
            (self.folder / f"m{member}").mkdir()
            own = f'tls-port {port}\ndir m{member}\nrequirepass "{PASSWORD}"\nmasterauth "{PASSWORD}"\nsave ""\nappendonly yes\n'
            own += "repl-diskless-sync-delay 0\n" + (f"replicaof {HOST} {self.ports[0]}\n" if member else "")
            (self.folder / f"m{member}.conf").write_text(shared + own)
            self.spawn("valkey-server", f"./m{member}.conf")
        tls: dict[str, Any] = {"ssl": True, "ssl_ca_certs": self.ca, "ssl_certfile": self.cert, "ssl_keyfile": self.key}
        self.servers: list[Any] = [
            Valkey(HOST, port, password=PASSWORD, decode_responses=True, **tls) for port in self.ports
        ]
        retry(lambda: all(server.info()["master_link_status"] == "up" for server in self.servers[1:]))
        own = f'tls-port {self.sentinel_port}\nsentinel monitor own {HOST} {self.ports[0]} 1\nsentinel auth-pass own "{PASSWORD}"\n'
        (self.folder / "sentinel.conf").write_text(shared + own)
        self.spawn("valkey-server", "./sentinel.conf", "--sentinel")
        sentinel_class: Any = Sentinel
        self.sentinel = sentinel_class([(HOST, self.sentinel_port)], sentinel_kwargs=tls)
        retry(lambda: len(self.sentinel.discover_slaves("own")) == 2)
        self.client = self.sentinel.master_for("own", password=PASSWORD, decode_responses=True, **tls)

    def endpoints(self) -> list[int]:
        return [*self.ports, self.sentinel_port]

    def switch_over(self) -> None:
        retry(lambda: self.sentinel.sentinels[0].sentinel_failover("own"))

    def put(self, key: str) -> None:
        # Like the run's client, this one follows a promotion at once. The library would stay with the old primary.
        next(server for server in reversed(self.servers) if server.role()[0] == "master").set(key, "")

    def contents(self) -> set[str]:
        return set(self.client.keys())

    def usage(self) -> dict[str, int]:
        info = self.client.info()
        return {"log": info["aof_current_size"], "memory": info["used_memory"]}


class ValkeyShards(RunningCluster):
    """Three primaries with a replica each, of which the run is given one node."""

    name = "valkey"
    user = "app"

    def start(self) -> None:
        ports = free_ports(12)
        self.ports = ports[:6]
        shared = f"bind {HOST}\nport 0\ntls-replication yes\ntls-cluster yes\ntls-ca-cert-file {self.ca}\n"
        shared += f"tls-cert-file {self.cert}\ntls-key-file {self.key}\nrequirepass operator\nmasterauth operator\n"
        shared += f"user app on >{PASSWORD} ~quorumbench-* +get +set +del +info +asking +cluster|nodes\n"
        shared += (
            'save ""\nappendonly yes\nrepl-diskless-sync-delay 0\ncluster-enabled yes\ncluster-node-timeout 3000\n'
        )
        for member, port in enumerate(self.ports):
            (self.folder / f"m{member}").mkdir()
            own = f"tls-port {port}\ncluster-port {ports[6 + member]}\ndir m{member}\n"
            (self.folder / f"m{member}.conf").write_text(shared + own)
            self.spawn("valkey-server", f"./m{member}.conf")
        access: dict[str, Any] = {
            "ssl": True,
            "ssl_ca_certs": self.ca,
            "ssl_certfile": self.cert,
            "ssl_keyfile": self.key,
        }
        access |= {"password": "operator", "decode_responses": True}
        self.servers: list[Any] = [Valkey(HOST, port, **access) for port in self.ports]
        retry(lambda: all(server.ping() for server in self.servers))
        self.manage("create", *(f"{HOST}:{port}" for port in self.ports), "--cluster-replicas", "1")
        retry(lambda: all(server.info().get("master_link_status") == "up" for server in self.servers[3:]))
        retry(lambda: all(server.cluster("info")["cluster_state"] == "ok" for server in self.servers))
        cluster_class: Any = ValkeyCluster
        self.client = cluster_class(HOST, self.ports[1], **access)

    def manage(self, *words: str) -> None:
        tls = ["--tls", "--cacert", self.ca, "--cert", self.cert, "--key", self.key]
        command = ["valkey-cli", *tls, "-a", "operator", "--cluster", *words, "--cluster-yes"]
        subprocess.run(command, check=True, capture_output=True)

    def endpoints(self) -> list[int]:
        return self.ports[:1]

    def switch_over(self) -> None:
        """Replaces and kills the run's only endpoint. Then moves slots, so that commands meet MOVED and ASK."""
        promoted = next(server for server in self.servers[3:] if server.info()["master_port"] == self.ports[0])
        promoted.execute_command("CLUSTER FAILOVER")
        retry(lambda: promoted.role()[0] == "master")
        moves = [
            "--cluster-from",
            "all",
            "--cluster-to",
            promoted.execute_command("CLUSTER MYID"),
            "--cluster-slots",
            "2000",
        ]
        time.sleep(2)
        self.processes[0].kill()
        self.servers.pop(0)
        retry(lambda: "fail" in self.servers[0].execute_command("CLUSTER NODES")[f"{HOST}:{self.ports[0]}"]["flags"])
        self.manage("reshard", f"{HOST}:{self.ports[1]}", *moves)

    def put(self, key: str) -> None:
        self.client.set(key, "")

    def contents(self) -> set[str]:
        return {key for server in self.servers if server.role()[0] == "master" for key in server.scan_iter(count=9999)}

    def usage(self) -> dict[str, int]:
        info = self.servers[0].info()
        return {"log": info["aof_current_size"], "memory": info["used_memory"]}


class Consul(RunningCluster):
    """Three servers with ACLs, whose token may write only the run's keys."""

    name = "consul"

    def start(self) -> None:
        others = free_ports(6)
        for member, port in enumerate(self.ports):
            config = {
                "node_name": f"m{member}",
                "data_dir": f"m{member}",
                "server": True,
                "bootstrap_expect": 3,
                "bind_addr": HOST,
                "client_addr": HOST,
                "disable_update_check": True,
                "ports": {"https": port, "server": others[member], "serf_lan": others[3 + member]}
                | dict.fromkeys(["http", "dns", "serf_wan"], -1),
                "retry_join": [f"{HOST}:{others[3]}"],
                "retry_interval": "200ms",
                "performance": {"raft_multiplier": 1},
                "ca_file": self.ca,
                "cert_file": self.cert,
                "key_file": self.key,
                "verify_incoming_https": True,
                "acl": {
                    "enabled": True,
                    "default_policy": "deny",
                    "tokens": {"master": "operator", "agent": "operator"},
                },
            }
            (self.folder / f"m{member}.json").write_text(json.dumps(config))
            self.spawn("consul", "agent", f"-config-file=m{member}.json")
        self.raft_addresses = [f"{HOST}:{port}" for port in others[:3]]
        self.tls = ssl.create_default_context(cafile=self.ca)
        self.tls.load_cert_chain(self.cert, self.key)
        self.member = 0
        token = {"ID": PASSWORD, "Type": "client", "Rules": 'key "quorumbench-" { policy = "write" }'}
        retry(lambda: self.request("PUT", "acl/create", token))
        self.leader = self.raft_addresses.index(self.request("GET", "status/leader"))

    def request(self, method: str, path: str, body: object = None) -> Any:
        connection = http.client.HTTPSConnection(HOST, self.ports[self.member], context=self.tls, timeout=10)
        try:
            connection.request(method, f"/v1/{path}", json.dumps(body), {"X-Consul-Token": "operator"})
            return json.load(connection.getresponse())
        except OSError:
            self.member = (self.member + 1) % 3
            raise
        finally:
            connection.close()

    def settings(self) -> dict[str, str]:
        return super().settings() | {"endpoints": ",".join(f"https://{HOST}:{port}" for port in self.ports)}

    def switch_over(self) -> None:
        # This version cannot transfer its leadership.
        self.processes[self.leader].kill()

    def put(self, key: str) -> None:
        self.request("PUT", f"kv/{key}")

    def contents(self) -> set[str]:
        return set(retry(lambda: self.request("GET", "kv/?keys&consistent")))

    def usage(self) -> dict[str, int]:
        status = Path(f"/proc/{self.processes[self.leader].pid}/status").read_text()
        files = [path for path in (self.folder / f"m{self.leader}/raft").rglob("*") if path.is_file()]
        return {
            "log": sum(path.stat().st_blocks * 512 for path in files),
            "memory": int(status.split("RssAnon:")[1].split()[0]) << 10,
        }


CLUSTERS: list[type[RunningCluster]] = [Postgres, MongoDb, ValkeySentinel, ValkeyShards, Consul]
