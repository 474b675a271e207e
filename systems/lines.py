"""Serves quorumbench's wire protocol `lines`, for a driver that calls a store's client library.

A driver is a subclass of `Store`, and a call of `serve`. An exception of its methods is an error whose outcome is unknown, unless
it is `Refused` or `Failed`.
"""

from __future__ import annotations

import asyncio
import os
import socket
from abc import ABC, abstractmethod
from collections.abc import Callable
from typing import Any, Literal, NamedTuple

Role = Literal["leader", "follower", "none"]
Address = tuple[str, int]

MAX_LINE_BYTES = 64 << 20
MAX_ERROR_CHARS = 200
STATUS_TIMEOUT_S = 1.0
PASSWORD = os.environ.get("QUORUMBENCH_PASSWORD", "").rstrip("\r\n")


class Refused(Exception):
    """The request certainly had no effect."""


class Failed(Exception):
    """The request can never succeed, so the run ends."""


class Cluster(NamedTuple):
    """The arguments `{endpoints} {running} {user} {ca} {cert} {key}`. Each of the last four is empty if it is not set."""

    endpoints: list[Address]
    is_running: bool
    """False if the run has started the members."""
    user: str
    ca: str
    cert: str
    key: str

    @classmethod
    def parse(cls, arguments: list[str]) -> Cluster:
        endpoints, running, user, ca, cert, key = arguments
        return cls(split_addresses(endpoints), running == "true", user, ca, cert, key)

    def endpoint_of(self, address: Address) -> Address | None:
        """Returns the endpoint that a member's address stands for. No other address may get the password."""
        if address in self.endpoints:
            return address
        candidates = [endpoint for endpoint in self.endpoints if endpoint[1] == address[1]]
        return next((endpoint for endpoint in candidates if resolve(endpoint) & resolve(address)), None)


class Status(NamedTuple):
    """A member's own view of its role."""

    role: Role
    term: int = 0
    """A number that grows with each election."""
    applied: int = 0
    """The position of the last write that the member has applied."""
    version: str = ""


class Store(ABC):
    """A replicated key-value store. Many calls of these methods are open at once."""

    @abstractmethod
    async def put(self, key: str, value: str) -> None:
        """Writes a value, and returns once it is committed."""

    @abstractmethod
    async def get(self, key: str) -> str | None:
        """Reads a key as freshly as the store can."""

    async def stale(self, key: str) -> str | None:
        """Reads a key from the state of any member."""
        raise NotImplementedError

    async def delete(self, key: str) -> None:
        """Removes a key, which may be absent. A running cluster needs this."""
        raise NotImplementedError

    async def drop(self, prefix: str) -> None:
        """Removes all keys that begin with a prefix, and whatever was created for them. Without this, each key is deleted."""
        raise NotImplementedError

    async def status(self, member: int) -> Status:
        """Asks one member for its role. A driver that is only for running clusters may leave this out."""
        return Status("leader")


def split_addresses(text: str) -> list[Address]:
    """Splits `HOST:PORT,HOST:PORT`."""
    pairs = (address.rsplit(":", 1) for address in text.split(",") if address)
    return [(host.strip("[]"), int(port)) for host, port in pairs]


def resolve(address: Address) -> set[str]:
    try:
        return {str(found[4][0]) for found in socket.getaddrinfo(*address, type=socket.SOCK_STREAM)}
    except OSError:
        return set()


def table_of(key: str) -> str:
    """Returns `quorumbench_RUN` for a key or a prefix of that run."""
    return "_".join(key.split("-")[:2])


def serve(address: str, make_store: Callable[[], Store]) -> None:
    """Listens at `HOST:PORT` for ever. The store is made inside the event loop, as some libraries demand."""

    async def listen() -> None:
        host, port = split_addresses(address)[0]
        server = await asyncio.start_server(Server(make_store()).serve, host, port, limit=MAX_LINE_BYTES)
        await server.serve_forever()

    asyncio.run(listen())


class Server:
    """Handles each request in a task of its own."""

    def __init__(self, store: Store) -> None:
        self.store = store
        self.status_calls: dict[int, asyncio.Task[Status]] = {}
        # The event loop keeps only weak references to tasks.
        self.tasks: set[asyncio.Task[None]] = set()

    async def serve(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        try:
            while (line := await reader.readline()).endswith(b"\n"):
                task = asyncio.create_task(self.reply(line.decode(), writer))
                self.tasks.add(task)
                task.add_done_callback(self.tasks.discard)
        except ConnectionError:
            pass
        writer.close()

    async def reply(self, line: str, writer: asyncio.StreamWriter) -> None:
        request_id, verb, *arguments = line.split()
        try:
            reply = await self.call(verb, arguments)
        except NotImplementedError:
            reply = f"failed the driver has no {verb}"
        except Exception as error:  # noqa: BLE001 - each library has its own errors, and the run reports them
            outcome = outcome_of(error)
            # The run could not recognize a password that is truncated or has lost a character.
            text = str(error).replace(PASSWORD, "[secret]") if PASSWORD else str(error)
            reply = " ".join([outcome, *text.split()])[:MAX_ERROR_CHARS]
        if not writer.is_closing():
            writer.write(f"{request_id} {reply}\n".encode("ascii", "replace"))

    async def call(self, verb: str, arguments: list[str]) -> str:
        if verb == "put":
            await self.store.put(*arguments)
            return "ok"
        if verb == "get":
            return f"ok {await self.store.get(*arguments) or ''}"
        if verb == "stale":
            return f"ok {await self.store.stale(*arguments) or ''}"
        if verb == "delete":
            await self.store.delete(*arguments)
            return "ok"
        if verb == "drop":
            await self.store.drop(*arguments)
            return "ok"
        if verb == "status":
            return "ok " + " ".join(map(str, await self.status(int(arguments[0]))))
        raise NotImplementedError

    async def status(self, member: int) -> Status:
        """Shares one call among the requests for a member, so that they do not pile up while it is paused."""
        call = self.status_calls.get(member)
        if call is None or call.done():
            call = self.status_calls[member] = asyncio.create_task(self.store.status(member))
            call.add_done_callback(ignore_outcome)
        return await asyncio.wait_for(asyncio.shield(call), STATUS_TIMEOUT_S)


def outcome_of(error: Exception) -> str:
    if isinstance(error, Refused):
        return "refused"
    return "failed" if isinstance(error, Failed) else f"unknown {type(error).__name__}"


def ignore_outcome(task: asyncio.Future[Any]) -> None:
    """Keeps asyncio from logging the error of a task for which nobody waits any more."""
    if not task.cancelled():
        task.exception()
