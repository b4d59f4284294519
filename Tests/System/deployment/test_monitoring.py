"""The alerts and the dashboard in deploy/monitoring, tested with promtool and with a real Prometheus.

An alarm is a problem that a node itself reports, such as `cut_off`. An alert is a rule of Prometheus, such as UnumDown.
"""

import contextlib
import itertools
import json
import re
import shutil
import socket
import time

import httpx
import pytest
import yaml

from unum_harness import alarms
from unum_harness.commands import ExitStatus, require_tool, run, write_secret
from unum_harness.node import copy_data_directory
from unum_harness.project import PROGRAM, ROOT
from unum_harness.tools import clock
from unum_harness.tools.strace import attached, strace
from unum_harness.waiting import repeating, until

MONITORING = ROOT / "deploy/monitoring"
ALERTS = set(re.findall(r"- alert: (\w+)", (MONITORING / "alerts.yaml").read_text()))
PANELS = json.loads((MONITORING / "dashboard.json").read_text())["panels"]
GRAPHS = list(itertools.chain.from_iterable(panel["targets"] for panel in PANELS))

# With promtool
#
# In its notation for a series, "0+10x60" starts at 0 and rises by 10 for 60 steps, and "_" is a missing sample.
# "1x60" stays at 1, and "stale" ends the series.

LAST_STEP = 60
ROLLOUT_NODE_COUNT = 20
# In each of these minutes, one node restarts.
ROLLOUT_MINUTES = range(10, 10 + ROLLOUT_NODE_COUNT)


def test_each_alert_fires_and_clears_in_its_own_tests():
    run([require_tool("promtool"), "check", "config", "prometheus.yaml"], cwd=MONITORING)
    run(["promtool", "test", "rules", "alerts_test.yaml"], cwd=MONITORING)


def test_each_alert_has_a_severity():
    (group,) = yaml.safe_load((MONITORING / "alerts.yaml").read_text())["groups"]
    with_severity = {rule["alert"] for rule in group["rules"] if "severity" in rule.get("labels", {})}
    assert with_severity == ALERTS


def test_a_nodes_metrics_follow_the_rules_of_prometheus(start):
    node = start(disk=True).await_writable()
    assert node.ask("POST /set/1?for=1h").status == 200

    metrics = node.ask("GET /metrics").text

    run([require_tool("promtool"), "check", "metrics"], input=metrics)


def sample(value, labels="{}"):
    return {"labels": labels, "value": value}


def check_queries(directory, series, expected, unit="m"):
    """Checks that each query in `expected` returns its samples at the last step.

    `series` maps the name of each input series to its values. A step lasts one `unit` of time.
    """
    test = {
        "interval": f"1{unit}",
        "input_series": [{"series": name, "values": values} for name, values in series.items()],
        "promql_expr_test": [
            {"expr": query, "eval_time": f"{LAST_STEP}{unit}", "exp_samples": samples}
            for query, samples in expected.items()
        ],
    }
    suite = {"rule_files": [str(MONITORING / "alerts.yaml")], "evaluation_interval": f"1{unit}", "tests": [test]}
    file = directory / "test.yaml"
    file.write_text(yaml.dump(suite))
    run([require_tool("promtool"), "test", "rules", file])


def alive_count(node, minute):
    """How many members a node sees. During the rollout, every third scrape finds one of them missing."""
    # Adding the node's number makes the nodes disagree in each minute.
    is_third_scrape = (minute + node) % 3 == 0
    if minute in ROLLOUT_MINUTES and is_third_scrape:
        return ROLLOUT_NODE_COUNT - 1
    return ROLLOUT_NODE_COUNT


def target_series(node, start=0, end=LAST_STEP + 1):
    """The series of a scrape target that exists from the minute `start` until just before `end`."""
    minutes = range(start, end)
    instance = f'instance="{node}-{start}"'
    metrics = {
        f'unum_members{{{instance},status="alive"}}': [alive_count(node, minute) for minute in minutes],
        f"unum_cluster_size{{{instance}}}": [ROLLOUT_NODE_COUNT] * len(minutes),
        f'unum_cluster_info{{{instance},unum_cluster="shop"}}': [1] * len(minutes),
        f'unum_node_info{{{instance},unum_cluster="shop",member="{node}",address="{start}"}}': [1] * len(minutes),
    }
    missing_samples = "_ " * start
    series = {}
    for name, values in metrics.items():
        samples = " ".join(map(str, values))
        series[name] = f"{missing_samples}{samples} stale"
    return series


def pod_series(node):
    """Unlike a host, a restarted pod is a new target. The old pod's series end two minutes late."""
    restart = ROLLOUT_MINUTES[node]
    return target_series(node, end=restart + 2) | target_series(node, start=restart)


@pytest.mark.parametrize("series_of", [target_series, pod_series], ids=["hosts", "pods"])
def test_a_long_rollout_fires_no_alert(tmp_path, series_of):
    series = {}
    for node in range(ROLLOUT_NODE_COUNT):
        series.update(series_of(node))

    # The states that any alert has had in the last hour. Alerts may be pending, but must never fire.
    alert_states = "group by (alertstate) (count_over_time(ALERTS[1h]))"
    only_pending = [sample(1, labels='{alertstate="pending"}')]
    check_queries(tmp_path, series, {alert_states: only_pending})


def scraped_twice(nodes):
    """The nodes' real series, as a job has them that finds each node through two services."""
    series = {}
    for node, service in itertools.product(nodes, ["unum", "unum-peers"]):
        for name, value in node.metrics().items():
            if name.startswith(("unum_members{", "unum_cluster_info{", "unum_node_info{")):
                target = f'instance="{node.address}",service="{service}",'
                series[name.replace("{", "{" + target)] = f"{value}x{LAST_STEP}"
    return series


def test_a_node_that_is_scraped_twice_is_no_split(start, tmp_path):
    check_queries(tmp_path, scraped_twice([start()]), {"ALERTS": []})


def test_two_nodes_of_one_name_that_do_not_see_each_other_are_a_split(start, tmp_path):
    nodes = [start(name="twin"), start(name="twin")]

    alert = sample(1, labels='{alertname="UnumMembersDiffer"}')
    check_queries(tmp_path, scraped_twice(nodes), {"group by (alertname) (ALERTS)": [alert]})


def test_the_alert_for_a_cluster_that_is_gone_ends_after_a_day(tmp_path):
    series = {
        'unum_cluster_info{unum_cluster="gone-23h"}': f"1x{LAST_STEP - 23}",
        'unum_cluster_info{unum_cluster="gone-25h"}': f"1x{LAST_STEP - 25}",
    }

    alert = 'ALERTS{alertname="UnumClusterGone",alertstate="firing",severity="critical",unum_cluster="gone-23h"}'
    check_queries(tmp_path, series, {"ALERTS": [sample(1, labels=alert)]}, unit="h")


def query_of(graph, cluster):
    return graph["expr"].replace("$cluster", cluster)


def test_every_graph_shows_only_the_selected_cluster(start, tmp_path):
    node = start("--cluster", "rollout", disk=True).await_writable()
    last_value = 60
    series = {name: f"0+1x{last_value}" for name in node.metrics()}
    assert 'unum_cluster_info{unum_cluster="rollout"}' in series

    nothing_for_shop = {query_of(graph, cluster="shop"): [] for graph in GRAPHS}
    # For its own cluster, the first graph shows the last sample of the series.
    data_for_rollout = {query_of(GRAPHS[0], cluster="rollout"): [sample(last_value)]}
    check_queries(tmp_path, series, nothing_for_shop | data_for_rollout)


# With a real Prometheus and real faults

# All durations in the configuration are divided by this. A scrape still has a quarter of a second.
SPEEDUP = 20
MILLISECONDS_PER_UNIT = {"s": 1000, "m": 60_000, "h": 3_600_000}
MICROSECONDS_PER_SECOND = 1_000_000
SECONDS_PER_DAY = 86_400
CONNECTION_LIMIT = 1024
# A missing label, an error in the template, or a number that is not rounded.
UNREADABLE_SUMMARY = r"<no value>|<error|\d\.\d{4}"

ALERTS_TESTED_ONLY_BY_PROMTOOL = {
    "UnumKeyChangeUnfinished",  # It takes minutes, even with the speedup.
}
ALERTS_WITH_SEPARATE_TESTS = {
    "UnumAlarm",
    "UnumSizeTooSmall",
    "UnumClusterGone",
    "UnumVoterCannotVote",
    "UnumValueLost",
}


def speed_up(configuration):
    def shorten(duration):
        milliseconds = int(duration["count"]) * MILLISECONDS_PER_UNIT[duration["unit"]]
        return f"{duration['prefix']}{milliseconds // SPEEDUP}ms"

    return re.sub(r"(?P<prefix>for: |interval: |offset |\[)(?P<count>\d+)(?P<unit>[smh])\b", shorten, configuration)


def name_of(alert):
    """Most alarms share the alert UnumAlarm, so these tests use the alarm's name for it."""
    labels = alert["labels"]
    return labels["alarm"] if labels["alertname"] == "UnumAlarm" else labels["alertname"]


class Prometheus:
    """Runs Prometheus with the project's configuration, but with other targets and shorter durations.

    The test's own thread moves to the host of Prometheus.
    """

    def __init__(self, network, target_count):
        network.join("10.0.0.100/24")
        self.directory = network.directory
        self.client = httpx.Client(base_url="http://127.0.0.1:9090/api/v1", timeout=20, trust_env=False)
        # The alerts that the faults so far explain. With the speedup, any fault may also fire UnumSuspicions.
        self.allowed_alerts = {"UnumSuspicions"}
        # The alerts that a test has waited for, and that have fired.
        self.confirmed_alerts = set()

        self.set_targets(target_count)
        self._copy_configuration()
        options = ["--config.file=prometheus.yaml", "--storage.tsdb.path=series", "--log.level=error"]
        network.spawn([require_tool("prometheus"), *options], cwd=self.directory)
        until(lambda: self._is_up() and self.count("unum_ready == 1") == target_count, timeout=60)

    def _copy_configuration(self):
        for name in "prometheus.yaml", "alerts.yaml":
            text = (MONITORING / name).read_text()
            text = re.sub(r"static_configs:\n.*", "file_sd_configs: [files: [targets.json]]", text)
            (self.directory / name).write_text(speed_up(text))

    def _is_up(self):
        try:
            return self.client.get("alerts").is_success
        except httpx.ConnectError:
            return False

    def set_targets(self, count):
        """Makes the first `count` hosts the only targets."""
        targets = [f"10.0.0.{number}:8080" for number in range(1, count + 1)]
        draft = self.directory / "targets.new"
        draft.write_text(json.dumps([{"targets": targets}]))
        draft.replace(self.directory / "targets.json")

    def query(self, expression):
        """The labels of each resulting series whose value is a number."""
        response = self.client.get("query", params={"query": expression}).raise_for_status()
        label_sets = []
        for series in response.json()["data"]["result"]:
            _time, value = series["value"]
            if value != "NaN":
                label_sets.append(series["metric"])
        return label_sets

    def count(self, expression):
        return len(self.query(expression))

    def can_draw(self, graph):
        """Whether the graph has data, with all the labels that its legend uses."""
        grafana_interval = r"\$\{?__\w+\}?"  # Such as `$__rate_interval`.
        expression = re.sub(grafana_interval, "1m", query_of(graph, cluster="unum"))
        label_sets = self.query(expression)
        if not label_sets:
            return False
        legend_labels = set(re.findall(r"\{\{(\w+)\}\}", graph["legendFormat"]))
        return all(legend_labels.issubset(labels) for labels in label_sets)

    def firing(self):
        """The names of the alerts that fire now. Asserts that each is allowed, and has a readable summary."""
        alerts = self.client.get("alerts").json()["data"]["alerts"]
        firing = [alert for alert in alerts if alert["state"] == "firing"]
        for alert in firing:
            assert name_of(alert) in self.allowed_alerts
            assert not re.search(UNREADABLE_SUMMARY, alert["annotations"]["summary"])
        return {name_of(alert) for alert in firing}

    def allow(self, *names):
        self.allowed_alerts.update(names)

    def await_alerts(self, *names):
        """Waits until each of these alerts has fired at some point. The slowest needs 30 s."""
        self.allow(*names)
        fired = set()

        def missing_alerts():
            fired.update(self.firing())
            return set(names) - fired

        until(lambda: not missing_alerts(), timeout=90)
        self.confirmed_alerts.update(names)


def check_rolling_restart(prometheus, nodes, after_start=None):
    """Restarts each node in turn. That must raise no alarm and fire no alert, even with the speedup."""
    alarms_before = [alarms.logged(node) for node in nodes]

    for node in nodes:
        status = node.stop()
        assert status == ExitStatus.SUCCESS
        node.start(keep_log=True)
        if after_start:
            after_start(node)
        nodes.await_formed()
        alarms.await_healthy(node)
        freshly_scraped = f"timestamp(unum_ready) > {time.time()}"
        until(lambda: prometheus.count(freshly_scraped) == len(nodes))
        until(lambda: not prometheus.query('ALERTS{alertname!="UnumSuspicions"}'))

    assert [alarms.logged(node) for node in nodes] == alarms_before
    assert prometheus.query('count_over_time(ALERTS{alertstate="firing", alertname!="UnumSuspicions"}[1h])') == []


def write_ahead_of_the_clock(node, value):
    """Leaves a generation that is ten seconds ahead. It is a write, because a notify's stamp has no known age."""
    generation = int((time.time() + 10) * MICROSECONDS_PER_SECOND)
    assert node.ask(f"POST /notify/{value}/{generation}").status == 200
    assert node.write(value)


def check_sequential_faults(prometheus, nodes, network):
    left_half = nodes[:2]
    right_half = nodes[2:4]
    last_node = nodes[4]

    last_node.kill()
    network.partition(left_half, right_half)
    prometheus.await_alerts("UnumDown", "UnumMembersDiffer", "UnumMembersMissing", "cut_off")

    # The later write loses, because the other side's generation is ahead of the clock.
    prometheus.allow("clock_wrong")
    write_ahead_of_the_clock(right_half[0], 0)
    assert left_half[0].write(1)
    network.heal()
    prometheus.await_alerts("UnumWritesOverwritten")

    # No host has this address.
    last_node.start(ADVERTISE_ADDR="10.0.0.99")
    prometheus.await_alerts("address_unreachable", "UnumNotReady")

    # A node reports a member whose start time is more than two days ahead of the node's own clock. The start time is
    # fixed and that clock advances, so this alert ends after 15 s.
    seconds_ahead = 2 * SECONDS_PER_DAY + 15
    library = clock.copy_library(network.directory / "faketime.so")
    last_node.start(**clock.variables(LD_PRELOAD=library, FAKETIME=f"+{seconds_ahead}s"))
    prometheus.await_alerts("UnumClocksDiffer", "clock_wrong")
    last_node.start()


@contextlib.contextmanager
def invalid_datagrams(node):
    with socket.socket(type=socket.SOCK_DGRAM) as outsider:
        with repeating(lambda: outsider.sendto(b"hello", (node.address, 7946)), interval=0.1):
            yield


@contextlib.contextmanager
def connections_near_limit(node):
    with contextlib.ExitStack() as connections:
        for _ in range(int(0.95 * CONNECTION_LIMIT)):
            connections.enter_context(socket.create_connection((node.address, 8080)))
        yield


def slow_disk(node):
    return attached(strace("fdatasync", "delay_enter=100ms"), [node])


@contextlib.contextmanager
def failing_disk(node):
    with attached(strace("fdatasync", "error=EIO"), [node]):
        with repeating(lambda: node.write(4), interval=1):
            yield


def flapping_link(node, peers):
    """The peers drop the node's packets for six of every eight seconds, and so miss a write.

    The node sees that they are behind, until it declares them dead after four seconds or more.
    """
    seconds = itertools.cycle(range(8))

    def tick():
        second = next(seconds)
        if second == 0:
            for peer in peers:
                peer.host.drop(f"ip saddr {node.address}")
            node.write(3)
        elif second == 6:
            for peer in peers:
                peer.host.clear_firewall()

    return repeating(tick, interval=1)


@pytest.mark.slow
@pytest.mark.skipif(not clock.library(), reason="libfaketime is not installed")
def test_each_alert_fires_only_during_its_fault_and_every_graph_has_data(network):
    nodes = network.cluster(5, "--size", 5, disks=True)
    prometheus = Prometheus(network, target_count=len(nodes))

    check_rolling_restart(prometheus, nodes)
    check_sequential_faults(prometheus, nodes, network)

    # These alerts take longest to fire, so their faults run at the same time.
    with (
        invalid_datagrams(nodes[0]),
        connections_near_limit(nodes[1]),
        slow_disk(nodes[2]),
        failing_disk(nodes[3]),
        flapping_link(nodes[4], peers=nodes[:4]),
    ):
        prometheus.await_alerts(
            "UnumDatagramsRefused",
            "UnumConnectionsNearLimit",
            "UnumDiskSlow",
            "UnumDiskFailed",
            "UnumNotReady",
            "UnumSuspicions",
            "UnumCopiesBehind",
        )
        for graph in GRAPHS:
            until(lambda: prometheus.can_draw(graph), timeout=60, description=f"{graph['expr']} has data")

    network.heal()
    # A disk that has reported an error is used again only after a restart.
    nodes[3].start()
    until(lambda: not prometheus.firing(), timeout=90)

    never_fired = ALERTS - prometheus.confirmed_alerts
    assert never_fired == ALERTS_TESTED_ONLY_BY_PROMTOOL | ALERTS_WITH_SEPARATE_TESTS


@pytest.mark.slow
def test_a_lost_value_fires_an_alert_until_the_next_write(network):
    (node,) = network.cluster(1, "--size", 1)
    until(lambda: node.write(1))
    prometheus = Prometheus(network, target_count=1)
    prometheus.allow("UnumDown", "UnumNotReady")
    until(lambda: prometheus.query("unum_cluster:generation:min > 0"))

    # The node has no disk, so a restart loses the value.
    node.start()
    prometheus.await_alerts("UnumValueLost")

    assert node.ask("POST /set/1").status == 200
    until(lambda: not prometheus.firing())


@pytest.mark.slow
def test_configuration_mistakes_fire_their_alerts(network, tmp_path):
    tokens = write_secret(tmp_path / "tokens", f"write {'w' * 24}")
    # The first mistake: two nodes in a cluster of size 1.
    network.cluster(2, "--size", 1, "--token-file", tokens)
    network.host("10.0.0.3/24").start("--cluster", "other", "--size", 1)
    prometheus = Prometheus(network, target_count=3)
    # This recording rule has one series for each cluster.
    until(lambda: prometheus.count("unum_cluster:nodes:count") == 2)

    # Two more: the other cluster is no longer scraped, and a token is too short.
    prometheus.set_targets(count=2)
    write_secret(tokens, "write short")

    prometheus.await_alerts("UnumSizeTooSmall", "UnumClusterGone", "secrets_refused")
    (alert,) = prometheus.query('ALERTS{alertname="UnumClusterGone"}')
    assert alert["unum_cluster"] == "other"


class Watch:
    """An `unum watch` named "proxy" on a node's host."""

    def __init__(self, node):
        self.node = node
        self.start()

    def start(self):
        command = [PROGRAM, "watch", self.node.url, "--name", "proxy"]
        self.process = self.node.host.spawn(command, log=self.node.directory / "watch.log")

    def restart(self):
        self.process.terminate()
        self.process.wait()
        self.start()


def is_watched(node):
    return node.metrics()["unum_http_watchers"] > 0


def is_in_service(node):
    return node.write(1) and node.is_ready() and is_watched(node)


@pytest.mark.slow
def test_voters_and_watches_fire_alerts_for_failures_but_not_for_a_rolling_restart(network, tmp_path):
    nodes = network.cluster(4, "--voters", "h1,h2,h3", "--expect-watch", "proxy", disks=True)
    first, second, third, follower = nodes
    watches = {node: Watch(node) for node in nodes}
    until(lambda: all(is_in_service(node) for node in nodes))
    alarms.await_healthy(first)
    prometheus = Prometheus(network, target_count=len(nodes))

    def restart_some_watches(node):
        # The other two watches must reconnect by themselves.
        if node in (first, follower):
            watches[node].restart()

    check_rolling_restart(prometheus, nodes, after_start=restart_some_watches)
    # The alarm for a missing watch is delayed, so its absence does not yet prove that the watches are back.
    until(lambda: all(is_watched(node) for node in nodes))
    assert not any(alarms.raised(node) for node in nodes)

    # Kill a watch and all voters. The third voter, and a backup of the second, miss the last write.
    prometheus.allow("UnumMembersDiffer")
    watches[follower].process.kill()
    third.kill()
    second_disk = second.variables["DATA_DIR"]
    backup = tmp_path / "backup"
    copy_data_directory(second_disk, backup)
    until(lambda: first.write(2))
    until(lambda: follower.value() == "2")
    first.kill()
    second.kill()
    prometheus.await_alerts("UnumDown", "no_quorum", "cut_off", "UnumVoterCannotVote", "watch_missing")

    # A majority of the voters returns, but their disks hold an older value than the follower has served.
    watches[follower].restart()
    shutil.copytree(backup, second_disk, dirs_exist_ok=True)
    second.start()
    # The second voter learns the value from the follower.
    until(lambda: second.value() == "2")
    third.start()
    until(lambda: prometheus.query('ALERTS{alertstate="firing", alarm="no_quorum", instance="10.0.0.3:8080"}'))
    assert "older value" in alarms.await_raised(third, "no_quorum")

    # The only voter whose disk has the last write ends the alerts.
    first.start()
    until(lambda: prometheus.firing() <= {"UnumSuspicions"}, timeout=60)
