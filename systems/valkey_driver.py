"""Usage: valkey_driver.py LISTEN SERVERS SENTINELS WAIT CONNECTIONS. valkey-py asks the Sentinels for the primary."""

from __future__ import annotations

import asyncio
import itertools
import sys
from typing import Any

from lines import Refused, Role, Status, Store, serve, split_addresses
from valkey.asyncio import Sentinel, Valkey
from valkey.asyncio.sentinel import MasterNotFoundError
from valkey.exceptions import ReadOnlyError

SERVICE = "quorumbench"
WAIT_TIMEOUT_MS = 1000
# The library has no timeouts by default, so it would wait for ever for a primary that is cut off.
SERVER_TIMEOUT_S = 2.0
SENTINEL_TIMEOUT_S = 0.2

Address = tuple[str, int]


class ValkeyStore(Store):
    def __init__(self, servers: list[Address], sentinels: list[Address], wait: int, connections: int) -> None:
        options: dict[str, Any] = {"socket_timeout": SERVER_TIMEOUT_S, "decode_responses": True}
        # The library lacks the types of this class, and of some commands.
        sentinel_class: Any = Sentinel
        sentinel = sentinel_class(sentinels, sentinel_kwargs={"socket_timeout": SENTINEL_TIMEOUT_S})
        self.primary = sentinel.master_for(SERVICE, **options)
        self.servers: list[Any] = [Valkey(host=host, port=port, **options) for host, port in servers]
        self.any_server = itertools.cycle(self.servers)
        self.wait = min(wait, len(servers) - 1)
        self.replicas: set[int] = set()
        self.terms = [1] * len(servers)
        self.free_slots = asyncio.Semaphore(connections)

    async def put(self, key: str, value: str) -> None:
        async with self.free_slots:
            try:
                if self.wait == 0:
                    await self.primary.set(key, value)
                    return
                # WAIT covers the earlier writes of its own connection.
                pipeline = self.primary.pipeline(transaction=False)
                _, replicas = await pipeline.set(key, value).wait(self.wait, WAIT_TIMEOUT_MS).execute()
            except (MasterNotFoundError, ReadOnlyError) as error:
                raise Refused(error) from error
        if replicas < self.wait:
            raise TimeoutError(f"only {replicas} replicas have the write")

    async def get(self, key: str) -> str | None:
        async with self.free_slots:
            value: str | None = await self.primary.get(key)
        return value

    async def stale(self, key: str) -> str | None:
        async with self.free_slots:
            value: str | None = await next(self.any_server).get(key)
        return value

    async def status(self, member: int) -> Status:
        info = await self.servers[member].info("replication", "server")
        is_primary = info["role"] == "master"
        # Servers have no terms, so the driver counts promotions. A deposed primary keeps its lower count.
        if not is_primary:
            self.replicas.add(member)
        elif member in self.replicas:
            self.replicas.remove(member)
            self.terms[member] = max(self.terms) + 1
        role: Role = "leader" if is_primary else "follower" if info["master_link_status"] == "up" else "none"
        return Status(role, self.terms[member], info["master_repl_offset"], str(info["valkey_version"]))


if __name__ == "__main__":
    listen, servers, sentinels, wait, connections = sys.argv[1:]
    serve(
        listen, lambda: ValkeyStore(split_addresses(servers), split_addresses(sentinels), int(wait), int(connections))
    )
