"""Hosts made of network namespaces, for tests that need real routes, firewalls, or addresses that change.

A sleeping process holds the namespaces of a host, so they outlive its nodes. The kernel kills that process when the
thread that started it ends. Rejected: `ip netns`, whose namespaces are left behind if a script is killed.
"""

import concurrent.futures
import ctypes
import functools
import os
import re
import signal
import socket
import subprocess
import sys
from collections.abc import Callable, Iterable, Mapping, Sequence
from pathlib import Path
from typing import IO, Any, TypeAlias

from unum_harness.cluster import Cluster
from unum_harness.commands import Argument, require_tool, run
from unum_harness.hosts import delay
from unum_harness.node import Node
from unum_harness.processes import Process, Sandbox, Variables
from unum_harness.project import ENVIRONMENT, HOMES, new_home
from unum_harness.waiting import until

# The IP addresses of each host name: {"seeds": ["10.0.0.1", "10.0.0.2"]}.
NameRecords: TypeAlias = Mapping[str, Iterable[str]]

# This environment variable tells a script that `isolate` has already restarted it.
ISOLATED_MARKER = "UNUM_IN_OWN_NAMESPACES"
LIBC = ctypes.CDLL(None, use_errno=True)
CLONE_NEWNET = 0x40000000
# The nodes of `Network.cluster` join through this many of its first hosts.
SEED_COUNT = 3


def isolate() -> None:
    """Restarts this script as PID 1 of new namespaces that have only loopback. It returns in the restarted script.

    When the script ends, for whatever reason, the kernel kills all its processes and removes all its networks.
    Without root, a user namespace gives the script the privileges that it needs.
    """
    is_isolated = os.environ.pop(ISOLATED_MARKER, None)
    if not is_isolated:
        unshare = ["unshare", "--net", "--pid", "--mount", "--fork", "--kill-child", "--mount-proc"]
        if os.geteuid() != 0:
            unshare += ["--user", "--map-root-user"]
        this_script = [sys.executable, "-B", *sys.argv]
        HOMES.cleanup()  # An exec skips Python's own cleanup.
        os.execvpe("unshare", unshare + this_script, os.environ | {ISOLATED_MARKER: "1"})
    run("ip link set lo up")


def enter_network_namespace(namespace: IO[str]) -> None:
    """Moves this thread into the namespace of an open /proc/<pid>/ns/net. New threads and processes inherit it."""
    status = LIBC.setns(namespace.fileno(), CLONE_NEWNET)
    assert status == 0, os.strerror(ctypes.get_errno())


def _hosts_file_text(records: NameRecords) -> str:
    lines = []
    for name, addresses in records.items():
        lines += [f"{address} {name}\n" for address in addresses]
    return "".join(lines)


class Host:
    """A machine with loopback, its own home and /etc/hosts, an empty /etc/default, and no name server."""

    def __init__(self, network: "Network", name: str) -> None:
        self.sandbox = network
        self.name = name
        self.home = new_home()
        # The first IP address that the host was given.
        self.address: str | None = None
        self.holder = self._create_namespaces()
        # The prefix that runs a command on this host, in the root directory.
        self.nsenter = ["nsenter", "--target", str(self.holder.pid), "--net", "--mount"]

        self.hosts_file = network.directory / f"{name}.hosts"
        self.set_names({})
        self.resolv_conf = network.directory / f"{name}.resolv"
        self.resolv_conf.write_text("nameserver 127.0.0.1\n")
        self.run(f"""
            ip link set lo up
            mount --bind '{self.hosts_file}' /etc/hosts
            mount --bind '{self.resolv_conf}' /etc/resolv.conf
            mount -t tmpfs -o mode=755 tmpfs /etc/default
            # Turn off duplicate address detection, so that IPv6 addresses are usable at once.
            if [ -d /proc/sys/net/ipv6 ]; then echo 0 > /proc/sys/net/ipv6/conf/default/accept_dad; fi
        """)

    def _create_namespaces(self) -> Process:
        """Starts the process that holds the namespaces, and waits until they exist."""
        command = ["unshare", "--net", "--mount", "sh", "-c", "echo ready; exec sleep infinity"]
        holder = self.sandbox.spawn(command, stdout=subprocess.PIPE)
        assert holder.stdout
        with holder.stdout:
            ready_line = holder.stdout.readline()
        assert ready_line, "a network namespace cannot be made"
        return holder

    def run(self, script: str, input: str | None = None) -> str:
        """Runs a shell script on this host, and returns its output. Every command must succeed."""
        return run([*self.nsenter, "sh", "-ec", script], input=input, env=ENVIRONMENT | {"HOME": str(self.home)})

    def spawn(self, command: Sequence[Argument], variables: Variables | None = None, **options: Any) -> Process:
        return self.sandbox.spawn([*self.nsenter, *command], {"HOME": self.home, **(variables or {})}, **options)

    def start(
        self,
        *options: Argument,
        name: str | None = None,
        port: int = 8080,
        wrapper: Sequence[Argument] = (),
        wait: bool = True,
        **settings: Any,
    ) -> Node:
        """Starts a node, by default with the host's name. The test's requests reach it over the host's loopback."""
        node = Node(self, *options, name=name or self.name, port=port, **settings)
        return node.start(wrapper, wait)

    def start_with_defaults(self, *seeds: str, **settings: Any) -> Node:
        """Starts a node as the tutorial does: with its address and its seeds, and so with the default directory."""
        if seeds:
            settings["CLUSTER_ADDR"] = ",".join(seeds)
        return self.start(default_directory=True, ADVERTISE_ADDR=self.address, **settings)

    def set_firewall(self, rules: str) -> None:
        """Replaces all nftables rules."""
        self.run("nft -f -", input=f"flush ruleset\n{rules}\n")

    def clear_firewall(self) -> None:
        self.set_firewall("")

    def drop(self, *matches: str) -> None:
        """Drops incoming packets that match one of these, such as `udp dport 7946`. It replaces all earlier rules."""
        self._filter_incoming(matches, verdict="drop")

    def reject(self, *matches: str) -> None:
        """Like `drop`, but the sender gets ICMP's "port unreachable"."""
        self._filter_incoming(matches, verdict="reject")

    def has_blocked_packets(self) -> bool:
        """Whether a packet has matched the current rules of `drop` or `reject`."""
        counts = re.findall(r"counter packets (\d+)", self.run("nft list ruleset"))
        return any(int(count) > 0 for count in counts)

    def _filter_incoming(self, matches: Iterable[str], verdict: str) -> None:
        rules = "".join(f"{match} counter {verdict}; " for match in matches)
        chain = "chain arriving { type filter hook input priority 0; " + rules + "}"
        self.set_firewall("table inet test { " + chain + "; }")

    def drop_outgoing(self, match: str) -> None:
        """Like `drop`, for outgoing packets. Sending such a datagram fails with EPERM."""
        chain = "chain leaving { type filter hook output priority 0; " + match + " drop; }"
        self.set_firewall("table inet test { " + chain + "; }")

    def delay_datagrams(self, sources: Iterable[str], milliseconds: int) -> None:
        """Delays each datagram that arrives from these IP addresses. A later change of the firewall may end that."""
        self.spawn(delay.command(minimum_ms=milliseconds, maximum_ms=milliseconds))
        until(lambda: self.run("cat /proc/net/netfilter/nfnetlink_queue"), description="the queue has a reader")
        iptables = require_tool("iptables")
        self.run(f"{iptables} -A INPUT -s {','.join(sources)} -p udp -j NFQUEUE --queue-num {delay.QUEUE}")

    def set_names(self, records: NameRecords) -> None:
        """Replaces the names in the host's /etc/hosts."""
        self.hosts_file.write_text("127.0.0.1 localhost\n" + _hosts_file_text(records))

    def serve_names(self, records: NameRecords) -> Callable[[NameRecords], None]:
        """Runs a DNS server with these records. Returns a function that replaces the records."""
        zone_file = self.sandbox.directory / f"{self.name}.zone"
        zone_file.touch()
        only_zone_file = ["--conf-file=/dev/null", "--no-resolv", "--no-hosts", "--local=/#/"]
        command = [require_tool("dnsmasq"), "--no-daemon", *only_zone_file, f"--addn-hosts={zone_file}"]
        server = self.spawn(command, stderr=subprocess.DEVNULL)
        until(lambda: ":53 " in self.run("ss -uln"), description="dnsmasq listens")

        def set_records(new_records: NameRecords) -> None:
            zone_file.write_text(_hosts_file_text(new_records))
            server.send_signal(signal.SIGHUP)

        set_records(records)
        return set_records

    def add_interface(self, *addresses: str, interface: str = "eth0", bridge: str = "br0") -> None:
        """Adds an interface with these addresses, such as `10.0.0.1/24`, and connects it to a bridge of the switch."""
        switch_port = f"{self.name}-{interface}"
        self.sandbox.switch.run(f"""
            ip link show {bridge} || ip link add {bridge} up type bridge mcast_snooping 0
            ip link add {switch_port} up master {bridge} type veth peer name {interface} netns {self.holder.pid}
        """)
        commands = [f"ip link set {interface} up"]
        commands += [f"ip address add {address} dev {interface}" for address in addresses]
        self.run("\n".join(commands))
        until(lambda: "state UP" in self.run(f"ip link show {interface}"))
        if addresses and not self.address:
            self.address, _, _prefix_length = addresses[0].partition("/")

    def move_thread_here(self) -> None:
        with open(f"/proc/{self.holder.pid}/ns/net") as namespace:
            enter_network_namespace(namespace)

    def socket(self, family: int = socket.AF_INET, kind: int = socket.SOCK_STREAM) -> socket.socket:
        """Creates a socket on this host. A temporary thread does that, so that the caller stays in its namespace."""
        with concurrent.futures.ThreadPoolExecutor(max_workers=1, initializer=self.move_thread_here) as thread:
            return thread.submit(socket.socket, family, kind).result()


class Network(Sandbox):
    """Hosts that are connected by a switch."""

    def __init__(self, directory: str | Path) -> None:
        super().__init__(directory)
        self.hosts: list[Host] = []
        self._original_namespace = open("/proc/thread-self/ns/net")

    def close(self) -> None:
        with self._original_namespace:
            enter_network_namespace(self._original_namespace)
        super().close()

    @functools.cached_property
    def switch(self) -> Host:
        """The switch is a host too, so it can have addresses and firewall rules, and be a gateway."""
        return Host(self, "switch")

    def host(self, *addresses: str, bridge: str = "br0") -> Host:
        """Adds a host whose eth0 has these addresses. Hosts are named h1, h2 and so on."""
        host = Host(self, f"h{len(self.hosts) + 1}")
        self.hosts.append(host)
        host.add_interface(*addresses, bridge=bridge)
        return host

    def join(self, *addresses: str, bridge: str = "br0") -> Host:
        """Adds a host, and moves this thread onto it, so that any library can reach the other hosts."""
        host = self.host(*addresses, bridge=bridge)
        host.move_thread_here()
        return host

    def cluster(self, size: int, *options: Argument, disks: bool = False, **shared_settings: Any) -> Cluster:
        """Starts nodes on new hosts, 10.0.0.1 and up, and waits until they form a cluster."""
        addresses = [f"10.0.0.{number}" for number in range(1, size + 1)]
        seeds = ",".join(addresses[:SEED_COUNT])
        hosts = [self.host(f"{address}/24") for address in addresses]
        hosts_by_name = {host.name: host for host in hosts}

        def launch(_: Cluster, name: str, /, *extra_options: Argument, **overrides: Any) -> Node:
            settings = shared_settings | overrides
            if disks:
                settings.setdefault("DATA_DIR", self.directory / name)
            return hosts_by_name[name].start("--join", seeds, *options, *extra_options, **settings)

        return Cluster(launch, names=hosts_by_name).await_formed()

    def partition(self, *sides: Sequence[Node]) -> None:
        """Drops all packets between these groups of nodes. It replaces the firewall rules of their hosts."""
        for side in sides:
            blocked = []
            for other_side in sides:
                if other_side is not side:
                    blocked += [str(node.host.address) for node in other_side]
            for node in side:
                assert isinstance(node.host, Host)
                node.host.drop("ip saddr { " + ", ".join(blocked) + " }")

    def move_apart(self, nodes: Sequence[Node], milliseconds: int) -> None:
        """Delays the datagrams between these nodes by this long, in each direction."""
        for node in nodes:
            assert isinstance(node.host, Host)
            others = [other.address for other in nodes if other is not node]
            node.host.delay_datagrams(others, milliseconds)

    def heal(self) -> None:
        """Clears the firewall of every host."""
        for host in self.hosts:
            host.clear_firewall()
