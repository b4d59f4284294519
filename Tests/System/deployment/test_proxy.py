"""The guide's HAProxy configuration, in front of three nodes with TLS, tokens and disks."""

import concurrent.futures
import contextlib
import re
import ssl

import httpx
import httpx_sse
import pytest

from unum_harness.commands import require_tool, run
from unum_harness.project import HAPROXY_RECIPE
from unum_harness.tools.strace import FOREVER, syncs_take
from unum_harness.waiting import until

pytestmark = pytest.mark.slow

PROXY_NAME = "value.example.org"
TOKEN = "canary-7d1fe0c2b9-of-the-proxy"
ADMIN = f"Authorization: Bearer {TOKEN}"
BLOCKED_ROUTES = ["/notify", "/notify/{value}/{generation}", "/history"]
DISGUISED_BLOCKED_PATHS = ["//history", "/%68istory", "/notify%2F6/99", "/x/../notify/6/99"]
# In seconds. Such a sync outlasts a write's timeout of 2 s, but does not count as hung.
SLOW_SYNC_TIME = 3


def make_certificate(directory):
    """Makes one self-signed certificate, which the CA, the nodes and the proxy share."""
    run(
        "openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:prime256v1 -nodes -days 2 "
        f"-subj /CN={PROXY_NAME} -addext subjectAltName=IP:127.0.0.1 -addext keyUsage=digitalSignature,keyCertSign "
        "-keyout tls.key -out ca.crt",
        cwd=directory,
    )
    run("cat ca.crt tls.key > unum.pem", cwd=directory)


@pytest.fixture
def nodes(network, tmp_path):
    make_certificate(tmp_path)
    options = ["--size", 3, "--allowed-host", PROXY_NAME]
    options += ["--https", ":8443", "--tls-cert-file", tmp_path / "ca.crt", "--tls-key-file", tmp_path / "tls.key"]
    nodes = network.cluster(3, *options, tokens=f"admin {TOKEN}\n", disks=True)
    until(lambda: nodes[0].ask("GET /set/0?wait=3", ADMIN).status == 200 and all(node.is_ready() for node in nodes))
    return nodes


@pytest.fixture
def resolvable_hosts():
    """The numbers of the hosts whose names the proxy can look up."""
    return [1, 2, 3]


@pytest.fixture
def client(network, nodes, resolvable_hosts, tmp_path):
    """Starts HAProxy, and returns a client of it that sends the token."""
    recipe = HAPROXY_RECIPE.read_text()
    (tmp_path / "haproxy.cfg").write_text(recipe.replace("/etc/haproxy", str(tmp_path)))
    host = network.join("10.0.0.100/24")
    host.set_names({f"node{number}": [f"10.0.0.{number}"] for number in resolvable_hosts})
    host.spawn([require_tool("haproxy"), "-db", "-f", tmp_path / "haproxy.cfg"], log=tmp_path / "haproxy.log")
    until(lambda: ":443 " in host.run("ss -tln"))
    with httpx.Client(
        base_url="https://127.0.0.1",
        headers={"Host": PROXY_NAME, "Authorization": f"Bearer {TOKEN}"},
        timeout=20,
        trust_env=False,
        verify=ssl.create_default_context(cafile=tmp_path / "ca.crt"),
    ) as client:
        until(lambda: client.get("/readyz").status_code == 200)
        yield client


def power_off(node):
    """Takes the link down first, so that the host neither refuses nor closes connections."""
    node.host.run("ip link set eth0 down")
    node.kill()


def assert_value(response, value):
    assert response.status_code == 200
    assert response.text.strip() == str(value)


def backend_of(client, nodes):
    """The node to which the proxy sends this client's requests."""
    members = client.get("/members?format=json").json()["members"]
    (name,) = [member["name"] for member in members if member["self"]]
    return nodes[name]


@contextlib.contextmanager
def watching(client):
    """Opens an event stream, and yields an iterator of its values."""
    with httpx_sse.connect_sse(client, "GET", "/watch") as stream:
        yield (event.json()["text"] for event in stream.iter_sse() if event.data)


def await_broken(stream):
    """Waits until the proxy has closed this streaming response. Each try reads a line, such as a heartbeat."""
    lines = stream.iter_lines()
    with pytest.raises((httpx.RemoteProtocolError, httpx.ReadError)):
        until(lambda: next(lines, None) is None, timeout=40)


def is_from_node(response):
    return "Unum-State" in response.headers


def get_verbatim(client, path):
    """Sends the path as it is. httpx would otherwise normalize it."""
    return client.get("/", extensions={"target": path.encode()})


def browser_headers(origin):
    return {"User-Agent": "Mozilla/5.0", "Sec-Fetch-Site": "same-origin", "Sec-Fetch-Mode": "cors", "Origin": origin}


def example_path(route):
    """Fills in the parameters of an OpenAPI route."""
    path = route.replace("{state}", "on")
    return re.sub(r"\{\w+\}", "1", path)


def test_a_client_stays_with_one_node_which_checks_its_token_and_origin(client, nodes):
    # Every kind of read sees the client's write, because all requests reach the same node.
    assert_value(client.post("/set/5"), 5)
    assert_value(client.get("/get"), 5)
    flag = client.post("/ofrep/v1/evaluate/flags/value", json={"context": {}}).json()
    assert flag["value"] == 5
    assert client.get("/check/5").status_code == 200
    assert client.get("/check/6").status_code == 503
    backends = {backend_of(client, nodes) for _ in range(3)}
    assert len(backends) == 1

    same_origin = client.post("/set/7", headers=browser_headers(f"https://{PROXY_NAME}"))
    assert_value(same_origin, 7)
    cross_origin = client.post("/set/8", headers=browser_headers("https://example.com"))
    assert cross_origin.status_code == 403

    del client.headers["Authorization"]
    anonymous = client.post("/set/6")
    assert anonymous.status_code == 401
    assert anonymous.headers["WWW-Authenticate"] == 'Bearer realm="unum"'


def test_every_route_reaches_a_node_unless_it_is_blocked_on_purpose(client, nodes):
    routes = nodes[0].ask("GET /openapi.json").json["paths"]

    statuses_from_proxy = {}
    for route, path_item in routes.items():
        methods = path_item.keys() - {"parameters"}
        for method in methods:
            with client.stream(method, example_path(route)) as response:
                if not is_from_node(response):
                    statuses_from_proxy[route] = response.status_code
    assert statuses_from_proxy == {route: 403 for route in BLOCKED_ROUTES}

    for path in DISGUISED_BLOCKED_PATHS:
        response = get_verbatim(client, path)
        assert response.status_code == 403, path
        assert not is_from_node(response), path

    # The proxy lets this pass, and relies on the node not to resolve the dots.
    assert get_verbatim(client, "/get/../history").status_code == 404


def test_an_event_stream_passes_through_the_proxy(client):
    with watching(client) as values:
        assert next(values) == "0"
        client.post("/set/9")
        assert next(values) == "9"


def accepted_writes(nodes):
    return sum(node.metrics()["unum_sets_total"] for node in nodes)


def test_each_write_is_applied_once_when_the_backend_has_just_lost_power(client, nodes):
    node = backend_of(client, nodes)
    others = [other for other in nodes if other is not node]
    writes_before = accepted_writes(others)

    power_off(node)
    assert_value(client.post("/set/1?wait=2"), 1)
    assert_value(client.get("/set/2?wait=2"), 2)
    assert_value(client.put("/set/3?wait=2"), 3)
    assert_value(client.post("/set/4?wait=2"), 4)

    assert backend_of(client, nodes).value() == "4"
    assert accepted_writes(others) == writes_before + 4


def test_the_proxy_does_not_retry_a_write_that_has_reached_a_node(client, nodes):
    node = backend_of(client, nodes)
    # The witness is a node that keeps running. A repeated write would give it another stamp.
    witness, paused = [other for other in nodes if other is not node]
    writes_before = accepted_writes([witness, paused])
    # The write waits for all three nodes, so this keeps its request open.
    paused.process.pause()

    with concurrent.futures.ThreadPoolExecutor() as pool:
        # Proxies are most willing to repeat a GET.
        response = pool.submit(client.get, "/set/11?wait=3&timeout=60s")
        until(lambda: witness.value() == "11")
        after_one_write = witness.stamp()
        node.kill()
        paused.process.resume()

    assert response.result().status_code == 502
    assert witness.stamp() == after_one_write
    assert accepted_writes([witness, paused]) == writes_before


def test_a_client_and_its_stream_leave_a_node_that_is_cut_off(network, client, nodes):
    node = backend_of(client, nodes)
    others = [other for other in nodes if other is not node]

    with client.stream("GET", "/watch") as stream:
        network.partition([node], others)
        assert others[0].ask("POST /set/3?wait=2", ADMIN).status == 200
        await_broken(stream)

    assert_value(client.get("/get"), 3)
    with watching(client) as values:
        assert next(values) == "3"


@pytest.mark.release
def test_a_stream_leaves_a_backup_that_is_cut_off_once_the_others_are_back(network, client, nodes, tmp_path):
    first_backup, *others = nodes
    network.partition([first_backup], others)
    for node in others:
        node.kill()
    until(lambda: "Running on backup" in (tmp_path / "haproxy.log").read_text(), timeout=60)

    with client.stream("GET", "/watch") as stream:
        assert stream.headers["Unum-State"] == "cut_off"
        for node in others:
            node.start()
        await_broken(stream)

    assert backend_of(client, nodes) in others


@pytest.mark.release
def test_a_client_leaves_a_node_that_drains(client, nodes):
    node = backend_of(client, nodes)
    node.start(DRAIN_SECONDS=60)
    until(node.is_ready)
    until(lambda: backend_of(client, nodes) is node)

    node.process.terminate()

    until(lambda: backend_of(client, nodes) is not node, interval=1)
    assert node.is_running()


@pytest.mark.release
def test_a_client_leaves_a_node_whose_disk_hangs(client, nodes):
    node = backend_of(client, nodes)

    with syncs_take(FOREVER, [node]):
        # The node probes its disk every 30 s, and reports a probe that has hung for 10 s.
        until(lambda: backend_of(client, nodes) is not node, timeout=90, interval=1)

        assert_value(client.post("/set/1"), 1)


def has_slow_disk(node):
    return node.ask("GET /readyz").headers.get("unum-disk") == "slow"


@pytest.mark.release
def test_readers_get_a_slow_disk_rather_than_a_backup_that_is_cut_off(network, client, nodes, tmp_path):
    first_backup, *others = nodes

    with syncs_take(SLOW_SYNC_TIME, others):
        # A node probes its disk every 30 s, and needs two slow probes.
        until(lambda: all(has_slow_disk(node) for node in others), timeout=90, interval=1)
        network.partition([first_backup], others)
        # That takes three checks, and the slow nodes have had as many by then.
        until(lambda: "unum/node1 is DOWN" in (tmp_path / "haproxy.log").read_text())

        assert client.get("/get").headers["Unum-State"] == "ready"


@pytest.mark.parametrize("resolvable_hosts", [[2]])
def test_the_proxy_starts_while_names_do_not_resolve(client, nodes):
    assert backend_of(client, nodes).address == "10.0.0.2"


def test_a_forced_write_reaches_the_first_host_that_returns_after_a_power_cut(client, nodes, tmp_path):
    for node in nodes:
        power_off(node)
    until(lambda: "'unum' has no server available" in (tmp_path / "haproxy.log").read_text(), timeout=60)

    # This node is the last backup server, so the proxy must skip the others.
    returned = nodes[-1]
    returned.host.run("ip link set eth0 up")
    returned.start()
    until(lambda: client.get("/livez").status_code == 200)

    assert not returned.is_ready()
    assert_value(client.post("/set/1?force"), 1)
