"""What each reader gets in each state of a node. The expected results are the table in Guarantees.md."""

import re

import pytest

from unum_harness.commands import unum
from unum_harness.project import ROOT
from unum_harness.waiting import until


def await_reason(node, reason):
    until(lambda: reason in node.ask("GET /readyz").text)
    return node


def holding_5(node):
    until(lambda: node.write(5))
    return node


def waiting_with_value(start):
    node = holding_5(start(disk=True))
    return await_reason(node.start(CLUSTER_SIZE="3"), "has met 1 of the 2")


def at_wrong_address(start, seed):
    return await_reason(start("--join", seed.address, "--advertise", "127.0.3.12:9"), "cannot reach this node")


def never_ready(start):
    """Its seed has no value to tell. The second node starts later, so once that is ready, the first one's wait has timed out too."""
    node = at_wrong_address(start, start("--size", "5"))
    until(start("--join", "127.0.0.1:9").is_ready)
    return node


def with_failed_disk(start):
    node = holding_5(start(disk=True))
    (node.directory / "data/value").unlink()
    node.write(6)
    return await_reason(node, "its disk failed")


def draining(start):
    node = holding_5(start("--drain", "120"))
    node.process.terminate()
    return await_reason(node, "leaving")


STATES = {
    "is ready": lambda start: holding_5(start()),
    "is cut off": lambda start: holding_5(start("--size", "3", "--alone")),
    "drains before it stops": draining,
    "has a failed disk": with_failed_disk,
    "waits, with a value on disk": waiting_with_value,
    "waits, without a value": lambda start: await_reason(start("--size", "3"), "has met 1 of the 2"),
    "has a wrong address, but got the value": lambda start: at_wrong_address(start, holding_5(start())),
    "has a wrong address, and never got the value": never_ready,
}


def read_with_get(node):
    response = node.ask("GET /get")
    return response.text if response.status == 200 else str(response.status)


def read_with_check(node):
    for value in "5", "42":
        if (status := node.ask(f"GET /check/{value}?else=403").status) == 200:
            return value
    return str(status)


def read_flag(node):
    response = node.ask("POST /ofrep/v1/evaluate/flags/value")
    return str(response.json.get("value", response.status))


def read_stream(node):
    """A stream begins with the value, if there is one, and the members follow it."""
    first = next(node.watch("?members"))
    return first["id"].partition(".")[2] if first["event"] == "value" else "nothing"


def read_metric(node):
    value = node.metrics().get("unum_value")
    return "nothing" if value is None else f"{value:.0f}"


def read_with_command(node):
    done = unum(f"get {node.url}")
    if done.returncode != 0:
        return "fails"
    return done.stdout.strip() + (", and warns" if done.stderr else "")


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


def documented_results():
    """The table's cells, by state and reader. A column's heading may name several readers."""
    table = re.search(r"^\| the node \|.*?\n\n", (ROOT / "deploy/docs/Guarantees.md").read_text(), re.M | re.S)[0]
    headings, _, *rows = (line.strip("| ").split(" | ") for line in table.replace("`", "").strip().splitlines())
    return {
        state: {
            reader: cell for heading, cell in zip(headings[1:], cells, strict=True) for reader in heading.split(", ")
        }
        for state, *cells in rows
    }


def test_the_table_has_the_states_that_are_tested():
    assert documented_results().keys() == STATES.keys()


@pytest.mark.parametrize("state", STATES)
def test_each_reader_gets_what_the_table_says(start, state):
    node = STATES[state](start)
    results = {name: read(node) for name, read in READERS.items()}
    assert results == documented_results()[state]
