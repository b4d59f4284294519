"""nginx in front of three nodes, with deploy/nginx/unum.conf as it is. Clients ask over TLS, also while one node is killed and
another one hangs. No write may happen twice."""

import concurrent.futures
import contextlib
import re
import shutil
import signal
import socket
import ssl
import time

import httpx
import httpx_sse
import pytest

from unum_harness.commands import run
from unum_harness.project import ROOT
from unum_harness.tools.nginx import NAME, NGINX_CERTIFICATE, start_nginx
from unum_harness.waiting import meanwhile, until

pytestmark = pytest.mark.slow

TOKEN = "canary-7d1fe0c2b9-of-the-proxy"
# After this many seconds nginx gives up on a node that hangs.
GIVEN_UP = 3
# nginx has other rules for POST than for GET and PUT.
both_methods = pytest.mark.parametrize("method", ["GET", "POST"])


@pytest.fixture
def nodes(network):
    nodes = network.cluster(3, "--allowed-host", NAME, "--trace-from", "any", tokens=f"admin {TOKEN}\n")
    until(lambda: nodes[0].ask("GET /set/0?wait=3", f"Authorization: Bearer {TOKEN}").status == 200)
    return nodes


@pytest.fixture
def client(network, nodes, tmp_path):
    """A client with the token, on the machine of a new nginx."""
    shutil.copy(ROOT / "deploy/nginx/unum.conf", tmp_path)
    run(NGINX_CERTIFICATE, cwd=tmp_path)
    start_nginx(network.join("10.0.0.100/24"), tmp_path)
    with httpx.Client(
            base_url="https://127.0.0.1", headers={"Host": NAME, "Authorization": f"Bearer {TOKEN}"}, timeout=20, trust_env=False,
            verify=ssl.create_default_context(cafile=tmp_path / "unum.crt")) as client:
        yield client
    assert not [log for log in [*tmp_path.glob("*.log"), *(node.process.log for node in nodes)] if TOKEN in log.read_text()]


def said(response):
    return response.status_code, response.text.strip()


def serving(client, nodes):
    """The node that responds to this client."""
    return nodes[next(member["name"] for member in client.get("/members?format=json").json()["members"] if member["self"])]


def test_a_client_stays_with_one_node_and_reaches_only_what_is_for_clients(client, nodes):
    assert said(client.post("/set/5")) == said(client.get("/get")) == (200, "5")
    assert client.post("/ofrep/v1/evaluate/flags/value", json={"context": {}}).json()["value"] == 5
    assert len({serving(client, nodes) for _ in nodes}) == 1
    assert [client.get(f"/check/{value}").status_code for value in (5, 6)] == [200, 503]
    for path in ("/history", "/trace", "/%74race", "//trace", "/get/../trace", "/notify/6/99", "/notify%2F6/99", "/x/../notify/6/99"):
        assert client.get("/", extensions={"target": path.encode()}).status_code == 404, path
    browser = {"User-Agent": "Mozilla/5.0", "Sec-Fetch-Site": "same-origin", "Sec-Fetch-Mode": "cors"}
    assert said(client.post("/set/7", headers=browser | {"Origin": f"https://{NAME}"})) == (200, "7")
    assert client.post("/set/8", headers=browser | {"Origin": "https://example.com"}).status_code == 403
    del client.headers["Authorization"]
    refusal = client.post("/set/6")
    assert (refusal.status_code, refusal.headers["WWW-Authenticate"]) == (401, 'Bearer realm="unum"')
    # All nodes respond with 503, because they are behind this stamp. nginx must not leave them out for it.
    assert client.get("/get?seen=1000000.1").status_code == 503
    assert said(client.get("/get")) == (200, "7")


def test_every_route_reaches_a_node_unless_it_is_closed_on_purpose(client, nodes):
    refused = {}
    for route, methods in nodes[0].ask("GET /openapi.json").json["paths"].items():
        for method in methods.keys() - {"parameters"}:
            with client.stream(method, re.sub(r"\{\w+\}", "1", route.replace("{state}", "on"))) as response:
                # Only nginx's own errors have this type.
                if response.is_error and response.headers["Content-Type"] == "text/html":
                    refused[route] = response.status_code
    assert refused == dict.fromkeys(["/notify", "/notify/{value}/{generation}", "/history", "/trace"], 404)


def test_streams_and_long_polls_pass(client):
    with httpx_sse.connect_sse(client, "GET", "/watch") as stream:
        values = (event.json()["text"] for event in stream.iter_sse() if event.data)
        assert next(values) == "0"
        client.post("/set/9")
        assert next(values) == "9"
    del client.headers["Authorization"]
    assert said(client.get(f"/get?after=1000000.1&wait={GIVEN_UP}500ms")) == (204, "")


def test_a_write_that_its_node_refuses_goes_to_another(client, nodes):
    node = serving(client, nodes).start(CLUSTER_NAME="another")
    until(lambda: node.ask("GET /set/1", f"Authorization: Bearer {TOKEN}").status == 503)
    assert said(client.post("/set/10")) == said(client.post("/set/10?wait=2")) == (200, "10")


@both_methods
def test_a_write_whose_node_is_killed_while_it_waits_for_copies_is_not_repeated(client, nodes, method):
    node = serving(client, nodes)
    witness, hangs = (other for other in nodes if other is not node)
    stamp = node.ask("GET /get").numbers[0] + 1, 11
    hangs.process.send_signal(signal.SIGSTOP)
    with concurrent.futures.ThreadPoolExecutor() as pool:
        response = pool.submit(client.request, method, "/set/11?wait=3&timeout=7s")
        until(lambda: witness.ask("GET /get").numbers == stamp)
        node.kill()
        hangs.process.send_signal(signal.SIGCONT)
    assert (response.result().status_code, witness.ask("GET /get").numbers) == (504, stamp)


@pytest.mark.parametrize("method, path", [("GET", "/set/12"), ("POST", "/set/12"), ("POST", "/add/12")])
def test_a_write_that_gets_no_response_is_not_repeated(client, nodes, method, path):
    # Such a write leaves no time to kill its node. So we take the node's place, read the write and hang up.
    node, request = serving(client, nodes), b""
    node.kill()
    with node.host.socket() as server, concurrent.futures.ThreadPoolExecutor() as pool:
        server.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        server.settimeout(20)
        server.bind(("", 8080))
        server.listen()
        response = pool.submit(client.request, method, path)
        # The other nodes connect, too, and some of them say nothing.
        while f" {path} ".encode() not in request:
            with server.accept()[0] as connection, contextlib.suppress(OSError):
                connection.settimeout(0.2)
                request = connection.recv(1 << 16)
    assert response.result().status_code == 504
    assert b"\r\nX-Forwarded-For: 127.0.0.1\r\n" in request


@both_methods
def test_a_write_that_cannot_be_sent_goes_to_another_node_once(client, nodes, method):
    node = serving(client, nodes)
    generation = node.ask("GET /get").numbers[0]
    node.kill()
    assert said(client.request(method, "/set/13")) == (200, "13")
    assert serving(client, nodes).ask("GET /get").numbers == (generation + 1, 13)


def test_busy_clients_see_no_error_when_one_node_is_killed_and_the_next_one_hangs(client, nodes):
    responses = []

    def ask(method, path):
        responses.append(response := client.request(method, path))
        assert response.status_code == 200 or (response.status_code == 504 and path != "/get"), response.text

    def slow_and_unknown():
        return sum(it.elapsed.total_seconds() > GIVEN_UP - 1 for it in responses), sum(it.status_code == 504 for it in responses)

    with meanwhile(*[lambda: ask("GET", "/get")] * 2, lambda: ask("GET", "/set/1"), lambda: ask("POST", "/set/2")):
        until(lambda: len(responses) > 100)
        serving(client, nodes).kill()
        enough = len(responses) + 200
        until(lambda: len(responses) > enough)
        # Each writer may have had a write on its way. Its next ones may go into other connections that the node has not closed yet.
        slow, unknown = slow_and_unknown()
        assert slow == 0 and unknown < 8
        serving(client, nodes).process.send_signal(signal.SIGSTOP)
        until(lambda: slow_and_unknown()[0] >= 4)
        # If the clients came back to it, they would have waited again by then.
        time.sleep(GIVEN_UP + 0.5)
    assert slow_and_unknown() == (4, unknown + 2)
