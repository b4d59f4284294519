"""The responses of each route: statuses, reasons, fields, JSON and metrics."""

import json
import re
import urllib.parse

import pytest

from unum_harness.client import ACCEPT_JSON, Problem
from unum_harness.waiting import until

LARGEST = 2**63 - 1


@pytest.mark.parametrize("method", ["GET", "POST", "PUT"])
@pytest.mark.parametrize(
    "text, value", [("5", 5), ("+5", 5), ("%2B5", 5), ("-5", -5), ("007", 7), (LARGEST,) * 2, (~LARGEST,) * 2]
)
def test_a_write_returns_its_value_and_is_read_back(node, method, text, value):
    generation = node.ask("GET /get", ACCEPT_JSON).json["generation"] + 1
    for response in node.ask(f"{method} /set/{text}"), node.ask("GET /get"):
        assert (response.status, response.text, response.headers["etag"]) == (
            200,
            str(value),
            f'"{generation}.{value}"',
        )
    assert node.ask("GET /get", ACCEPT_JSON).json == {"value": value, "generation": generation, "text": str(value)}


def test_a_notify_is_merged_and_the_greater_of_two_values_in_a_generation_wins(start):
    node = start()
    connection = node.connect()
    for line, stamp in (
        ("POST /notify/7/3?notifier=a%20b&any=1", "3.7"),
        ("GET /notify/9/3", "3.9"),
        ("POST /notify/8/3", "3.9"),
    ):
        response = node.ask(line)
        assert (response.status, response.text, connection.ask("GET /get").etag) == (200, "", stamp)
    assert node.ask("POST /notify/1/4?lineage=0123456789abcdefFEDCBA9876543210&notifier=" + "%C3%A9" * 40).status == 200
    until(
        lambda: (
            re.search(r"NewVal: 7 Gen: 3 Notifier: .?a b", node.log()) and f"Notifier: {'é' * 32} client=" in node.log()
        )
    )


def test_only_a_posted_notify_that_succeeds_gets_a_bare_status(node):
    assert node.ask("POST /notify/42/0").headers.keys() == {"cache-control", "content-length"}
    refused = node.ask("POST /notify/x/0")
    assert "invalid value" in refused.text
    for response in refused, node.ask("GET /notify/42/0"), node.ask("POST /set/5"):
        assert "unum-state" in response.headers


def test_a_time_may_have_a_fraction(start):
    assert start().await_writable().ask("POST /set/1?for=1.5h&then=0").etag == "2.1.5400000.0"


def test_a_stream_leaves_out_what_is_switched_off(start):
    node = start().await_writable()
    stream = node.watch("?members=false&log=no&state=0&flags=off")
    start("--join", node.address)
    until(lambda: len(node.members()) == 2)
    node.stop()
    assert {event["event"] for event in stream} == {"value"}


ERRORS = {
    (400, "bad_request"): [
        *(f"POST /set/{value}" for value in ["abc", LARGEST + 1, "1.5", "5/6", "%35%00", "%D9%A3"]),
        *(
            f"POST /set/5?{query}"
            for query in [
                "wait",
                "wait=most",
                "wait=0",
                "wait=-1",
                "wait=%2B2",
                "wait=2&timeout=x",
                "wait=2&timeout=301s",
                "seen=x",
                "seen=1",
                "seen=",
                "seen=7.",
                "seen=.5",
                "seen=7.5.3",
                "seen=-7.5",
                "seen=1.1&seen=1.2",
            ]
        ),
        "POST /notify",
        *(
            f"POST /notify/{rest}"
            for rest in [
                "7",
                "7/3/4",
                "x/3",
                "7/x",
                "7/-1",
                f"7/{2**64}",
                f"{LARGEST + 1}/3",
                "7/3?wait=all",
                "7/3?lineage=0",
                "7/3?lineage=" + "g" * 32,
            ]
        ),
        *(
            f"GET /get?{query}"
            for query in ["after=x", "after=1.1&wait=x", "after=1.1&wait=301s", "wait=1s", "format=xml"]
        ),
        *(f"GET /watch?{switch}=maybe" for switch in ["members", "log", "state", "flags"]),
        "GET /watch?after=x",
        "GET /watch?seen=x",
        "GET /trace?last=x",
        "GET /trace?last=11m",
    ],
    (400, "unknown_parameter"): [
        "GET /get?sen=1.5",
        "POST /set/5?wiat=all",
        "POST /set/5?after=1.1",
        *(
            f"GET /{path}?x=1"
            for path in ["", "watch", "members", "livez", "readyz", "metrics", "trace", "openapi.json"]
        ),
    ],
    (400, "no_size"): ["POST /set/5?wait=majority"],
    (400, "above_ceiling"): [f"POST /notify/5/{2**64 - 1}"],
    (503, "behind"): [f"GET /get?seen={2**63}.5", f"POST /set/5?seen={2**63}.5"],
    (404, "not_found"): [f"GET /{path}" for path in ["nothing", "other", "summary", "openapi", "get/5", "members/x"]],
    (405, "method_not_allowed"): ["POST /get", "QUERY /get", "DELETE /set/5", "GET /set"],
    (409, "other_cluster"): [
        f"{line}?cluster=other" for line in ["GET /get", "POST /set/5", "POST /notify/5/99999", "GET /livez"]
    ],
}
REFUSED = [(line, *problem) for problem, lines in ERRORS.items() for line in lines]


@pytest.mark.parametrize("line, status", [row[:2] for row in REFUSED])
def test_an_error_is_a_sentence_and_changes_nothing(node, line, status):
    before = node.etag()
    connection = node.connect().send(line)
    response = connection.head()
    assert response.status == status and response.headers["content-type"].startswith("text/plain")
    assert re.fullmatch(rb".{20,}\n", connection.input.read(int(response.headers["content-length"])))
    assert node.etag() == before


@pytest.mark.parametrize("line, status, reason", REFUSED)
def test_an_error_in_json_is_problem_details_with_a_reason(node, line, status, reason):
    assert node.connect().send(line, ACCEPT_JSON).head().headers["content-type"] == "application/problem+json"
    response = node.ask(line, ACCEPT_JSON)
    assert response.problem == Problem(status, reason)
    assert response.json["status"] == status and {"type", "title", "detail"} <= response.json.keys()


def test_an_error_names_the_wrong_value_cut_short_and_harmless_to_terminals(node):
    assert all(piece in node.ask("POST /set/abc").text for piece in ['"abc"', f"{~LARGEST} to {LARGEST}"])
    assert r"\u{1B}[2J\u{A}forged" in node.ask("POST /set/%1B%5B2J%0Aforged").text
    assert len(node.ask("POST /set/" + "x" * 4000).text) < 300
    assert '"soon"' in node.ask("GET /get?seen=soon").text


def test_a_mistyped_parameter_is_named(node):
    assert "sen" in node.ask("GET /get?sen=1.5").text


@pytest.mark.parametrize(
    "line", ["GET /get?_=1", "POST /set/5?_t=1", "GET /members?_x", "GET /get?cluster=unum", "GET /get#part"]
)
def test_what_means_nothing_to_a_node_is_ignored(node, line):
    assert node.ask(line).status == 200


@pytest.mark.parametrize(
    "path, allowed",
    [
        *(
            (path, "GET, HEAD, OPTIONS")
            for path in "/ /get /watch /members /status /livez /readyz /metrics /trace /history /openapi.json".split()
        ),
        ("/ofrep/v1/evaluate/flags", "POST, OPTIONS"),
        ("/ofrep/v1/evaluate/flags/on", "POST, OPTIONS"),
        ("/set/5", "GET, POST, PUT, OPTIONS"),
        ("/set", "POST, PUT, OPTIONS"),
        ("/notify/7/3", "GET, POST, OPTIONS"),
    ],
)
def test_options_and_a_wrong_method_list_the_right_ones(node, path, allowed):
    before = node.etag()
    for method in {"OPTIONS"} | {"GET", "HEAD", "POST", "PUT", "DELETE", "PATCH"} - set(allowed.split(", ")):
        response = node.ask(f"{method} {path}")
        assert (response.status, response.headers["allow"]) == (200 if method == "OPTIONS" else 405, allowed)
    assert node.etag() == before


@pytest.mark.parametrize(
    "query, accept, is_json",
    [
        ("", "application/json", True),
        ("", "text/html, Application/JSON;q=0.5", True),
        ("", "application/problem+json", True),
        ("", "application/json; q=0", False),
        ("", "application/json;q=0.000, */*", False),
        ("", "*/*", False),
        ("", "application/jsonx", False),
        ("?format=json", "text/plain", True),
        ("?format=text", "application/json", False),
    ],
)
def test_the_form_follows_the_parameter_and_then_accept(node, query, accept, is_json):
    response = node.ask(f"GET /get{query}", f"Accept: {accept}")
    assert response.headers["content-type"].startswith("application/json" if is_json else "text/plain")
    assert response.text.startswith("{") == is_json


@pytest.mark.parametrize(
    "line", ["GET /get", "POST /set/5", "POST /set/5?wait=1", "GET /members", "GET /readyz", "GET /nothing"]
)
def test_json_has_sorted_keys(node, line):
    def check(pairs):
        assert [key for key, _ in pairs] == sorted(key for key, _ in pairs)

    json.loads(node.ask(line, ACCEPT_JSON).text, object_pairs_hook=check)


def test_probes_and_members_have_their_published_keys(node):
    assert node.ask("GET /livez", ACCEPT_JSON).json == {"alive": True}
    assert node.ask("GET /readyz", ACCEPT_JSON).json.keys() == {"ready", "reason"}
    stamp = node.ask(f"POST /set/{LARGEST}", ACCEPT_JSON).json
    found = node.ask("GET /members", ACCEPT_JSON).json
    assert found.keys() == set("cluster members stamp count alarms summary voters problems notes node".split())
    [member] = found["members"]
    assert member.keys() == set(
        """name address http_port status version incarnation generation value text last_heard_ms rtt_ms
        convergence self""".split()
    )
    assert found["stamp"] == stamp and "healthy" not in found
    assert member == member | stamp | {"name": "Node1", "address": node.address, "self": True, "rtt_ms": None}


@pytest.mark.parametrize(
    "line", ["GET /get", "POST /set/5", "GET /watch", "GET /metrics", "GET /nothing", "OPTIONS /get", "G(T /"]
)
def test_every_response_says_that_it_is_from_a_ready_node(node, line):
    assert node.connect().send(line).head().headers.get("unum-state") == "ready"


def test_a_stamp_comes_with_the_name_of_its_cluster_which_can_be_passed_back(start):
    node = start("--cluster", "a b&c+é")
    for line in "GET /get", "POST /set/5", "POST /set/5?wait=1", "GET /watch":
        name = node.connect().send(line).head().headers.get("unum-cluster", "")
        assert urllib.parse.unquote_plus(name) == "a b&c+é"
        assert node.ask(f"GET /get?cluster={name}").status == 200


def test_a_read_shows_a_new_state_at_once_although_the_value_is_the_same_and_draining_is_none(start):
    node = start("--drain", "600").await_writable()
    other = start("--join", node.address)
    until(lambda: other.etag() == "1.42" and len(node.alive_addresses()) == 2)
    node.process.terminate()
    until(lambda: node.ask("GET /readyz").status == 503)
    assert node.ask("GET /get").headers["unum-state"] == "ready"
    other.kill()
    until(lambda: node.ask("GET /get").headers["unum-state"] == "alone")


def test_a_browser_gets_a_page_curl_a_text_and_a_tool_the_description(start):
    node = start(name="Node1").await_writable()
    node.ask("POST /set/-5")
    page, again = (node.ask("GET /", "Accept: text/html,*/*;q=0.8") for _ in range(2))
    assert page.headers["content-type"].startswith("text/html") and len(page.text) < 40_000
    assert all(piece in page.text for piece in [">-5<", "Node1", node.address]) and "{{" not in page.text
    policy = page.headers["content-security-policy"]
    nonce = re.match(r"default-src 'none'; script-src 'nonce-([^']{20,})'", policy)[1]
    assert page.text.count(f'nonce="{nonce}"') == 2 and nonce not in again.text
    text = node.ask("GET /?format=text", "Accept: text/html").text
    assert "one integer: -5 now" in text and all(
        path in text for path in ["/get", "/set", "/watch", "/members", "/trace"]
    )
    assert node.ask("GET /", ACCEPT_JSON).json == node.ask("GET /openapi.json").json


def test_untrusted_text_never_becomes_markup_in_the_page(start):
    node = start(name="<script>'&\"")
    node.ask("POST /notify/5/5?notifier=%3Cimg%20src=x%3E")
    page = until(lambda: "img src" in (text := node.ask("GET /", "Accept: text/html").text) and text)
    assert "<script>" not in page and "<img" not in page and "&lt;script&gt;&#39;&amp;&quot;" in page


def test_metrics_follow_the_conventions_of_prometheus_and_keep_large_integers_exact(node):
    node.ask(f"POST /set/{LARGEST}")
    response = node.ask("GET /metrics")
    assert (
        response.headers["content-type"].startswith("text/plain; version=0.0.4")
        and f"\nunum_value {LARGEST}\n" in response.text
    )
    families = re.findall(r"# HELP (unum_[a-z_]+) .+\n# TYPE \1 (\w+)\n((?:\1.* \S+\n)*)", response.text)
    assert len(families) == len({name for name, _, _ in families})
    assert sum(2 + series.count("\n") for _, _, series in families) == response.text.count("\n")
    assert all((kind == "counter") == name.endswith("_total") for name, kind, _ in families)


def test_requests_are_counted_by_route_and_status(start):
    node = start()
    lines = [
        "GET /get",
        "GET /get",
        "POST /set/5",
        "POST /set/x",
        "POST /get",
        "GET /nothing",
        "GET /",
        "GET /openapi.json",
        "GET /members",
        "GET /livez",
        "GET /readyz",
        "GET /trace",
        "POST /notify/1/1",
        "GET /watch?after=x",
    ]
    for line in lines:
        node.ask(line), node.ask(line)
    node.ask("G(T /")
    found = node.metrics()
    counts = {
        " ".join(re.findall(r'"(\w+)"', name)): count for name, count in found.items() if "http_requests_total" in name
    }
    twice = "set 200,set 400,get 405,other 404,summary 200,openapi 200,members 200,livez 200,readyz 200,trace 200,notify 200,watch 400"
    counts.pop("metrics 200", None)
    assert counts == {"get 200": 4, "other 400": 1} | dict.fromkeys(twice.split(","), 2)
    assert (found["unum_value"], found["unum_generation"], found["unum_sets_total"], found["unum_ready"]) == (
        5,
        2,
        2,
        1,
    )
    assert any(name.startswith("unum_http_request_seconds_count") and count > 0 for name, count in found.items())
    until(lambda: node.metrics()["unum_http_connections"] == 1)


def test_the_description_fits_a_buffer_of_64_kib(node):
    """Buffers grow by doubling. One byte more halves the number of slow readers that the node keeps."""
    assert len(node.ask("GET /openapi.json").text.encode()) <= 65_536
