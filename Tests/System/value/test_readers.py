"""What each kind of read returns in each state of a node. The expected results are the table in Readiness.md."""

import pytest

from unum_harness.commands import ExitStatus, unum
from unum_harness.project import ROOT
from unum_harness.stamp import Stamp
from unum_harness.waiting import until

INITIAL_VALUE = 42
WRITTEN_VALUE = 5


def await_unready(node, reason):
    until(lambda: reason in node.ask("GET /readyz").text)


# The table's rows. Each function starts a node, and brings it into one state.


def ready(start, *options, **settings):
    node = start(*options, **settings)
    until(lambda: node.write(WRITTEN_VALUE))
    return node


def cut_off(start):
    return ready(start, "--size", "3", "--alone")


def draining(start):
    node = ready(start, "--drain", "120")
    node.process.terminate()
    await_unready(node, "leaving")
    return node


def with_failed_disk(start):
    node = ready(start, disk=True)
    (node.directory / "data/value").unlink()
    node.write(6)  # This write fails, which makes the node notice the missing file.
    await_unready(node, "its disk failed")
    return node


def waiting_with_value(start):
    node = ready(start, disk=True)
    node.kill()
    # In a cluster of three, the node waits until it has met a majority of two.
    node.start(CLUSTER_SIZE="3")
    await_unready(node, "has met 1 of the 2")
    return node


def waiting_without_value(start):
    node = start("--size", "3")
    await_unready(node, "has met 1 of the 2")
    return node


def unreachable(start, seed):
    # Nothing listens at the advertised address.
    node = start("--join", seed.address, "--advertise", "127.0.3.12:9")
    await_unready(node, "cannot reach this node")
    return node


def unreachable_with_value(start):
    return unreachable(start, seed=ready(start, without_size=True))


def unreachable_without_value(start):
    seed_without_value = start("--size", "5")  # It never meets a majority.
    node = unreachable(start, seed_without_value)
    # A new node waits for a value only for a limited time, and that time must be over. Use a later node with a dead
    # seed as the clock: it names that seed when its own wait ends.
    later_node = start("--join", "127.0.0.1:9")
    await_unready(later_node, "does not answer")
    return node


STATES = {
    "is ready": ready,
    "is cut off": cut_off,
    "drains before it stops": draining,
    "has a failed disk": with_failed_disk,
    "waits, with a value on disk": waiting_with_value,
    "waits, without a value": waiting_without_value,
    "has a wrong address, but got the value": unreachable_with_value,
    "has a wrong address, and never got the value": unreachable_without_value,
}


# The table's columns. Each function reads from a node, and returns the result in the table's words.


def read_with_get(node):
    response = node.ask("GET /get")
    return response.text if response.status == 200 else str(response.status)


def read_with_check(node):
    # /check only says whether the node holds a given value, so try both candidates.
    for value in WRITTEN_VALUE, INITIAL_VALUE:
        response = node.ask(f"GET /check/{value}?else=403")
        if response.status == 200:
            return str(value)
    return str(response.status)


def read_flag(node):
    response = node.ask("POST /ofrep/v1/evaluate/flags/value")
    if "value" in response.json:
        return str(response.json["value"])
    return str(response.status)


def read_stream(node):
    # Ask for the members too, so that there is always an event. The value comes first, if the node has one.
    first_event = next(node.watch("?members"))
    if first_event["event"] != "value":
        return "nothing"
    stamp = Stamp.parse(first_event["id"])
    return str(stamp.value)


def read_metric(node):
    value = node.metrics().get("unum_value")
    return "nothing" if value is None else f"{value:.0f}"


def read_with_command(node):
    result = unum(f"get {node.url}")
    if result.returncode != ExitStatus.SUCCESS:
        return "fails"
    value = result.stdout.strip()
    return f"{value}, and warns" if result.stderr else value


READERS = {
    "/get": read_with_get,
    "/check": read_with_check,
    "flags": read_flag,
    "/watch": read_stream,
    "/metrics": read_metric,
    "unum get": read_with_command,
    "Unum-State": lambda node: node.ask("GET /livez").headers["unum-state"],
    "/readyz": lambda node: str(node.ask("GET /readyz").status),
}


def split_row(line):
    without_backticks = line.replace("`", "")
    return without_backticks.strip("| ").split(" | ")


def documented_results():
    """The table's cells, by state and then by reader. A column's heading may name several readers."""
    document = (ROOT / "deploy/docs/Readiness.md").read_text()
    [table] = [paragraph for paragraph in document.split("\n\n") if paragraph.startswith("| the node |")]
    header, _separator, *rows = table.splitlines()
    _, *headings = split_row(header)

    results = {}
    for row in rows:
        state, *cells = split_row(row)
        results[state] = {}
        for heading, cell in zip(headings, cells, strict=True):
            for reader in heading.split(", "):
                results[state][reader] = cell
    return results


def test_the_table_has_the_states_that_are_tested():
    assert documented_results().keys() == STATES.keys()


@pytest.mark.parametrize("state", STATES)
def test_each_reader_gets_what_the_table_says(start, state):
    start_in_state = STATES[state]
    node = start_in_state(start)

    results = {name: read(node) for name, read in READERS.items()}

    assert results == documented_results()[state]
