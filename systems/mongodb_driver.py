"""Usage: mongodb_driver.py LISTEN MEMBERS W JOURNAL READ_CONCERN READ_PREFERENCE CONNECTIONS.

PyMongo finds the primary, and retries each operation once.
"""

from __future__ import annotations

import asyncio
import sys
from typing import Any

from lines import Role, Status, Store, serve
from pymongo import AsyncMongoClient, ReadPreference
from pymongo.read_concern import ReadConcern

Client = AsyncMongoClient[dict[str, Any]]


class MongoDb(Store):
    def __init__(
        self, members: list[str], w: str, journal: str, read_concern: str, read_preference: str, connections: str
    ) -> None:
        client = Client(
            members,
            replicaSet="quorumbench",
            w=int(w) if w.isdigit() else w,
            journal=journal == "true",
            readPreference=read_preference,
            maxPoolSize=int(connections),
        )
        # Each operation that waits in the library wakes at each change of a member, which would slow a failover down.
        self.free_slots = asyncio.Semaphore(int(connections))
        self.collection = client.quorumbench.get_collection("kv", read_concern=ReadConcern(read_concern))
        self.nearest = client.quorumbench.get_collection("kv", read_preference=ReadPreference.NEAREST)
        self.members = [Client(member, directConnection=True, timeoutMS=1000) for member in members]
        self.version = ""

    async def put(self, key: str, value: str) -> None:
        async with self.free_slots:
            await self.collection.replace_one({"_id": key}, {"v": value}, upsert=True)

    async def get(self, key: str) -> str | None:
        async with self.free_slots:
            document = await self.collection.find_one({"_id": key})
        return document["v"] if document else None

    async def stale(self, key: str) -> str | None:
        async with self.free_slots:
            document = await self.nearest.find_one({"_id": key})
        return document["v"] if document else None

    async def status(self, member: int) -> Status:
        admin = self.members[member].admin
        self.version = self.version or (await admin.command("buildInfo"))["version"]
        hello = await admin.command("hello")
        role: Role = "follower" if hello.get("secondary") and "primary" in hello else "none"
        if hello["isWritablePrimary"]:
            role = "leader"
        last = hello.get("lastWrite", {}).get("opTime")
        if not last:
            return Status(role, version=self.version)
        # A position in the oplog is a second, and a counter within it.
        return Status(role, max(last["t"], 0), last["ts"].time << 20 | last["ts"].inc, self.version)


if __name__ == "__main__":
    serve(sys.argv[1], lambda: MongoDb(sys.argv[2].split(","), *sys.argv[3:]))
