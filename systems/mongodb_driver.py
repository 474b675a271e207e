"""Usage: mongodb_driver.py LISTEN ENDPOINTS RUNNING USER CA CERT KEY DATABASE AUTH_SOURCE W JOURNAL READ_CONCERN READ_PREFERENCE CONNECTIONS.

PyMongo finds the primary, and retries each operation once. In a running cluster, each point has a collection of its own.
"""

from __future__ import annotations

import asyncio
import contextlib
import os
import re
import sys
from collections import deque
from collections.abc import AsyncIterator
from pathlib import Path
from typing import Any, NamedTuple

from lines import PASSWORD, Address, Cluster, Failed, Refused, Role, Status, Store, serve, table_of
from pymongo import AsyncMongoClient, ReadPreference
from pymongo.asynchronous.collection import AsyncCollection
from pymongo.errors import ConnectionFailure, OperationFailure, ServerSelectionTimeoutError
from pymongo.read_concern import ReadConcern
from pymongo.server_description import ServerDescription

Client = AsyncMongoClient[dict[str, Any]]
Collection = AsyncCollection[dict[str, Any]]

# It is shorter than the wait for a status, so that the library's reason reaches the run.
STATUS_SELECTION_TIMEOUT_MS = 700
UNAUTHORIZED = 13
AUTHENTICATION_FAILED = 18


class Settings(NamedTuple):
    database: str
    auth_source: str
    w: str
    journal: str
    read_concern: str
    read_preference: str
    connections: str


class MongoDb(Store):
    def __init__(self, cluster: Cluster, settings: Settings) -> None:
        self.cluster = cluster
        self.settings = settings
        self.access = access_options(cluster, settings.auth_source)
        # One address may be a load balancer, behind which the members' own names cannot be reached.
        self.is_direct = cluster.is_running and len(cluster.endpoints) == 1
        self.known_members: set[Address] = set()
        # The library keeps a connection that has ended at a secondary. So there, each has a client that can be replaced.
        self.clients = deque([None if self.is_direct else self.new_client()] * int(settings.connections))
        self.read_concern = ReadConcern(settings.read_concern)
        # Each operation that waits in the library wakes at each change of a member, which would slow a failover down.
        self.free_slots = asyncio.Semaphore(int(settings.connections))
        self.members = [
            Client(
                host_text(member),
                directConnection=True,
                serverSelectionTimeoutMS=STATUS_SELECTION_TIMEOUT_MS,
                socketTimeoutMS=1000,
                **self.access,
            )
            for member in cluster.endpoints
        ]
        self.version = ""
        self.is_dropped = False

    def new_client(self) -> Client:
        w = self.settings.w
        # A retry would take the same connection.
        direct = {
            "retryWrites": False,
            "retryReads": False,
            "serverMonitoringMode": "poll",
            "serverSelectionTimeoutMS": 2000,
        }
        return Client(
            [host_text(member) for member in self.cluster.endpoints],
            directConnection=self.is_direct,
            replicaSet=None if self.cluster.is_running else "quorumbench",
            server_selector=self.among_endpoints,
            w=int(w) if w.isdigit() else w,
            journal=self.settings.journal == "true",
            readPreference=self.settings.read_preference,
            maxPoolSize=int(self.settings.connections),
            **(self.access | direct if self.is_direct else self.access),
        )

    def among_endpoints(self, servers: list[ServerDescription]) -> list[ServerDescription]:
        """Keeps the password from members that the library has discovered, but that the user has not named."""
        addresses = [(server.address[0], server.address[1] or 0) for server in servers]
        self.known_members.update(
            each for each in set(addresses) - self.known_members if self.cluster.endpoint_of(each)
        )
        return [server for server in servers if server.address in self.known_members]

    @contextlib.asynccontextmanager
    async def collection(self, key: str) -> AsyncIterator[Collection]:
        """Waits for a free connection, and translates the errors of the operation on it."""
        name = table_of(key) if self.cluster.is_running else "kv"
        async with self.free_slots:
            client = self.clients.popleft()
            if client is None:
                client = self.new_client()
            try:
                yield client[self.settings.database].get_collection(name, read_concern=self.read_concern)
            except ConnectionFailure:
                if self.is_direct:
                    await client.close()
                    client = None
                raise
            except OperationFailure as error:
                raise explained(error) from error
            finally:
                self.clients.append(client)

    async def put(self, key: str, value: str) -> None:
        async with self.collection(key) as collection:
            if not self.is_dropped:
                await collection.replace_one({"_id": key}, {"v": value}, upsert=True)
                return
        raise Refused("the collection is dropped")

    async def get(self, key: str) -> str | None:
        async with self.collection(key) as collection:
            document = await collection.find_one({"_id": key})
        return document["v"] if document else None

    async def stale(self, key: str) -> str | None:
        async with self.collection(key) as collection:
            nearest = collection.with_options(read_preference=ReadPreference.NEAREST, read_concern=ReadConcern())
            document = await nearest.find_one({"_id": key})
        return document["v"] if document else None

    async def delete(self, key: str) -> None:
        async with self.collection(key) as collection:
            await collection.delete_one({"_id": key})

    async def drop(self, prefix: str) -> None:
        self.is_dropped = True
        try:
            async with self.collection(prefix) as collection:
                await collection.drop()
        except Failed as error:
            # After `failed`, the run would delete each key, and not tell that the collection is left.
            raise Refused(error) from error

    async def status(self, member: int) -> Status:
        admin = self.members[member].admin
        try:
            hello = await admin.command("hello")
            self.version = self.version or (await admin.command("buildInfo"))["version"]
        except OperationFailure as error:
            raise explained(error) from error
        except ServerSelectionTimeoutError as error:
            if refusal := re.search(r"certificate verify failed[^(]*|alert [a-z ]*", str(error)):
                raise Failed(f"{refusal[0].strip()}; check mongodb.ca, mongodb.cert and the host's name") from error
            raise Refused(str(error).partition(" (configured timeouts")[0]) from error
        role: Role = "follower" if hello.get("secondary") and "primary" in hello else "none"
        if hello["isWritablePrimary"]:
            role = "leader"
        last = hello.get("lastWrite", {}).get("opTime")
        if not last:
            return Status(role, version=self.version)
        # A position in the oplog is a second, and a counter within it.
        return Status(role, max(last["t"], 0), last["ts"].time << 20 | last["ts"].inc, self.version)


def access_options(cluster: Cluster, auth_source: str) -> dict[str, Any]:
    options: dict[str, Any] = {}
    if cluster.user:
        options |= {"username": cluster.user, "password": PASSWORD, "authSource": auth_source}
    if cluster.ca:
        options |= {"tls": True, "tlsCAFile": cluster.ca}
    if cluster.cert:
        # The library takes both in one file, and a private key must not be copied to a disk.
        file = os.memfd_create("identity")
        os.write(file, Path(cluster.key).read_bytes() + b"\n" + Path(cluster.cert).read_bytes())
        options["tlsCertificateKeyFile"] = f"/proc/self/fd/{file}"
    return options


def explained(error: OperationFailure) -> Exception:
    reason = str(error).partition(", full error")[0]
    if error.code == AUTHENTICATION_FAILED:
        return Failed(f"{reason} Check mongodb.user, mongodb.auth_source and QUORUMBENCH_PASSWORD")
    if error.code == UNAUTHORIZED:
        return Failed(f"set mongodb.user to one with the role readWrite on mongodb.database: {reason}")
    return error


def host_text(address: Address) -> str:
    host, port = address
    return f"[{host}]:{port}" if ":" in host else f"{host}:{port}"


if __name__ == "__main__":
    serve(sys.argv[1], lambda: MongoDb(Cluster.parse(sys.argv[2:8]), Settings(*sys.argv[8:])))
