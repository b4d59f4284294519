"""The names that releases have promised: metrics, routes, commands, options and variables.

Dashboards and scripts know them. The lists may grow, but a name leaves them only as the guide's page on compatibility allows.
"""

import re

from unum_harness.certificates import tls_options
from unum_harness.commands import unum
from unum_harness.waiting import until


def labelled(name, label, words):
    return [f'{name}{{{label}="{word}"}}' for word in words.split()]


def histogram(name):
    ends = "0.0001 0.00025 0.0005 0.001 0.0025 0.005 0.01 0.025 0.05 0.1 0.25 0.5 1 2.5 5 10 +Inf"
    return [*labelled(f"{name}_bucket", "le", ends), f"{name}_sum", f"{name}_count"]


# What every node has.
SERIES = [
    *"""value generation sets_total overwritten_writes_total unknown_writes_total replaced_writes_total values_discarded_total
    members_clock_ahead probe_failures_total suspicions_total deaths_total refutations_total advertised_address_failures_total
    stalls_total member_syncs_total local_health ready
    datagram_receive_errors_total datagram_rebinds_total timed_sets_total
    seed_lookup_failures_total http_connections http_connections_limit http_watchers http_watchers_limit
    http_connections_refused_total log_lines_dropped_total""".split(),
    *labelled("alarm", "alarm", """disk_failed no_quorum no_seat address_unreachable send_refused cut_off seed_incompatible cannot_force
        disk_degraded watch_missing duplicate_voter initial_values_differ gossip_blocked
        watch_failing secrets_refused certificate_expiring key_change_unfinished"""),
    *labelled("cluster_info", "unum_cluster", "unum"),
    *labelled("members", "status", "alive suspect dead left replaced"),
    *labelled("members_convergence", "copy", "current behind unheard"),
    *labelled("datagram_bytes_total", "direction", "sent received"),
    *labelled("notifies_sent_total", "outcome", "delivered rejected refused failed dropped"),
    *labelled("replays_total", "outcome", "exact different"),
    *labelled("messages_dropped_total", "reason", """oversized malformed corrupted version unsupported cluster encrypted address incarnation
        stamp notify flood unsolicited not_member full unencrypted forged replayed"""),
    *(f'datagrams_total{{kind="{kind}",direction="{direction}"}}' for direction in ("sent", "received")
      for kind in "ping ack misdirected join ping_req indirect_ack nack gossip pull page notice direct_mail".split()),
    *histogram("round_trip_seconds"), *histogram("write_propagation_seconds"),
]
# What a voter with a key and a certificate has besides, during a timed write.
MORE_METRICS = """timer_left_seconds timer_then voters voters_active voter_state is_proposer consensus_ballot
    consensus_round consensus_operations_total members_keys members_versions http_requests_total http_request_seconds
    disk_fsync_seconds certificate_expiry_timestamp_seconds""".split()
ROUTES = {
    "/": "GET cluster format",
    "/get": "GET If-None-Match after cluster format linearizable seen timeout wait",
    "/set/{value}": "GET POST PUT If-Match cluster for force format seen then timeout wait",
    "/set": "POST PUT If-Match cluster for force format seen then timeout wait",
    "/set/bit-{bit}/{state}": "GET POST PUT If-Match cluster force format seen timeout wait",
    "/add/{amount}": "POST If-Match cluster format seen timeout wait",
    "/add": "POST If-Match cluster format seen timeout wait",
    "/notify/{value}/{generation}": "GET POST cluster for format lineage notifier then",
    "/notify": "POST cluster format",
    "/status": "GET cluster format",
    "/members": "GET all cluster format",
    "/watch": "GET Last-Event-ID after cluster flags format log members name seen state",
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
    "get": "linearizable timeout etag hex binary bits json secrets-dir token-file ca-file",
    "set": "for then force bit if wait timeout etag json secrets-dir token-file ca-file",
    "add": "if wait timeout etag json secrets-dir token-file ca-file",
    "watch": "bit name json secrets-dir token-file ca-file file timeout exec",
    "lock": "for no-wait timeout secrets-dir token-file ca-file",
    "members": "all json secrets-dir token-file ca-file",
    "history": "json secrets-dir token-file ca-file",
    "trace": "last about json secrets-dir token-file ca-file",
    "keygen": "",
    "status": "json secrets-dir token-file ca-file",
    "health": "http voter secrets-dir token-file ca-file",
}


def test_metrics_have_their_published_names(node):
    assert {f"unum_{name}" for name in SERIES} - node.metrics().keys() == set()


def test_the_metrics_of_voters_disks_keys_and_tls_have_their_published_names(start, tmp_path):
    voter = start("--voters", "a", "--https", "127.0.0.1:0", *tls_options(tmp_path), name="a", disk=True, keys=unum("keygen").stdout)
    assert voter.writable().ask("POST /set/1?for=1h").status == 200
    assert set(MORE_METRICS) - set(re.findall(r"^# TYPE unum_(\w+)", voter.ask("GET /metrics").text, re.M)) == set()


def test_routes_have_their_published_methods_and_parameters(node):
    description = node.ask("GET /openapi.json").json
    for path, promised in ROUTES.items():
        route = description["paths"][path]
        operations = [operation for method, operation in route.items() if method != "parameters"]
        parameters = [parameter for part in [route, *operations] if isinstance(part, dict) for parameter in part.get("parameters", [])]
        shared = description["components"]["parameters"]
        names = {(shared[it["$ref"].split("/")[-1]] if "$ref" in it else it)["name"] for it in parameters}
        assert set(promised.split()) - names - {method.upper() for method in route} == set(), path


def test_commands_have_their_published_options_and_variables():
    helps = {command: unum(["help", command]).stdout for command in OPTIONS}
    for command, promised in OPTIONS.items():
        assert f"USAGE: unum {command}" in helps[command]
        assert set(promised.split()) - set(re.findall(r"^  (?:-\w, )?--([\w-]+)", helps[command], re.M)) == set(), command
    assert set(VARIABLES) - set(re.findall(r"[A-Z_]+", "".join(helps.values()))) == set()


def test_each_members_version_is_in_the_table_the_json_the_page_and_a_metric(start):
    version = unum("--version").stdout.strip()
    node = start("--join", start().address)
    until(lambda: node.metrics().get(f'unum_members_versions{{version="{version}"}}') == 2)
    assert [member["version"] for member in node.members()] == [version] * 2
    assert unum(["members", node.url]).stdout.count(f"alive   {version} ") == 2
    assert node.ask("GET /", "Accept: text/html").text.count(f'<td class="more">{version}<') == 2
