"""Serf's agent in the place of a node, to measure a known peer on the same machine in the same run.

Serf logs what it sees, one line per event, and the time of the line is the time of the event. Asking it for its members
starts a process each time, so this script only does that where a second more or less does not matter.
"""

import json
import re
import subprocess
import threading
import time

from unum_harness.commands import require_tool
from unum_harness.waiting import until

EVENTS = 10  # Enough for a median, and each takes up to a second.


def agent_command(name, address, seeds):
    """An agent with its defaults for a local network."""
    joins = [f"-retry-join={seed}" for seed in seeds if seed != address]
    return [
        require_tool("serf"),
        "agent",
        f"-node={name}",
        f"-bind={address}",
        f"-rpc-addr={address}:7373",
        "-retry-interval=1s",
        *joins,
    ]


class Agent:
    """It has those methods of a `Node` that the scenarios use."""

    def __init__(self, host, seeds):
        self.host, self.name, self.seeds = host, host.name, seeds
        self.process, self.failures, self.events = None, {}, {}

    def start(self, wait):
        command = agent_command(self.name, self.host.address, self.seeds)
        self.process = self.host.spawn(command, stdout=subprocess.PIPE, stderr=subprocess.DEVNULL, text=True)
        threading.Thread(target=self.watch, args=(self.process.stdout,), daemon=True).start()
        if wait:
            until(self.statuses, description=f"{self.name} answers")

    def kill(self):
        self.process.kill()
        self.process.wait()

    def watch(self, lines):
        """Records when each member was last called failed, and when each event arrived."""
        for line in lines:
            failed = re.search(r"EventMemberFailed: (\S+)", line)
            if failed:
                self.failures[failed.group(1)] = time.time()
            event = re.search(r"user-event: (\S+)", line)
            if event:
                self.events.setdefault(event.group(1), time.monotonic())

    def command(self, *words):
        return subprocess.run(
            ["serf", words[0], f"-rpc-addr={self.host.address}:7373", *words[1:]], capture_output=True, text=True
        )

    def statuses(self):
        said = self.command("members", "-format=json")
        return {m["name"]: m["status"] for m in json.loads(said.stdout)["members"]} if said.returncode == 0 else {}

    def logged_death(self, name):
        return self.failures.get(name, 0)


def converge(agents):
    """Milliseconds from just before an event is sent, without coalescing, until the last log has it."""
    for number in range(EVENTS):
        name, start = f"event{number}", time.monotonic()
        done = agents[number % len(agents)].command("event", "-coalesce=false", name)
        assert done.returncode == 0, done
        until(
            lambda: all(name in agent.events for agent in agents),
            timeout=30,
            description=f"{name} on all nodes",
            interval=0.01,
        )
        yield (max(agent.events[name] for agent in agents) - start) * 1000
