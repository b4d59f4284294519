"""Who may ask what: tokens and their scopes, and browsers."""

import re

import pytest

from unum_harness.client import ACCEPT_JSON, Problem, request
from unum_harness.commands import run
from unum_harness.project import PROGRAM
from unum_harness.waiting import until

TOKENS = {scope: scope.ljust(24, "x") for scope in ("read", "write", "admin")}
READER, WRITER, ADMIN = (f"Authorization: Bearer {token}" for token in TOKENS.values())
UNKNOWN_TOKEN = "Authorization: Bearer " + "z" * 24

FREE = ["GET /livez", "GET /readyz", "GET /openapi.json", "OPTIONS /set/5"]
READS = [
    "GET /get",
    "HEAD /get",
    "GET /members",
    "GET /status",
    "GET /metrics",
    "GET /",
    "GET /get?after=0.7",
    "HEAD /watch",
]
SETS = ["GET /set/5", "POST /set/5", "PUT /set/5"]
NOTIFIES = ["GET /notify/5/1", "POST /notify/5/1?notifier=a"]


def file(*scopes):
    return "".join(f"{scope} {TOKENS[scope]}\n" for scope in scopes)


def statuses(node, lines, *fields, **options):
    return {node.ask(line, *fields, **options).status for line in lines}


@pytest.fixture(scope="module")
def guarded(start_shared):
    return start_shared(tokens=file(*TOKENS)).await_writable(WRITER)


@pytest.mark.parametrize(
    "token, read, write, trace",
    [
        (None, 401, 401, 401),
        (UNKNOWN_TOKEN, 401, 401, 401),
        (READER, 200, 403, 403),
        (WRITER, 200, 200, 403),
        (ADMIN, 200, 200, 200),
    ],
)
def test_a_token_grants_its_own_scope_and_all_lower_ones(guarded, token, read, write, trace):
    before = guarded.etag(READER)
    for lines, status in (
        (FREE, 200),
        (READS + ["GET /get?seen=0.42"], read),
        (SETS + NOTIFIES, write),
        (["GET /trace"], trace),
    ):
        assert statuses(guarded, lines, token) == {status}, lines
    assert guarded.ask("POST /set", token, body="5").status == write
    assert (guarded.etag(READER) == before) == (write != 200)


@pytest.mark.parametrize(
    "path", ["//set/5", "/set//5", "/set/5/", "/%73et/5", "/livez/../set/5", "http://a/set/5", "//notify/5/99999"]
)
def test_no_spelling_of_a_path_gets_around_the_tokens(guarded, path):
    before = guarded.etag(READER)
    assert guarded.ask(f"POST {path}").status in (400, 401, 404) and guarded.etag(READER) == before


@pytest.mark.parametrize("options, notify", [([], 401), (["--open-notify"], 200)])
def test_reads_need_a_token_only_if_there_is_one_for_reading(start, options, notify):
    node = start(*options, tokens=file("write"))
    assert [statuses(node, lines) for lines in (READS, SETS + ["GET /trace"], NOTIFIES)] == [{200}, {401}, {notify}]


def test_a_node_without_tokens_ignores_them(node):
    assert statuses(node, READS + SETS + NOTIFIES, UNKNOWN_TOKEN) == {200}


def test_a_refusal_says_how_to_send_a_token(guarded):
    assert "Authorization: Bearer <token>" in guarded.ask("POST /set/5").text
    for token, piece in (
        (None, 'Bearer realm="unum"'),
        (UNKNOWN_TOKEN, 'error="invalid_token"'),
        (READER, 'scope="write"'),
    ):
        assert piece in guarded.ask("POST /set/5", token).headers["www-authenticate"]
    assert guarded.ask("POST /set/5", WRITER.replace("Bearer", "bearer")).status == 200
    for fields in (
        [WRITER, WRITER],
        [WRITER[:-1]],
        [WRITER + "x"],
        [WRITER.replace("Bearer", "Basic")],
        ["Authorization: Bearer"],
    ):
        assert guarded.ask("POST /set/5", *fields).status == 401, fields


def test_refusals_have_their_reasons(guarded):
    assert guarded.ask("POST /set/5", ACCEPT_JSON).problem == Problem(401, "token_needed")
    assert guarded.ask("POST /set/5", ACCEPT_JSON, READER).problem == Problem(403, "forbidden")
    assert guarded.ask("POST /set/5?cluster=other", ACCEPT_JSON).problem == Problem(409, "other_cluster")
    assert guarded.ask("GET /get", ACCEPT_JSON, READER, "Sec-Fetch-Site: none", host="evil.example").problem == Problem(
        421,
        "other_host",
    )


def test_each_request_on_a_connection_is_judged_by_its_own_token(guarded):
    steps = [
        ("GET /get", READER, 200),
        ("GET /set/5", READER, 403),
        ("GET /set/5", WRITER, 200),
        ("GET /get", None, 401),
    ] * 2
    connection = guarded.connect()
    assert [connection.ask(line, token).status for line, token, _ in steps] == [status for _, _, status in steps]


def test_a_browser_without_a_token_gets_the_page_but_none_of_its_data(guarded):
    guarded.ask("POST /set/918273", WRITER)
    page = guarded.ask("GET /", "Accept: text/html")
    assert page.status == 200 and "918273" not in page.text and guarded.address not in page.text


def test_a_revoked_token_stops_working_on_open_connections_and_while_its_request_arrives(start):
    node = start(tokens=file("read", "write")).await_writable(WRITER)
    kept, stream = node.connect(), node.watch("", READER)
    before = kept.ask("POST /set/5", WRITER).etag
    poll = node.connect().send(f"GET /get?after={before}&wait=60s", READER)
    late_head = node.connect().write(request("POST /set/6", WRITER)[:-2])
    late_body = node.connect().send("POST /set", WRITER, "Content-Length: 1", "Expect: 100-continue")
    assert late_body.response().status == 100
    node.await_watchers(2, READER)
    node.reload("tokens", f"read {'y' * 24}\n" + file("admin"))
    until(lambda: node.ask("GET /get", ADMIN).status == 200)
    assert kept.ask("POST /set/6", WRITER).status == kept.ask("GET /get", READER).status == 401
    assert late_head.write(b"\r\n").response().status == 401
    assert late_body.write(b"7").response().status in (401, 503)
    assert node.etag(ADMIN) == before
    # Watchers have to ask again, and hear nothing of a later write.
    assert poll.response().status == 401
    node.ask("POST /set/8", ADMIN)
    assert 8 not in [event["data"]["value"] for event in stream]


def test_a_write_that_was_allowed_goes_on_waiting_for_copies_when_the_tokens_change(start):
    one = start(tokens=file("write")).await_writable(WRITER)
    write, stream = one.connect().send("POST /set/7?wait=2&timeout=300s", WRITER, ACCEPT_JSON), one.watch()
    until(lambda: one.ask("GET /get").text == "7")
    one.reload("tokens", file("admin"))
    # The stream's end shows that the node has sent away those who must ask again.
    list(stream)
    start("--join", one.address)
    response = write.response()
    assert (response.status, response.json["copies"]) == (200, 2)


def test_a_stream_that_lags_gets_nothing_that_is_written_after_its_token_was_revoked(start):
    node = start(tokens=file("read", "write")).await_writable(WRITER)
    stream, writer = node.watch("", READER, receive_buffer=1024), node.connect()
    for value in range(1500):
        writer.ask(f"POST /set/{value}", WRITER)
    node.reload("tokens", f"read {'y' * 24}\n" + file("write"))
    until(lambda: node.ask("GET /get", READER).status == 401)
    writer.ask("POST /set/-1", WRITER)
    assert -1 not in [event["data"]["value"] for event in stream]


@pytest.mark.parametrize(
    "query, status, shortfalls",
    [
        ("timeout=300s", 200, None),
        ("timeout=3s", 504, ["too_few_copies"]),
        ("timeout=300s&force", 200, ["not_forced"]),
        ("timeout=3s&force", 504, ["not_forced", "too_few_copies"]),
    ],
)
def test_a_write_whose_token_is_revoked_while_it_waits_learns_its_fate_and_not_the_value(
    start, query, status, shortfalls
):
    node = start(tokens=file("read", "write")).await_writable(WRITER)
    # As a time in milliseconds, this generation is centuries ahead, so no write can be forced.
    assert node.ask(f"POST /notify/42/{10**13}", WRITER).status == 200
    write = node.connect().send(f"POST /set/bit-0/on?wait=2&{query}", WRITER, ACCEPT_JSON)
    until(lambda: node.ask("GET /get", READER).text == "43")
    node.reload("tokens", file("read"))
    until(lambda: node.ask("GET /get", WRITER).status == 401)
    if status == 200:
        start("--join", node.address)
    response = write.response()
    assert response.status == status and "43" not in response.text and "etag" not in response.headers
    assert (response.json["shortfalls"] if response.text else None) == shortfalls


def test_an_open_notify_tells_nothing_of_the_voters_value(start):
    node = start("--voters", "a", "--open-notify", name="a", disk=True, tokens=file("read", "write")).await_writable(
        WRITER
    )
    assert node.ask("POST /notify/43/1", ACCEPT_JSON, READER).json["value"] == 42
    responses = [node.ask(f"POST /notify/{guess}/1", ACCEPT_JSON) for guess in (41, 43)]
    assert {(response.status, response.text) for response in responses} == {(200, "")}


def warns_of_opening(node):
    return re.search(r" warning .*open", node.log())


def test_a_reload_of_tokens_warns_only_if_it_opens_what_was_closed(start):
    node = start(tokens=file("read", "write"))
    node.reload("tokens", file("read", "admin"))
    until(lambda: node.ask("GET /get", ADMIN).status == 200)
    assert not warns_of_opening(node)
    node.reload("tokens", file("admin"))
    until(lambda: node.ask("GET /get").status == 200)
    until(lambda: warns_of_opening(node), timeout=5)


def test_a_reload_of_keys_that_lets_plain_datagrams_in_warns(start):
    key = run([PROGRAM, "keygen"]) + "\n"
    node = start(keys=key)
    assert node.ask("POST /notify/5/1").status == 401 and not warns_of_opening(node)
    node.reload("keys", key + "accept\n")
    until(lambda: warns_of_opening(node), timeout=5)


FIREFOX = "User-Agent: Mozilla/5.0 (X11; Linux x86_64; rv:140.0) Gecko/20100101 Firefox/140.0"
OWN = "Sec-Fetch-Site: same-origin"
# The host in the URL, what the browser says, and the statuses of a read and of a write.
BROWSERS = [
    *(
        ("10.0.0.1", fields, 200, 200)
        for fields in [
            [OWN],
            ["Sec-Fetch-Site: none"],
            ["Origin: http://10.0.0.1"],
            ["Origin: https://10.0.0.1:443"],
            [OWN, "Origin: http://10.0.0.1"],
            [FIREFOX, "Origin: http://10.0.0.1"],
            ["Accept-Language: en"],
        ]
    ),
    *(
        ("10.0.0.1", fields, 200, 403)
        for fields in [
            ["Sec-Fetch-Site: same-site"],
            ["Sec-Fetch-Site: cross-site"],
            ["Sec-Fetch-Site: x"],
            ["sec-fetch-site:  cross-site  "],
            ["Origin: http://evil.example"],
            ["Origin: null"],
            ["Origin: http://10.0.0.1.evil.example"],
            ["Origin: http://user@10.0.0.1"],
            [OWN, "Origin: http://evil.example"],
            ["Sec-Fetch-Site: none", "Sec-Purpose: prefetch;prerender"],
            ["Purpose: prefetch"],
            ["X-Purpose: preview"],
            ["X-Moz: prefetch"],
            [FIREFOX],
        ]
    ),
    ("10.0.0.1:8080", ["Origin: http://10.0.0.1:8080"], 200, 200),
    ("10.0.0.1:8080", ["Origin: http://10.0.0.1:8081"], 200, 403),
    ("10.0.0.1:8080", ["Origin: http://10.0.0.1"], 200, 403),
    ("10.0.0.1:80", ["Origin: http://10.0.0.1"], 200, 200),
    *(
        (host, [OWN], 200, 200)
        for host in ["[::1]:8080", "LOCALHOST:8080", "a.localhost", "node1", "NODE1:8080", "unum.example"]
    ),
    *(
        (host, [OWN], 421, 421)
        for host in ["evil.example", "node1.evil.example", "localhost.evil.example", "", "unum.example."]
    ),
    # A page may choose its User-Agent and the value of Accept-Language, but cannot leave out the latter.
    *(
        ("evil.example", fields, 421, 421)
        for fields in [
            [FIREFOX],
            [FIREFOX, "Origin: http://evil.example"],
            ["User-Agent: curl/8", "Accept-Language: *"],
            ["Accept-Language:"],
        ]
    ),
    # These are no browsers: curl, Node.js and PowerShell.
    *(
        ("node7", fields, 200, 200)
        for fields in [
            ["User-Agent: curl/8", "Accept: */*"],
            ["Accept-Language: *", "Sec-Fetch-Mode: cors"],
            ["User-Agent: Mozilla/5.0 (Windows NT) WindowsPowerShell/5.1"],
        ]
    ),
]


@pytest.mark.parametrize("host, fields, read, write", BROWSERS, ids=str)
def test_a_browser_asks_only_under_the_nodes_names_and_writes_only_for_its_user(node, host, fields, read, write):
    before = node.etag()
    assert statuses(node, READS, *fields, host=host) == {read}
    assert statuses(node, SETS + NOTIFIES, *fields, host=host) == {write}
    assert (node.etag() == before) == (write != 200)


def test_a_browser_is_judged_by_the_host_of_an_absolute_target(node):
    assert node.ask("GET http://evil.example/get", OWN, host="localhost").status == 421
    assert node.ask("GET http://localhost/get", OWN, host="evil.example").status == 200


def test_a_monitor_that_passes_for_a_browser_may_probe_under_any_name(node):
    assert statuses(node, ["GET /livez", "GET /readyz"], FIREFOX, host="evil.example") == {200}
    assert "--allowed-host" in node.ask("GET /get", FIREFOX, host="evil.example").text


def test_a_node_that_cannot_read_its_options_does_not_start_without_them(network):
    host = network.host("10.0.0.1/24")
    said = host.run(f"mount -t tmpfs none /proc; timeout 20 {PROGRAM} --version 2>&1 || echo $?")
    assert said.splitlines() == ["unum: cannot read the command line; mount /proc", "1"]
