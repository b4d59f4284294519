"""The names that releases have promised: metrics, routes, commands, options and variables.

Dashboards and scripts know them. The lists equal what the program has, so each new name is promised on purpose. A name leaves them
only as the guide's page on compatibility allows.
"""

import re

from unum_harness.commands import unum
from unum_harness.project import ROOT
from unum_harness.waiting import until


def labelled(name, label, words):
    return [f'{name}{{{label}="{word}"}}' for word in words.split()]


def histogram(name):
    ends = "0.0001 0.00025 0.0005 0.001 0.0025 0.005 0.01 0.025 0.05 0.1 0.25 0.5 1 2.5 5 10 +Inf"
    return [*labelled(f"{name}_bucket", "le", ends), f"{name}_sum", f"{name}_count"]


# What every node has.
SERIES = [
    *"""value generation sets_total timed_sets_total overwritten_writes_total unknown_writes_total members_clock_ahead
    suspicions_total deaths_total local_health ready http_connections http_connections_limit http_watchers""".split(),
    *labelled(
        "alarm",
        "alarm",
        """disk_failed no_quorum no_seat address_unreachable send_refused cut_off seed_incompatible cannot_force
        disk_degraded watch_missing duplicate_voter initial_values_differ gossip_blocked
        watch_failing secrets_refused certificate_expiring key_change_unfinished""",
    ),
    *labelled("cluster_info", "unum_cluster", "unum"),
    *labelled("members", "status", "alive suspect dead left replaced"),
    *labelled("members_convergence", "copy", "current behind unheard"),
    *labelled("replays_total", "outcome", "exact different"),
    *labelled(
        "messages_dropped_total",
        "reason",
        """oversized malformed corrupted version unsupported cluster encrypted address incarnation
        stamp notify flood unsolicited not_member full unencrypted forged replayed stale""",
    ),
    *(
        f'datagrams_total{{kind="{kind}",direction="{direction}"}}'
        for direction in ("sent", "received")
        for kind in "ping ack misdirected join ping_req indirect_ack nack gossip pull page notice direct_mail".split()
    ),
    *histogram("round_trip_seconds"),
]
# The metrics that need a size, voters, a disk or a request, with their labels.
MORE_METRICS = {
    "cluster_size": set(),
    "voter_state": {"voter", "state"},
    "disk_fsync_seconds": {"le"},
    "http_request_seconds": {"route", "le"},
}
ROUTES = {
    "/": "GET cluster format",
    "/get": "GET If-None-Match after cluster format linearizable seen timeout wait",
    "/set/{value}": "GET POST PUT If-Match Unum-Shared-Token cluster for force format seen then timeout wait",
    "/set": "POST PUT If-Match Unum-Shared-Token cluster for force format seen then timeout wait",
    "/set/bit-{bit}/{state}": "GET POST PUT If-Match Unum-Shared-Token cluster force format seen timeout wait",
    "/add/{amount}": "POST If-Match Unum-Shared-Token cluster format seen timeout wait",
    "/add": "POST If-Match Unum-Shared-Token cluster format seen timeout wait",
    "/notify/{value}/{generation}": "GET POST cluster for format lineage notifier then",
    "/notify": "POST cluster format",
    "/check/{value}": "GET cluster else format",
    "/check/bit-{bit}/{state}": "GET cluster else format",
    "/status": "GET cluster format",
    "/members": "GET all cluster format",
    "/watch": "GET Last-Event-ID after alive cluster failing flags format heartbeats log members name seen state",
    "/livez": "GET cluster format",
    "/readyz": "GET cluster format",
    "/metrics": "GET cluster format",
    "/trace": "GET about cluster format last",
    "/history": "GET cluster format",
    "/ofrep/v1/evaluate/flags/{key}": "POST cluster format",
    "/ofrep/v1/evaluate/flags": "POST If-None-Match cluster format",
    "/openapi.json": "GET cluster format",
}
VARIABLES = """ADVERTISE_ADDR ALLOWED_HOSTS ALLOWED_ORIGINS ALONE BIND_ADDR CLUSTER_ADDR CLUSTER_NAME CLUSTER_SIZE
    CONNECTIONS_PER_CLIENT DATA_DIR DRAIN_SECONDS EXPECT_WATCH HTTPS_ADDR HTTP_ADDR INITIAL_VALUE KEY_FILE LOG_FORMAT
    LOG_LEVEL NODE_NAME NOTIFY_ADDR OPEN_NOTIFY REPORT_INTERVAL SECRETS_DIR TLS_CERT_FILE TLS_KEY_FILE TOKEN_FILE
    TRACE_FROM TRACE_MEMORY UNUM_ADDR UNUM_CA_FILE UNUM_FENCING_TOKEN UNUM_GENERATION UNUM_PREVIOUS UNUM_SECRETS_DIR
    UNUM_TOKEN_FILE UNUM_VALUE VOTERS WATCHERS""".split()
OPTIONS = {
    "serve": """advertise join bind http name cluster size voters initial notify data alone secrets-dir allowed-host allowed-origin
        token-file open-notify key-file https tls-cert-file tls-key-file connections-per-client watchers expect-watch drain
        log-level log-format report-interval trace-from trace-memory""",
    "local": "nodes voters http-port log-level log-format",
    "get": "linearizable timeout etag hex binary bits json cluster secrets-dir token-file ca-file",
    "set": "for then force bit if wait timeout etag json cluster secrets-dir token-file ca-file",
    "add": "if wait timeout etag json cluster secrets-dir token-file ca-file",
    "watch": "bit name json cluster secrets-dir token-file ca-file file timeout exec",
    "lock": "for no-wait timeout at-least keep-daemons quiet cluster secrets-dir token-file ca-file",
    "members": "all json cluster secrets-dir token-file ca-file",
    "history": "json cluster secrets-dir token-file ca-file",
    "trace": "last about json cluster secrets-dir token-file ca-file",
    "keygen": "",
    "status": "json cluster secrets-dir token-file ca-file",
    "health": "http live voter cluster secrets-dir token-file ca-file",
}


def metric_of(series):
    return re.match(r"(?:unum_)?(\w+?)(?:_bucket|_sum|_count)?\b", series)[1]


def test_metrics_have_their_published_names(node):
    table = "".join(re.findall(r"(?m)^\| `unum_[^|]+", (ROOT / "deploy/docs/Monitoring.md").read_text()))
    common = set(map(metric_of, SERIES))
    assert set(re.findall(r"unum_(\w+)", table)) == common | MORE_METRICS.keys()
    assert {series for series in node.metrics() if metric_of(series) in common} == {f"unum_{name}" for name in SERIES}


def test_the_metrics_of_voters_disks_and_requests_have_their_published_labels(start):
    voter = start("--voters", "a", "--size", "1", name="a", disk=True)
    assert voter.await_writable().ask("POST /set/1").status == 200
    labels = {}
    for series in voter.metrics():
        labels.setdefault(metric_of(series), set()).update(re.findall(r'(\w+)="', series))
    assert {name: labels.get(name) for name in MORE_METRICS} == MORE_METRICS


def test_routes_have_their_published_methods_and_parameters(node):
    description = node.ask("GET /openapi.json").json
    shared = description["components"]["parameters"]
    assert description["paths"].keys() == ROUTES.keys()
    for path, route in description["paths"].items():
        operations = {method.upper(): operation for method, operation in route.items() if method != "parameters"}
        parameters = [parameter for part in [route, *operations.values()] for parameter in part.get("parameters", [])]
        resolved = [shared[it["$ref"].split("/")[-1]] if "$ref" in it else it for it in parameters]
        assert {it["name"] for it in resolved if it["in"] != "path"} | operations.keys() == set(ROUTES[path].split()), (
            path
        )


def test_commands_have_their_published_options_and_variables():
    assert set(re.findall(r"(?m)^  ([a-z]+) ", unum("help").stdout)) == OPTIONS.keys()
    helps = {command: unum(["help", command]).stdout for command in OPTIONS}
    for command, promised in OPTIONS.items():
        assert set(re.findall(r"(?m)^  (?:-\w, )?--([\w-]+)", helps[command])) == {
            *promised.split(),
            "help",
            "version",
        }, command
    assert set(re.findall(r"UNUM_[A-Z_]+|(?<=\[)[A-Z_]+(?=;)", "".join(helps.values()))) == set(VARIABLES)


def test_each_members_version_is_in_the_table_the_json_the_page_and_a_metric(start):
    version = unum("--version").stdout.strip()
    node = start("--join", start().address)
    until(lambda: node.metrics().get(f'unum_members_versions{{version="{version}"}}') == 2)
    assert [member["version"] for member in node.members()] == [version] * 2
    assert unum(["members", node.url]).stdout.count(f"alive   {version} ") == 2
    assert node.ask("GET /", "Accept: text/html").text.count(f'<td class="more">{version}<') == 2
