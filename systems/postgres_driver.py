"""Usage: postgres_driver.py LISTEN MEMBERS CONNECTIONS. libpq finds the primary among the members, as it does for an application."""

from __future__ import annotations

import asyncio
import contextlib
import itertools
import os
import socket
import sys
from typing import Any

import psycopg
from lines import Refused, Status, Store, serve, split_addresses

# libpq has no timeout for a query, so a connection to a primary that is cut off would wait for a quarter of an hour.
QUERY_TIMEOUT_S = 5
CONNECT_TIMEOUT_S = 2

PUT = "insert into kv values (%s, %s) on conflict (k) do update set v = excluded.v"
GET = "select v from kv where k = %s"
# The timeline grows with each promotion. A standby has none while it streams from no primary.
STATUS = """select pg_is_in_recovery(),
  case when pg_is_in_recovery() then (select received_tli from pg_stat_wal_receiver where status = 'streaming')
       else ('x' || left(pg_walfile_name(pg_current_wal_lsn()), 8))::bit(32)::int end,
  (case when pg_is_in_recovery() then pg_last_wal_replay_lsn() else pg_current_wal_lsn() end - '0/0')::bigint,
  split_part(current_setting('server_version'), ' ', 1)"""

Row = tuple[Any, ...]


class Pool:
    """Connections to the first of some members that has a role. They open on demand."""

    def __init__(self, members: list[tuple[str, int]], role: str, size: int) -> None:
        self.conninfo = psycopg.conninfo.make_conninfo(
            host=",".join(host for host, _ in members),
            port=",".join(str(port) for _, port in members),
            target_session_attrs=role,
            user="quorumbench",
            dbname="postgres",
            connect_timeout=CONNECT_TIMEOUT_S,
            sslmode="disable",
            gssencmode="disable",
        )
        self.free_slots = asyncio.Semaphore(size)
        self.idle: list[psycopg.AsyncConnection[Row]] = []

    async def run(self, query: str, *arguments: str) -> Row | None:
        async with self.free_slots:
            connection = self.idle.pop() if self.idle else await self.connect()
            # A timeout of asyncio would cancel the query, and a commit that waits for a standby then succeeds without it.
            timer = asyncio.get_running_loop().call_later(QUERY_TIMEOUT_S, hang_up, connection)
            try:
                cursor = await connection.execute(query, arguments)
                row = await cursor.fetchone() if cursor.description else None
            except psycopg.Error:
                # The idle connections go to the same server.
                broken, self.idle = [connection, *self.idle], []
                for each in broken:
                    await each.close()
                raise
            finally:
                timer.cancel()
            self.idle.append(connection)
            return row

    async def connect(self) -> psycopg.AsyncConnection[Row]:
        try:
            return await psycopg.AsyncConnection.connect(self.conninfo, autocommit=True)
        except psycopg.Error as error:
            raise Refused(error) from error


def hang_up(connection: psycopg.AsyncConnection[Row]) -> None:
    """Makes the open query of a connection fail."""
    with contextlib.suppress(OSError, psycopg.Error), socket.socket(fileno=os.dup(connection.fileno())) as copy:
        copy.shutdown(socket.SHUT_RDWR)


class Postgres(Store):
    def __init__(self, members: list[tuple[str, int]], connections: int) -> None:
        self.primary = Pool(members, "read-write", connections)
        self.any_member = itertools.cycle([Pool([member], "any", connections) for member in members])
        self.status_pools = [Pool([member], "any", 1) for member in members]

    async def put(self, key: str, value: str) -> None:
        await self.primary.run(PUT, key, value)

    async def get(self, key: str) -> str | None:
        row = await self.primary.run(GET, key)
        return row[0] if row else None

    async def stale(self, key: str) -> str | None:
        row = await next(self.any_member).run(GET, key)
        return row[0] if row else None

    async def status(self, member: int) -> Status:
        row = await self.status_pools[member].run(STATUS)
        assert row is not None
        is_standby, timeline, position, version = row
        if not is_standby:
            return Status("leader", timeline, position, version)
        return Status("follower" if timeline else "none", timeline or 0, position or 0, version)


if __name__ == "__main__":
    serve(sys.argv[1], lambda: Postgres(split_addresses(sys.argv[2]), int(sys.argv[3])))
