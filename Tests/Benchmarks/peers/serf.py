"""Serf's agent in the place of a node, to measure a known peer on the same machine in the same run.

An event's time is the moment at which the agent logs it. Asking for the member list starts a process, which is too
slow for timing.
"""

import json
import re
import subprocess
import threading
import time
from collections.abc import Iterable, Iterator

from scenarios import lan
from unum_harness.commands import Result, require_tool
from unum_harness.hosts.namespaces import Host
from unum_harness.waiting import until

EVENT_COUNT = 10  # Enough for a median, and each takes up to a second.
RPC_PORT = 7373


def agent_command(name: str, address: str, seeds: list[str]) -> list[str]:
    """The command for an agent with Serf's defaults for a LAN."""
    identity = [f"-node={name}", f"-bind={address}", f"-rpc-addr={address}:{RPC_PORT}"]
    joins = [f"-retry-join={seed}" for seed in seeds if seed != address]
    return [require_tool("serf"), "agent", *identity, "-retry-interval=1s", *joins]


class Agent:
    """Implements `lan.Member`."""

    def __init__(self, host: Host, seeds: list[str]) -> None:
        self.host = host
        self.name = host.name
        self.seeds = seeds
        # The Unix time at which each member was last declared failed.
        self.failure_times: dict[str, float] = {}
        # The monotonic time at which each user event first arrived.
        self.event_times: dict[str, float] = {}

    def start(self, *, wait: bool) -> None:
        command = agent_command(self.name, str(self.host.address), self.seeds)
        self.process = self.host.spawn(command, stdout=subprocess.PIPE, stderr=subprocess.DEVNULL, text=True)
        threading.Thread(target=self._follow_log, args=[self.process.stdout], daemon=True).start()
        if wait:
            until(self.statuses, description=f"{self.name} responds")

    def kill(self) -> None:
        self.process.kill()
        self.process.wait()

    def statuses(self) -> dict[str, str]:
        result = self._run("members", "-format=json")
        if result.returncode != 0:
            return {}
        members = json.loads(result.stdout)["members"]
        return {member["name"]: member["status"] for member in members}

    def time_of_death(self, name: str) -> float:
        return self.failure_times.get(name, 0)

    def send_event(self, name: str) -> None:
        result = self._run("event", "-coalesce=false", name)
        assert result.returncode == 0, result

    def _run(self, subcommand: str, *arguments: str) -> Result:
        command = ["serf", subcommand, f"-rpc-addr={self.host.address}:{RPC_PORT}", *arguments]
        return subprocess.run(command, capture_output=True, text=True)

    def _follow_log(self, lines: Iterable[str]) -> None:
        for line in lines:
            failure = re.search(r"EventMemberFailed: (?P<member>\S+)", line)
            if failure:
                self.failure_times[failure["member"]] = time.time()
            event = re.search(r"user-event: (?P<name>\S+)", line)
            if event:
                self.event_times.setdefault(event["name"], time.monotonic())


def start_cluster(hosts: list[Host]) -> list[Agent]:
    agents = [Agent(host, lan.seeds(hosts)) for host in hosts]
    lan.start(agents)
    return agents


def convergence_times(agents: list[Agent]) -> Iterator[float]:
    """Yields the milliseconds until all agents have logged each event."""
    for index in range(EVENT_COUNT):
        name = f"event{index}"
        sender = agents[index % len(agents)]
        start = time.monotonic()
        sender.send_event(name)
        until(
            lambda: all(name in agent.event_times for agent in agents),
            timeout=30,
            description=f"{name} on all nodes",
            interval=0.01,
        )
        last_arrival = max(agent.event_times[name] for agent in agents)
        yield (last_arrival - start) * 1000
