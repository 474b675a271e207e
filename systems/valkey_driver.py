"""Usage: valkey_driver.py LISTEN ENDPOINTS RUNNING USER CA CERT KEY SENTINELS WAIT CONNECTIONS.

valkey-py asks for the primary whenever it opens a connection. The Sentinels answer that, or without any the servers themselves.
SENTINELS are those of started members. A running cluster has its own among ENDPOINTS.
"""

from __future__ import annotations

import asyncio
import itertools
import re
import sys
from typing import Any

from lines import PASSWORD, Address, Cluster, Failed, Refused, Role, Status, Store, serve, split_addresses
from valkey.asyncio import Valkey
from valkey.asyncio.sentinel import MasterNotFoundError, SentinelConnectionPool
from valkey.exceptions import AuthenticationError, NoPermissionError, ResponseError, ValkeyError

WAIT_TIMEOUT_MS = 1000
# The library has no timeouts by default, so it would wait for ever for a primary that is cut off.
SERVER_TIMEOUT_S = 2.0
DISCOVERY_TIMEOUT_S = 0.2
# The first connection to a far endpoint takes many round trips.
MAX_DISCOVERY_TIMEOUT_S = 2.0
# The memory of a key besides twice its name and value, until the next status shows the real figure.
KEY_OVERHEAD_BYTES = 256
MIN_FREE_BYTES = 4 << 20

tls_contexts: dict[str, Any] = {}


def with_shared_tls(client: Any) -> Any:
    """Gives all connections one TLS context. The library takes 30 ms to make each, which would count as downtime."""
    make_own = client.connection_pool.make_connection

    def make_connection() -> Any:
        connection = make_own()
        if hasattr(connection, "ssl_context"):
            connection.ssl_context = tls_contexts.setdefault(connection.ca_certs, connection.ssl_context)
        return connection

    client.connection_pool.make_connection = make_connection
    return client


class Node:
    """A server or a Sentinel."""

    def __init__(self, cluster: Cluster, address: Address) -> None:
        self.cluster = cluster
        self.address = address
        self.options: dict[str, Any] = {"socket_timeout": SERVER_TIMEOUT_S, "decode_responses": True}
        if cluster.ca:
            self.options |= {"ssl": True, "ssl_ca_certs": cluster.ca, "ssl_check_hostname": True}
            self.options |= {"ssl_certfile": cluster.cert or None, "ssl_keyfile": cluster.key or None}
        self.client: Any = None
        self.is_sentinel = False
        self.was_replica = False
        self.term = 1
        self.used_bytes = 0
        self.max_used_bytes: int | None = None
        """Half of the way from its first size to `maxmemory`, at which it would evict the keys of others."""

    async def connect(self) -> Any:
        """Returns its client. It gets the password only once it has asked for one, and so has shown that it is Valkey."""
        if self.client is None:
            host, port = self.address
            async with with_shared_tls(Valkey(host=host, port=port, **self.options)) as probe:
                try:
                    self.is_sentinel = "sentinel" in (await probe.info("server")).values()
                    needs_login = bool(self.cluster.user) and not self.is_sentinel
                except (AuthenticationError, NoPermissionError):
                    needs_login = True
            if needs_login:
                self.options |= {"username": self.cluster.user or None, "password": PASSWORD or None}
            self.client = self.client or with_shared_tls(Valkey(host=host, port=port, **self.options))
        return self.client

    async def info(self) -> dict[str, Any]:
        client = await self.connect()
        # Redis before 7.0 takes only one section.
        sections = () if self.cluster.is_running else ("replication", "server")
        info: dict[str, Any] = await client.info(*sections)
        self.is_sentinel = "sentinel_masters" in info
        if info.get("maxmemory"):
            self.used_bytes = info["used_memory"] - info.get("mem_not_counted_for_evict", 0)
            free_bytes = info["maxmemory"] - self.used_bytes
            if self.max_used_bytes is None:
                self.max_used_bytes = self.used_bytes + free_bytes // 2 if free_bytes >= MIN_FREE_BYTES else 0
        return info


class Discovery:
    """Finds the primary for the library's pool, among the endpoints."""

    def __init__(self, cluster: Cluster, members: list[Node], own_sentinels: list[Node]) -> None:
        self.cluster = cluster
        self.members = members
        self.nodes = [*own_sentinels, *members]
        self.primary: Node | None = None
        self.timeout_s = DISCOVERY_TIMEOUT_S

    async def discover_master(self, _service: str) -> Address:
        self.primary = await self.find()
        return self.primary.address

    async def find(self) -> Node:
        servers = [node for node in self.members if not node.is_sentinel]
        sentinels = [node for node in self.nodes if node.is_sentinel]
        if len(self.nodes) == 1 and servers:
            return servers[0]
        reason = "no endpoint is the primary"
        for node in sentinels or sorted(servers, key=lambda node: -node.term):
            try:
                found = await asyncio.wait_for(self.ask(node), self.timeout_s)
            except (ValkeyError, asyncio.TimeoutError):  # noqa: UP041 - before Python 3.11, the two differ
                continue
            for address in found:
                endpoint = self.cluster.endpoint_of(address)
                primary = next((server for server in servers if server.address == endpoint), None)
                if primary is not None:
                    # The next search begins with the node that has answered, as in the library.
                    self.nodes.sort(key=lambda each: each is not node)
                    return primary
                reason = (
                    f"the Sentinels name {address[0]}:{address[1]}, which is not among the endpoints; add all servers"
                )
        if self.primary is None:
            self.timeout_s = min(2 * self.timeout_s, MAX_DISCOVERY_TIMEOUT_S)
        raise MasterNotFoundError(reason)

    async def ask(self, node: Node) -> list[Address]:
        """Returns the primaries that a node knows to be up."""
        if not node.is_sentinel:
            return [node.address] if (await node.info()).get("role") == "master" else []
        masters = await (await node.connect()).sentinel_masters()
        return [(it["ip"], it["port"]) for it in masters.values() if not it["is_sdown"] and not it["is_odown"]]


class ValkeyStore(Store):
    def __init__(self, cluster: Cluster, sentinels: str, wait: str, connections: str) -> None:
        self.members = [Node(cluster, address) for address in cluster.endpoints]
        own_sentinels = [Node(cluster, address) for address in split_addresses(sentinels)]
        for sentinel in own_sentinels:
            sentinel.is_sentinel = True
        self.discovery = Discovery(cluster, self.members, own_sentinels)
        self.pooled: Any = None
        self.any_member = itertools.cycle(self.members)
        self.wait = int(wait) if cluster.is_running else min(int(wait), len(self.members) - 1)
        self.terms: dict[str, int] = {}
        """The term of each replication id of a primary."""
        self.free_slots = asyncio.Semaphore(int(connections))

    async def primary(self) -> Any:
        if self.pooled is None:
            node = self.discovery.primary = await self.discovery.find()
            await node.connect()
            # The library lacks the types of this class, and of some commands.
            pool_class: Any = SentinelConnectionPool
            pool = pool_class("", self.discovery, **node.options)
            self.pooled = self.pooled or with_shared_tls(Valkey.from_pool(pool))
        return self.pooled

    async def run(self, *commands: tuple[str | int, ...]) -> list[Any]:
        """Sends commands to the primary, on one connection."""
        async with self.free_slots:
            try:
                client = await self.primary()
                if len(commands) == 1:
                    return [await client.execute_command(*commands[0])]
                pipeline = client.pipeline(transaction=False)
                for command in commands:
                    pipeline.execute_command(*command)
                return list(await pipeline.execute())
            except MasterNotFoundError as error:
                raise Refused(error) from error
            except NoPermissionError as error:
                raise Failed(f"valkey.user needs GET, SET, DEL and WAIT on ~quorumbench-*: {error}") from error
            except ValkeyError as error:
                if "is now a slave" in str(error):
                    raise Refused("it is a read-only replica") from error
                raise

    async def put(self, key: str, value: str) -> None:
        node = self.discovery.primary
        if node is not None and node.max_used_bytes is not None:
            node.used_bytes += KEY_OVERHEAD_BYTES + 2 * (len(key) + len(value))
            if node.used_bytes > node.max_used_bytes:
                raise Failed("the server is too near its maxmemory, at which it may evict the keys of others")
        if self.wait == 0:
            await self.run(("SET", key, value))
            return
        # WAIT covers the earlier writes of its own connection.
        _, replicas = await self.run(("SET", key, value), ("WAIT", self.wait, WAIT_TIMEOUT_MS))
        if replicas < self.wait:
            raise TimeoutError(f"only {replicas} replicas have the write, and valkey.wait is {self.wait}")

    async def get(self, key: str) -> str | None:
        value: str | None = (await self.run(("GET", key)))[0]
        return value

    async def stale(self, key: str) -> str | None:
        async with self.free_slots:
            node = next(node for node in self.any_member if not node.is_sentinel)
            value: str | None = await (await node.connect()).get(key)
        return value

    async def delete(self, key: str) -> None:
        await self.run(("DEL", key))

    async def status(self, member: int) -> Status:
        node = self.members[member]
        info = await info_of(node)
        if info.get("cluster_enabled"):
            raise Failed("it is a node of a sharded cluster, which this driver does not support")
        version = str(info.get("valkey_version", info["redis_version"]))
        if node.is_sentinel:
            return Status("follower", version=version)
        role: Role = "follower" if info.get("master_link_status") == "up" else "none"
        if info["role"] == "master":
            role = "leader"
            self.count_promotion(node, str(info["master_replid"]))
        node.was_replica = role != "leader"
        return Status(role, node.term, info["master_repl_offset"], version)

    def count_promotion(self, primary: Node, replication_id: str) -> None:
        """Updates the term of a primary. Servers have none, so the driver counts. A deposed primary keeps its lower count."""
        if replication_id not in self.terms:
            # Behind a single address, a promotion shows only in the new id.
            is_promoted = primary.was_replica or len(self.members) == 1
            self.terms[replication_id] = max(node.term for node in self.members) + 1 if is_promoted else primary.term
        primary.term = self.terms[replication_id]


async def info_of(node: Node) -> dict[str, Any]:
    try:
        try:
            return await node.info()
        except (AuthenticationError, ResponseError):
            raise
        except ValkeyError:
            # A server closes all connections when its role changes.
            return await node.info()
    except AuthenticationError as error:
        raise Failed(f"{error} Check valkey.user and QUORUMBENCH_PASSWORD") from error
    except NoPermissionError as error:
        raise Failed(f"valkey.user needs the command INFO: {error}") from error
    except ValkeyError as error:
        if refusal := re.search(r"certificate verify failed[^(]*|alert [a-z ]*", f"{error} {error.__context__}"):
            raise Failed(f"{refusal[0].strip()}; check valkey.ca, valkey.cert and the host's name") from error
        raise


if __name__ == "__main__":
    serve(sys.argv[1], lambda: ValkeyStore(Cluster.parse(sys.argv[2:8]), *sys.argv[8:]))
