"""Follows an alarm through the places that show it: its node's gauge, log and status, and the status of another member."""

import re

from unum_harness.client import JSON
from unum_harness.waiting import PATIENCE, until


def gauges(node):
    """The value of the gauge for each kind of alarm."""
    return {name.split('"')[1]: value for name, value in node.metrics().items() if name.startswith("unum_alarm{")}


def raised(node):
    return {name for name, value in gauges(node).items() if value}


def logged(node):
    """The log's lines that raise an alarm, without their times and levels."""
    return re.findall(r"Alarm \w+: .*", node.log())


def await_raised(node, name, seen_by=None, within=PATIENCE):
    """Returns the alarm's facts. `seen_by` is another member that must hear of the alarm."""
    until(lambda: gauges(node)[name] and f"Alarm {name}: " in node.log(), within, f"{node.name} raises {name}")
    if seen_by:
        until(lambda: name in _heard(node, seen_by), what=f"{seen_by.name} hears of {name}")
    status = node.ask("GET /status", JSON).json
    assert not status["healthy"], status
    return {alarm["name"]: alarm for alarm in status["alarms"]}[name]["detail"]


def await_ended(node, name, seen_by=None):
    """Waits until the alarm has ended without a restart."""
    until(
        lambda: not gauges(node)[name] and f"Alarm {name} has ended" in node.log(), what=f"{name} ends on {node.name}"
    )
    if seen_by:
        until(lambda: name not in _heard(node, seen_by), what=f"{seen_by.name} hears that {name} has ended")


def await_healthy(node):
    """Waits until all members have told this node that they hold its value and have no alarm."""
    until(lambda: node.ask("GET /status", JSON).json["healthy"], what=f"{node.name} finds the cluster healthy")


def _heard(node, asked):
    """The node's alarms in the status of another member. Names of members may be duplicated, but addresses are not."""

    def try_ask():
        members = asked.ask("GET /status", JSON).json["members"]
        return {member["address"]: member for member in members if member["convergence"] in ("current", "behind")}.get(
            node.advertised()
        )

    return until(try_ask, what=f"{node.name} answers {asked.name}").get("alarms", [])
