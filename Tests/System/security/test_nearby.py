"""Without its secret, a port serves only nearby addresses. The secret is tokens for HTTP, and a key for UDP.

Two subnets are joined by a router. Their addresses are from the ranges for documentation, which a node treats as
public, and they exist only in the test's own network namespaces. A new node holds the value 42.
"""

import functools
import re
import socket

import pytest

from unum_harness.client import ACCEPT_JSON, Client, Problem
from unum_harness.commands import ExitStatus, assert_fails, run, unum
from unum_harness.project import PROGRAM
from unum_harness.waiting import until

SERVER = "203.0.113.10"
SERVER_IPV6 = "2001:db8:1::10"
STRANGER = "198.51.100.7"
STRANGER_IPV6 = "2001:db8:2::7"
TOKEN = "w" * 24
FORBIDDEN = Problem(403, "forbidden")
DISTANT_DATAGRAMS = 'unum_messages_dropped_total{reason="distant"}'


def routed_host(network, bridge, addresses, gateways):
    """Adds a host on its own bridge. The switch has the `gateways` there, and forwards between its bridges."""
    host = network.host(*addresses, bridge=bridge)
    commands = [f"ip address add {gateway} dev {bridge}" for gateway in gateways]
    commands += ["echo 1 > /proc/sys/net/ipv4/ip_forward", "echo 1 > /proc/sys/net/ipv6/conf/all/forwarding"]
    network.switch.run("\n".join(commands))
    host.run("\n".join(f"ip route add default via {gateway.partition('/')[0]}" for gateway in gateways))
    return host


@pytest.fixture
def server(network):
    return routed_host(network, "br0", [f"{SERVER}/24", f"{SERVER_IPV6}/64"], ["203.0.113.1/24", "2001:db8:1::1/64"])


@pytest.fixture
def stranger(network):
    addresses = [f"{STRANGER}/24", f"{STRANGER_IPV6}/64"]
    return routed_host(network, "br1", addresses, ["198.51.100.1/24", "2001:db8:2::1/64"])


def start_ready(host, *options, **settings):
    node = host.start("--size", "1", *options, **settings)
    until(node.is_ready)
    return node


def client_on(host, source=None):
    """A client of the server. `source` is an address of the host; its family decides between IPv4 and IPv6."""
    source = source or host.address
    is_ipv6 = ":" in source

    def make_socket():
        bound = host.socket(socket.AF_INET6 if is_ipv6 else socket.AF_INET)
        bound.bind((source, 0))
        return bound

    return Client((SERVER_IPV6 if is_ipv6 else SERVER, 8080), make_socket)


def read_status(host, source=None):
    # Unlike /get, this route does not wait while the node starts.
    return client_on(host, source).ask("GET /members").status


def refusals(node):
    """The log's lines about the stranger."""
    return re.findall(rf" notice .*Refused {STRANGER}, which is not nearby: .*", node.log())


# HTTP


def test_a_distant_client_is_refused_and_both_sides_learn_the_remedies(server, stranger):
    node = start_ready(server)
    client = client_on(stranger)
    reads = ["/", "/get", "/check/42", "/watch", "/members", "/status", "/history", "/metrics", "/openapi.json"]
    others = ["POST /ofrep/v1/evaluate/flags", "GET /set/5", "POST /set/5", "POST /add/1", "POST /notify/5/9"]

    for line in [f"GET {path}" for path in reads] + others:
        assert client.ask(line, ACCEPT_JSON).problem == FORBIDDEN, line

    assert node.etag() == "0.42"
    problem = client.ask("GET /get", ACCEPT_JSON).json
    assert problem["cause"] == f"this node has no tokens, so it serves only nearby addresses, and {STRANGER} is not one"
    # The log has one line for all these requests.
    [line] = until(lambda: refusals(node))
    for text in problem["remedy"], line:
        assert "tokens" in text
        assert "--trust" in text


def test_a_command_passes_the_refusal_on(server, stranger):
    start_ready(server)

    error = assert_fails(unum(f"set 5 {SERVER}", wrapper=stranger.nsenter), ExitStatus.FAILURE)

    assert f"{STRANGER} is not one" in error
    assert "--trust" in error


def test_probes_and_encrypted_notifies_are_exempt(server, stranger):
    start_ready(server)
    client = client_on(stranger)

    assert client.ask("GET /livez").status == 200
    # The reason may name members and seeds.
    assert client.ask("GET /readyz").successful_text == "ready: only nearby clients learn why"
    # Without a body, an encrypted notify names no cluster. So the refusal is its handler's.
    assert client.ask("POST /notify", "Content-Type: application/octet-stream").status == 409


def test_only_the_source_address_counts_and_no_header_of_a_proxy(server, stranger):
    node = start_ready(server)

    assert client_on(stranger).ask("GET /get", "X-Forwarded-For: 127.0.0.1", "Forwarded: for=127.0.0.1").status == 403
    assert node.ask("GET /get", f"X-Forwarded-For: {STRANGER}", f"Forwarded: for={STRANGER}").status == 200


def test_private_addresses_are_nearby_even_behind_a_router(network, server, stranger):
    start_ready(server, "--http", "[::]:8080")
    private_addresses = ["10.1.2.3", "172.31.0.1", "192.168.0.1", "100.64.0.1", "fd00::1"]
    stranger.run("\n".join(f"ip address add {address} dev eth0" for address in private_addresses))
    network.switch.run("\n".join(f"ip route add {address} dev br1" for address in private_addresses))

    for address in private_addresses:
        assert read_status(stranger, address) == 200, address


def test_the_machines_own_subnets_are_nearby_in_both_families(network, server, stranger):
    # An IPv4 client reaches this socket with an IPv6 address that contains its own.
    start_ready(server, "--http", "[::]:8080")
    neighbour = network.host("203.0.113.11/24", "2001:db8:1::11/64")

    assert read_status(neighbour, "203.0.113.11") == 200
    assert read_status(neighbour, "2001:db8:1::11") == 200
    for address in STRANGER, STRANGER_IPV6:
        response = client_on(stranger, address).ask("GET /get")
        assert response.status == 403
        assert f" and {address} is not one" in response.text


def test_a_subnet_is_nearby_only_while_the_machine_has_an_address_in_it(server, stranger):
    start_ready(server)
    assert read_status(stranger) == 403

    server.add_interface("198.51.100.10/24", interface="eth1", bridge="br1")
    until(lambda: read_status(stranger) == 200)

    server.run("ip link delete eth1")
    # The stranger may still send to the hardware address of that interface.
    stranger.run("ip neighbour flush all")
    until(lambda: read_status(stranger) == 403)


def test_the_host_of_a_seed_is_nearby_but_its_subnet_is_not(server, stranger):
    stranger.run("ip address add 198.51.100.8/24 dev eth0")
    server.set_names({"seed": [STRANGER]})

    server.start("--join", "seed", "--alone")

    until(lambda: read_status(stranger) == 200)
    assert read_status(stranger, "198.51.100.8") == 403


@pytest.mark.parametrize(
    "trusted, statuses",
    [
        ("198.51.100.0/24", [200, 200, 403]),
        (f"192.0.2.0/24,{STRANGER},2001:db8:2::/48", [200, 403, 200]),
        ("any", [200, 200, 200]),
        ("none", [403, 403, 403]),
    ],
)
def test_trust_adds_networks_and_hosts(server, stranger, trusted, statuses):
    stranger.run("ip address add 198.51.100.8/24 dev eth0")

    start_ready(server, "--http", "[::]:8080", "--trust", trusted)

    assert [read_status(stranger, source) for source in (STRANGER, "198.51.100.8", STRANGER_IPV6)] == statuses


def test_with_tokens_a_distant_client_needs_only_its_token(server, stranger):
    node = start_ready(server, tokens=f"write {TOKEN}")
    client = client_on(stranger)

    assert client.ask("POST /set/5").status == 401
    assert client.write(5, f"Authorization: Bearer {TOKEN}")
    # Reads need no token unless the node has one for reading.
    assert client.value() == "5"
    assert refusals(node) == []


# Gossip


@functools.cache
def key():
    return run([PROGRAM, "keygen"])


def assert_cannot_join(node, newcomer):
    until(lambda: node.metrics()[DISTANT_DATAGRAMS] > 0)
    assert list(node.statuses()) == [node.name]
    assert list(newcomer.statuses()) == [newcomer.name]
    assert not newcomer.is_ready()


def test_a_distant_node_cannot_join_and_the_log_names_the_remedies(server, stranger):
    # Tokens do not protect the gossip port, so they do not open it.
    node = start_ready(server, tokens=f"write {TOKEN}")

    newcomer = stranger.start("--join", SERVER)

    assert_cannot_join(node, newcomer)
    [line] = until(lambda: refusals(node))
    assert "key" in line
    assert "--trust" in line


def test_a_distant_node_cannot_join_over_ipv6(server, stranger):
    node = start_ready(server, "--bind", "[::]:7946")

    newcomer = stranger.start("--bind", "[::]:7946", "--join", SERVER_IPV6)

    assert_cannot_join(node, newcomer)


@pytest.mark.parametrize("mode", ["accept", "prefer"])
def test_a_key_that_is_not_required_admits_no_distant_node_without_it(server, stranger, mode):
    node = start_ready(server, keys=f"{key()}\n{mode}\n")

    newcomer = stranger.start("--join", SERVER)

    assert_cannot_join(node, newcomer)


def test_a_distant_node_with_the_key_joins_and_then_its_host_is_nearby(server, stranger):
    node = start_ready(server, keys=key())
    node.write(5)
    # A key does not protect the HTTP port, so it does not open it.
    assert read_status(stranger) == 403

    newcomer = stranger.start("--join", SERVER, keys=key())

    until(lambda: newcomer.value() == "5")
    until(lambda: read_status(stranger) == 200)

    # A member that has left may come back.
    newcomer.stop()
    until(lambda: node.statuses()[newcomer.name] == "left")
    assert read_status(stranger) == 200


def test_a_distant_node_joins_from_a_trusted_network(server, stranger):
    node = start_ready(server, TRUSTED_NETWORKS="198.51.100.0/24")
    node.write(5)

    newcomer = stranger.start("--join", SERVER)

    until(lambda: newcomer.value() == "5")
    assert node.metrics()[DISTANT_DATAGRAMS] == 0
