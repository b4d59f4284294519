"""The recipe in deploy/examples/alertmanager-switch, run by a real Alertmanager."""

import re

import httpx
import pytest
import yaml

from unum_harness.commands import require_tool
from unum_harness.documents import code_samples
from unum_harness.project import ROOT
from unum_harness.waiting import until

RECIPE = ROOT / "deploy/examples/alertmanager-switch/README.md"
# Debian's Alertmanager reads its templates from /usr/share, and `.ci/run install` only unpacks the package.
UNPACKED_SHARE = ROOT / ".build-system/debian/usr/share"
# Below the 30 s that Alertmanager waits by default before it first notifies.
NOTIFICATION_TIMEOUT = 20
LONG_AGO = "2020-01-01T00:00:00Z"


def recipes_configuration():
    (recipe,) = code_samples(RECIPE, "yaml")
    return yaml.safe_load(recipe)


def webhook_of(configuration):
    (webhook,) = configuration["receivers"][0]["webhook_configs"]
    return webhook


class Alertmanager:
    """Runs Alertmanager on the test's host, with the recipe and a default receiver that does nothing."""

    def __init__(self, host, extra_parameters=""):
        configuration = recipes_configuration()
        configuration["route"]["receiver"] = "default"
        configuration["receivers"].append({"name": "default"})
        webhook_of(configuration)["url"] += extra_parameters
        directory = host.sandbox.directory
        file = directory / "alertmanager.yaml"
        file.write_text(yaml.safe_dump(configuration))

        program = require_tool("prometheus-alertmanager")
        options = [f"--config.file={file}", f"--storage.path={directory}", "--cluster.listen-address="]
        if UNPACKED_SHARE.exists():
            host.run(f"mount --bind '{UNPACKED_SHARE}' /usr/share")
        self.process = host.spawn([program, *options, "--log.level=debug"], log=directory / "alertmanager.log")
        until(lambda: ":9093 " in host.run("ss -tln"), description="Alertmanager listens")

    def fire(self):
        self._post_alert()

    def resolve(self):
        """Ends the alert, and waits until Alertmanager acts on that."""
        self._post_alert(endsAt=LONG_AGO)
        resolved = r"flushing.*\[resolved\]"
        until(lambda: re.search(resolved, self.process.output()), description="Alertmanager logs the alert's end")

    def _post_alert(self, **times):
        # The link has a parameter of ours, which the node must not take from the webhook's body.
        alert = {"labels": {"alertname": "Errors"}, "generatorURL": "http://prometheus/graph?g0.tab=1&for=5m"}
        httpx.post("http://127.0.0.1:9093/api/v2/alerts", json=[alert | times], trust_env=False).raise_for_status()


@pytest.fixture
def host(network):
    return network.join("10.0.0.1/24")


def await_thrown_switch(node):
    """Returns the response that has the value 1."""
    until(lambda: node.value() == "1", timeout=NOTIFICATION_TIMEOUT)
    return node.ask("GET /get")


def test_an_alert_throws_the_switch_without_a_timer(host):
    node = host.start().await_writable()

    Alertmanager(host).fire()

    assert "unum-then" not in await_thrown_switch(node).headers


def test_an_alert_throws_the_switch_on_a_node_that_waits_for_a_majority(host):
    node = host.start("--initial", 0, "--size", 3)

    Alertmanager(host).fire()

    await_thrown_switch(node)


def test_an_alert_that_returns_soon_after_its_end_throws_the_switch_again(host):
    node = host.start().await_writable()
    alertmanager = Alertmanager(host)
    alertmanager.fire()
    await_thrown_switch(node)
    alertmanager.resolve()
    assert node.write(0)

    alertmanager.fire()

    await_thrown_switch(node)


def test_the_optional_timer_lifts_the_switch(host):
    (timer,) = re.findall("`(&.+?)`", RECIPE.read_text())
    node = host.start().await_writable()

    Alertmanager(host, extra_parameters=timer).fire()

    assert await_thrown_switch(node).headers["unum-then"] == "0"


def test_the_route_repeats_within_the_optional_timer_and_lets_later_routes_page():
    (route,) = recipes_configuration()["route"]["routes"]

    assert route["repeat_interval"] == "10m"
    assert route["continue"] is True


def test_the_webhook_sends_one_alert_and_no_notice_of_its_end():
    webhook = webhook_of(recipes_configuration())

    assert webhook["max_alerts"] == 1
    assert webhook["send_resolved"] is False
