"""Hosts made of network namespaces, for what only a kernel can show: routes, firewalls, addresses that come and go.

A sleeping process holds the namespaces of a host, so they stay while nodes come and go. The kernel ends that process with
the thread that started it. Rejected: `ip netns`, whose namespaces outlive a script that is killed.
"""

import concurrent.futures
import ctypes
import os
import signal
import socket
import subprocess
import sys

from unum_harness.cluster import Cluster
from unum_harness.commands import run, tool
from unum_harness.node import Node
from unum_harness.processes import Sandbox
from unum_harness.project import ENVIRONMENT
from unum_harness.waiting import until

INSIDE = "UNUM_IN_OWN_NAMESPACES"
LIBC = ctypes.CDLL(None, use_errno=True)


def isolate():
    """Restarts this script as the first process of its own namespaces, and returns there, with only loopback.

    When the script ends, for whatever reason, the kernel ends all its processes and removes all its networks. Without root,
    a user namespace gives it the rights that it needs.
    """
    if not os.environ.pop(INSIDE, None):
        user = [] if os.geteuid() == 0 else ["--user", "--map-root-user"]
        words = [
            "unshare",
            *user,
            "--net",
            "--pid",
            "--mount",
            "--fork",
            "--kill-child",
            "--mount-proc",
            sys.executable,
            "-B",
        ]
        os.execvpe("unshare", words + sys.argv, os.environ | {INSIDE: "1"})
    run("ip link set lo up")


def enter(namespace):
    """Moves this thread into a network namespace, which is an open file. New threads and processes follow it."""
    assert LIBC.setns(namespace.fileno(), 0) == 0, os.strerror(ctypes.get_errno())


class Host:
    """A machine with loopback, its own /etc/hosts, an empty /etc/default, and no name server.

    A command runs there, in the root directory, if the words of `enter` come first. `address` is the first IP address that it got.
    """

    def __init__(self, network, name):
        self.sandbox, self.name, self.address = network, name, None
        self.holder = network.spawn(
            ["unshare", "--net", "--mount", "sh", "-c", "echo; exec sleep infinity"], stdout=subprocess.PIPE
        )
        with self.holder.stdout as output:
            assert output.readline(), "a network namespace cannot be made"
        self.enter = ["nsenter", "--target", str(self.holder.pid), "--net", "--mount"]
        self.hosts, self.resolver = network.directory / f"{name}.hosts", network.directory / f"{name}.resolv"
        self.names({})
        self.resolver.write_text("nameserver 127.0.0.1\n")
        # The last line makes addresses usable at once, unless a test asks for the check for duplicates.
        self.run(f"""ip link set lo up
            mount --bind '{self.hosts}' /etc/hosts; mount --bind '{self.resolver}' /etc/resolv.conf
            mount -t tmpfs -o mode=755 tmpfs /etc/default
            [ ! -d /proc/sys/net/ipv6 ] || echo 0 > /proc/sys/net/ipv6/conf/default/accept_dad""")

    def run(self, script, text=None):
        """Runs shell commands with `text` as their input, and returns what they print. All must succeed."""
        return run([*self.enter, "sh", "-ec", script], input=text, env=ENVIRONMENT)

    def spawn(self, command, variables=None, **options):
        return self.sandbox.spawn([*self.enter, *command], variables, **options)

    def start(self, *options, name=None, port=8080, wrapper=(), wait=True, **settings):
        """Starts a `Node`, which is asked over this host's loopback. By default it is named after the host."""
        return Node(self, *options, name=name or self.name, port=port, **settings).start(wrapper, wait)

    def nft(self, rules=""):
        """Replaces all rules of the firewall."""
        self.run("nft -f -", f"flush ruleset\n{rules}\n")

    def drop(self, *matches):
        """Replaces all rules: incoming packets are dropped if they match one of these, such as `udp dport 7946`."""
        rules = "".join(f"{match} drop; " for match in matches)
        self.nft(f"table inet test {{ chain arriving {{ type filter hook input priority 0; {rules}}}; }}")

    def names(self, addresses):
        """Replaces the names that resolve here: {"seeds": ["10.0.0.1", "10.0.0.2"]}."""
        lines = [f"{address} {name}\n" for name, some in addresses.items() for address in some]
        self.hosts.write_text("127.0.0.1 localhost\n" + "".join(lines))

    def serve_names(self, addresses):
        """Runs a name server with these names, as for `names`. Returns a function that replaces them."""
        (file := self.sandbox.directory / f"{self.name}.zone").touch()
        server = self.spawn(
            [
                tool("dnsmasq"),
                "--no-daemon",
                "--conf-file=/dev/null",
                "--no-resolv",
                "--no-hosts",
                "--local=/#/",
                f"--addn-hosts={file}",
            ],
            stderr=subprocess.DEVNULL,
        )
        until(lambda: ":53 " in self.run("ss -uln"))

        def replace(addresses):
            file.write_text("".join(f"{address} {name}\n" for name, some in addresses.items() for address in some))
            server.send_signal(signal.SIGHUP)

        replace(addresses)
        return replace

    def plug(self, *addresses, interface="eth0", bridge="br0"):
        """Adds an interface with these addresses, such as `10.0.0.1/24`, and a cable to a bridge of the switch."""
        self.sandbox.switch.run(f"""ip link show {bridge} || ip link add {bridge} up type bridge mcast_snooping 0
            ip link add {self.name}-{interface} up master {bridge} type veth peer name {interface} netns {self.holder.pid}""")
        self.run(
            f"ip link set {interface} up"
            + "".join(f"; ip address add {address} dev {interface}" for address in addresses)
        )
        until(lambda: "state UP" in self.run(f"ip link show {interface}"))
        self.address = self.address or next((address.partition("/")[0] for address in addresses), None)

    def move_thread_here(self):
        with open(f"/proc/{self.holder.pid}/ns/net") as namespace:
            enter(namespace)

    def socket(self, family=socket.AF_INET, kind=socket.SOCK_STREAM):
        """A socket of this host. A thread enters the namespace to make it, and ends there."""
        with concurrent.futures.ThreadPoolExecutor(1, initializer=self.move_thread_here) as thread:
            return thread.submit(socket.socket, family, kind).result()


class Network(Sandbox):
    """Hosts around a switch. The switch is a host too, so it can have addresses and rules, and be a gateway."""

    def __init__(self, directory):
        super().__init__(directory)
        self.hosts, self.switch, self.home = [], None, open("/proc/thread-self/ns/net")

    def __exit__(self, *_):
        with self.home:
            enter(self.home)
        super().__exit__()

    def host(self, *addresses, bridge="br0"):
        """A new host, h1, h2 and so on, whose eth0 has these addresses."""
        self.switch = self.switch or Host(self, "switch")
        self.hosts.append(Host(self, f"h{len(self.hosts) + 1}"))
        self.hosts[-1].plug(*addresses, bridge=bridge)
        return self.hosts[-1]

    def join(self, *addresses, bridge="br0"):
        """A new host on which this thread runs from now on, so that any library reaches the other hosts."""
        host = self.host(*addresses, bridge=bridge)
        host.move_thread_here()
        return host

    def cluster(self, size, *options, disks=False, **settings):
        """Nodes on 10.0.0.1 and up, once they are one cluster. The first three are the seeds."""
        hosts = {host.name: host for host in (self.host(f"10.0.0.{number}/24") for number in range(1, size + 1))}
        seeds = ",".join(host.address for host in list(hosts.values())[:3])

        def launch(_, name, /, *more, **changes):
            data = {"DATA_DIR": self.directory / name} if disks else {}
            return hosts[name].start("--join", seeds, *options, *more, **data | settings | changes)

        return Cluster(launch, hosts).await_whole()

    def partition(self, *sides):
        """Drops all packets between these lists of nodes. It replaces the rules of their hosts' firewalls."""
        for side in sides:
            others = ", ".join(node.host.address for other in sides if other is not side for node in other)
            for node in side:
                node.host.drop(f"ip saddr {{ {others} }}")

    def heal(self):
        """Empties the firewall of every host."""
        for host in self.hosts:
            host.nft()
