"""Usage: postgres_driver.py LISTEN ENDPOINTS RUNNING USER CA CERT KEY DATABASE SSLMODE CONNECTIONS.

libpq finds the primary among the endpoints, as it does for an application. In a running cluster, each point has a table of its own.
"""

from __future__ import annotations

import asyncio
import contextlib
import itertools
import os
import re
import socket
import ssl
import sys
from typing import Any

import psycopg
from lines import PASSWORD, Address, Cluster, Failed, Refused, Status, Store, serve, table_of
from psycopg import errors

# libpq has no timeout for a query, so a connection to a primary that is cut off would wait for a quarter of an hour.
QUERY_TIMEOUT_S = 5
CONNECT_TIMEOUT_S = 2

CREATE = "create table if not exists {} (k text primary key, v text not null)"
PUT = "insert into {} values (%s, %s) on conflict (k) do update set v = excluded.v"
GET = "select v from {} where k = %s"
# The timeline grows with each promotion. A standby has none while it streams from no primary, and hides it from a plain user.
STATUS = """select pg_is_in_recovery(),
  case when pg_is_in_recovery()
       then (select coalesce(received_tli, 0) from pg_stat_wal_receiver where coalesce(status, 'streaming') = 'streaming')
       else ('x' || left(pg_walfile_name(pg_current_wal_lsn()), 8))::bit(32)::int end,
  (case when pg_is_in_recovery() then pg_last_wal_replay_lsn() else pg_current_wal_lsn() end - '0/0')::bigint,
  split_part(current_setting('server_version'), ' ', 1)"""
# A managed service may deny the functions above.
PLAIN_STATUS = "select pg_is_in_recovery(), 0, 0, split_part(current_setting('server_version'), ' ', 1)"
ROOM = """select current_setting('max_connections')::int - current_setting('superuser_reserved_connections')::int
    - (select count(*) from pg_stat_activity where datid is not null and application_name not like 'quorumbench%%'),
  (select min(pubname::text) from pg_publication where puballtables)"""
BUSY = "select count(*) - 1 from pg_stat_activity where application_name = %s and state = 'active'"

# Errors of a connection that no retry cures, each with its remedy.
REMEDIES = {
    r'password authentication failed|no password supplied|role ".*" does not exist': (
        "check postgres.user and QUORUMBENCH_PASSWORD"
    ),
    r"certificate verify failed|does not match host name|root certificate file": "check postgres.ca and postgres.sslmode",
    r"server does not support SSL": "leave postgres.ca and postgres.sslmode out",
    r"pg_hba\.conf|client certificate|certificate authentication|alert": "check postgres.user, postgres.ca and postgres.cert",
    r'database ".*" does not exist|permission denied for database': "check postgres.database",
}

Row = tuple[Any, ...]
Connection = psycopg.AsyncConnection[Row]


class Dialer:
    """Opens connections. With the mode `auto`, a server that offers TLS must have a valid certificate."""

    def __init__(self, cluster: Cluster, database: str, sslmode: str) -> None:
        self.may_skip_tls = sslmode == "auto" and not cluster.ca
        self.options: dict[str, Any] = {
            "user": "quorumbench",
            "dbname": database,
            "connect_timeout": CONNECT_TIMEOUT_S,
            "sslmode": "disable",
            "gssencmode": "disable",
            "autocommit": True,
        }
        if cluster.is_running:
            self.options |= {
                "user": cluster.user or "postgres",
                "password": PASSWORD,
                "passfile": os.devnull,
                "sslmode": "verify-full" if sslmode == "auto" else sslmode,
                "sslrootcert": cluster.ca or ssl.get_default_verify_paths().cafile,
                "sslcert": cluster.cert,
                "sslkey": cluster.key,
            }

    async def connect(self, members: list[Address], role: str, name: str) -> Connection:
        hosts = ",".join(host for host, _ in members)
        ports = ",".join(str(port) for _, port in members)
        try:
            connection = await Connection.connect(
                host=hosts, port=ports, target_session_attrs=role, application_name=name, **self.options
            )
        except psycopg.Error as error:
            if self.may_skip_tls and "server does not support SSL" in str(error):
                self.options["sslmode"] = "disable"
                return await self.connect(members, role, name)
            raise Refused(reason_of(error)) from error
        self.may_skip_tls &= not connection.pgconn.ssl_in_use
        return connection


def reason_of(error: Exception) -> str:
    """Returns the first line of an error, without libpq's long preamble."""
    return re.sub(r"^.*port \d+ failed: (FATAL: +)?", "", str(error).partition("\n")[0])


class Pool:
    """Connections to the first of some members that has a role. They open on demand."""

    def __init__(self, dialer: Dialer, members: list[Address], role: str, size: int) -> None:
        self.dialer = dialer
        self.members = members
        self.role = role
        self.size = size
        self.name = f"quorumbench-{os.urandom(4).hex()}"
        self.free_slots = asyncio.Semaphore(size)
        self.idle: list[Connection] = []
        self.may_have_orphans = False
        self.orphan_check = asyncio.Lock()
        self.prepares: bool | None = None

    async def run(self, query: str, *arguments: str) -> Row | None:
        async with self.free_slots:
            connection = self.idle.pop() if self.idle else await self.connect()
            try:
                return await self.query(connection, query, *arguments)
            except (errors.DuplicatePreparedStatement, errors.InvalidSqlStatementName) as error:
                # A pooler gives each transaction to another backend.
                self.prepares = False
                raise Refused(error) from error
            except (psycopg.OperationalError, errors.ReadOnlySqlTransaction) as error:
                # The idle connections go to the same server.
                broken, self.idle = [connection, *self.idle], []
                for each in broken:
                    await each.close()
                if isinstance(error, errors.ReadOnlySqlTransaction):
                    raise Refused(error) from error
                raise
            finally:
                if not connection.closed:
                    self.idle.append(connection)

    async def connect(self) -> Connection:
        if not self.may_have_orphans:
            return await self.dialer.connect(self.members, self.role, self.name)
        # A backend whose commit waits for a standby outlives its connection. New ones would use up `max_connections`.
        async with self.orphan_check:
            if self.idle:
                return self.idle.pop()
            connection = await self.dialer.connect(self.members, self.role, self.name)
            row = await self.query(connection, BUSY, self.name)
            busy = row[0] if row else 0
            self.may_have_orphans = busy > 0
            if busy < self.size:
                return connection
            await connection.close()
            raise Refused(f"{busy} earlier queries still wait in the server")

    async def query(self, connection: Connection, query: str, *arguments: str) -> Row | None:
        # A timeout of asyncio would cancel the query, and a commit that waits for a standby then succeeds without it.
        timer = asyncio.get_running_loop().call_later(QUERY_TIMEOUT_S, self.hang_up, connection)
        try:
            cursor = await connection.execute(query, arguments, prepare=self.prepares)
            return await cursor.fetchone() if cursor.description else None
        finally:
            timer.cancel()

    def hang_up(self, connection: Connection) -> None:
        """Makes the open query of a connection fail."""
        self.may_have_orphans = True
        with contextlib.suppress(OSError, psycopg.Error), socket.socket(fileno=os.dup(connection.fileno())) as copy:
            copy.shutdown(socket.SHUT_RDWR)


class Postgres(Store):
    def __init__(self, cluster: Cluster, database: str, sslmode: str, connections: str) -> None:
        dialer = Dialer(cluster, database, sslmode)
        self.is_running = cluster.is_running
        self.primary = Pool(dialer, cluster.endpoints, "read-write", int(connections))
        self.any_member = itertools.cycle([Pool(dialer, [each], "any", int(connections)) for each in cluster.endpoints])
        self.status_pools = [Pool(dialer, [member], "any", 1) for member in cluster.endpoints]
        self.status_query = STATUS
        self.creating = asyncio.Lock()
        self.is_dropped = False

    def table(self, key: str) -> str:
        return table_of(key) if self.is_running else "kv"

    async def put(self, key: str, value: str) -> None:
        try:
            await self.primary.run(PUT.format(self.table(key)), key, value)
        except errors.UndefinedTable:
            # A failover may also lose the table.
            await self.create(self.table(key))
            await self.primary.run(PUT.format(self.table(key)), key, value)

    async def create(self, table: str) -> None:
        async with self.creating:
            if self.is_dropped:
                raise Refused("the table is dropped")
            free, publication = await self.primary.run(ROOM) or (0, None)
            if publication:
                raise Failed(
                    f"a new table would stop the subscribers of {publication}; set postgres.database to another"
                )
            if self.primary.size + 2 > free // 2:
                raise Failed(
                    f"{self.primary.size + 2} connections are over half of the {free} free ones; lower postgres.pool"
                )
            try:
                await self.primary.run(CREATE.format(table))
            except (errors.InsufficientPrivilege, errors.InvalidSchemaName) as error:
                raise Failed(f"{reason_of(error)}; postgres.user must be able to create a table") from error

    async def get(self, key: str) -> str | None:
        return await self.read(self.primary, key)

    async def stale(self, key: str) -> str | None:
        return await self.read(next(self.any_member), key)

    async def read(self, pool: Pool, key: str) -> str | None:
        try:
            row = await pool.run(GET.format(self.table(key)), key)
        except errors.UndefinedTable:
            return None
        return row[0] if row else None

    async def delete(self, key: str) -> None:
        with contextlib.suppress(errors.UndefinedTable):
            await self.primary.run(f"delete from {self.table(key)} where k = %s", key)

    async def drop(self, prefix: str) -> None:
        async with self.creating:
            self.is_dropped = True
            await self.primary.run(f"drop table if exists {table_of(prefix)}")

    async def status(self, member: int) -> Status:
        try:
            row = await self.status_pools[member].run(self.status_query)
        except (errors.InsufficientPrivilege, errors.FeatureNotSupported):
            self.status_query = PLAIN_STATUS
            row = await self.status_pools[member].run(PLAIN_STATUS)
        except psycopg.OperationalError:
            # A proxy may close a connection at any time.
            row = await self.status_pools[member].run(self.status_query)
        except Refused as error:
            for pattern, remedy in REMEDIES.items():
                if self.is_running and re.search(pattern, str(error)):
                    raise Failed(f"{error}; {remedy}") from error
            raise
        assert row is not None
        is_standby, timeline, position, version = row
        if not is_standby:
            return Status("leader", timeline, position, version)
        return Status("none" if timeline is None else "follower", timeline or 0, position or 0, version)


if __name__ == "__main__":
    if sys.argv[9] not in ("auto", "verify-full", "verify-ca", "disable"):
        sys.exit("error: postgres.sslmode must be auto, verify-full, verify-ca or disable")
    # A variable such as PGHOSTADDR would send the password to another address.
    for variable in [name for name in os.environ if name.startswith("PG")]:
        del os.environ[variable]
    serve(sys.argv[1], lambda: Postgres(Cluster.parse(sys.argv[2:8]), *sys.argv[8:]))
