"""Access control: tokens and their scopes, revoked tokens, and the checks of requests from browsers.

A stamp is written as "generation.value". A new node holds 0.42. `await_writable` writes 42. A notify
(`/notify/<value>/<generation>`) offers a node a stamp, which the node takes if it is greater than its own.
"""

import json
import re

import pytest

from unum_harness.client import ACCEPT_JSON, Problem, request
from unum_harness.commands import ExitStatus, assert_fails, run, unum
from unum_harness.project import PROGRAM
from unum_harness.tools.nginx import start_nginx
from unum_harness.waiting import until

TOKENS = {scope: scope.ljust(24, "x") for scope in ("read", "write", "admin")}
READER = f"Authorization: Bearer {TOKENS['read']}"
WRITER = f"Authorization: Bearer {TOKENS['write']}"
ADMIN = f"Authorization: Bearer {TOKENS['admin']}"
UNKNOWN_TOKEN = "Authorization: Bearer " + "z" * 24
# A line of a token file. It keeps reads protected when READER's token is revoked.
OTHER_READ_TOKEN = f"read {'y' * 24}\n"

# A generation in the year 2049. It is above that of any write, but below the ceiling for notifies.
LATER_GENERATION = 2_500_000_000_000_000

PUBLIC_REQUESTS = ["GET /livez", "GET /readyz", "GET /openapi.json", "OPTIONS /set/5"]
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


def tokens_for(*scopes):
    """The text of a token file with a token for each of these scopes."""
    return "".join(f"{scope} {TOKENS[scope]}\n" for scope in scopes)


def statuses(node, lines, *headers, **options):
    """Sends each request, and returns the set of the responses' statuses."""
    return {node.ask(line, *headers, **options).status for line in lines}


def remaining_values(stream):
    """Reads a stream to its end."""
    return [event["data"]["value"] for event in stream]


@pytest.fixture(scope="module")
def protected(start_shared):
    """A node with a token for each scope."""
    return start_shared(tokens=tokens_for("read", "write", "admin")).await_writable(WRITER)


# Scopes


@pytest.mark.parametrize(
    "token, read_status, write_status, admin_status",
    [
        (None, 401, 401, 401),
        (UNKNOWN_TOKEN, 401, 401, 401),
        (READER, 200, 403, 403),
        (WRITER, 200, 200, 403),
        (ADMIN, 200, 200, 200),
    ],
)
def test_a_token_grants_its_own_scope_and_all_lower_ones(protected, token, read_status, write_status, admin_status):
    before = protected.stamp(READER)

    assert statuses(protected, PUBLIC_REQUESTS, token) == {200}
    assert statuses(protected, READS, token) == {read_status}
    assert protected.ask("GET /get?seen=0.42", token).status == read_status
    assert statuses(protected, SETS + NOTIFIES, token) == {write_status}
    assert protected.ask("POST /set", token, body="5").status == write_status
    assert protected.ask("GET /history", token).status == admin_status

    if write_status == 200:
        assert protected.stamp(READER) > before
    else:
        assert protected.stamp(READER) == before


@pytest.mark.parametrize(
    "path",
    [
        "//set/5",
        "/set//5",
        "/set/5/",
        "/%73et/5",
        "/livez/../set/5",
        "http://a/set/5",
        f"//notify/5/{LATER_GENERATION}",
    ],
)
def test_no_spelling_of_a_path_bypasses_the_tokens(protected, path):
    before = protected.stamp(READER)

    response = protected.ask(f"POST {path}")

    assert response.status in (400, 401, 404)
    assert protected.stamp(READER) == before


def test_reads_are_public_if_there_is_no_read_token(start):
    node = start(tokens=tokens_for("write"))

    assert statuses(node, READS) == {200}
    assert statuses(node, SETS) == {401}
    assert node.ask("GET /history").status == 401
    assert statuses(node, NOTIFIES) == {401}


def test_a_node_without_tokens_ignores_the_authorization_header(node):
    assert statuses(node, READS + SETS + NOTIFIES, UNKNOWN_TOKEN) == {200}


def test_a_refusal_says_how_to_send_a_token(protected):
    assert "Authorization: Bearer <token>" in protected.ask("POST /set/5").text


@pytest.mark.parametrize(
    "token, challenge",
    [(None, 'Bearer realm="unum"'), (UNKNOWN_TOKEN, 'error="invalid_token"'), (READER, 'scope="write"')],
)
def test_a_refusal_has_a_bearer_challenge(protected, token, challenge):
    response = protected.ask("POST /set/5", token)

    assert challenge in response.headers["www-authenticate"]


@pytest.mark.parametrize(
    "headers, status",
    [
        pytest.param([WRITER.replace("Bearer", "bearer")], 200, id="the scheme in lower case"),
        pytest.param([WRITER.replace("Bearer", "Basic")], 401, id="another scheme"),
        pytest.param([WRITER, WRITER], 401, id="two headers"),
        pytest.param([WRITER[:-1]], 401, id="a truncated token"),
        pytest.param([WRITER + "x"], 401, id="an extended token"),
        pytest.param(["Authorization: Bearer"], 401, id="no token"),
    ],
)
def test_a_request_needs_exactly_one_correct_bearer_token(protected, headers, status):
    assert protected.ask("POST /set/5", *headers).status == status


def test_each_kind_of_refusal_has_its_reason_and_names_the_cluster(protected):
    no_token = protected.ask("POST /set/5", ACCEPT_JSON)
    wrong_scope = protected.ask("POST /set/5", ACCEPT_JSON, READER)
    wrong_cluster = protected.ask("POST /set/5?cluster=other", ACCEPT_JSON)
    wrong_host = protected.ask("GET /get", ACCEPT_JSON, READER, "Sec-Fetch-Site: none", host="evil.example")

    assert no_token.problem == Problem(401, "token_needed")
    assert wrong_scope.problem == Problem(403, "forbidden")
    assert wrong_cluster.problem == Problem(409, "other_cluster")
    assert wrong_host.problem == Problem(421, "other_host")
    for response in no_token, wrong_scope, wrong_cluster, wrong_host:
        assert response.headers["unum-cluster"] == "unum"


def test_each_request_on_a_connection_is_authorized_by_its_own_token(protected):
    connection = protected.connect()

    for _ in range(2):
        assert connection.ask("GET /get", READER).status == 200
        assert connection.ask("GET /set/5", READER).status == 403
        assert connection.ask("GET /set/5", WRITER).status == 200
        assert connection.ask("GET /get").status == 401


def test_a_browser_without_a_token_gets_the_page_but_none_of_its_data(protected):
    protected.write(918273, WRITER)

    page = protected.ask("GET /", "Accept: text/html")

    assert page.status == 200
    assert "918273" not in page.text
    assert protected.address not in page.text


def test_a_node_that_cannot_read_its_options_does_not_start_without_them(network):
    host = network.host("10.0.0.1/24")
    # The program reads its command line from /proc.
    host.run("mount -t tmpfs none /proc")

    result = unum("--version", wrapper=[*host.nsenter, "timeout", "20"])

    assert assert_fails(result, ExitStatus.FAILURE) == "unum: cannot read the command line; mount /proc\n"


# Reloads


def test_a_revoked_token_stops_working_on_open_connections_and_in_unfinished_requests(start):
    node = start(tokens=tokens_for("read", "write")).await_writable(WRITER)
    idle = node.connect()
    stream = node.watch("", READER)
    before = idle.ask("POST /set/5", WRITER).stamp
    poll = node.connect().send(f"GET /get?after={before}&wait=60s", READER)
    unfinished_head = node.connect().write(request("POST /set/6", WRITER).removesuffix(b"\r\n"))
    unfinished_body = node.connect().send("POST /set", WRITER, "Content-Length: 1", "Expect: 100-continue")
    # "100 Continue" shows that the node has read the head while the token was valid.
    assert unfinished_body.response().status == 100
    node.await_watchers(2, READER)

    node.reload("tokens", OTHER_READ_TOKEN + tokens_for("admin"))
    until(lambda: node.ask("GET /get", ADMIN).status == 200)

    assert idle.ask("POST /set/6", WRITER).status == 401
    assert idle.ask("GET /get", READER).status == 401
    unfinished_head.write(b"\r\n")
    assert unfinished_head.response().status == 401
    unfinished_body.write(b"7")
    assert unfinished_body.response().status in (401, 503)
    assert node.stamp(ADMIN) == before

    # Watchers are ended, and do not get a later write.
    assert poll.response().status == 401
    node.write(8, ADMIN)
    assert 8 not in remaining_values(stream)


def test_an_applied_write_keeps_waiting_for_copies_when_the_tokens_change(start):
    node = start(tokens=tokens_for("write"), without_size=True).await_writable(WRITER)
    writer = node.connect().send("POST /set/7?wait=2&timeout=300s", WRITER, ACCEPT_JSON)
    stream = node.watch()
    until(lambda: node.value() == "7")

    node.reload("tokens", tokens_for("admin"))
    # The end of the stream shows that the node has applied the new tokens to its open requests.
    remaining_values(stream)
    start("--join", node.address)

    response = writer.response()
    assert response.status == 200
    assert response.json["copies"] == 2


def test_a_lagging_stream_gets_nothing_that_is_written_after_its_token_was_revoked(start):
    node = start(tokens=tokens_for("read", "write")).await_writable(WRITER)
    stream = node.watch("", READER, receive_buffer=1024)
    writer = node.connect()
    # The stream is not read yet, so these values fill its buffers.
    for value in range(1500):
        writer.ask(f"POST /set/{value}", WRITER)

    node.reload("tokens", OTHER_READ_TOKEN + tokens_for("write"))
    until(lambda: node.ask("GET /get", READER).status == 401)
    writer.ask("POST /set/-1", WRITER)

    assert -1 not in remaining_values(stream)


@pytest.mark.parametrize(
    "query, peer_joins, status, shortfalls",
    [
        # The shortfalls are the ways in which an applied write fell short of the request.
        ("timeout=300s", True, 200, None),
        ("timeout=3s", False, 504, ["too_few_copies"]),
    ],
)
def test_a_waiting_write_whose_token_is_revoked_gets_its_outcome_but_not_the_value(
    start, query, peer_joins, status, shortfalls
):
    node = start(tokens=tokens_for("read", "write"), without_size=True).await_writable(WRITER)
    assert node.write(43, WRITER)
    # The old value follows the timer, so the result would reveal it.
    writer = node.connect().send(f"POST /set/1?for=1h&wait=2&{query}", WRITER, ACCEPT_JSON)
    until(lambda: node.value(READER) == "1")

    node.reload("tokens", tokens_for("read"))
    until(lambda: node.ask("GET /get", WRITER).status == 401)
    if peer_joins:
        start("--join", node.address)

    response = writer.response()
    assert response.status == status
    assert "43" not in response.text
    assert "etag" not in response.headers
    if shortfalls:
        assert response.json["shortfalls"] == shortfalls
    else:
        assert response.text == ""


def has_warned_of_open_access(node):
    return re.search(r" warning .*open", node.log())


def test_a_reload_of_tokens_warns_only_if_it_makes_reads_public(start):
    node = start(tokens=tokens_for("read", "write"))

    node.reload("tokens", tokens_for("read", "admin"))
    until(lambda: node.ask("GET /get", ADMIN).status == 200)
    assert not has_warned_of_open_access(node)

    node.reload("tokens", tokens_for("admin"))
    until(lambda: node.ask("GET /get").status == 200)
    until(lambda: has_warned_of_open_access(node), timeout=5)


def test_a_reload_of_keys_warns_if_it_allows_unencrypted_datagrams(start):
    key = run([PROGRAM, "keygen"])
    node = start(keys=f"{key}\n")
    assert node.ask("POST /notify/5/1").status == 401
    assert not has_warned_of_open_access(node)

    # With the line "accept", the node also takes unencrypted datagrams.
    node.reload("keys", f"{key}\naccept\n")

    until(lambda: has_warned_of_open_access(node), timeout=5)


# Browsers. The shared node is named Node1, and also allows the host unum.example.

FIREFOX = "User-Agent: Mozilla/5.0 (X11; Linux x86_64; rv:140.0) Gecko/20100101 Firefox/140.0"
SAME_ORIGIN = "Sec-Fetch-Site: same-origin"


@pytest.mark.parametrize(
    "host, headers",
    [
        ("10.0.0.1", [SAME_ORIGIN]),
        ("10.0.0.1", ["Sec-Fetch-Site: none"]),
        ("10.0.0.1", ["Origin: http://10.0.0.1"]),
        ("10.0.0.1", ["Origin: https://10.0.0.1:443"]),
        ("10.0.0.1", [SAME_ORIGIN, "Origin: http://10.0.0.1"]),
        ("10.0.0.1", [FIREFOX, "Origin: http://10.0.0.1"]),
        ("10.0.0.1", ["Accept-Language: en"]),
        ("10.0.0.1:8080", ["Origin: http://10.0.0.1:8080"]),
        ("10.0.0.1:80", ["Origin: http://10.0.0.1"]),
        ("[::1]:8080", [SAME_ORIGIN]),
        ("LOCALHOST:8080", [SAME_ORIGIN]),
        ("a.localhost", [SAME_ORIGIN]),
        ("node1", [SAME_ORIGIN]),
        ("NODE1:8080", [SAME_ORIGIN]),
        ("unum.example", [SAME_ORIGIN]),
        # curl, Node.js 24 and PowerShell are not browsers, so they may use any host name.
        ("node7", ["User-Agent: curl/8", "Accept: */*"]),
        ("node7", ["Accept-Language: *", "Sec-Fetch-Mode: cors"]),
        ("node7", ["User-Agent: Mozilla/5.0 (Windows NT) WindowsPowerShell/5.1"]),
    ],
    ids=str,
)
def test_the_nodes_own_page_and_clients_that_are_not_browsers_may_read_and_write(node, host, headers):
    before = node.stamp()

    assert statuses(node, READS, *headers, host=host) == {200}
    assert statuses(node, SETS + NOTIFIES, *headers, host=host) == {200}
    assert node.stamp() > before


@pytest.mark.parametrize(
    "host, headers",
    [
        ("10.0.0.1", ["Sec-Fetch-Site: same-site"]),
        ("10.0.0.1", ["Sec-Fetch-Site: cross-site"]),
        ("10.0.0.1", ["Sec-Fetch-Site: x"]),
        ("10.0.0.1", ["sec-fetch-site:  cross-site  "]),
        ("10.0.0.1", ["Origin: http://evil.example"]),
        ("10.0.0.1", ["Origin: null"]),
        ("10.0.0.1", ["Origin: http://10.0.0.1.evil.example"]),
        ("10.0.0.1", ["Origin: http://user@10.0.0.1"]),
        ("10.0.0.1", [SAME_ORIGIN, "Origin: http://evil.example"]),
        ("10.0.0.1", ["Sec-Fetch-Site: none", "Sec-Purpose: prefetch;prerender"]),
        ("10.0.0.1", ["Purpose: prefetch"]),
        ("10.0.0.1", ["X-Purpose: preview"]),
        ("10.0.0.1", ["X-Moz: prefetch"]),
        ("10.0.0.1", [FIREFOX]),
        ("10.0.0.1:8080", ["Origin: http://10.0.0.1:8081"]),
        ("10.0.0.1:8080", ["Origin: http://10.0.0.1"]),
    ],
    ids=str,
)
def test_a_prefetch_or_a_request_that_may_be_cross_origin_cannot_write(node, host, headers):
    before = node.stamp()

    assert statuses(node, READS, *headers, host=host) == {200}
    assert statuses(node, SETS + NOTIFIES, *headers, host=host) == {403}
    assert node.stamp() == before


@pytest.mark.parametrize(
    "host, headers",
    [
        ("evil.example", [SAME_ORIGIN]),
        ("node1.evil.example", [SAME_ORIGIN]),
        ("localhost.evil.example", [SAME_ORIGIN]),
        ("", [SAME_ORIGIN]),
        ("unum.example.", [SAME_ORIGIN]),
        ("evil.example", [FIREFOX]),
        ("evil.example", [FIREFOX, "Origin: http://evil.example"]),
        ("flags.internal", [FIREFOX]),
        ("node7", ["Accept-Language: *", "Origin: http://node7"]),
    ],
    ids=str,
)
def test_a_browser_that_uses_an_unknown_host_name_can_neither_read_nor_write(node, host, headers):
    before = node.stamp()

    assert statuses(node, READS + SETS + NOTIFIES, *headers, host=host) == {421}
    assert node.stamp() == before


@pytest.mark.parametrize("language", ["*", "en", ""])
@pytest.mark.parametrize(
    "line, host, status",
    [
        ("GET /get", "evil.example", 421),
        ("HEAD /get", "evil.example", 421),
        ("GET /set/5", "evil.example", 421),
        # A browser would have sent Origin with these methods.
        ("POST /set/5", "evil.example", 200),
        ("PUT /set/5", "evil.example", 200),
        # Under a private name, only a request that changes nothing is spared.
        ("GET /get", "flags:8080", 200),
        ("GET /get", "flags.internal", 200),
        ("GET /get", "unum.shop.svc", 200),
        ("GET /get", "unum.shop.svc.cluster.local.", 200),
        ("GET /get", "flags.internal.evil.example", 421),
        ("GET /get", "evil.notlocal", 421),
        ("GET /set/5", "flags", 421),
        ("GET /notify/5/1", "flags.internal", 421),
        ("GET /watch?alive=web", "flags.internal", 421),
    ],
)
def test_accept_language_reveals_a_page_with_a_false_user_agent(node, line, host, status, language):
    response = node.ask(line, "User-Agent: node", f"Accept-Language: {language}", host=host)

    assert response.status == status


@pytest.mark.parametrize("token, status", [(WRITER, 200), (UNKNOWN_TOKEN, 421)])
def test_a_known_token_outweighs_accept_language(protected, token, status):
    lines = ["GET /get", "GET /set/42"]

    assert statuses(protected, lines, token, "Accept-Language: *", host="evil.example") == {status}


def test_no_token_outweighs_accept_language_at_a_node_without_tokens(node):
    assert node.ask("GET /set/5", WRITER, "Accept-Language: *", host="evil.example").status == 421


def test_the_refusal_of_a_host_name_says_how_to_allow_it(node):
    advice = node.ask("GET /get", FIREFOX, host="evil.example").text
    assert advice.index("forward Host") < advice.index("--allowed-host")
    # A proxy may also put the node's IP address into Host, which then differs from the page's origin.
    assert "forward Host" in node.ask("POST /set/1", "Origin: http://proxy.example").text


def test_the_host_of_an_absolute_target_overrides_the_host_header(node):
    assert node.ask("GET http://evil.example/get", SAME_ORIGIN, host="localhost").status == 421
    assert node.ask("GET http://localhost/get", SAME_ORIGIN, host="evil.example").status == 200


def test_a_monitor_that_looks_like_a_browser_may_probe_with_any_host_name(node):
    assert statuses(node, ["GET /livez", "GET /readyz"], FIREFOX, host="evil.example") == {200}


# Proxies


@pytest.mark.parametrize("status", [401, 403])
def test_a_command_that_a_proxy_refuses_says_forbidden(network, tmp_path, status):
    host = network.host("10.0.0.1/24")
    start_nginx(host, tmp_path, f"listen 8080; return {status};")

    for command in "get", "set 1", "members", "history", "status", "health", "watch":
        result = unum(f"{command} --json 10.0.0.1", wrapper=host.nsenter)

        assert result.returncode == ExitStatus.FAILURE, command
        assert json.loads(result.stdout)["reason"] == "forbidden", command
