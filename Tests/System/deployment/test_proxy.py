"""The guide's HAProxy in front of three nodes with TLS, tokens and disks. A host that is off fails no write, and none happens twice."""

import concurrent.futures
import re
import ssl

import httpx
import httpx_sse
import pytest

from unum_harness import alarms
from unum_harness.commands import require_tool, run
from unum_harness.project import ROOT
from unum_harness.stamp import Stamp
from unum_harness.waiting import until

pytestmark = pytest.mark.slow

NAME = "value.example.org"
TOKEN = "canary-7d1fe0c2b9-of-the-proxy"
ADMIN = f"Authorization: Bearer {TOKEN}"


@pytest.fixture
def nodes(network, tmp_path):
    # One certificate serves as the CA's, the nodes' and the proxy's.
    run(
        f"openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:prime256v1 -nodes -days 2 -subj /CN={NAME} -addext "
        "subjectAltName=IP:127.0.0.1 -addext keyUsage=digitalSignature,keyCertSign -keyout tls.key -out ca.crt",
        cwd=tmp_path,
    )
    run("cat ca.crt tls.key > unum.pem", cwd=tmp_path)
    tls = "--https", ":8443", "--tls-cert-file", tmp_path / "ca.crt", "--tls-key-file", tmp_path / "tls.key"
    nodes = network.cluster(
        3, "--size", 3, *tls, "--allowed-host", NAME, "--trace-from", "any", tokens=f"admin {TOKEN}\n", disks=True
    )
    until(lambda: nodes[0].ask("GET /set/0?wait=3", ADMIN).status == 200 and all(node.is_ready() for node in nodes))
    return nodes


@pytest.fixture
def client(network, nodes, tmp_path):
    """A client with the token, on the machine of a new HAProxy."""
    recipe = re.search(r"(?s)```haproxy\n(.*?)```", (ROOT / "deploy/README.md").read_text())[1]
    (tmp_path / "haproxy.cfg").write_text(recipe.replace("/etc/haproxy", str(tmp_path)))
    host = network.join("10.0.0.100/24")
    host.set_names({f"node{number}": [f"10.0.0.{number}"] for number in (1, 2, 3)})
    host.spawn([require_tool("haproxy"), "-db", "-f", tmp_path / "haproxy.cfg"], log=tmp_path / "haproxy.log")
    until(lambda: ":443 " in host.run("ss -tln"))
    with httpx.Client(
        base_url="https://127.0.0.1",
        headers={"Host": NAME, "Authorization": f"Bearer {TOKEN}"},
        timeout=20,
        trust_env=False,
        verify=ssl.create_default_context(cafile=tmp_path / "ca.crt"),
    ) as client:
        until(lambda: client.get("/readyz").status_code == 200)
        yield client


def power_off(node):
    """Its host refuses no connection, and closes none."""
    node.host.run("ip link set eth0 down")
    node.kill()


def said(response):
    return response.status_code, response.text.strip()


def serving(client, nodes):
    """The node that responds to this client."""
    return nodes[
        next(member["name"] for member in client.get("/members?format=json").json()["members"] if member["self"])
    ]


def test_a_client_stays_with_one_node_which_checks_its_token_and_origin(client, nodes):
    assert said(client.post("/set/5")) == said(client.get("/get")) == (200, "5")
    assert client.post("/ofrep/v1/evaluate/flags/value", json={"context": {}}).json()["value"] == 5
    assert len({serving(client, nodes) for _ in nodes}) == 1
    assert [client.get(f"/check/{value}").status_code for value in (5, 6)] == [200, 503]
    browser = {"User-Agent": "Mozilla/5.0", "Sec-Fetch-Site": "same-origin", "Sec-Fetch-Mode": "cors"}
    assert said(client.post("/set/7", headers=browser | {"Origin": f"https://{NAME}"})) == (200, "7")
    assert client.post("/set/8", headers=browser | {"Origin": "https://example.com"}).status_code == 403
    del client.headers["Authorization"]
    refusal = client.post("/set/6")
    assert (refusal.status_code, refusal.headers["WWW-Authenticate"]) == (401, 'Bearer realm="unum"')


def test_every_route_reaches_a_node_unless_it_is_closed_on_purpose(client, nodes):
    refused = {}
    for route, methods in nodes[0].ask("GET /openapi.json").json["paths"].items():
        for method in methods.keys() - {"parameters"}:
            with client.stream(method, re.sub(r"\{\w+\}", "1", route.replace("{state}", "on"))) as response:
                if "Unum-State" not in response.headers:
                    refused[route] = response.status_code
    assert refused == dict.fromkeys(["/notify", "/notify/{value}/{generation}", "/history", "/trace"], 403)
    for path in ("/%74race", "//trace", "/%68istory", "/notify%2F6/99", "/x/../notify/6/99"):
        response = client.get("/", extensions={"target": path.encode()})
        assert response.status_code == 403 and "Unum-State" not in response.headers, path
    # The proxy lets this pass, and relies on the node not to resolve the dots.
    assert client.get("/", extensions={"target": b"/get/../trace"}).status_code == 404


def test_a_stream_passes(client):
    with httpx_sse.connect_sse(client, "GET", "/watch") as stream:
        values = (event.json()["text"] for event in stream.iter_sse() if event.data)
        assert next(values) == "0"
        client.post("/set/9")
        assert next(values) == "9"


def test_each_write_happens_once_from_the_moment_that_the_clients_host_is_off(client, nodes):
    node = serving(client, nodes)
    generation = node.stamp().generation
    power_off(node)
    for value, method in enumerate(["POST", "GET", "PUT", "POST"], start=1):
        assert said(client.request(method, f"/set/{value}?wait=2")) == (200, str(value))
    assert serving(client, nodes).stamp() == Stamp(generation + 4, 4)


def test_a_write_that_was_sent_is_not_repeated(client, nodes):
    node = serving(client, nodes)
    witness, paused = (other for other in nodes if other is not node)
    stamp = Stamp(node.stamp().generation + 1, 11)
    paused.process.pause()
    with concurrent.futures.ThreadPoolExecutor() as pool:
        # Proxies are most willing to repeat a GET.
        response = pool.submit(client.get, "/set/11?wait=3&timeout=60s")
        until(lambda: witness.stamp() == stamp)
        node.kill()
        paused.process.resume()
    assert (response.result().status_code, witness.stamp()) == (502, stamp)


def test_a_client_stays_on_a_node_that_is_cut_off_but_leaves_one_that_is_not_ready(network, client, nodes):
    node = serving(client, nodes)
    network.partition([node], [other for other in nodes if other is not node])
    alarms.await_raised(node, "cut_off")
    assert node.is_ready() and serving(client, nodes) is node
    assert not node.start().is_ready()
    until(lambda: client.post("/set/3").status_code == 200)
    assert node.value() != "3"


def test_a_forced_write_reaches_the_first_host_after_a_power_cut(client, nodes, tmp_path):
    for node in nodes:
        power_off(node)
    until(lambda: "'unum' has no server available" in (tmp_path / "haproxy.log").read_text(), timeout=60)
    # The last backup, so that the proxy must pass over the others.
    first = nodes[2]
    first.host.run("ip link set eth0 up")
    first.start()
    until(lambda: client.get("/livez").status_code == 200)
    assert not first.is_ready()
    assert said(client.post("/set/1?force")) == (200, "1")
