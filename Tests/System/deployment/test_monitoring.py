"""The alerts and the dashboard of deploy/monitoring: with promtool, and with a real Prometheus that watches real faults."""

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
from unum_harness.commands import require_tool, run, write_secret
from unum_harness.project import PROGRAM, ROOT
from unum_harness.tools import clock
from unum_harness.tools.strace import attached, strace
from unum_harness.waiting import repeating, until

MONITORING = ROOT / "deploy/monitoring"
ALERTS = set(re.findall(r"- alert: (\w+)", (MONITORING / "alerts.yaml").read_text()))
GRAPHS = [
    target for panel in json.loads((MONITORING / "dashboard.json").read_text())["panels"] for target in panel["targets"]
]


def test_each_alert_fires_and_clears_in_its_own_tests():
    run([require_tool("promtool"), "check", "config", "prometheus.yaml"], cwd=MONITORING)
    run(["promtool", "test", "rules", "alerts_test.yaml"], cwd=MONITORING)


def test_each_alert_has_a_severity():
    (group,) = yaml.safe_load((MONITORING / "alerts.yaml").read_text())["groups"]
    assert {rule["alert"] for rule in group["rules"] if "severity" in rule.get("labels", {})} == ALERTS


def test_a_nodes_metrics_follow_the_rules_of_prometheus(start):
    node = start(disk=True).await_writable()
    assert node.ask("POST /set/1?for=1h").status == 200
    run([require_tool("promtool"), "check", "metrics"], input=node.ask("GET /metrics").text)


def check_queries(directory, series, tests, unit="m"):
    """`series` maps each series to its values, one per `unit` of time. `tests` maps each query to its samples after 60 units."""
    rules = {"rule_files": [str(MONITORING / "alerts.yaml")], "evaluation_interval": f"1{unit}"}
    (directory / "test.yaml").write_text(
        yaml.dump(
            rules
            | {
                "tests": [
                    {
                        "interval": f"1{unit}",
                        "input_series": [{"series": name, "values": values} for name, values in series.items()],
                        "promql_expr_test": [
                            {"expr": query, "eval_time": f"60{unit}", "exp_samples": samples}
                            for query, samples in tests.items()
                        ],
                    }
                ]
            }
        )
    )
    run([require_tool("promtool"), "test", "rules", directory / "test.yaml"])


@pytest.mark.parametrize("are_targets_replaced", [False, True], ids=["hosts", "pods"])
def test_a_long_rollout_fires_no_alert(tmp_path, are_targets_replaced):
    """One of twenty nodes restarts each minute, and a third of the scrapes find it missing. An old pod's series end two minutes late."""
    series = {}
    for node in range(20):
        restart = 10 + node
        members = [19 if 10 <= minute < 30 and (minute + node) % 3 == 0 else 20 for minute in range(61)]
        for first, end in [(0, restart + 2), (restart, 61)] if are_targets_replaced else [(0, 61)]:
            target = f'instance="{node}-{first}"'
            metrics = {
                f'unum_members{{{target},status="alive"}}': members,
                f"unum_cluster_size{{{target}}}": [20] * 61,
                f'unum_cluster_info{{{target},unum_cluster="shop"}}': [1] * 61,
            }
            series |= {
                name: " ".join(["_"] * first + [*map(str, values[first:end]), "stale"])
                for name, values in metrics.items()
            }
    check_queries(
        tmp_path,
        series,
        {"group by (alertstate) (count_over_time(ALERTS[1h]))": [{"labels": '{alertstate="pending"}', "value": 1}]},
    )


def test_the_alert_for_a_cluster_that_is_gone_ends_after_a_day(tmp_path):
    series = {f'unum_cluster_info{{unum_cluster="gone-{hours}h"}}': f"1x{60 - hours}" for hours in (23, 25)}
    alert = 'ALERTS{alertname="UnumClusterGone",alertstate="firing",severity="critical",unum_cluster="gone-23h"}'
    check_queries(tmp_path, series, {"ALERTS": [{"labels": alert, "value": 1}]}, unit="h")


def test_every_graph_shows_only_the_cluster_that_is_chosen(start, tmp_path):
    node = start("--cluster", "rollout", disk=True).await_writable()
    series = {name: "0+1x60" for name in node.metrics()}
    assert 'unum_cluster_info{unum_cluster="rollout"}' in series
    check_queries(
        tmp_path,
        series,
        {graph["expr"].replace("$cluster", "shop"): [] for graph in GRAPHS}
        | {GRAPHS[0]["expr"].replace("$cluster", "rollout"): [{"labels": "{}", "value": 60}]},
    )


@pytest.mark.parametrize(
    "generations, samples",
    [("0+20x60", [{"labels": "{}", "value": 120}]), ("0+20x30 1800000000000+20x29", [])],
    ids=["plain", "forced"],
)
def test_the_documents_query_counts_lost_writes(tmp_path, generations, samples):
    blocks = re.findall(r"```promql\n(.*?)```", (ROOT / "deploy/docs/Monitoring.md").read_text(), re.S)
    # Two nodes accept ten writes a minute each, one of them timed, while the generation rises by twenty.
    steps = {"unum_sets_total": "0+10x60", "unum_timed_sets_total": "0+1x60", "unum_generation": generations}
    series = {f'{name}{{job="unum",instance="{node}"}}': values for name, values in steps.items() for node in "ab"}
    series |= {f'{name}{{job="unum-rollout",instance="c"}}': "0+99x60" for name in steps}
    (query,) = (block for block in blocks if "unum_sets_total" in block)
    check_queries(tmp_path, series, {query: samples})


def faster(text):
    """Divides each time by twenty. That leaves all in proportion, and a scrape still has a quarter of a second."""
    seconds = {"s": 1, "m": 60, "h": 3600}
    return re.sub(
        r"(for: |interval: |offset |\[)(\d+)([smh])\b", lambda it: f"{it[1]}{int(it[2]) * seconds[it[3]] * 50}ms", text
    )


def name_of(alert):
    """Most alarms share one alert, which these tests call by the alarm's name."""
    labels = alert["labels"]
    return labels["alarm"] if labels["alertname"] == "UnumAlarm" else labels["alertname"]


class Prometheus:
    """It has the project's own files. Only the targets differ, and the times. The test moves to its host."""

    def __init__(self, network, count):
        network.join("10.0.0.100/24")
        self.targets = network.directory / "targets.json"
        self.discover(count)
        for name in "prometheus.yaml", "alerts.yaml":
            text = re.sub(
                r"static_configs:\n.*", "file_sd_configs: [files: [targets.json]]", (MONITORING / name).read_text()
            )
            (network.directory / name).write_text(faster(text))
        network.spawn(
            [
                require_tool("prometheus"),
                "--config.file=prometheus.yaml",
                "--storage.tsdb.path=series",
                "--log.level=error",
            ],
            cwd=network.directory,
        )
        self.client = httpx.Client(base_url="http://127.0.0.1:9090/api/v1", timeout=20, trust_env=False)
        # Suspicions are as many as ever, and come in a twentieth of the time, so any fault may raise the alert for them.
        self.expected = {"UnumSuspicions"}
        until(lambda: self.serves() and len(self.query("unum_ready == 1")) == count, timeout=60)

    def discover(self, count):
        """Makes the first `count` hosts the only targets."""
        draft = self.targets.with_suffix(".new")
        draft.write_text(json.dumps([{"targets": [f"10.0.0.{number}:8080" for number in range(1, count + 1)]}]))
        draft.replace(self.targets)

    def serves(self):
        with contextlib.suppress(httpx.ConnectError):
            return self.client.get("alerts").is_success

    def query(self, expression):
        """The labels of each series that a graph would show."""
        # Grafana fills in `$__rate_interval` and the like.
        expression = expression.replace("$cluster", "unum")
        response = self.client.get(
            "query", params={"query": re.sub(r"\$\{?__\w+\}?", "1m", expression)}
        ).raise_for_status()
        return [series["metric"] for series in response.json()["data"]["result"] if series["value"][1] != "NaN"]

    def shows(self, graph):
        series, legend = self.query(graph["expr"]), set(re.findall(r"\{\{(\w+)\}\}", graph["legendFormat"]))
        return series and all(legend <= labels.keys() for labels in series)

    def firing(self):
        """The alerts that fire now. A fault so far must explain each, and its text must be for people."""
        alerts = [alert for alert in self.client.get("alerts").json()["data"]["alerts"] if alert["state"] == "firing"]
        for alert in alerts:
            assert name_of(alert) in self.expected
            assert not re.search(r"<no value>|<error|\d\.\d{4}", alert["annotations"]["summary"])
        return set(map(name_of, alerts))

    def expect(self, *names):
        """Waits until each of these has fired. The slowest waits for 15 s, and then looks 15 s back."""
        self.expected.update(names)
        missing = set(names)
        try:
            until(lambda: missing.difference_update(self.firing()) or not missing, timeout=90)
        finally:
            print(f"of {names}, these did not fire: {missing}")


def start_watch(node):
    return node.host.spawn([PROGRAM, "watch", node.url, "--name", "proxy"], log=node.directory / "watch.log")


def restart_in_turn(prometheus, nodes, restart_watch=lambda node: None):
    """A rolling restart raises no alarm, and fires no alert although alerts wait only a twentieth of their time."""
    before = [alarms.logged(node) for node in nodes]
    for node in nodes:
        assert node.stop() == 0
        node.start(keep_log=True)
        restart_watch(node)
        nodes.await_formed()
        alarms.await_healthy(node)
        back = time.time()
        until(lambda: len(prometheus.query(f"timestamp(unum_ready) > {back}")) == len(nodes))
        until(lambda: not prometheus.query('ALERTS{alertname!="UnumSuspicions"}'))
    assert [alarms.logged(node) for node in nodes] == before
    assert prometheus.query('count_over_time(ALERTS{alertstate="firing", alertname!="UnumSuspicions"}[1h])') == []


def break_one_after_the_other(prometheus, nodes, network):
    nodes[4].kill()
    network.partition(nodes[:2], nodes[2:4])
    prometheus.expect("UnumDown", "UnumMembersDiffer", "UnumMembersMissing", "cut_off")
    # Each half takes a write, and then they meet again.
    assert nodes[0].write(1) and nodes[2].write(2)
    network.heal()
    prometheus.expect("UnumWritesOverwritten")
    nodes[4].start(ADVERTISE_ADDR="10.0.0.99")
    prometheus.expect("address_unreachable", "UnumNotReady")
    # A clock that is more than two days ahead is reported, and this one stays that far ahead for only 15 s.
    library = clock.copy_library(network.directory / "faketime.so")
    nodes[4].start(**clock.variables(LD_PRELOAD=library, FAKETIME=f"+{2 * 86_400 + 15}s"))
    prometheus.expect("UnumClocksDiffer")


@contextlib.contextmanager
def broken_all_at_once(nodes):
    """The alerts that wait longest wait together."""
    seconds = itertools.cycle(range(8))

    def be_unheard_at_times():
        # For six of eight seconds. After four or more the node declares the others dead. Until then it sees that they are behind.
        if (second := next(seconds)) in (0, 6):
            for node in nodes[:4]:
                node.host.drop(*["ip saddr 10.0.0.5"] * (second == 0))
        if second == 0:
            nodes[4].write(3)

    with contextlib.ExitStack() as faults:
        outsider = faults.enter_context(socket.socket(type=socket.SOCK_DGRAM))
        faults.enter_context(repeating(lambda: outsider.sendto(b"hello", ("10.0.0.1", 7946)), interval=0.1))
        # Nineteen of every twenty that a node may have.
        for _ in range(1024 * 19 // 20):
            faults.enter_context(socket.create_connection(("10.0.0.2", 8080)))
        faults.enter_context(attached(strace("fdatasync", "delay_enter=100000"), [nodes[2]]))
        faults.enter_context(attached(strace("fdatasync", "error=EIO"), [nodes[3]]))
        faults.enter_context(repeating(lambda: nodes[3].write(4), be_unheard_at_times, interval=1))
        yield


@pytest.mark.slow
@pytest.mark.skipif(not clock.library(), reason="libfaketime is not installed")
def test_each_alert_fires_for_its_own_fault_and_ends_with_it_and_every_graph_has_data(network):
    nodes = network.cluster(5, "--size", 5, disks=True)
    prometheus = Prometheus(network, len(nodes))
    restart_in_turn(prometheus, nodes)
    break_one_after_the_other(prometheus, nodes, network)
    with broken_all_at_once(nodes):
        prometheus.expect(
            "UnumDatagramsRefused",
            "UnumConnectionsNearLimit",
            "UnumDiskSlow",
            "UnumDiskFailed",
            "UnumNotReady",
            "UnumSuspicions",
            "UnumCopiesBehind",
        )
        for graph in GRAPHS:
            print(graph["expr"])
            until(lambda: prometheus.shows(graph), timeout=60)
    network.heal()
    # A disk that has reported an error is used again only after a restart.
    nodes[3].start()
    until(lambda: not prometheus.firing(), timeout=90)
    # Only a bug in the program can raise the first, and the second takes minutes even here. The tests below raise the others.
    assert ALERTS - prometheus.expected == {
        "UnumReplayDiffers",
        "UnumKeyChangeUnfinished",
        "UnumAlarm",
        "UnumSizeTooSmall",
        "UnumClusterGone",
        "UnumVoterCannotVote",
        "UnumValueLost",
    }


@pytest.mark.slow
def test_a_cluster_that_starts_over_raises_its_alert_until_a_write_is_forced(network):
    (node,) = network.cluster(1, "--size", 1)
    until(lambda: node.write(1))
    prometheus = Prometheus(network, 1)
    prometheus.expected |= {"UnumDown", "UnumNotReady"}
    until(lambda: prometheus.query("unum_cluster:generation:min > 0"))
    node.start()
    prometheus.expect("UnumValueLost")
    assert node.ask("POST /set/1?force").status == 200
    until(lambda: not prometheus.firing())


@pytest.mark.slow
def test_an_outgrown_size_a_refused_file_and_a_cluster_without_targets_raise_their_alerts(network, tmp_path):
    tokens = write_secret(tmp_path / "tokens", f"write {'w' * 24}")
    nodes = network.cluster(2, "--size", 1, "--token-file", tokens)
    network.host("10.0.0.3/24").start("--cluster", "other", "--size", 1)
    prometheus = Prometheus(network, len(nodes) + 1)
    until(lambda: len(prometheus.query("unum_cluster:nodes:count")) == 2)
    prometheus.discover(len(nodes))
    write_secret(tokens, "write short")
    prometheus.expect("UnumSizeTooSmall", "secrets_refused", "UnumClusterGone")
    assert [alert["unum_cluster"] for alert in prometheus.query('ALERTS{alertname="UnumClusterGone"}')] == ["other"]


@pytest.mark.slow
def test_voters_and_watches_fire_no_alert_in_a_rolling_restart_but_when_killed_or_back_with_old_disks(
    network, tmp_path
):
    one, two, three, follower = nodes = network.cluster(
        4, "--voters", "h1,h2,h3", "--expect-watch", "proxy", disks=True
    )
    watches = {node: start_watch(node) for node in nodes}

    def restart_watch(node):
        # The other two must connect again by themselves.
        if node in (one, follower):
            watches[node].terminate()
            watches[node].wait()
            watches[node] = start_watch(node)

    until(lambda: all(node.write(1) and node.is_ready() and node.metrics()["unum_http_watchers"] for node in nodes))
    alarms.await_healthy(one)
    prometheus = Prometheus(network, len(nodes))
    restart_in_turn(prometheus, nodes, restart_watch)
    # An alarm is held back at first, so its absence does not yet show that the last watches are back.
    until(lambda: all(node.metrics()["unum_http_watchers"] for node in nodes))
    assert not any(map(alarms.raised, nodes))
    prometheus.expected |= {"UnumMembersDiffer"}
    watches[follower].kill()
    three.kill()
    shutil.copytree(tmp_path / "h2", tmp_path / "copy")
    until(lambda: one.write(2))
    until(lambda: follower.value() == "2")
    one.kill()
    two.kill()
    prometheus.expect("UnumDown", "no_quorum", "cut_off", "UnumVoterCannotVote", "watch_missing")
    restart_watch(follower)
    shutil.copytree(tmp_path / "copy", tmp_path / "h2", dirs_exist_ok=True)
    two.start()
    until(lambda: two.value() == "2")
    three.start()
    # A majority of the voters is back, but holds an older value than the follower has shown.
    until(lambda: prometheus.query('ALERTS{alertstate="firing", alarm="no_quorum", instance="10.0.0.3:8080"}'))
    assert "older value" in alarms.await_raised(three, "no_quorum")
    one.start()
    until(lambda: prometheus.firing() <= {"UnumSuspicions"}, timeout=60)
