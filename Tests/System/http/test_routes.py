"""The responses of each route: statuses, reasons, headers, JSON and metrics.

A stamp is written as "generation.value". A new node holds 0.42. `await_writable` writes 42. A notify
(`/notify/<value>/<generation>`) offers a node a stamp, which the node takes if it is greater than its own. "G(T /" is a
malformed request.
"""

import json
import re
import urllib.parse
from unittest.mock import ANY

import pytest

from unum_harness.client import ACCEPT_JSON, Problem
from unum_harness.stamp import Stamp, Timer
from unum_harness.waiting import until

INT64_MIN = -(2**63)
INT64_MAX = 2**63 - 1
# A generation in the year 2049. It is above that of any write, but below the ceiling for notifies.
LATER_GENERATION = 2_500_000_000_000_000


@pytest.mark.parametrize("method", ["GET", "POST", "PUT"])
@pytest.mark.parametrize(
    "text, value",
    [
        ("5", 5),
        ("+5", 5),
        ("%2B5", 5),
        ("-5", -5),
        ("007", 7),
        (str(INT64_MAX), INT64_MAX),
        (str(INT64_MIN), INT64_MIN),
    ],
)
def test_a_write_returns_its_value_and_is_read_back(node, method, text, value):
    previous = node.stamp()

    write = node.ask(f"{method} /set/{text}")
    read = node.ask("GET /get")

    generation = write.stamp.generation
    assert generation > previous.generation
    for response in write, read:
        assert response.status == 200
        assert response.text == str(value)
        assert response.headers["etag"] == f'"{generation}.{value}"'
    assert node.ask("GET /get", ACCEPT_JSON).json == {"value": value, "generation": generation, "text": str(value)}


def test_a_notify_is_merged_and_logged_with_its_notifier(start):
    node = start()
    reader = node.connect()

    # Within a generation, the greater value wins.
    for line, expected_etag in [
        ("POST /notify/7/3?notifier=a%20b&any=1", "3.7"),
        ("GET /notify/9/3", "3.9"),
        ("POST /notify/8/3", "3.9"),
    ]:
        response = node.ask(line)
        assert response.status == 200
        assert response.text == ""
        assert reader.ask("GET /get").etag == expected_etag

    long_name = urllib.parse.quote("é" * 40)
    response = node.ask(f"POST /notify/1/4?notifier={long_name}")
    assert response.status == 200

    until(lambda: re.search(r"NewVal: 7 Gen: 3 Notifier: .?a b", node.log()))
    name_cut_to_64_bytes = "é" * 32
    until(lambda: f"Notifier: {name_cut_to_64_bytes} client=" in node.log())


@pytest.mark.parametrize("query", ["identity=1", "identity=0&alone=true"], ids=["unknown identity", "written alone"])
def test_a_members_notify_with_another_clusters_value_is_refused(start, query):
    # This node has no identity, which a post writes as 0.
    node = start("--alone").await_writable()
    own = node.write(0)
    later = Stamp(own.generation + 1, value=1)
    notify = f"POST /notify/{later.value}/{later.generation}"

    assert node.ask(f"{notify}?{query}", ACCEPT_JSON).problem == Problem(409, "other_cluster")
    assert node.stamp() == own

    assert node.ask(f"{notify}?identity=0").status == 200
    assert node.stamp() == later


def test_only_a_successful_post_of_a_notify_gets_minimal_headers(node):
    accepted = node.ask("POST /notify/42/0")
    refused = node.ask("POST /notify/x/0")
    with_get = node.ask("GET /notify/42/0")
    write = node.ask("POST /set/5")

    assert accepted.headers.keys() == {"cache-control", "content-length"}
    assert "invalid value" in refused.text
    for response in refused, with_get, write:
        assert "unum-state" in response.headers


def test_a_duration_may_have_a_fraction(start):
    node = start().await_writable()

    response = node.ask("POST /set/1?for=1.5h&then=0")

    assert response.stamp.value == 1
    assert response.stamp.timer == Timer(milliseconds=90 * 60_000, then=0)


def test_a_stream_omits_the_events_that_are_switched_off(start):
    node = start(without_size=True).await_writable()
    stream = node.watch("?members=false&log=no&state=0&flags=off")

    # A join would cause member and log events.
    start("--join", node.address)
    until(lambda: len(node.members()) == 2)
    node.stop()

    assert {event["event"] for event in stream} == {"value"}


REQUESTS_BY_PROBLEM = {
    Problem(400, "bad_request"): [
        "POST /set/abc",
        f"POST /set/{INT64_MAX + 1}",
        "POST /set/1.5",
        "POST /set/5/6",
        "POST /set/%35%00",  # A 5 and a zero byte.
        "POST /set/%D9%A3",  # The Arabic-Indic digit three.
        "POST /set/5?wait",
        "POST /set/5?wait=most",
        "POST /set/5?wait=0",
        "POST /set/5?wait=-1",
        "POST /set/5?wait=%2B2",
        "POST /set/5?wait=2&timeout=x",
        "POST /set/5?wait=2&timeout=301s",
        "POST /set/5?seen=x",
        "POST /set/5?seen=1",
        "POST /set/5?seen=",
        "POST /set/5?seen=7.",
        "POST /set/5?seen=.5",
        "POST /set/5?seen=7.5.3",
        "POST /set/5?seen=-7.5",
        "POST /set/5?seen=1.1&seen=1.2",
        "POST /notify",
        "POST /notify/7",
        "POST /notify/7/3/4",
        "POST /notify/x/3",
        "POST /notify/7/x",
        "POST /notify/7/-1",
        "POST /notify/7/3?identity=x",
        "POST /notify/7/3?identity=100000000",
        "POST /notify/7/3?identity=0&alone=x",
        f"POST /notify/7/{2**64}",
        f"POST /notify/{INT64_MAX + 1}/3",
        f"POST /notify/7/{LATER_GENERATION}?wait=all",
        "GET /get?after=x",
        "GET /get?after=1.1&wait=x",
        "GET /get?after=1.1&wait=301s",
        "GET /get?wait=1s",
        "GET /get?format=xml",
        "GET /watch?members=maybe",
        "GET /watch?log=maybe",
        "GET /watch?state=maybe",
        "GET /watch?flags=maybe",
        "GET /watch?after=x",
        "GET /watch?seen=x",
    ],
    Problem(400, "unknown_parameter"): [
        "GET /get?sen=1.5",
        "POST /set/5?wiat=all",
        "POST /set/5?after=1.1",
        "GET /?x=1",
        "GET /watch?x=1",
        "GET /members?x=1",
        "GET /livez?x=1",
        "GET /readyz?x=1",
        "GET /metrics?x=1",
        "GET /history?x=1",
        "GET /openapi.json?x=1",
    ],
    Problem(400, "no_size"): ["POST /set/5?wait=majority"],
    Problem(400, "no_voters"): ["POST /add/1", "POST /set/bit-3/on", "POST /set/bit-3/off?force"],
    # The ceiling is the highest generation that a node accepts.
    Problem(400, "generation_too_high"): [f"POST /notify/5/{2**64 - 1}"],
    Problem(503, "behind"): [f"GET /get?seen={2**63}.5", f"POST /set/5?seen={2**63}.5"],
    Problem(404, "not_found"): [
        "GET /nothing",
        "GET /other",
        "GET /summary",
        "GET /openapi",
        "GET /get/5",
        "GET /members/x",
    ],
    Problem(405, "method_not_allowed"): ["POST /get", "QUERY /get", "DELETE /set/5", "GET /set"],
    Problem(409, "other_cluster"): [
        "GET /get?cluster=other",
        "POST /set/5?cluster=other",
        f"POST /notify/5/{LATER_GENERATION}?cluster=other",
        "GET /livez?cluster=other",
    ],
}


def refused_requests():
    cases = []
    for problem, lines in REQUESTS_BY_PROBLEM.items():
        cases += [pytest.param(line, problem, id=line) for line in lines]
    return cases


def head_of(node, line, *headers):
    """Sends a request, and reads only the response's head, because the body of a stream never ends."""
    return node.connect().send(line, *headers).head()


@pytest.mark.parametrize("line, problem", refused_requests())
def test_an_error_is_one_line_of_text_and_changes_nothing(node, line, problem):
    before = node.stamp()

    connection = node.connect().send(line)

    # Check the head first, because the body of a wrongly accepted stream would never end.
    head = connection.head()
    assert head.status == problem.status
    assert head.headers["content-type"].startswith("text/plain")
    body = connection.input.read(int(head.headers["content-length"]))
    # One line, long enough to be an explanation.
    assert re.fullmatch(rb".{20,}\n", body)
    assert node.stamp() == before


@pytest.mark.parametrize("line, problem", refused_requests())
def test_an_error_in_json_has_problem_details_and_a_reason(node, line, problem):
    head = head_of(node, line, ACCEPT_JSON)
    assert head.headers["content-type"] == "application/problem+json"

    response = node.ask(line, ACCEPT_JSON)
    assert response.problem == problem
    assert response.json["status"] == problem.status
    assert {"type", "title"} <= response.json.keys()
    # The detail is the outcome and the parts, and nothing else.
    outcome, _, rest = response.json["detail"].partition(": ")
    assert outcome in ("Nothing was done", "Not written")
    assert rest == " ".join(f"{response.json[part]}." for part in ("cause", "remedy") if part in response.json)
    assert response.json.get("node") == ("Node1" if "Node1" in response.json["cause"] else None)


@pytest.mark.parametrize("line", ["GET /members?cluster=other", "GET /nothing"])
def test_a_client_can_ask_for_text_and_still_get_the_reason_of_an_error(node, line):
    assert "reason" in node.ask(line, "Accept: text/plain, application/problem+json").json


@pytest.mark.parametrize(
    "line, expected",
    [
        ("POST /set/abc", '"abc"'),
        ("POST /set/abc", f"{INT64_MIN} to {INT64_MAX}"),
        ("GET /get?seen=soon", '"soon"'),
        ("GET /get?sen=1.5", "sen"),
    ],
)
def test_an_error_names_what_is_wrong(node, line, expected):
    assert expected in node.ask(line).text


def test_an_error_escapes_control_characters(node):
    response = node.ask("POST /set/" + urllib.parse.quote("\x1b[2J\nforged"))

    assert r"\u{1B}[2J\u{A}forged" in response.text


def test_an_error_truncates_a_long_value(node):
    response = node.ask("POST /set/" + "x" * 4000)

    assert len(response.text) < 300


@pytest.mark.parametrize(
    "line", ["GET /get?_=1", "POST /set/5?_t=1", "GET /members?_x", "GET /get?cluster=unum", "GET /get#part"]
)
def test_underscore_parameters_fragments_and_the_right_cluster_name_are_accepted(node, line):
    assert node.ask(line).status == 200


READ_METHODS = "GET, HEAD, OPTIONS"


@pytest.mark.parametrize(
    "path, allowed",
    [
        ("/", READ_METHODS),
        ("/get", READ_METHODS),
        ("/watch", READ_METHODS),
        ("/members", READ_METHODS),
        ("/status", READ_METHODS),
        ("/livez", READ_METHODS),
        ("/readyz", READ_METHODS),
        ("/metrics", READ_METHODS),
        ("/history", READ_METHODS),
        ("/openapi.json", READ_METHODS),
        ("/ofrep/v1/evaluate/flags", "POST, OPTIONS"),
        ("/ofrep/v1/evaluate/flags/on", "POST, OPTIONS"),
        ("/set/5", "GET, POST, PUT, OPTIONS"),
        ("/set", "POST, PUT, OPTIONS"),
        ("/notify/7/3", "GET, POST, OPTIONS"),
    ],
)
def test_options_and_a_wrong_method_get_the_allowed_methods(node, path, allowed):
    before = node.stamp()
    wrong_methods = {"GET", "HEAD", "POST", "PUT", "DELETE", "PATCH"} - set(allowed.split(", "))

    options = node.ask(f"OPTIONS {path}")
    assert options.status == 200
    assert options.headers["allow"] == allowed

    for method in wrong_methods:
        response = node.ask(f"{method} {path}")
        assert response.status == 405, method
        assert response.headers["allow"] == allowed, method
    assert node.stamp() == before


@pytest.mark.parametrize(
    "query, accept",
    [
        ("", "application/json"),
        ("", "text/html, Application/JSON;q=0.5"),
        ("", "application/json, text/plain;q=0.5"),
        ("", "application/json, text/javascript, */*; q=0.01"),
        ("", "*/*, text/*;q=0.9"),
        ("", "application/*"),
        ("?format=json", "text/plain"),
    ],
)
def test_the_format_parameter_or_the_accept_header_selects_json(node, query, accept):
    response = node.ask(f"GET /get{query}", f"Accept: {accept}")

    assert response.headers["content-type"].startswith("application/json")
    assert response.text.startswith("{")


@pytest.mark.parametrize(
    "query, accept",
    [
        ("", "application/json; q=0"),
        ("", "application/json;q=0.000, */*"),
        ("", "*/*"),
        ("", "application/jsonx"),
        ("", "application/json, text/plain, */*"),
        ("", "application/json, */*"),
        ("", "text/plain, application/json;q=0.1"),
        ("", "text/plain, application/problem+json"),
        ("?format=text", "application/json"),
    ],
)
def test_a_response_is_text_unless_json_is_selected(node, query, accept):
    response = node.ask(f"GET /get{query}", f"Accept: {accept}")

    assert response.headers["content-type"].startswith("text/plain")
    assert not response.text.startswith("{")


@pytest.mark.parametrize(
    "line", ["GET /get", "POST /set/5", "POST /set/5?wait=1", "GET /members", "GET /readyz", "GET /nothing"]
)
def test_json_has_sorted_keys(node, line):
    body = node.ask(line, ACCEPT_JSON).json

    assert json.dumps(body) == json.dumps(body, sort_keys=True)


@pytest.mark.parametrize("query", ["", "?force"])
def test_a_successful_write_has_only_the_stamp_in_its_json(node, query):
    assert node.ask(f"POST /set/5{query}", ACCEPT_JSON).json.keys() == {"generation", "text", "value"}


def test_probes_have_their_published_keys(node):
    assert node.ask("GET /livez", ACCEPT_JSON).json == {"alive": True}
    assert node.ask("GET /readyz", ACCEPT_JSON).json.keys() == {"ready", "reason"}


def test_members_has_its_published_keys(node):
    stamp = node.ask(f"POST /set/{INT64_MAX}", ACCEPT_JSON).json

    body = node.ask("GET /members", ACCEPT_JSON).json

    assert body.keys() == set("cluster members stamp count alarms summary voters problems notes node".split())
    assert body["stamp"] == stamp
    [member] = body["members"]
    assert member == {
        "name": "Node1",
        "address": node.address,
        "self": True,
        "generation": stamp["generation"],
        "value": stamp["value"],
        "text": stamp["text"],
        "rtt_ms": None,
        "http_port": ANY,
        "status": ANY,
        "version": ANY,
        "incarnation": ANY,
        "last_heard_ms": ANY,
        "convergence": ANY,
    }


@pytest.mark.parametrize(
    "line", ["GET /get", "POST /set/5", "GET /watch", "GET /metrics", "GET /nothing", "OPTIONS /get", "G(T /"]
)
def test_every_response_has_the_nodes_state_and_cluster(node, line):
    headers = head_of(node, line).headers

    assert headers["unum-state"] == "ready"
    assert headers["unum-cluster"] == "unum"


def test_a_stamp_comes_with_its_cluster_name_encoded_for_a_query(start):
    node = start("--cluster", "a b&c+é")

    for line in "GET /get", "POST /set/5", "POST /set/5?wait=1", "GET /watch":
        encoded_name = head_of(node, line).headers["unum-cluster"]
        assert urllib.parse.unquote_plus(encoded_name) == "a b&c+é"
        assert node.ask(f"GET /get?cluster={encoded_name}").status == 200


def test_the_state_header_changes_when_a_node_is_cut_off_but_not_when_it_drains(start):
    node = start("--drain", "600", without_size=True).await_writable()
    other = start("--join", node.address)
    until(lambda: other.etag() == node.etag() and len(node.alive_addresses()) == 2)

    node.process.terminate()
    until(lambda: node.ask("GET /readyz").status == 503)
    assert node.ask("GET /get").headers["unum-state"] == "ready"

    # The header must change although the value stays the same.
    other.kill()
    until(lambda: node.ask("GET /get").headers["unum-state"] == "cut_off")


def get_page(node):
    return node.ask("GET /", "Accept: text/html,*/*;q=0.8")


def test_the_root_serves_a_small_page_to_a_browser(start):
    node = start(name="Node1").await_writable()
    node.write(-5)

    page = get_page(node)

    assert page.headers["content-type"].startswith("text/html")
    assert len(page.text) < 42_000
    assert ">-5<" in page.text
    assert "Node1" in page.text
    assert node.address in page.text
    assert "{{" not in page.text, "a placeholder of the template is left"


def test_each_page_has_a_new_nonce_in_its_content_security_policy(node):
    first = get_page(node)
    second = get_page(node)

    policy = first.headers["content-security-policy"]
    nonce = re.match(r"default-src 'none'; script-src 'nonce-(?P<nonce>[^']{20,})'", policy)["nonce"]
    assert first.text.count(f'nonce="{nonce}"') == 2  # The style and the script.
    assert nonce not in second.text


def test_the_root_as_text_shows_the_value_and_the_routes(node):
    node.write(-5)

    response = node.ask("GET /?format=text", "Accept: text/html")

    assert "one integer: -5 now" in response.text
    for path in "/get", "/set", "/watch", "/members", "/history":
        assert path in response.text


def test_the_root_as_json_is_the_openapi_document(node):
    assert node.ask("GET /", ACCEPT_JSON).json == node.ask("GET /openapi.json").json


def test_untrusted_text_never_becomes_markup_in_the_page(start):
    node = start("--name", "<script>'&\"")

    # The notifier's name is "<img src=x>".
    node.ask("POST /notify/5/5?notifier=%3Cimg%20src=x%3E")
    until(lambda: "img src" in get_page(node).text)

    html = get_page(node).text
    assert "<script>" not in html
    assert "<img" not in html
    assert "&lt;script&gt;&#39;&amp;&quot;" in html


def test_metrics_keep_large_integers_exact(node):
    stamp = node.write(INT64_MAX)

    text = node.ask("GET /metrics").text
    assert f"\nunum_value {INT64_MAX}\n" in text
    assert f"\nunum_generation {stamp.generation}\n" in text


def test_metrics_have_the_content_type_of_prometheus(node):
    response = node.ask("GET /metrics")

    assert response.headers["content-type"].startswith("text/plain; version=0.0.4")


def request_counts(metrics):
    """The request counters by route and status, such as {"get 200": 4}, without the requests for the metrics."""
    counts = {}
    for series, count in metrics.items():
        if series.startswith("unum_http_requests_total"):
            route, status = re.findall(r'"(\w+)"', series)
            counts[f"{route} {status}"] = count
    counts.pop("metrics 200", None)
    return counts


def test_requests_are_counted_by_route_and_status(start):
    node = start()
    expected_counts = {}

    for line, counter, count in [
        ("GET /get", "get 200", 4),
        ("POST /set/5", "set 200", 2),
        ("POST /set/x", "set 400", 2),
        ("POST /get", "get 405", 2),
        ("GET /nothing", "other 404", 2),
        ("GET /", "summary 200", 2),
        ("GET /openapi.json", "openapi 200", 2),
        ("GET /members", "members 200", 2),
        ("GET /livez", "livez 200", 2),
        ("GET /readyz", "readyz 200", 2),
        ("GET /history", "history 200", 2),
        ("POST /notify/1/1", "notify 200", 2),
        ("GET /watch?after=x", "watch 400", 2),
        ("G(T /", "other 400", 1),
    ]:
        expected_counts[counter] = count
        for _ in range(count):
            node.ask(line)

    metrics = node.metrics()
    assert request_counts(metrics) == expected_counts
    assert metrics["unum_value"] == 5
    assert metrics["unum_generation"] == node.stamp().generation
    assert metrics["unum_sets_total"] == 2
    assert metrics["unum_ready"] == 1
    latency_counts = [metrics[series] for series in metrics if series.startswith("unum_http_request_seconds_count")]
    assert sum(latency_counts) > 0
    # Only the connection that asks for the metrics remains.
    until(lambda: node.metrics()["unum_http_connections"] == 1)


def test_the_openapi_document_fits_a_buffer_of_64_kib(node):
    """Buffers grow by doubling, so one byte more would halve the number of slow readers that a node can serve."""
    body = node.ask("GET /openapi.json").text.encode()

    assert len(body) <= 65_536
