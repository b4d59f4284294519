"""What an operator reads in six emergencies. Each test writes a transcript, which must equal the text file of its name.

UNUM_REWRITE=1 rewrites the files. So that this works after any change of wording, the tests wait only for facts.
"""

import os
import pathlib
import re

import pytest

from unum_harness import alarms
from unum_harness.client import ACCEPT_JSON
from unum_harness.cluster import Cluster
from unum_harness.commands import require_tool, run, try_run
from unum_harness.project import ENVIRONMENT, PROGRAM
from unum_harness.tools.strace import attached, strace
from unum_harness.waiting import until

pytestmark = pytest.mark.slow

ADDRESSES = {"node1": "10.0.0.1", "node2": "10.0.0.2", "node3": "10.0.0.3"}
# Seconds to wait for a fact. On a busy machine, nodes take several times as long to declare a member dead.
PATIENCE = 90


class Transcript:
    def __init__(self, directory, file):
        self.directory, self.file, self.text = directory, file, ""

    def comment(self, text):
        self.text += f"# {text}\n\n"

    def type(self, node, line):
        """Runs a command once, on the node's host."""
        self.text += self._run(node, line)

    def status(self, node, **facts):
        """Runs `unum status` once the node `sees` the facts. It must print the same twice, because a busy member may miss one round."""

        def steady():
            first, second = (sees(node, **facts) and self._run(node, "unum status") for _ in range(2))
            return first == second and first

        self.text += until(steady, timeout=PATIENCE, description=f"{node.name} has the expected status", interval=0.5)

    def end(self, nodes):
        """Adds the healthy status, and compares the whole with the file."""
        await_healthy(nodes)
        self.status(nodes[0], alive=nodes)
        text = self.text.removesuffix("\n")
        assert text.endswith("[exit 0]\n"), text
        if os.environ.get("UNUM_REWRITE") == "1":
            self.file.write_text(text)
        assert text == self.file.read_text()

    def _run(self, node, line):
        program, *words = line.split()
        done = try_run(
            *node.host.nsenter,
            PROGRAM if program == "unum" else require_tool(program),
            *words,
            env=ENVIRONMENT,
            timeout=PATIENCE,
        )
        output = normalise(done.stdout.rstrip("\n"))
        output = re.sub(rf"{re.escape(str(self.directory))}/[\w-]+", "<directory>", output)
        if alarms.raised(node) & {"seed_incompatible", "address_unreachable"} and node.name == "node3":
            output = with_first_peer(output)
        return f"{node.name}$ {line}\n{output}\n[exit {done.returncode}]\n\n"


def normalise(text):
    """Hides what differs between runs."""
    text = re.sub(r"\b\d{13}\b", "<clock>", text)
    text = re.sub(r"\b[0-9a-f]{16}\b", "<key>", text)
    text = re.sub(r"\b\d[\d.]* (m?s|seconds?)\b", "<time>", text)
    text = re.sub(r"([\d.]+:7946), ([\d.]+:7946)", lambda addresses: ", ".join(sorted(addresses.groups())), text)
    return re.sub(r"[^.,;\n]*[Pp]ropos[^.,;\n]*", lambda clause: re.sub(r"node\d", "<voter>", clause[0]), text)


def with_first_peer(text):
    """Either peer may be the one that complains to node3, so node2 becomes node1, except in a list of both."""
    peer = r"(?:node|10\.0\.0\.)"
    return re.sub(rf"({peer}1\S* (?:and |or )?{peer}2)|({peer})2", lambda found: found[1] or f"{found[2]}1", text)


def sees(node, alive, unheard=(), **raised):
    """Whether the node lists these members so, and no others but dead ones. `raised` has the members with each alarm."""

    def expected(other):
        return "alive", other in unheard, {alarm for alarm, members in raised.items() if other in members}

    found = {
        member["name"]: (member["status"], member["convergence"] == "unheard", set(member.get("alarms", [])))
        for member in node.ask("GET /status", ACCEPT_JSON).json["members"]
        if member["status"] != "dead"
    }
    return found == {other.name: expected(other) for other in [*alive, *unheard]}


@pytest.fixture
def transcript(request, tmp_path):
    return Transcript(
        tmp_path, pathlib.Path(__file__).with_name(request.node.name.removeprefix("test_").replace("_", "-") + ".txt")
    )


def three_nodes(network, **settings):
    """Each has the value 0, and the addresses of the others, on its disk."""

    def launch(_, name):
        host = network.host(f"{ADDRESSES[name]}/24")
        host.set_names({other: [address] for other, address in ADDRESSES.items()})
        return host.start(
            "--cluster", "shop", "--size", 3, "--join", ",".join(ADDRESSES), name=name, disk=True, **settings
        )

    def remembers_the_others(node):
        file = node.directory / "data/members"
        return file.exists() and all(other.address in file.read_text() for other in nodes if other is not node)

    nodes = Cluster(launch, ADDRESSES).await_formed(PATIENCE)
    await_healthy(nodes)
    assert nodes[0].ask("POST /set/0?wait=all&timeout=30s", timeout=PATIENCE).status == 200
    until(lambda: all(map(remembers_the_others, nodes)), timeout=PATIENCE)
    return nodes


def await_healthy(nodes):
    until(
        lambda: all(node.ask("GET /status", ACCEPT_JSON).json["healthy"] for node in nodes),
        timeout=PATIENCE,
        interval=0.5,
    )


def power_off(node, noticed_by=()):
    """A host that is off does not even refuse connections."""
    node.host.drop("iifname eth0")
    node.kill()
    until(lambda: all(other.statuses()[node.name] == "dead" for other in noticed_by), timeout=PATIENCE)


def power_on(*nodes, **variables):
    for node in nodes:
        node.host.clear_firewall()
        node.start(**variables)


def test_one_host_off(network, transcript):
    one, two, three = nodes = three_nodes(network)
    transcript.comment("Three nodes hold 0. The host of node3 is off, and the value must become 1.")
    power_off(three, noticed_by=[one, two])
    transcript.status(one, alive=[one, two])
    transcript.type(one, "unum get node3")
    transcript.type(one, "unum set 1 --force --wait all --timeout 5s")
    transcript.comment("Remedy: start the host of node3.")
    power_on(three)
    transcript.end(nodes)


def test_first_host_after_a_power_cut(network, transcript):
    one, two, three = nodes = three_nodes(network)
    transcript.comment("Three nodes held 0 when the power failed. Only node2 is back, and the value must become 1.")
    nodes.kill()
    power_off(one)
    power_off(three)
    power_on(two)
    transcript.status(two, alive=[two], cut_off=[two])
    transcript.type(two, "unum get")
    transcript.type(two, "unum set 1")
    transcript.type(two, "curl -s -X POST localhost:8080/set/1")
    transcript.comment("Remedy: force the write.")
    transcript.type(two, "unum set 1 --force")
    transcript.comment("Later the other hosts start.")
    power_on(one, three)
    transcript.end(nodes)


def test_lost_quorum(network, transcript):
    one, two, three = nodes = three_nodes(network, VOTERS=",".join(ADDRESSES))
    transcript.comment("Three voters hold 0. The host of node3 fails, and then that of node2. Their disks are intact.")
    power_off(three, noticed_by=[one, two])
    power_off(two, noticed_by=[one])
    transcript.status(one, alive=[one], no_quorum=[one], cut_off=[one])
    for line in "unum get", "unum get --linearizable", "unum set 1", "unum set 1 --force":
        transcript.type(one, line)
    transcript.comment("Remedy: start the voters, and write again.")
    power_on(two, three)
    await_healthy(nodes)
    transcript.type(one, "unum set 1 --timeout 30s")
    transcript.end(nodes)


def test_wrong_key(network, transcript):
    old, current = (run([PROGRAM, "keygen"]) for _ in range(2))
    one, two, three = nodes = three_nodes(network, keys=current)
    transcript.comment("Three nodes hold 0. node3 was off while the key was changed, and starts with the old one.")
    power_off(three, noticed_by=[one, two])
    (three.directory / "keys").write_text(old)
    power_on(three)
    transcript.status(three, alive=[three], seed_incompatible=[three])
    transcript.type(three, "unum get")
    transcript.type(three, "unum set 1")
    transcript.status(one, alive=[one, two], seed_incompatible=[one, two])
    transcript.comment("Remedy: copy the key file from node1 to node3.")
    (three.directory / "keys").write_text(current)
    transcript.end(nodes)


def test_wrong_address(network, transcript):
    one, two, three = nodes = three_nodes(network)
    transcript.comment("Three nodes hold 0. node3 is at 10.0.0.3, but starts again with ADVERTISE_ADDR=10.0.0.33.")
    power_off(three, noticed_by=[one, two])
    power_on(three, ADVERTISE_ADDR="10.0.0.33")
    transcript.status(three, alive=[three], unheard=[one, two], address_unreachable=[three])
    transcript.type(three, "unum get")
    transcript.type(three, "unum set 1")
    transcript.status(one, alive=[one, two], gossip_blocked=[one, two])
    transcript.comment("Remedy: restart node3 with ADVERTISE_ADDR=10.0.0.3.")
    three.start(ADVERTISE_ADDR="10.0.0.3")
    transcript.end(nodes)


def test_failed_disk(network, transcript):
    one, _, three = nodes = three_nodes(network)
    transcript.comment("Three nodes hold 0. The disk of node3 fails during a write.")
    with attached([*strace("pwrite64", "error=EIO"), "-P", three.directory / "data/value"], [three]):
        transcript.type(three, "unum set 1")
    transcript.status(one, alive=nodes, disk_failed=[three])
    transcript.status(three, alive=nodes, disk_failed=[three])
    transcript.type(three, "unum get")
    transcript.type(three, "unum set 1")
    transcript.comment("Remedy: write to another node.")
    transcript.type(three, "unum set 1 node1")
    transcript.comment("Then repair the disk, and restart node3.")
    three.start()
    transcript.end(nodes)
