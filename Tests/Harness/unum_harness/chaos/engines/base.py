"""What the run needs from an engine, which runs the nodes, and what both engines share.

Each node has two networks. Over the gossip network the nodes talk to each other, and that is where the faults are. Over
the client network this script reads and writes, so that it still reaches a node that is cut off from the others: such a
node must keep responding.
"""

import ipaddress
import os
import shutil
import subprocess
import sys

from unum_harness.commands import run, write_secret
from unum_harness.tools import clock

UDP_PORT, HTTP_PORT = 7946, 8080
# The name of each node's file of keys.
KEYS = "keys"
# Three seeds. With only one, a node that starts while that one is down would have to wait for it.
SEEDS = 3
QUEUE = 7
# Drops an outgoing packet silently, as a real network does: the packet waits for a reader that does not exist. DROP would
# tell the program that it may not send.
LOSE = "-j NFQUEUE --queue-num 8"
# How long a node that is asked to stop still serves, in whole seconds: the least that lets clients write to it meanwhile.
DRAIN_SECONDS = 1
# Docker's default. A node drains, and then takes at most five seconds to leave.
STOP_SECONDS = 10


class Engine:
    """Runs nodes and breaks them. Nodes are numbered from 0, and their names start at n1.

    Each engine adds in its own way:

        up(), down()            makes networks and hosts and starts all nodes; removes all that, even if `up` failed
        start(node)             starts a node whose process has ended
        kill(*nodes)            ends the processes, all at the same moment
        stop(node)              asks the process to end, and waits for it
        wipe(node)              empties the disk of a node whose process has ended
        pause, resume           freezes the process, and lets it run again
        hang_up(node)           sends SIGHUP, so that it reads its keys at once; it may have ended meanwhile
        disconnect, connect     takes the gossip network away, and gives it back
        client_address(node)    where this script reaches the node's HTTP port
        ended(node)             the exit status, negative for a signal; None while the process runs
        logs(node)              all that the node's processes printed
        data, key_directory     the directories of the value and of the keys, as the node sees them
        inside(node)            the prefix that runs a command in the node's network namespace
        start_watch(name, nodes)    runs `unum watch` with these nodes' addresses and no option, on the client network
        watch_ended(name)           as `ended`, for that watch
        watch_output(name)          all that it printed
    """

    # The user who must be able to read a node's keys, if it is not ours.
    user = None
    # How many nodes vote: the first ones.
    voters = 0

    def __init__(self, count, directory, keeps=False, encrypts=False):
        self.count, self.directory = count, directory
        # Whether each node has a directory that outlives its process, and keeps the value there.
        self.keeps = keeps
        # Whether each node has a file of keys, with which it encrypts its datagrams.
        self.encrypts = encrypts
        self.gossip = ipaddress.ip_network("10.77.0.0/24")
        # The nodes that `up` has made so far.
        self.nodes = []
        # The process or container of each `unum watch`, by name.
        self.watches = {}
        self.delays = {}
        self.broken = set()
        # The clock error, in seconds, of each node that starts from now on.
        self.skews = {}

    def path(self, node, suffix):
        """A file or directory of this run that belongs to the node."""
        return self.directory / f"n{node + 1}.{suffix}"

    def gossip_address(self, node):
        return str(self.gossip[node + 2])

    def environment(self, node):
        """The settings of a node. It gets a fixed address, because one that returns must be found where it was."""
        seeds = range(min(SEEDS, self.count))
        return {
            **({"DATA_DIR": str(self.data(node))} if self.keeps else {}),
            **({"KEY_FILE": f"{self.key_directory(node)}/{KEYS}"} if self.encrypts else {}),
            **({"VOTERS": ",".join(f"n{voter + 1}" for voter in range(self.voters))} if self.voters else {}),
            "NODE_NAME": f"n{node + 1}",
            "ADVERTISE_ADDR": self.gossip_address(node),
            "CLUSTER_ADDR": ",".join(self.gossip_address(seed) for seed in seeds),
            "CLUSTER_NAME": "chaos",
            "CLUSTER_SIZE": str(self.count),
            "LOG_LEVEL": "debug",
            # We request traces from outside the node's container.
            "TRACE_FROM": "any",
            "DRAIN_SECONDS": str(DRAIN_SECONDS),
        }

    def give_keys(self, node, keys):
        """Replaces the key file atomically, because the node may start at any moment and must not read half of it."""
        directory = self.path(node, "keys")
        directory.mkdir(exist_ok=True)
        path = write_secret(directory / "new", "".join(f"{key}\n" for key in keys))
        if self.user is not None:
            try:
                for mine in (directory, path):
                    os.chown(mine, self.user, self.user)
            except PermissionError as error:
                raise PermissionError(
                    "the containers' user must own their keys, and only root can see to that"
                ) from error
        path.replace(directory / KEYS)

    # Faults of the network and the clock: the same for all engines, made with the tools of Linux.

    def cannot(self):
        """Actions that are not available here, and why not."""
        missing = [tool for tool in ("iptables-restore", "nsenter") if not shutil.which(tool)]
        why = f"{' and '.join(missing)} not found" if missing else None if os.geteuid() == 0 else "they need root"
        reasons = dict.fromkeys(("shape", "split", "deafen", "mute"), why) if why else {}
        if os.geteuid() != 0:
            reasons["wipe"] = "it needs root"
        if not clock.library():
            reasons["skew"] = "libfaketime not found"
        return reasons

    def shape(self, node, loss, delay, seed):
        """Drops the share `loss` of the packets each way, and delays incoming ones by up to `delay` milliseconds."""
        sometimes = f"-m statistic --mode random --probability {loss / 100}"
        rules = [f"-A INPUT -s {self.gossip} {sometimes} -j DROP", f"-A OUTPUT -d {self.gossip} {sometimes} {LOSE}"]
        if delay:
            # If nobody reads the queue, packets pass.
            rules.append(f"-A INPUT -s {self.gossip} -j NFQUEUE --queue-num {QUEUE} --queue-bypass")
            helper = os.path.join(os.path.dirname(__file__), "delay.py")
            self.delays[node] = subprocess.Popen(
                [*self.inside(node), sys.executable, helper, str(QUEUE), "0", str(delay), str(seed)]
            )
        self._filter(node, rules)

    def clear(self, node):
        """Ends loss and delay."""
        self._filter(node, [])
        self.end_delay(node)

    def split(self, *nodes):
        """Cuts these nodes off from all others, but not from each other."""
        for node in nodes:
            self._cut(node, nodes, incoming=True, outgoing=True)

    def deafen(self, node):
        """No packet reaches the node any more; its own still leave."""
        self._cut(node, [node], incoming=True)

    def mute(self, node):
        """No packet of the node reaches anybody; those of others still arrive."""
        self._cut(node, [node], outgoing=True)

    def _cut(self, node, group, incoming=False, outgoing=False):
        peers = [self.gossip_address(peer) for peer in group]
        rules = [f"-A INPUT -s {peer} -j ACCEPT" for peer in peers]
        rules += [f"-A OUTPUT -d {peer} -j ACCEPT" for peer in peers]
        if incoming:
            rules.append(f"-A INPUT -s {self.gossip} -j DROP")
        if outgoing:
            rules.append(f"-A OUTPUT -d {self.gossip} {LOSE}")
        self._filter(node, rules)

    def heal(self, *nodes):
        """Ends partitions."""
        for node in nodes:
            self._filter(node, [])

    def _filter(self, node, rules):
        """Replaces the rules of the node's own firewall with these."""
        table = "\n".join(["*filter", ":INPUT ACCEPT", ":OUTPUT ACCEPT", *rules, "COMMIT", ""])
        run([*self.inside(node), "iptables-restore"], input=table)

    def end_delay(self, node):
        """Ends the process that holds packets back, if there is one."""
        if helper := self.delays.pop(node, None):
            self._check_helper(node, helper)
            helper.kill()
            helper.wait()

    def failures(self):
        """What went wrong with the tools that make faults. Without them the nodes met fewer faults than the log says."""
        for node, helper in list(self.delays.items()):
            self._check_helper(node, helper)
        return list(self.broken)

    def _check_helper(self, node, helper):
        if (status := helper.poll()) is not None:
            self.broken.add(f"what delays the packets of n{node + 1} ended by itself with status {status}")
