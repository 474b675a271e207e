#!/usr/bin/env python3
"""Measures how soon Serf's agents learn of a crash, for a comparison with `quorumbench run serf`.

    scripts/measurements/serf.py NODES TRIALS [CRASHES AGE]

Starts the agents on loopback with the profile `lan`, and kills one after the other. Each comes back before the next kill.
With CRASHES and AGE, each trial has new agents, and kills so many at once, AGE seconds after the last has joined.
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
        self.until_all_log([f"EventMemberJoin: {name} "])

    def crash(self, names):
        """Kills agents. Returns the mean seconds until each is first suspected, first declared dead, and dead for all."""
        agents = [self.agents.pop(name) for name in names]
        for agent in agents:
            agent.kill()
        killed = time.monotonic()
        for agent in agents:
            agent.wait()
        lines = self.until_all_log([f"EventMemberFailed: {name} " for name in names])
        times = []
        for name in names:
            suspected = [at - killed for at, line in lines if f"Suspect {name} has failed" in line]
            dead = [at - killed for at, line in lines if f"EventMemberFailed: {name} " in line]
            times.append((min(suspected), min(dead), max(dead)))
        return map(statistics.mean, zip(*times))

    def stop(self):
        for agent in self.agents.values():
            agent.kill()
            agent.wait()

    def read(self, name, agent):
        for line in agent.stdout:
            self.lines.put((time.monotonic(), name, line))

    def until_all_log(self, texts):
        """Returns the lines of all agents, each with its time, until every agent has logged every text."""
        lines = []
        missing = {(name, text) for name in self.agents for text in texts}
        while missing:
            at, name, line = self.lines.get(timeout=PATIENCE_S)
            lines.append((at, line))
            missing -= {(name, text) for text in texts if text in line}
        return lines


def one_by_one(names, trials):
    cluster = Cluster()
    try:
        for name in names:
            cluster.join(name)
        for _ in range(trials):
            time.sleep(SETTLING_S + random.random())
            name = random.choice(names)
            yield cluster.crash([name])
            time.sleep(SETTLING_S)
            cluster.join(name)
    finally:
        cluster.stop()


def at_once(names, trials, crashes, age_s):
    for _ in range(trials):
        cluster = Cluster()
        try:
            for name in names:
                cluster.join(name)
            time.sleep(age_s + random.random())
            yield cluster.crash(random.sample(names, crashes))
        finally:
            cluster.stop()


def main(nodes, trials, *crashes_and_age):
    names = [f"n{number}" for number in range(nodes)]
    stages = at_once(names, trials, *crashes_and_age) if crashes_and_age else one_by_one(names, trials)
    times = [(suspected, dead, known - dead, known) for suspected, dead, known in stages]
    for figure, values in zip(["first-detection", "declared-dead", "spread", "all-know"], zip(*times)):
        half_interval = 1.96 * statistics.stdev(values) / len(values) ** 0.5
        print(f"{figure + '-time':21} {statistics.mean(values):5.2f} s ± {half_interval:.2f}")


if __name__ == "__main__":
    counts = [int(word) if word.isdigit() else 0 for word in sys.argv[1:]]
    if len(counts) not in (2, 4) or min(counts[:2]) < 2 or counts[2:] and not 0 < counts[2] < counts[0]:
        sys.exit(__doc__)
    main(*counts)
