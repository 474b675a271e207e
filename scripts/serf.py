#!/usr/bin/env python3
"""Measures how soon Serf's agents learn of a crash, for a comparison with `quorumbench run serf`.

    scripts/serf.py NODES KILLS

Starts the agents on loopback with the profile `lan`, and kills one after the other. Each comes back before the next kill.
"""

import queue
import random
import socket
import statistics
import subprocess
import sys
import threading
import time

PATIENCE_S = 60
# Time in which the gossip about a member's return dies out.
SETTLING_S = 4


def free_address():
    with socket.create_server(("127.0.0.1", 0)) as listener:
        return f"127.0.0.1:{listener.getsockname()[1]}"


class Cluster:
    def __init__(self):
        self.lines = queue.Queue()
        self.agents = {}
        self.addresses = {}

    def join(self, name):
        """Starts an agent, and waits until all others know it."""
        address = self.addresses.setdefault(name, free_address())
        command = ["serf", "agent", f"-node={name}", f"-bind={address}", f"-rpc-addr={free_address()}", "-profile=lan"]
        command += [f"-join={self.addresses[other]}" for other in self.agents]
        # Agents that start together would probe and gossip in step.
        time.sleep(random.random())
        agent = subprocess.Popen(command, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True)
        self.agents[name] = agent
        threading.Thread(target=self.read, args=(name, agent), daemon=True).start()
        self.until_all_log(f"EventMemberJoin: {name} ")

    def crash(self, name):
        """Kills an agent. Returns the seconds until it is first suspected, first declared dead, and dead for all."""
        agent = self.agents.pop(name)
        agent.kill()
        killed = time.monotonic()
        agent.wait()
        lines = self.until_all_log(f"EventMemberFailed: {name} ")
        suspected = [at - killed for at, line in lines if f"Suspect {name} has failed" in line]
        dead = [at - killed for at, line in lines if f"EventMemberFailed: {name} " in line]
        return min(suspected), min(dead), max(dead)

    def stop(self):
        for agent in self.agents.values():
            agent.kill()
            agent.wait()

    def read(self, name, agent):
        for line in agent.stdout:
            self.lines.put((time.monotonic(), name, line))

    def until_all_log(self, text):
        """Returns the lines of all agents, each with its time, until every agent has logged the text."""
        lines = []
        missing = set(self.agents)
        while missing:
            at, name, line = self.lines.get(timeout=PATIENCE_S)
            lines.append((at, line))
            if text in line:
                missing.discard(name)
        return lines


def main(nodes, kills):
    names = [f"n{number}" for number in range(nodes)]
    cluster = Cluster()
    times = []
    try:
        for name in names:
            cluster.join(name)
        for _ in range(kills):
            time.sleep(SETTLING_S + random.random())
            name = random.choice(names)
            suspected, dead, known = cluster.crash(name)
            times.append((suspected, dead, known - dead, known))
            time.sleep(SETTLING_S)
            cluster.join(name)
    finally:
        cluster.stop()
    for figure, values in zip(["first-detection", "declared-dead", "spread", "all-know"], zip(*times)):
        half_interval = 1.96 * statistics.stdev(values) / len(values) ** 0.5
        print(f"{figure + '-time':21} {statistics.mean(values):5.2f} s ± {half_interval:.2f}")


if __name__ == "__main__":
    if len(sys.argv) != 3 or not all(word.isdigit() and int(word) > 1 for word in sys.argv[1:]):
        sys.exit(__doc__)
    main(*map(int, sys.argv[1:]))
