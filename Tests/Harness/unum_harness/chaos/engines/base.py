"""The interface of an engine, and what both engines share: the nodes' settings, key files and firewalls.

Each node has two networks. The nodes talk to each other over the gossip network, which has the faults. This script
reads and writes over the client network, so that it can check that a node keeps responding while it is cut off.
"""

import abc
import ipaddress
import os
import shutil
import subprocess
from collections.abc import Mapping, Sequence
from pathlib import Path

from unum_harness.chaos.nodes import SEED_COUNT, UDP_PORT, node_name
from unum_harness.chaos.plan import Fault
from unum_harness.chaos.queries import Address
from unum_harness.commands import run, write_secret
from unum_harness.hosts import delay
from unum_harness.tools import clock

KEY_FILE_NAME = "keys"
# The last byte of the first node's IP addresses. Host number 1 belongs to the gateway or to this script.
FIRST_HOST_NUMBER = 2
# Drops an outgoing packet silently, as a real network does, by sending it to a queue that has no reader. With DROP, the
# program would get an error.
DROP_SILENTLY = "-j NFQUEUE --queue-num 8"
FIREWALL_FAULTS = [Fault.SHAPE, Fault.SPLIT, Fault.DEAFEN, Fault.MUTE]
# How long a stopping node still serves: the fewest whole seconds that let clients write to it meanwhile.
DRAIN_SECONDS = 1
# How long a node may take to stop; Docker's default. A node drains, and then takes at most five seconds to leave.
STOP_SECONDS = 10


class Engine(abc.ABC):
    # The user who must own the key files, if the nodes run as another user than this script.
    node_uid: int | None = None
    # The process or container of each node that has been created, and of each `unum watch` by name.
    nodes: Sequence[object]
    watches: Mapping[str, object]

    def __init__(self, node_count: int, directory: Path, has_disks: bool = False, is_encrypted: bool = False) -> None:
        self.node_count = node_count
        self.directory = directory
        self.has_disks = has_disks
        self.is_encrypted = is_encrypted
        # How many nodes vote, starting with the first.
        self.voter_count = 0
        self.gossip_subnet = ipaddress.ip_network("10.77.0.0/24")
        # For each node with a wrong clock, the error in seconds. It takes effect when the node starts.
        self.clock_skews: dict[int, int] = {}
        self.delay_processes: dict[int, subprocess.Popen[bytes]] = {}
        self._failures: set[str] = set()

    # What each engine does in its own way.

    @abc.abstractmethod
    def up(self) -> None:
        """Creates the networks and hosts, and starts all nodes."""

    @abc.abstractmethod
    def down(self) -> None:
        """Removes all that `up` has created, even if `up` has failed."""

    @abc.abstractmethod
    def start(self, node: int) -> None:
        """Starts a node whose process has exited."""

    @abc.abstractmethod
    def kill(self, *nodes: int) -> None:
        """Kills the processes, all at the same moment."""

    @abc.abstractmethod
    def stop(self, node: int) -> None:
        """Sends SIGTERM, and waits for the process to exit."""

    @abc.abstractmethod
    def wipe(self, node: int) -> None:
        """Empties the disk of a node whose process has exited."""

    @abc.abstractmethod
    def pause(self, node: int) -> None:
        """Freezes the process."""

    @abc.abstractmethod
    def resume(self, node: int) -> None:
        """Lets a paused process run again."""

    @abc.abstractmethod
    def reload_keys(self, node: int) -> None:
        """Sends SIGHUP. It is no error if the process has exited."""

    @abc.abstractmethod
    def disconnect(self, node: int) -> None:
        """Takes the node off the gossip network."""

    @abc.abstractmethod
    def connect(self, node: int) -> None:
        """Puts the node on the gossip network."""

    @abc.abstractmethod
    def client_address(self, node: int) -> Address:
        """Where this script reaches the node's HTTP port."""

    @abc.abstractmethod
    def exit_status(self, node: int) -> int | None:
        """Negative for a signal; None while the process runs."""

    @abc.abstractmethod
    def logs(self, node: int) -> str:
        """The output of all the node's processes so far."""

    @abc.abstractmethod
    def data_directory(self, node: int) -> str:
        """The directory of the stored value, as the node sees it."""

    @abc.abstractmethod
    def key_directory(self, node: int) -> str:
        """The directory of the key file, as the node sees it."""

    @abc.abstractmethod
    def nsenter(self, node: int) -> Sequence[str]:
        """The prefix that runs a command in the node's network namespace."""

    @abc.abstractmethod
    def start_watch(self, name: str, nodes: Sequence[int]) -> None:
        """Starts `unum watch` on the client network, with these nodes' addresses and no options."""

    @abc.abstractmethod
    def watch_exit_status(self, name: str) -> int | None:
        """Negative for a signal; None while the watch runs."""

    @abc.abstractmethod
    def watch_output(self, name: str) -> str:
        """All that the watch has printed."""

    # Settings and files.

    def created_nodes(self) -> range:
        """All nodes, unless `up` has failed."""
        return range(len(self.nodes))

    def path(self, node: int, suffix: str) -> Path:
        """A file or directory of this run that belongs to the node."""
        return self.directory / f"{node_name(node)}.{suffix}"

    def gossip_ip(self, node: int) -> str:
        """The address is fixed, so that the peers find a node again when it returns."""
        return str(self.gossip_subnet[FIRST_HOST_NUMBER + node])

    def member_addresses(self) -> list[str]:
        """Each node's address, as the member lists show it."""
        return [f"{self.gossip_ip(node)}:{UDP_PORT}" for node in range(self.node_count)]

    @property
    def uses_defaults(self) -> bool:
        """Whether the nodes get only their address and their seeds. Then they have no size, and await no majority."""
        return self.has_disks and not self.is_encrypted and not self.voter_count

    def environment(self, node: int) -> dict[str, str]:
        """The variables that a user gives to the image, which has a name for the node and a data directory."""
        seeds = range(min(SEED_COUNT, self.node_count))
        variables = {
            "ADVERTISE_ADDR": self.gossip_ip(node),
            "CLUSTER_ADDR": ",".join(self.gossip_ip(seed) for seed in seeds),
        }
        if self.uses_defaults:
            return variables
        variables |= {
            "CLUSTER_NAME": "chaos",
            "CLUSTER_SIZE": str(self.node_count),
            "LOG_LEVEL": "debug",
            "DRAIN_SECONDS": str(DRAIN_SECONDS),
        }
        if not self.has_disks:
            variables["DATA_DIR"] = ""
        if self.is_encrypted:
            variables["KEY_FILE"] = f"{self.key_directory(node)}/{KEY_FILE_NAME}"
        if self.voter_count:
            variables["VOTERS"] = ",".join(node_name(voter) for voter in range(self.voter_count))
        return variables

    def write_keys(self, node: int, keys: list[str]) -> None:
        """Replaces the key file atomically, because the node may start at any moment and must not read half of it."""
        directory = self.path(node, "keys")
        directory.mkdir(exist_ok=True)
        new_file = write_secret(directory / "new", "".join(f"{key}\n" for key in keys))
        if self.node_uid is not None:
            try:
                for path in (directory, new_file):
                    os.chown(path, uid=self.node_uid, gid=self.node_uid)
            except PermissionError as error:
                message = "the containers' user must own their keys, and only root can see to that"
                raise PermissionError(message) from error
        new_file.replace(directory / KEY_FILE_NAME)

    def unsupported_faults(self) -> dict[Fault, str]:
        """The faults that this machine cannot inject, each with the reason."""
        is_root = os.geteuid() == 0
        missing_tools = [tool for tool in ("iptables-restore", "nsenter") if not shutil.which(tool)]
        reasons = {}
        for fault in FIREWALL_FAULTS:
            if missing_tools:
                reasons[fault] = " and ".join(missing_tools) + " not found"
            elif not is_root:
                reasons[fault] = "they need root"
        if not is_root:
            reasons[Fault.WIPE] = "it needs root"
        if not clock.library():
            reasons[Fault.SKEW] = "libfaketime not found"
        return reasons

    # Partitions.

    def split(self, *nodes: int) -> None:
        """Cuts these nodes off from all others, but not from each other."""
        for node in nodes:
            self._block(node, allowed=nodes, incoming=True, outgoing=True)

    def deafen(self, node: int) -> None:
        self._block(node, allowed=[node], incoming=True)

    def mute(self, node: int) -> None:
        self._block(node, allowed=[node], outgoing=True)

    def heal(self, *nodes: int) -> None:
        for node in nodes:
            self._set_firewall(node, rules=[])

    def _block(self, node: int, allowed: Sequence[int], incoming: bool = False, outgoing: bool = False) -> None:
        allowed_ips = [self.gossip_ip(peer) for peer in allowed]
        rules = [f"-A INPUT -s {ip} -j ACCEPT" for ip in allowed_ips]
        rules += [f"-A OUTPUT -d {ip} -j ACCEPT" for ip in allowed_ips]
        if incoming:
            rules.append(f"-A INPUT -s {self.gossip_subnet} -j DROP")
        if outgoing:
            rules.append(f"-A OUTPUT -d {self.gossip_subnet} {DROP_SILENTLY}")
        self._set_firewall(node, rules)

    def _set_firewall(self, node: int, rules: list[str]) -> None:
        table = "\n".join(["*filter", ":INPUT ACCEPT", ":OUTPUT ACCEPT", *rules, "COMMIT", ""])
        run([*self.nsenter(node), "iptables-restore"], input=table)

    # Loss and delay.

    def shape(self, node: int, loss_percent: int, delay_ms: int, seed: int) -> None:
        """Drops a share of the packets in each direction, and delays incoming ones by up to `delay_ms`."""
        at_random = f"-m statistic --mode random --probability {loss_percent / 100}"
        rules = [
            f"-A INPUT -s {self.gossip_subnet} {at_random} -j DROP",
            f"-A OUTPUT -d {self.gossip_subnet} {at_random} {DROP_SILENTLY}",
        ]
        if delay_ms:
            # With the bypass, packets pass while the queue has no reader.
            rules.append(f"-A INPUT -s {self.gossip_subnet} -j NFQUEUE --queue-num {delay.QUEUE} --queue-bypass")
            command = delay.command(minimum_ms=0, maximum_ms=delay_ms, seed=seed)
            self.delay_processes[node] = subprocess.Popen([*self.nsenter(node), *command])
        self._set_firewall(node, rules)

    def clear(self, node: int) -> None:
        """Ends loss and delay."""
        self._set_firewall(node, rules=[])
        self._end_delay(node)

    def failures(self) -> list[str]:
        """A message for each delay process that has died. Then the nodes have met fewer faults than the log says."""
        # Iterate over a copy, because the thread of a fault may remove an entry.
        for node, process in list(self.delay_processes.items()):
            self._check_delay_process(node, process)
        return list(self._failures)

    def _end_delay(self, node: int) -> None:
        process = self.delay_processes.pop(node, None)
        if process:
            self._check_delay_process(node, process)
            process.kill()
            process.wait()

    def _check_delay_process(self, node: int, process: subprocess.Popen[bytes]) -> None:
        status = process.poll()
        if status is not None:
            self._failures.add(f"what delays the packets of {node_name(node)} ended by itself with status {status}")
