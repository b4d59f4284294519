"""Real nodes on a private network, for what only a kernel can show: routes, firewalls, addresses that come and go.

    UNUM_BIN=.build/debug/unum .build-system/bin/pytest Tests/System

    def test_two_nodes_meet(network):
        one = network.host("10.0.0.1/24").start()
        network.host("10.0.0.2/24").start("--join", "10.0.0.1")
        until(lambda: one.alive() == {"10.0.0.1:7946", "10.0.0.2:7946"})

The fixtures `start` and `node` need no root: their nodes run on loopback (`loopback.py`).

Hosts come from `Tests/Harness/unum_harness/hosts/namespaces.py`. The kernel ends every process when pytest ends, and the namespaces go with them.
"""

import collections
import concurrent.futures
import ctypes
import http.client
import json
import os
import signal
import socket
import subprocess
import sys

import pytest

from unum_harness.hosts import namespaces
from unum_harness.hosts.loopback import ENVIRONMENT, IMAGE_FILES, PROGRAM, ROOT, Nodes, parse_metrics, run, tool, until

# `.ci/run install` puts programs such as nginx and kubectl beside this Python.
os.environ["PATH"] = os.pathsep.join([os.path.dirname(sys.executable), os.environ["PATH"], ENVIRONMENT["PATH"]])

# `nohup` and a script's `&` make pytest ignore these signals, and the programs that it starts would ignore them too. A handler
# that does nothing is the same for pytest, but is not inherited.
for number in signal.SIGHUP, signal.SIGINT, signal.SIGQUIT:
    if signal.getsignal(number) == signal.SIG_IGN:
        signal.signal(number, lambda *_: None)

# These tests need a cluster or long builds of their own, so they run only if their file is named.
collect_ignore = ["release/test_arm64.py", "release/test_dependent.py", "deployment/test_kubernetes.py"]

LIBC = ctypes.CDLL(None, use_errno=True)

Answer = collections.namedtuple("Answer", "status text")


def enter(namespace):
    """Moves this thread into a network namespace, which is an open file. New threads and processes follow it."""
    assert LIBC.setns(namespace.fileno(), 0) == 0, os.strerror(ctypes.get_errno())


class Host(namespaces.Host):
    """A machine with loopback, its own /etc/hosts, an empty /etc/default, and no name server."""

    def __init__(self, network, name):
        super().__init__(own_mounts=True, environment=ENVIRONMENT)
        self.network, self.name = network, name
        network.processes.append(self.holder)
        self.hosts, self.resolver = network.directory / f"{name}.hosts", network.directory / f"{name}.resolv"
        self.names({})
        self.resolver.write_text("nameserver 127.0.0.1\n")
        self.run(f"mount --bind {self.hosts} /etc/hosts; mount --bind {self.resolver} /etc/resolv.conf")
        self.run("mount -t tmpfs -o mode=755 tmpfs /etc/default")
        # Addresses are usable at once, unless a test asks for the check for duplicates.
        self.run("echo 0 > /proc/sys/net/ipv6/conf/default/accept_dad")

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
        (file := self.network.directory / f"{self.name}.zone").touch()
        server = self.network.spawn([*self.enter, tool("dnsmasq"), "--no-daemon", "--conf-file=/dev/null", "--no-resolv", "--no-hosts",
                                     "--local=/#/", f"--addn-hosts={file}"], stderr=subprocess.DEVNULL)
        until(lambda: ":53 " in self.run("ss -uln"))

        def replace(addresses):
            file.write_text("".join(f"{address} {name}\n" for name, some in addresses.items() for address in some))
            server.send_signal(signal.SIGHUP)

        replace(addresses)
        return replace

    def plug(self, *addresses, interface="eth0", bridge="br0"):
        """Adds an interface with these addresses, such as `10.0.0.1/24`, and a cable to a bridge of the switch."""
        self.network.switch.run(f"ip link show {bridge} || ip link add {bridge} up type bridge mcast_snooping 0")
        self.connect(interface, addresses, bridge, f"{self.name}-{interface}", self.network.switch)
        until(lambda: "state UP" in self.run(f"ip link show {interface}"))

    def start(self, *options, wait=True, port=8080, program=(PROGRAM,), **variables):
        """Starts a node, and waits until it answers on 127.0.0.1 at `port`. It is named after the host, unless options differ."""
        return Node(self, options, port, variables).start(program, wait)

    def socket(self, family=socket.AF_INET, kind=socket.SOCK_STREAM):
        """A socket of this host. A thread enters the namespace to make it, and ends there."""

        def make():
            with open(f"/proc/{self.holder.pid}/ns/net") as namespace:
                enter(namespace)
            return socket.socket(family, kind)

        with concurrent.futures.ThreadPoolExecutor(1) as thread:
            return thread.submit(make).result()


class Node:
    """A process of the program. Its log is shown if the test fails."""

    def __init__(self, host, options, port, variables):
        self.host, self.options, self.port, self.variables = host, options, port, variables
        self.file = host.network.directory / f"{host.name}-{len(host.network.nodes)}.log"
        self.process = None
        host.network.nodes.append(self)

    def start(self, program=(PROGRAM,), wait=True, **changes):
        """Starts a new process with a new log, in place of one that may still run. `changes` are variables for this one only."""
        if self.process:
            self.kill()
        command = [*self.host.enter, *program, *map(str, self.options)]
        with self.file.open("w") as log:
            self.process = self.host.network.spawn(
                command, {"NODE_NAME": self.host.name, **self.variables, **changes}, stdout=log, stderr=log)
        if wait:
            until(lambda: self.process.poll() is not None or self.ask("/livez").status == 200)
            assert self.process.poll() is None, self.log()
        return self

    def ask(self, path, method="GET", headers=None, within=10):
        """Asks over the host's loopback. The status is 0 if there is no answer."""
        connection = http.client.HTTPConnection("127.0.0.1", self.port)
        with self.host.socket() as connection.sock:
            try:
                connection.sock.settimeout(within)
                connection.sock.connect(("127.0.0.1", self.port))
                connection.request(method, path, headers=headers or {})
                answer = connection.getresponse()
                return Answer(answer.status, answer.read().decode().strip())
            except (OSError, http.client.HTTPException) as error:
                return Answer(0, str(error))

    def value(self):
        return self.ask("/get").text

    def stamp(self, path="/get", method="GET"):
        """The generation and the value in an answer; None if the node refuses or does not answer."""
        status, text = self.ask(f"{path}?format=json", method)
        return (json.loads(text)["generation"], json.loads(text)["value"]) if status == 200 else None

    def write(self, value):
        return self.stamp(f"/set/{value}", "POST")

    def members(self):
        return json.loads(self.ask("/members?format=json").text)["members"]

    def metrics(self):
        return parse_metrics(self.ask("/metrics").text)

    def is_ready(self):
        return self.ask("/readyz").status == 200

    def alive(self):
        """The addresses of the members that it lists as alive, with its own."""
        return {row.split()[1] for row in self.ask("/members").text.splitlines() if " alive " in row}

    def address(self):
        """The address that it advertises; None while it does not answer."""
        return next((row.split()[1] for row in self.ask("/members").text.splitlines() if "this node" in row), None)

    def log(self):
        return self.file.read_text()

    def stop(self):
        """Lets it leave, and returns its status."""
        self.process.terminate()
        return self.process.wait(20)

    def kill(self):
        self.process.kill()
        self.process.wait()


class Network:
    """Hosts around a switch. The switch is a host too, so it can have addresses and rules, and be a gateway."""

    def __init__(self, directory):
        self.directory = directory
        self.processes, self.hosts, self.nodes = [], [], []
        self.switch = None

    def host(self, *addresses, bridge="br0"):
        """A new host, h1, h2 and so on, whose eth0 has these addresses."""
        self.switch = self.switch or Host(self, "switch")
        self.hosts.append(Host(self, f"h{len(self.hosts) + 1}"))
        self.hosts[-1].plug(*addresses, bridge=bridge)
        return self.hosts[-1]

    def join(self, *addresses):
        """A new host on which the test itself runs from now on, so that any library reaches the other hosts."""
        host = self.host(*addresses)
        with open(f"/proc/{host.holder.pid}/ns/net") as namespace:
            enter(namespace)
        return host

    def cluster(self, size, *options, disks=False):
        """Nodes on 10.0.0.1 and up, once they are one cluster. The first three are the seeds."""
        addresses = [f"10.0.0.{number}" for number in range(1, size + 1)]
        hosts = [self.host(f"{address}/24") for address in addresses]
        nodes = [
            host.start("--join", ",".join(addresses[:3]), *options, DATA_DIR=str(self.directory / host.name) * disks)
            for host in hosts]
        until(lambda: is_whole(nodes))
        return nodes

    def spawn(self, command, variables=None, **streams):
        """Starts a process that ends with the test, or with the thread that starts it."""
        self.processes.append(subprocess.Popen(
            ["setpriv", "--pdeathsig", "KILL", *command], env=ENVIRONMENT | (variables or {}), stdin=subprocess.DEVNULL, **streams))
        return self.processes[-1]


def is_whole(nodes):
    """Whether each node is ready, and lists as many members as alive as there are nodes."""
    return all(node.is_ready() and len(node.alive()) == len(nodes) for node in nodes)


@pytest.hookimpl(tryfirst=True)
def pytest_collection_modifyitems(items):
    """Marks tests by their fixtures. One worker runs all that share the engine's ports, and one all that share the debug build."""
    for fixture, group, markers in (
        ("image", "engine", ["containers", "slow", "release"]),
        ("program_image", "engine", ["containers", "slow"]),
        ("patched", "build", ["builds", "nightly"]),
    ):
        for item in (item for item in items if fixture in item.fixturenames):
            for marker in *markers, pytest.mark.xdist_group(group):
                item.add_marker(marker)


@pytest.fixture
def patched(tmp_path):
    """Builds the program with a changed core, and returns its path."""
    tool("swift")

    def build(change):
        run([ROOT / "Tests/Mutation/patched", change, tmp_path / "changed"], within=None)
        return tmp_path / "changed"

    return build


@pytest.fixture(scope="session")
def image():
    """Builds the Dockerfile's image, and returns its name."""
    base = (ROOT / "Dockerfile").read_text().partition("\nFROM ")[2].split()[0]
    if subprocess.run([tool("docker"), "image", "inspect", base], capture_output=True).returncode != 0:
        pytest.skip(f"there is no container engine that has {base}; `.ci/engine image` brings one")
    run("docker build --tag unum .", within=None)
    return "unum"


@pytest.fixture
def program_image(request, tmp_path):
    """The name of an image with the program under test. For a program that the Dockerfile has not built, this compiles nothing."""
    if IMAGE_FILES.exists():
        return request.getfixturevalue("image")
    if subprocess.run([tool("docker"), "version"], capture_output=True).returncode != 0:
        pytest.skip("there is no container engine; .ci/engine brings one")
    (files := tmp_path / "image").mkdir()
    run(f"""install -D {PROGRAM} usr/bin/unum; install -d -o 10001 data
        ldd {PROGRAM} | grep -o '/[^ ]*' | xargs cp --dereference --parents --target-directory .
        tar -c . | docker import --change 'USER 10001' --change 'ENTRYPOINT ["unum"]' - unum:debug; rm -r ./*""", cwd=files)
    return "unum:debug"


@pytest.fixture
def network(tmp_path):
    if os.geteuid() != 0:
        pytest.skip("network namespaces and firewall rules need root")
    assert os.access(PROGRAM, os.X_OK), f"there is no program at {PROGRAM}: build it, or name one with UNUM_BIN"
    made = Network(tmp_path)
    with open("/proc/thread-self/ns/net") as home:
        yield made
        enter(home)
    for process in made.processes:
        process.kill()
        process.wait()
    for node in made.nodes:
        print(f"--- {node.file.name}\n{node.log()[-8000:]}")


@pytest.fixture
def start(tmp_path):
    """Starts nodes on loopback that end with the test."""
    with Nodes(tmp_path) as nodes:
        yield nodes.start


@pytest.fixture
def spawn(tmp_path):
    """Starts the program with any arguments, until the test ends. `output()` of the process has both streams, unless redirected."""
    network = Network(tmp_path)

    def start(line, before=(), **variables):
        file = tmp_path / f"output{len(network.processes)}"
        with file.open("w") as output:
            process = network.spawn([*before, PROGRAM, *line.split()], variables, stdout=output, stderr=output)
        process.output = file.read_text
        return process

    yield start
    for process in network.processes:
        process.kill()
        process.wait()
        print(process.output()[-4000:])


@pytest.fixture(scope="session")
def start_shared(tmp_path_factory):
    """Starts nodes that tests share, because a new node holds back its first write for 1.5 s."""
    with Nodes(tmp_path_factory.mktemp("shared")) as nodes:
        yield nodes.start


@pytest.fixture(scope="session")
def node(start_shared):
    """A node that is open to all. It holds whatever the test before wrote."""
    return start_shared("--allowed-host", "unum.example", name="Node1").writable()
