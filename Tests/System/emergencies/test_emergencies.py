"""What an operator sees in six emergencies. Each test records a transcript, and compares it with a text file.

UNUM_REWRITE=1 rewrites the files. The tests never wait for a message's wording, so rewriting works after any change.
"""

import dataclasses
import os
import re
from pathlib import Path

import pytest

from unum_harness.cluster import Cluster
from unum_harness.commands import require_tool, run, try_run
from unum_harness.project import ENVIRONMENT, PROGRAM
from unum_harness.tools.strace import attached, strace
from unum_harness.waiting import until

pytestmark = pytest.mark.slow

ADDRESSES = {"node1": "10.0.0.1", "node2": "10.0.0.2", "node3": "10.0.0.3"}
ALL_NAMES = "node1,node2,node3"
# In seconds. On a busy machine, nodes take several times as long to declare a member dead.
TIMEOUT = 90
# The parts of an output that differ from run to run.
PATTERNS_BY_PLACEHOLDER = {
    "<clock>": r"\b\d{4}-\d\d-\d\dT[\d:.]+Z",
    "<key>": r"\b[0-9a-f]{16}\b",
    "<time>": r"\b\d[\d.]* (m?s|seconds?)\b",
}


@dataclasses.dataclass
class MemberView:
    """What a node's /status says about a member. An unheard member has not responded to the node's status query."""

    status: str
    is_unheard: bool
    alarms: set[str]


def member_views(node):
    """The node's view of each member that is not dead, by the member's name."""
    views = {}
    for member in node.cluster_status()["members"]:
        if member["status"] != "dead":
            is_unheard = member["convergence"] == "unheard"
            views[member["name"]] = MemberView(member["status"], is_unheard, alarms=set(member.get("alarms", [])))
    return views


class Transcript:
    """The commands of one test with their output, which must equal the text in `file`."""

    def __init__(self, file, temporary_directory):
        self._file = file
        self._temporary_directory = temporary_directory
        self._entries = []

    def comment(self, text):
        self._entries.append(f"# {text}\n")

    def record(self, node, command):
        """Runs a command once on the node's host, and records it."""
        entry = self._run(node, command)
        self._entries.append(entry)

    def record_status(self, node, alive, **members_by_alarm):
        """Records `unum status` once the node sees these members with these alarms, and all other members as dead.

        Each extra keyword is an alarm: `cut_off=[node2]` expects the alarm "cut_off" on node2.
        """
        expected_views = {}
        for member in alive:
            raised = {alarm for alarm, members in members_by_alarm.items() if member in members}
            expected_views[member.name] = MemberView("alive", is_unheard=False, alarms=raised)

        def try_status():
            if member_views(node) != expected_views:
                return None
            return self._run(node, "unum status")

        def stable_status():
            # Require the same output twice, because a busy member may miss one status query.
            first = try_status()
            second = try_status()
            return first if first == second else None

        # A node that has just started shows no value while it asks the others.
        until(node.try_stamp, TIMEOUT, description=f"{node.name} has a value")
        entry = until(stable_status, TIMEOUT, description=f"{node.name} has the expected status", interval=0.5)
        self._entries.append(entry)

    def record_recovery(self, cluster):
        """Waits until the cluster is healthy, and records its status."""
        await_healthy(cluster)
        self.record_status(cluster["node1"], alive=cluster)
        assert self._entries[-1].endswith("[exit 0]\n")

    def assert_matches_file(self):
        text = "\n".join(self._entries)
        if os.environ.get("UNUM_REWRITE") == "1":
            self._file.write_text(text)
        assert text == self._file.read_text()

    def _run(self, node, command):
        """Runs a command, and returns its entry for the transcript."""
        name, *arguments = command.split()
        program = PROGRAM if name == "unum" else require_tool(name)
        result = try_run(*node.host.nsenter, program, *arguments, env=ENVIRONMENT, timeout=TIMEOUT)
        output = self._normalize(result.stdout.rstrip("\n"))
        return f"{node.name}$ {command}\n{output}\n[exit {result.returncode}]\n"

    def _normalize(self, output):
        """Hides what differs from run to run."""
        for placeholder, pattern in PATTERNS_BY_PLACEHOLDER.items():
            output = re.sub(pattern, placeholder, output)
        output = sort_unreached_pair(output)
        output = hide_proposer(output)
        node_directory = re.escape(str(self._temporary_directory)) + r"/[\w-]+"
        return re.sub(node_directory, "<directory>", output)


def sort_unreached_pair(text):
    """Sorts two missing nodes. A node names the latest loss first, and a power cut has no fixed order."""

    def sort_pair(match):
        return ", ".join(sorted(match.groups()))

    return re.sub(r"(?<=cannot reach )(node\d), (node\d)", sort_pair, text)


def hide_proposer(text):
    """Hides the node names in each clause about proposing, because any voter may be the proposer."""

    def hide_names(clause):
        return re.sub(r"node\d", "<voter>", clause.group())

    rest_of_clause = r"[^.,;\n]*"
    return re.sub(f"{rest_of_clause}[Pp]ropos{rest_of_clause}", hide_names, text)


@pytest.fixture
def transcript(request, tmp_path):
    """The transcript of this test. For `test_wrong_key`, its file is wrong-key.txt."""
    name = request.node.name.removeprefix("test_").replace("_", "-")
    return Transcript(Path(__file__).with_name(f"{name}.txt"), tmp_path)


def start_cluster(network, **settings):
    """Starts three nodes, and waits until each has the value 0 and its peers' names on its disk."""
    records = {name: [address] for name, address in ADDRESSES.items()}

    def launch(_cluster, name):
        host = network.host(f"{ADDRESSES[name]}/24")
        host.set_names(records)
        return host.start("--cluster", "shop", "--size", 3, "--join", ALL_NAMES, name=name, disk=True, **settings)

    cluster = Cluster(launch, names=ADDRESSES.keys()).await_formed(TIMEOUT)
    await_healthy(cluster)
    write = cluster["node1"].ask("POST /set/0?wait=all&timeout=30s", timeout=TIMEOUT)
    assert write.status == 200
    until(lambda: all(has_stored_peers(node, cluster) for node in cluster), TIMEOUT)
    return cluster


def has_stored_peers(node, cluster):
    file = node.directory / "data/names"
    if not file.exists():
        return False
    peers = [member for member in cluster if member is not node]
    return all(peer.address in file.read_text() for peer in peers)


def await_healthy(cluster):
    until(lambda: all(node.cluster_status()["healthy"] for node in cluster), TIMEOUT, interval=0.5)


def power_off(node, noticed_by=()):
    """Kills the node, and waits until the members in `noticed_by` have declared it dead."""
    # A host that is off does not even refuse connections.
    node.host.drop("iifname eth0")
    node.kill()
    until(lambda: all(peer.statuses()[node.name] == "dead" for peer in noticed_by), TIMEOUT)


def power_on(*nodes, **variables):
    for node in nodes:
        node.host.clear_firewall()
        node.start(**variables)


def test_one_host_off(network, transcript):
    cluster = start_cluster(network)
    node1, node2, node3 = cluster

    transcript.comment("Three nodes hold 0. The host of node3 is off, and the value must become 1.")
    power_off(node3, noticed_by=[node1, node2])
    transcript.record_status(node1, alive=[node1, node2])
    transcript.record(node1, "unum get node3")
    transcript.record(node1, "unum set 1 --wait all --timeout 5s")

    transcript.comment("Remedy: start the host of node3.")
    power_on(node3)
    transcript.record_recovery(cluster)

    transcript.assert_matches_file()


def test_first_host_after_a_power_cut(network, transcript):
    cluster = start_cluster(network)
    node1, node2, node3 = cluster

    transcript.comment("Three nodes held 0 when the power failed. Only node2 is back, and the value must become 1.")
    cluster.kill()
    power_off(node1)
    power_off(node3)
    power_on(node2)
    transcript.record_status(node2, alive=[node2], cut_off=[node2])
    transcript.record(node2, "unum get")
    transcript.record(node2, "unum set 1")
    transcript.record(node2, "curl -s -X POST localhost:8080/set/1")

    transcript.comment("Remedy: force the write.")
    transcript.record(node2, "unum set 1 --force")

    transcript.comment("Later the other hosts start.")
    power_on(node1, node3)
    transcript.record_recovery(cluster)

    transcript.assert_matches_file()


def test_lost_quorum(network, transcript):
    cluster = start_cluster(network, VOTERS=ALL_NAMES)
    node1, node2, node3 = cluster

    transcript.comment("Three voters hold 0. The host of node3 fails, and then that of node2. Their disks are intact.")
    power_off(node3, noticed_by=[node1, node2])
    power_off(node2, noticed_by=[node1])
    transcript.record_status(node1, alive=[node1], no_quorum=[node1], cut_off=[node1])
    transcript.record(node1, "unum get")
    transcript.record(node1, "unum get --linearizable")
    transcript.record(node1, "unum set 1")
    transcript.record(node1, "unum set 1 --force")

    transcript.comment("Remedy: start the voters, and write again.")
    power_on(node2, node3)
    await_healthy(cluster)
    transcript.record(node1, "unum set 1 --timeout 30s")
    transcript.record_recovery(cluster)

    transcript.assert_matches_file()


def test_wrong_key(network, transcript):
    old_key = run([PROGRAM, "keygen"])
    current_key = run([PROGRAM, "keygen"])
    cluster = start_cluster(network, keys=current_key)
    node1, node2, node3 = cluster

    transcript.comment("Three nodes hold 0. node3 was off while the key was changed, and starts with the old one.")
    power_off(node3, noticed_by=[node1, node2])
    (node3.directory / "keys").write_text(old_key)
    power_on(node3)
    transcript.record_status(node3, alive=[node3], seed_incompatible=[node3])
    transcript.record(node3, "unum get")
    transcript.record(node3, "unum set 1")
    transcript.record_status(node1, alive=[node1, node2], seed_incompatible=[node1, node2])

    transcript.comment("Remedy: copy the key file from node1 to node3.")
    (node3.directory / "keys").write_text(current_key)
    transcript.record_recovery(cluster)

    transcript.assert_matches_file()


def test_wrong_address(network, transcript):
    cluster = start_cluster(network)
    node1, node2, node3 = cluster

    transcript.comment("Three nodes hold 0. node3 is at 10.0.0.3, but starts again with ADVERTISE_ADDR=10.0.0.33.")
    power_off(node3, noticed_by=[node1, node2])
    power_on(node3, ADVERTISE_ADDR="10.0.0.33")
    transcript.record_status(node3, alive=cluster, address_unreachable=[node3])
    transcript.record(node3, "unum get")
    transcript.record(node3, "unum set 1")
    transcript.record_status(node1, alive=[node1, node2])

    transcript.comment("Remedy: restart node3 with ADVERTISE_ADDR=10.0.0.3.")
    node3.start(ADVERTISE_ADDR="10.0.0.3")
    transcript.record_recovery(cluster)

    transcript.assert_matches_file()


def test_failed_disk(network, transcript):
    cluster = start_cluster(network)
    node1, _, node3 = cluster

    transcript.comment("Three nodes hold 0. The disk of node3 fails during a write.")
    failing_writes = [*strace("pwrite64", "error=EIO"), "--trace-path", node3.directory / "data/value"]
    with attached(failing_writes, [node3]):
        transcript.record(node3, "unum set 1")
    transcript.record_status(node1, alive=cluster, disk_failed=[node3])
    transcript.record_status(node3, alive=cluster, disk_failed=[node3])
    transcript.record(node3, "unum get")
    transcript.record(node3, "unum set 1")

    transcript.comment("Remedy: write to another node.")
    transcript.record(node3, "unum set 1 node1")
    transcript.record(node1, "unum set 1 --wait all --timeout 3s")

    transcript.comment("Then repair the disk, and restart node3.")
    node3.start()
    transcript.record_recovery(cluster)

    transcript.assert_matches_file()
