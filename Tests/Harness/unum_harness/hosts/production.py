"""The cluster of Production.md in network namespaces: three named machines with keys, tokens, TLS, disks and watches.

The node and the watch get the variables and options of the shipped units. Rejected: the units themselves, as in
`systemd.py`, because two cores must bear ten such clusters at once.
"""

import dataclasses
import itertools
import re
import subprocess
import tempfile
import time
from collections.abc import Iterable, Sequence
from pathlib import Path
from typing import Protocol

from unum_harness.certificates import AUTHORITY, Certificate
from unum_harness.commands import Argument, ExitStatus, run, try_run, unum, unum_command, write_secret
from unum_harness.hosts.namespaces import NameRecords, Network
from unum_harness.node import Node
from unum_harness.processes import Process, Variables
from unum_harness.project import ENVIRONMENT, ROOT
from unum_harness.waiting import DEFAULT_TIMEOUT, until

NAMES = ("node1", "node2", "node3")
PROXY_NAME = "proxy"
WATCH = "watch --cluster shop --name maintenance"
# In seconds. An operator's command is ended after this time, so that one that hangs delays its test only briefly.
COMMAND_TIMEOUT = 20
# In seconds. Each try of a command starts a process and makes TLS handshakes, so tries are further apart than usual.
COMMAND_INTERVAL = 1


def documented_variables() -> dict[str, Argument]:
    """The variables that the guide puts into each host's /etc/default/unum."""
    guide = (ROOT / "deploy/docs/Production.md").read_text()
    [line] = [line for line in guide.splitlines() if line.endswith("> setup/variables")]
    return dict(re.findall(r"(\w+)=(\S+)", line))


@dataclasses.dataclass(frozen=True)
class Secrets:
    """The contents of a machine's /etc/unum."""

    keys: str
    tokens: str
    certificate: Certificate

    @staticmethod
    def generate() -> "Secrets":
        with tempfile.TemporaryDirectory() as directory:
            run(unum_command(["keygen", directory]))
            keys = Path(directory, "keys").read_text()
            tokens = Path(directory, "tokens").read_text()
        return Secrets(keys, tokens, Certificate(*NAMES, issuer=AUTHORITY, days=(-1, 365)))

    @property
    def admin_token(self) -> str:
        [token] = re.findall(r"(?m)^admin +(\S+)", self.tokens)
        return str(token)

    def install(self, directory: Path) -> None:
        write_secret(directory / "keys", self.keys)
        write_secret(directory / "tokens", self.tokens)
        write_secret(directory / "tls.key", self.certificate.key_text())
        (directory / "tls.crt").write_text(self.certificate.chain)
        (directory / "ca.crt").write_text(AUTHORITY.chain)


@dataclasses.dataclass(frozen=True)
class Command:
    """A command that the operator has run. As text, it is what the operator's terminal has shown."""

    line: str
    status: int
    stdout: str
    stderr: str
    seconds: float

    @property
    def has_succeeded(self) -> bool:
        return self.status == ExitStatus.SUCCESS

    def __str__(self) -> str:
        return f"$ unum {self.line}\n{self.stderr}{self.stdout}(status {self.status} after {self.seconds:.1f} s)"


@dataclasses.dataclass(frozen=True)
class MemberList:
    """One node's active members. The dead are only counted, because nodes forget them in time."""

    addresses: list[tuple[str, str]]  # Each member's name and address, sorted.
    keys: set[str | None]
    deaths: float


class Server(Protocol):
    """What a command can ask: a machine, or a proxy."""

    url: str


class Machine:
    """A host with a node, a small disk of its own, and a watch that keeps the value in a file. It begins turned off."""

    def __init__(self, network: Network, name: str, address: str, variables: Variables, secrets: Secrets) -> None:
        self.name = name
        self.address = address
        self.url = f"https://{name}:8443"
        self.host = network.host(f"{address}/24")
        self.node = Node(self.host, name=name, port=8080)
        self.disk = self.node.directory / "disk"
        self._secrets = secrets
        self._secrets_directory = self.node.directory / "secrets"
        self._variables = {**variables, "SECRETS_DIR": self._secrets_directory}
        self._watched_file = self.node.directory / "watched"
        self._watch_log = self.node.directory / "watch.log"
        self.host.run(f"mkdir {self._secrets_directory} {self.disk}; mount -t tmpfs -o size=4m tmpfs {self.disk}")

    # Power

    def boot(self) -> None:
        self.start_node()
        self.start_watch()

    def shut_down(self) -> None:
        self.stop_watch()
        self.node.stop()

    def lose_power(self) -> None:
        # Disconnect first, or the kernel would tell the other hosts that the node's ports have closed.
        self.disconnect()
        self.watch.kill()
        self.node.kill()

    # Network

    def connect(self) -> None:
        self.host.run(f"ip link set eth0 up; ip address add {self.address}/24 dev eth0")

    def disconnect(self) -> None:
        self.host.run("ip link set eth0 down; ip address flush dev eth0")

    def move_to(self, address: str) -> None:
        self.disconnect()
        self.address = address
        self.connect()

    # The node

    def start_node(self, secrets: Secrets | None = None, **changes: Argument) -> None:
        """Starts the node with the cluster's secrets and variables, except for those that are given."""
        (secrets or self._secrets).install(self._secrets_directory)
        self.start_node_with_only(**(self._variables | changes))

    def start_node_with_only(self, **variables: Argument) -> None:
        # The watch finds its node and its token through this file.
        assignments = "".join(f"{name}={value}\n" for name, value in variables.items())
        self.host.run("cat > /etc/default/unum", input=assignments)
        unit_variables: Variables = {"NODE_NAME": self.name, "DATA_DIR": self.disk / "unum", "REPORT_INTERVAL": 0}
        self.node.variables = {**unit_variables, **variables}
        self.node.start(keep_log=True)

    def restart_node(self, secrets: Secrets | None = None, **changes: Argument) -> None:
        self.node.stop()
        self.start_node(secrets, **changes)

    # The watch

    def start_watch(self) -> None:
        self.watch = self.host.spawn(unum_command(f"{WATCH} --file {self._watched_file}"), log=self._watch_log)

    def restart_watch_with_addresses(self, urls: Iterable[str]) -> None:
        self.stop_watch()
        secrets = ["env", f"UNUM_SECRETS_DIR={self._secrets_directory}"]
        watch = unum_command(f"{WATCH} --file {self._watched_file} {' '.join(urls)}")
        self.watch = self.host.spawn([*secrets, *watch], log=self._watch_log)

    def restart_watch_for_ever(self, script: str) -> None:
        """Replaces the watch with one that runs this script. As under the unit, it restarts 2 s after each end."""
        self.stop_watch()
        loop = ["sh", "-c", 'while :; do "$@"; sleep 2; done', "loop"]
        watch = unum_command(f"{WATCH} --exec sh -c")
        self.watch = self.host.spawn([*loop, *watch, script], log=self._watch_log)

    def pipe_watch_into_reader(self) -> Process:
        """Replaces the watch with `unum watch | while read`. Returns the loop's process, once it has read a value."""
        self.stop_watch()
        self._watched_file.unlink()
        self.watch = self.host.spawn(unum_command(WATCH), log=self._watch_log, stdout=subprocess.PIPE)
        loop = f"while read -r value; do echo $value > {self._watched_file}; done"
        assert self.watch.stdout
        with self.watch.stdout as pipe:
            reader = self.host.spawn(["sh", "-c", loop], stdin=pipe)
        until(self.watched_value, description="the reader gets a value")
        return reader

    def stop_watch(self) -> None:
        self.watch.terminate()
        self.watch.wait(DEFAULT_TIMEOUT)

    def watched_value(self) -> str | None:
        """The value that an application on this machine sees."""
        if not self._watched_file.exists():
            return None
        return self._watched_file.read_text().strip()


class Production:
    """The running machines, and an operator on a fourth host, who has only the admin token and the CA's certificate."""

    def __init__(self, network: Network, has_voters: bool, **extra_variables: Argument) -> None:
        self.network = network
        self.secrets = Secrets.generate()
        self.authorization = f"Authorization: Bearer {self.secrets.admin_token}"
        self._variables = documented_variables() | extra_variables
        if has_voters:
            self._variables["VOTERS"] = ",".join(NAMES)
        self._values = itertools.count(1)
        self.machines = [self._new_machine(name) for name in NAMES]
        self.retired: list[Machine] = []

        self.operator = network.host("10.0.0.100/24")
        self._operator_secrets = network.directory / "operator"
        self._operator_secrets.mkdir()
        write_secret(self._operator_secrets / "tokens", f"admin {self.secrets.admin_token} admin\n")
        (self._operator_secrets / "ca.crt").write_text(AUTHORITY.chain)

        self.publish_names()
        for machine in self.machines:
            machine.boot()

    def _new_machine(self, name: str) -> Machine:
        address = f"10.0.0.{len(self.network.hosts) + 1}"
        return Machine(self.network, name, address, self._variables, self.secrets)

    def publish_names(self, others: NameRecords | None = None) -> None:
        """Makes each machine's name resolve to its current address, on all hosts. `others` adds more names."""
        records: NameRecords = {machine.name: [machine.address] for machine in self.machines}
        for host in self.network.hosts:
            host.set_names({**records, **(others or {})})

    def replace(self, old: Machine) -> None:
        """Follows the runbook "Add or replace a host": the same name, a new address and an empty disk."""
        old.lose_power()
        self.retired.append(old)
        new = self._new_machine(old.name)
        self.machines[self.machines.index(old)] = new
        self.publish_names()
        new.boot()

    def member_list(self, machine: Machine) -> MemberList:
        members = machine.node.members(self.authorization)
        active = [member for member in members if member["status"] in ("alive", "suspect")]
        metrics = machine.node.metrics(self.authorization)
        death_counts = [count for series, count in metrics.items() if series.startswith("unum_deaths_total")]
        assert death_counts, "the metric of deaths is missing"
        return MemberList(
            addresses=sorted((member["name"], member["address"]) for member in active),
            keys={member.get("key") for member in active},
            deaths=sum(death_counts),
        )

    # What the operator types

    def unum(self, arguments: str, servers: Iterable[Server]) -> Command:
        """Runs a command with the addresses of these servers. Prints it too, to be shown if the test fails."""
        urls = " ".join(server.url for server in servers)
        line = f"{arguments} --cluster shop {urls}"
        wrapper: list[Argument] = [*self.operator.nsenter, "timeout", COMMAND_TIMEOUT]
        began = time.monotonic()
        result = unum(line, wrapper=wrapper, UNUM_SECRETS_DIR=self._operator_secrets)
        command = Command(line, result.returncode, result.stdout, result.stderr, time.monotonic() - began)
        print(f"{time.strftime('%T', time.gmtime())} {command}")
        return command

    def spawn(self, command: Sequence[Argument], name: str) -> Process:
        """Starts a command in the background, with the operator's secrets. Its log gets this name."""
        variables = {"UNUM_SECRETS_DIR": self._operator_secrets}
        return self.operator.spawn(command, variables, log=self.network.directory / f"{name}.log")

    def await_success(self, arguments: str, servers: Iterable[Server], timeout: float = DEFAULT_TIMEOUT) -> None:
        """Repeats a command until it succeeds."""
        deadline = time.monotonic() + timeout
        while not (command := self.unum(arguments, servers)).has_succeeded:
            assert time.monotonic() < deadline, f"this still fails after {timeout} s:\n{command}"
            time.sleep(COMMAND_INTERVAL)

    def new_value(self) -> str:
        """A value that the cluster has never had."""
        return str(next(self._values))

    def curl(self, machine: Machine) -> str:
        """What curl prints when the operator reads the machine's value, including curl's own errors."""
        trust = ["--cacert", str(self._operator_secrets / "ca.crt"), "--header", self.authorization]
        curl = ["curl", "--silent", "--show-error", "--fail", "--max-time", "2", *trust, f"{machine.url}/get"]
        return try_run(*self.operator.nsenter, *curl, env=ENVIRONMENT).stdout
