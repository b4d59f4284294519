"""What releases have promised: their data directories, and the names of metrics, routes, commands and settings.

Dashboards and scripts depend on the names. The lists must equal what the program has, so each new name is promised on
purpose. Remove a name only where users gain, and put the upgrade step into the changelog.
"""

import collections
import json
import re
import shutil
import time

import pytest

from unum_harness.commands import unum
from unum_harness.project import ROOT
from unum_harness.stamp import Stamp, Timer, generation_at
from unum_harness.waiting import until


def labelled(name, label, values):
    """One series for each of the label's values, which are separated by spaces."""
    return [f'{name}{{{label}="{value}"}}' for value in values.split()]


def datagram_counters(direction):
    kinds = "ping ack misdirected join ping_req indirect_ack nack gossip pull page notice direct_mail"
    return [f'datagrams_total{{kind="{kind}",direction="{direction}"}}' for kind in kinds.split()]


def histogram(name):
    bounds = "0.0001 0.00025 0.0005 0.001 0.0025 0.005 0.01 0.025 0.05 0.1 0.25 0.5 1 2.5 5 10 +Inf"
    return [*labelled(f"{name}_bucket", "le", bounds), f"{name}_sum", f"{name}_count"]


UNLABELLED_METRICS = """value generation sets_total overwritten_writes_total unknown_writes_total
    members_clock_ahead suspicions_total deaths_total local_health ready http_connections http_connections_limit
    http_watchers"""
ALARMS = """disk_failed no_quorum no_seat address_unreachable send_refused cut_off seed_incompatible clock_wrong
    disk_degraded watch_missing duplicate_voter initial_values_differ gossip_blocked
    watch_failing secrets_refused certificate_expiring key_change_unfinished"""
DROP_REASONS = """oversized malformed corrupted version unsupported cluster encrypted address incarnation
    stamp notify flood unsolicited not_member full unencrypted forged replayed stale distant"""
# The series that every node has.
COMMON_SERIES = [
    *UNLABELLED_METRICS.split(),
    *labelled("alarm", "alarm", ALARMS),
    *labelled("cluster_info", "unum_cluster", "unum"),
    *labelled("members", "status", "alive suspect dead left replaced"),
    *labelled("members_convergence", "copy", "current behind unheard"),
    *labelled("messages_dropped_total", "reason", DROP_REASONS),
    *datagram_counters("sent"),
    *datagram_counters("received"),
    *histogram("round_trip_seconds"),
]
# The metrics that need a size, voters, a disk or a request, or whose labels differ by node, with their labels.
OPTIONAL_METRICS = {
    "node_info": {"unum_cluster", "member", "address"},
    "cluster_size": set(),
    "voter_state": {"voter", "state"},
    "disk_fsync_seconds": {"le"},
    "http_request_seconds": {"route", "le"},
}
# Each route's methods, headers and query parameters.
ROUTES = {
    "/": "GET cluster format",
    "/get": "GET If-None-Match after cluster format linearizable seen timeout wait",
    "/set/{value}": "GET POST PUT If-Match Unum-Sent Unum-Shared-Token cluster for force format seen then timeout wait",
    "/set": "POST PUT If-Match Unum-Sent Unum-Shared-Token cluster for force format seen then timeout wait",
    "/set/bit-{bit}/{state}": (
        "GET POST PUT If-Match Unum-Sent Unum-Shared-Token cluster force format seen timeout wait"
    ),
    "/add/{amount}": "POST If-Match Unum-Sent Unum-Shared-Token cluster format seen timeout wait",
    "/add": "POST If-Match Unum-Sent Unum-Shared-Token cluster format seen timeout wait",
    "/notify/{value}/{generation}": "GET POST Unum-Want-Address alone cluster for format identity notifier then",
    "/notify": "POST Unum-Want-Address cluster format",
    "/check/{value}": "GET cluster else format",
    "/check/bit-{bit}/{state}": "GET cluster else format",
    "/status": "GET cluster format",
    "/members": "GET all cluster format",
    "/watch": (
        "GET Last-Event-ID Unum-Applied after alive cluster failing flags format heartbeats log members name seen state"
    ),
    "/livez": "GET cluster format",
    "/readyz": "GET cluster format",
    "/metrics": "GET cluster format",
    "/history": "GET cluster format",
    "/ofrep/v1/evaluate/flags/{key}": "POST cluster format",
    "/ofrep/v1/evaluate/flags": "POST If-None-Match cluster format flagConfigEtag flagConfigLastModified",
    "/openapi.json": "GET cluster format",
}
VARIABLES = """ADVERTISE_ADDR ALLOWED_HOSTS ALLOWED_ORIGINS ALONE BIND_ADDR CLUSTER_ADDR CLUSTER_NAME CLUSTER_SIZE
    CONNECTIONS_PER_CLIENT DATA_DIR DRAIN_SECONDS EXPECT_WATCH HTTPS_ADDR HTTP_ADDR INITIAL_VALUE KEY_FILE LOG_FORMAT
    LOG_LEVEL NODE_NAME REPORT_INTERVAL SECRETS_DIR TLS_CERT_FILE TLS_KEY_FILE TOKEN_FILE TRUSTED_NETWORKS UNUM_ADDR
    UNUM_CA_FILE UNUM_FENCING_TOKEN UNUM_GENERATION UNUM_PREVIOUS UNUM_SECRETS_DIR UNUM_TOKEN_FILE UNUM_VALUE VOTERS
    WATCHERS""".split()
OPTIONS = {
    "serve": """advertise join bind http name cluster size voters initial data alone secrets-dir
        allowed-host allowed-origin trust token-file key-file https tls-cert-file tls-key-file
        connections-per-client watchers expect-watch drain
        log-level log-format report-interval""",
    "local": "nodes voters http log-level log-format",
    "get": "linearizable timeout etag hex binary bits json cluster secrets-dir token-file ca-file",
    "set": "for then force bit if wait timeout etag json cluster secrets-dir token-file ca-file",
    "add": "if wait timeout etag json cluster secrets-dir token-file ca-file",
    "watch": "bit name json cluster secrets-dir token-file ca-file file timeout exec",
    "lock": "for no-wait timeout at-least keep-daemons quiet cluster secrets-dir token-file ca-file",
    "members": "all json cluster secrets-dir token-file ca-file",
    "history": "json cluster secrets-dir token-file ca-file",
    "keygen": "",
    "status": "json cluster secrets-dir token-file ca-file",
    "health": "http live json cluster secrets-dir token-file ca-file",
}


def metric_of(series):
    """The metric's name, without the prefix, the labels, or a histogram's suffix."""
    name, _, _ = series.removeprefix("unum_").partition("{")
    return re.sub(r"_(bucket|sum|count)$", "", name)


COMMON_METRICS = {metric_of(series) for series in COMMON_SERIES}


def test_the_guide_lists_the_published_metrics():
    guide = (ROOT / "deploy/docs/Monitoring.md").read_text()

    # The first cell of each table row that begins with a metric's name.
    first_column = "".join(re.findall(r"(?m)^\| `unum_[^|]+", guide))
    documented = set(re.findall(r"unum_(\w+)", first_column))

    assert documented == COMMON_METRICS | OPTIONAL_METRICS.keys()


def test_metrics_have_their_published_names(node):
    served = {series for series in node.metrics() if metric_of(series) in COMMON_METRICS}

    assert served == {f"unum_{series}" for series in COMMON_SERIES}


def test_the_metrics_of_voters_disks_and_requests_have_their_published_labels(start):
    voter = start("--voters", "a", "--size", "1", name="a", disk=True).await_writable()
    response = voter.ask("POST /set/1")
    assert response.status == 200

    labels_by_metric = collections.defaultdict(set)
    for series in voter.metrics():
        labels = re.findall(r'(\w+)="', series)
        labels_by_metric[metric_of(series)].update(labels)

    for metric, published_labels in OPTIONAL_METRICS.items():
        assert labels_by_metric.get(metric) == published_labels, metric


def resolve(parameter, openapi):
    """Follows the parameter's reference, if it is one."""
    if "$ref" not in parameter:
        return parameter
    name = parameter["$ref"].removeprefix("#/components/parameters/")
    return openapi["components"]["parameters"][name]


def methods_and_parameters(path, openapi):
    """The names of the route's methods, headers and query parameters."""
    route = openapi["paths"][path]
    # In OpenAPI, a route has a key for each method, and "parameters" for those that all methods share.
    methods = route.keys() - {"parameters"}
    parameters = list(route.get("parameters", []))
    for method in methods:
        parameters += route[method].get("parameters", [])
    resolved = [resolve(parameter, openapi) for parameter in parameters]
    parameter_names = {parameter["name"] for parameter in resolved if parameter["in"] != "path"}
    return {method.upper() for method in methods} | parameter_names


def test_routes_have_their_published_methods_and_parameters(node):
    openapi = node.ask("GET /openapi.json").json

    assert openapi["paths"].keys() == ROUTES.keys()
    for path, published in ROUTES.items():
        assert methods_and_parameters(path, openapi) == set(published.split()), path


@pytest.fixture(scope="module")
def help_texts():
    return {command: unum(["help", command]).stdout for command in OPTIONS}


def test_commands_have_their_published_names():
    commands = re.findall(r"(?m)^  ([a-z]+) ", unum("help").stdout)

    assert set(commands) == OPTIONS.keys()


def test_commands_have_their_published_options(help_texts):
    for command, published in OPTIONS.items():
        # Such as "  --json" or "  -h, --help".
        options = re.findall(r"(?m)^  (?:-\w, )?--([\w-]+)", help_texts[command])
        assert set(options) == {*published.split(), "help", "version"}, command


def test_variables_have_their_published_names(help_texts):
    text = "".join(help_texts.values())

    client_variables = re.findall(r"UNUM_[A-Z_]+", text)
    # Such as "[CLUSTER_NAME; default: unum]".
    node_variables = re.findall(r"\[([A-Z_]+);", text)

    assert set(client_variables + node_variables) == set(VARIABLES)


def test_each_members_version_is_in_the_table_the_json_the_page_and_a_metric(start):
    version = unum("--version").stdout.strip()
    seed = start(without_size=True)
    node = start("--join", seed.address)

    until(lambda: node.metrics().get(f'unum_members_versions{{version="{version}"}}') == 2)
    table = unum(["members", node.url]).stdout
    page = node.ask("GET /", "Accept: text/html").text

    assert [member["version"] for member in node.members()] == [version, version]
    assert table.count(f"alive   {version} ") == 2
    assert page.count(f'<td class="more">{version}<') == 2


# The data directories of 0.1.0, whose generations count writes

PLAIN_STAMP = Stamp(generation=17, value=-2)
TIMED_STAMP = Stamp(generation=17, value=-2, timer=Timer(milliseconds=1_800_000, then=-7))


@pytest.fixture
def start_on_golden(network, tmp_path):
    """Starts a lone node on a copy of a directory. It has a host of its own, because the directory lists members."""

    def start_node(name):
        data = shutil.copytree(ROOT / "Tests/Golden/0.1.0" / name, tmp_path / name)
        return network.host("10.0.0.9/24").start("--data", data, "--size", 1, name="a")

    return start_node


@pytest.mark.parametrize("name, stored", [("plain", PLAIN_STAMP), ("timed", TIMED_STAMP)])
def test_a_directory_of_the_first_release_keeps_its_stamp_until_a_new_write_wins(start_on_golden, name, stored):
    node = start_on_golden(name)
    assert node.stamp() == stored

    started_at = time.time()
    written = until(lambda: node.write(1))

    assert written.generation >= generation_at(started_at)
    assert node.start().stamp() == written


def test_a_timer_of_the_first_release_keeps_the_time_that_it_had_left(start_on_golden):
    node = start_on_golden("timed")

    left_ms = node.ask("GET /get?format=json").json["left_ms"]

    # The file says 61.5 s, and a start takes less than 20.
    assert 41_500 < left_ms <= 61_500


def test_a_history_of_the_first_release_keeps_its_entries(start_on_golden):
    node = start_on_golden("plain")
    stored = json.loads((ROOT / "Tests/Golden/0.1.0/plain/history").read_text())["entries"]

    until(lambda: node.write(1))

    *earlier, last = node.ask("GET /history?format=json").json["entries"]
    assert earlier[: len(stored)] == stored
    assert last["stamp"]["value"] == 1
