"""Checks an alarm wherever it shows: in its node's gauge, log and status, and in the status of another member."""

import re

from unum_harness.client import Json
from unum_harness.node import Node
from unum_harness.waiting import DEFAULT_TIMEOUT, until


def gauges(node: Node) -> dict[str, float]:
    """The value of each alarm's gauge, by the alarm's name."""
    values = {}
    for series, value in node.metrics().items():
        match = re.match(r'unum_alarm\{\w+="(?P<alarm>\w+)"', series)
        if match:
            values[match["alarm"]] = value
    return values


def raised(node: Node) -> set[str]:
    """The names of the alarms that are raised now."""
    return {name for name, value in gauges(node).items() if value}


def logged(node: Node) -> list[str]:
    """The log lines that raise an alarm, without their times and levels."""
    return re.findall(r"Alarm \w+: .*", node.log())


def await_raised(node: Node, name: str, seen_by: Node | None = None, timeout: float = DEFAULT_TIMEOUT) -> str:
    """Waits for the alarm, and returns its detail. `seen_by` is another member whose status must show the alarm."""

    def is_raised() -> bool:
        return gauges(node)[name] != 0 and f"Alarm {name}: " in node.log()

    until(is_raised, timeout, description=f"{node.name} raises {name}")
    if seen_by:
        until(lambda: name in _alarms_of(node, seen_by), description=f"{seen_by.name} sees {name}")

    status = node.cluster_status()
    assert not status["healthy"], status
    alarms_by_name = {alarm["name"]: alarm for alarm in status["alarms"]}
    return str(alarms_by_name[name]["detail"])


def await_ended(node: Node, name: str, seen_by: Node | None = None) -> None:
    """Waits until the alarm has ended without a restart."""

    def has_ended() -> bool:
        return gauges(node)[name] == 0 and f"Alarm {name} has ended" in node.log()

    until(has_ended, description=f"{name} ends on {node.name}")
    if seen_by:
        until(lambda: name not in _alarms_of(node, seen_by), description=f"{seen_by.name} sees that {name} has ended")


def await_healthy(node: Node) -> None:
    """Waits until all members have told this node that they hold its value and have no alarm."""
    until(lambda: node.cluster_status()["healthy"], description=f"{node.name} finds the cluster healthy")


def _alarms_of(node: Node, seen_by: Node) -> list[str]:
    """The node's alarms, as the status of another member lists them."""

    def find_member() -> Json:
        members = seen_by.cluster_status()["members"]
        responsive = [member for member in members if member["convergence"] in ("current", "behind")]
        # Two members may have the same name, but never the same address.
        by_address = {member["address"]: member for member in responsive}
        return by_address.get(node.advertised_address())

    member = until(find_member, description=f"{node.name} responds to {seen_by.name}")
    return list(member.get("alarms", []))
