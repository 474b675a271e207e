"""A key-value store on PySyncObj, which serves quorumbench's wire protocol `lines`."""

import asyncio
import sys

from pysyncobj import FAIL_REASON, SyncObj, SyncObjConf, replicated


class Store(SyncObj):
    def __init__(self, election_s, heartbeat_s, peer, others):
        config = SyncObjConf(
            raftMinTimeout=election_s, raftMaxTimeout=2 * election_s, connectionTimeout=4 * election_s,
            appendEntriesPeriod=heartbeat_s, appendEntriesUseBatch=False, connectionRetryTime=heartbeat_s,
            journalFile="journal", fullDumpFile="snapshot", commandsWaitLeader=False)
        super().__init__(peer, others, config)
        self.values = {}

    @replicated
    def put(self, key, value):
        self.values[key] = value
        return ""

    @replicated  # The library has no other linearizable read than one through the log.
    def get(self, key):
        return self.values.get(key, "")


def handle(store, reply, verb, key, value=None):
    def done(result, error):
        reply(f"ok {result}" if error == FAIL_REASON.SUCCESS else f"unknown error {error}")

    if verb == "status":
        role = "leader" if store._isLeader() else "follower" if store._getLeader() else "none"
        reply(f"ok {role} {store.raftCurrentTerm} {store.raftLastApplied}")
    elif verb == "stale":
        reply("ok " + store.values.get(key, ""))
    elif not store._isLeader():
        reply("refused not the leader")
    elif verb == "put":
        store.put(key, value, callback=done)
    else:
        store.get(key, callback=done)


async def main(host, port, election_ms, heartbeat_ms, peer, others):
    store = Store(int(election_ms) / 1000, int(heartbeat_ms) / 1000, peer, others.split(",") if others else [])
    loop = asyncio.get_running_loop()

    async def serve(reader, writer):
        # A client that closes its connection may cut its last request short.
        while (line := await reader.readline()).endswith(b"\n"):
            number, *request = line.decode().split()
            # The library calls back on its own thread.
            handle(store, lambda text, number=number: loop.call_soon_threadsafe(writer.write, f"{number} {text}\n".encode()), *request)
        writer.close()

    server = await asyncio.start_server(serve, host, port, limit=32 << 20)
    await server.serve_forever()


asyncio.run(main(*sys.argv[1:]))
