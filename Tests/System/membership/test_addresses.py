"""Which address a node advertises, what it does when its host's addresses change, and how it joins through NAT.

A *seed* is an address in `--join`. Nodes gossip on port 7946. `set_names` sets the host names that a host can resolve.
"""

import re

import pytest

from unum_harness import alarms
from unum_harness.commands import ExitStatus, run
from unum_harness.project import PROGRAM, ROOT
from unum_harness.waiting import DEFAULT_TIMEOUT, until

# The address of Docker's bridge, which other hosts cannot reach.
DOCKER_ADDRESS = "172.17.0.1"
# In seconds: how long the routes to all seeds must use another interface before a node moves there.
REROUTE_DELAY = 10


def add_docker_bridge(host, has_container):
    """Adds a bridge like Docker's. Without a running container, it has an address but no carrier."""
    host.run(f"""
        ip link add docker0 up type bridge
        ip address add {DOCKER_ADDRESS}/16 dev docker0
        ip link add port up master docker0 type veth peer name container
    """)
    until(lambda: "NO-CARRIER" in host.run("ip link show docker0"))
    if has_container:
        host.run("ip link set container up")
        until(lambda: "state UP" in host.run("ip link show docker0"))


def add_default_route_through_docker(host):
    add_docker_bridge(host, has_container=True)
    host.run("ip route add default via 172.17.0.2")


def change_address(host, address):
    host.run(f"ip -4 address flush dev eth0; ip address add {address} dev eth0")


@pytest.fixture
def seed(network):
    return network.host("10.0.0.1/24").start()


# At start-up


def test_a_node_advertises_the_address_on_the_route_to_its_seed(network, seed):
    host = network.host("192.168.0.2/24", bridge="outside")
    host.add_interface("10.0.0.2/24", interface="eth1")
    host.run("ip route add default via 192.168.0.1")

    host.start("--join", seed.address)

    until(lambda: seed.alive_addresses() == {"10.0.0.1:7946", "10.0.0.2:7946"})


# At first, the name "seed" does not resolve, and there is no route to 10.0.0.1.
@pytest.mark.parametrize("has_container, join", [(False, "seed"), (True, "10.0.0.1")])
def test_a_node_waits_for_its_network_instead_of_advertising_a_docker_bridge(network, seed, has_container, join):
    host = network.host()
    add_docker_bridge(host, has_container)
    node = host.start("--join", join, wait=False)
    until(lambda: "no address yet" in node.log())

    host.set_names({"seed": [seed.address]})
    host.run("ip address add 10.0.0.2/24 dev eth0")

    until(lambda: "10.0.0.2:7946" in seed.alive_addresses())
    assert DOCKER_ADDRESS not in node.log()


@pytest.mark.parametrize(
    "host_address, http_address",
    [
        ("10.0.0.1/24", "[::1]:8080"),
        ("fd00::1/64", "127.0.0.1:8080"),
    ],
)
def test_http_may_listen_on_the_loopback_of_the_other_address_family(network, host_address, http_address):
    host = network.host()
    host.run(f"""
        # Turn off link-local addresses, so that eth0 has exactly one address.
        echo 1 > /proc/sys/net/ipv6/conf/eth0/addr_gen_mode
        ip address flush eth0
        ip address add {host_address} dev eth0
    """)

    node = host.start("--http", http_address, wait=False)

    until(lambda: f"HTTP {http_address}" in node.log())
    assert host.run(f"curl --silent --globoff http://{http_address}/get") == "42"


def test_with_ipv6_gossip_http_serves_both_families_whatever_the_machines_default(network):
    host = network.host("10.0.0.1/24", "fd00::1/64")
    host.run("echo 1 > /proc/sys/net/ipv6/bindv6only")
    host.start("--bind", "[::]:7946", "--size", "1")

    host.run(f"{PROGRAM} set 4 10.0.0.1")
    host.run(f"{PROGRAM} set 6 '[fd00::1]'")

    history = host.run(f"{PROGRAM} history")
    assert " 10.0.0.1" in history
    assert "fd00::1" in history


def test_a_temporary_ipv6_address_is_not_advertised(network):
    host = network.host()
    # Make the kernel derive a temporary address from fd00::2, and wait until it prefers that one as the source.
    host.run("echo 2 > /proc/sys/net/ipv6/conf/eth0/use_tempaddr")
    host.run("ip address add fd00::2/64 dev eth0 mngtmpaddr")
    until(lambda: " src fd00::2 " not in host.run("ip route get fd00::1"))

    node = host.start("--bind", "[::]:7946", "--join", "fd00::1")

    assert node.advertised_address() == "[fd00::2]:7946"


@pytest.mark.parametrize(
    "advertise, expected_address",
    [
        ("eth1", "10.1.0.2:7946"),
        ("10.1.0.0/16:7000", "10.1.0.2:7000"),
        ("fd00::/8", "[fd00::2]:7946"),
        ("gateway:7000", "192.0.2.1:7000"),
    ],
)
def test_an_interface_a_network_or_a_name_can_be_advertised(network, advertise, expected_address):
    host = network.host("10.0.0.2/24", "fd00::2/64")
    host.add_interface("10.1.0.2/24", interface="eth1")
    host.set_names({"gateway": ["192.0.2.1"]})

    node = host.start("--bind", "[::]:7946", "--advertise", advertise)

    assert node.advertised_address() == expected_address


@pytest.mark.parametrize(
    "advertise, reason",
    [
        ("192.168.0.0/16", "the machine has 10.0.0.2 on eth0"),
        ("eth7", "it does not resolve"),
        ("myself", "only this machine reaches"),
    ],
)
def test_a_node_with_nothing_to_advertise_exits_with_a_one_line_error(network, advertise, reason):
    host = network.host("10.0.0.2/24")
    host.set_names({"myself": ["127.0.1.1"]})

    node = host.start("--advertise", advertise, wait=False)

    assert node.process.wait(DEFAULT_TIMEOUT) == ExitStatus.FAILURE
    [error] = node.log().splitlines()
    assert "--advertise" in error
    assert advertise in error
    assert reason in error


@pytest.mark.parametrize("bind, seed_address", [("0.0.0.0:7946", "fd00::1"), ("[fd00::2]:7946", "10.0.0.1")])
def test_for_a_seed_of_the_other_address_family_the_log_suggests_a_dual_stack_bind(network, bind, seed_address):
    host = network.host("fd00::2/64")
    host.set_names({"seed": [seed_address]})

    node = host.start("--bind", bind, "--join", "seed")

    until(lambda: "the bind address [::]:7946 takes both families" in node.log())


# While the node runs


def test_a_node_moves_to_the_new_address_of_its_interface_and_keeps_its_value(network, seed):
    node = network.host("10.0.0.2/24").start("--join", seed.address, "--advertise", "eth0")
    until(lambda: len(seed.alive_addresses()) == 2)

    change_address(node.host, "10.0.0.3/24")
    assert node.ask("GET /set/7").successful_text == "7"

    until(lambda: seed.alive_addresses() == node.alive_addresses() == {"10.0.0.1:7946", "10.0.0.3:7946"})
    until(lambda: seed.value() == "7" and node.is_ready())
    until(lambda: "Moving from" in node.log())
    assert node.log().count("Moving from") == 1


@pytest.mark.parametrize("has_key", [False, True])
def test_a_node_moves_into_a_tunnel_that_comes_up_late(network, has_key):
    keys = run([PROGRAM, "keygen"]) if has_key else None
    # The seed is also the gateway of the outer network, so it has no complaint about the node's outer address.
    seed_host = network.host("10.0.0.1/24")
    seed_host.add_interface("192.168.0.1/24", interface="outer", bridge="outside")
    seed = seed_host.start("--advertise", seed_host.address, keys=keys)
    host = network.host("192.168.0.2/24", bridge="outside")
    host.run("ip route add default via 192.168.0.1")
    host.drop("udp dport != 7946")
    node = host.start("--join", seed.address, keys=keys)
    until(lambda: seed.alive_addresses() == node.alive_addresses() == {"10.0.0.1:7946", "192.168.0.2:7946"})

    host.add_interface("10.0.0.2/24", interface="wg0")

    until(lambda: "10.0.0.2:7946" in seed.alive_addresses(), timeout=REROUTE_DELAY + DEFAULT_TIMEOUT)
    until(lambda: "because the routes to all seeds use another interface now" in node.log())


def test_a_node_that_starts_while_its_first_seed_is_dead_finds_the_network_of_the_second(network, seed):
    host = network.host("10.0.0.2/24")
    add_docker_bridge(host, has_container=True)
    # The first seed has a route of its own too, so only the second seed's answer shows which network is right.
    node = host.start("--join", f"172.17.0.9,{seed.address}")

    until(lambda: "10.0.0.2:7946" in seed.alive_addresses())
    until(lambda: f"Moving from {DOCKER_ADDRESS}" in node.log())


def test_a_node_moves_to_the_network_of_a_seed_that_has_only_refused_its_address(network):
    seed_host, host = network.host("10.0.0.1/24"), network.host("10.0.0.2/24")
    add_docker_bridge(seed_host, has_container=True)
    add_docker_bridge(host, has_container=True)
    # The seed has the address that the node chooses first, so it sends only a refusal, and does not become a member.
    seed_host.start("--advertise", DOCKER_ADDRESS)

    node = host.start("--join", f"172.17.0.9,{seed_host.address}")

    until(lambda: f"Moving from {DOCKER_ADDRESS}:7946 to 10.0.0.2:7946" in node.log())


def test_nodes_that_start_together_beside_a_dead_seed_choose_the_inner_network(network):
    # As in a mesh VPN, each running host has a route to the other. Only the default route leads to the dead one.
    hosts = []
    for number, peer in (2, 3), (3, 2):
        host = network.host(f"192.168.0.{number}/24", bridge="outside")
        host.add_interface(f"10.8.0.{number}/32", interface="wg0")
        host.run(f"ip route add default via 192.168.0.254; ip route add 10.8.0.{peer} dev wg0")
        hosts.append(host)

    nodes = [host.start("--join", "10.8.0.1,10.8.0.2,10.8.0.3", wait=False) for host in hosts]

    for node in nodes:
        until(lambda: node.alive_addresses() == {"10.8.0.2:7946", "10.8.0.3:7946"})
        assert "192.168.0." not in node.log()


def test_a_node_without_seeds_prefers_the_route_to_its_members_to_the_default_route(network):
    node = network.host("10.0.0.1/24").start()
    member = network.host("10.0.0.2/24").start("--join", node.address)
    until(lambda: len(node.alive_addresses()) == 2)
    add_default_route_through_docker(node.host)

    change_address(node.host, "10.0.0.3/24")

    until(lambda: member.alive_addresses() == {"10.0.0.2:7946", "10.0.0.3:7946"})
    assert DOCKER_ADDRESS not in node.log()


def test_a_node_corrects_its_address_when_its_seed_resolves_late(network, seed):
    host = network.host("10.0.0.2/24")
    add_default_route_through_docker(host)
    node = host.start("--join", "seed")
    assert node.advertised_address() == f"{DOCKER_ADDRESS}:7946"

    host.set_names({"seed": [seed.address]})

    # The seed tells the node within 3 s that it is unreachable, and the move takes 2 s. Without that help the node
    # would need 15 s, which this timeout rules out.
    until(lambda: "10.0.0.2:7946" in seed.alive_addresses() and node.is_ready(), timeout=10)
    until(lambda: "because members cannot reach the old address" in node.log())


def test_a_detected_loopback_address_is_replaced_but_an_explicit_address_is_kept(network):
    host = network.host("10.0.0.9/24")
    explicit = host.start("--advertise", "10.0.0.9", "--bind", ":7000", "--http", ":8000", port=8000)
    host.run("ip -4 address flush dev eth0")
    # The host has only loopback now.
    detecting = host.start()
    assert detecting.advertised_address() == "127.0.0.1:7946"

    change_address(host, "10.0.0.2/24")

    until(lambda: detecting.advertised_address() == "10.0.0.2:7946")
    assert explicit.advertised_address() == "10.0.0.9:7000"


# Behind NAT and firewalls


def start_behind_load_balancer(network, address, peer):
    """Starts a node whose seed is a virtual address. New flows to it go to the node itself and to its peer in turn."""
    virtual_address = "10.96.0.1"
    round_robin = f"numgen inc mod 2 map {{ 0 : {address}, 1 : {peer} }}"
    host = network.host(f"{address}/24")
    host.run(f"ip route add {virtual_address} dev eth0")
    host.set_firewall(f"""
        table ip service {{
            chain outgoing {{
                type nat hook output priority -100;
                ip daddr {virtual_address} udp dport 7946 dnat to {round_robin}
            }}
        }}
    """)
    return host.start("--join", virtual_address)


def test_nodes_meet_through_a_load_balancer_that_first_routes_each_to_itself(network):
    one = start_behind_load_balancer(network, "10.0.0.1", peer="10.0.0.2")
    two = start_behind_load_balancer(network, "10.0.0.2", peer="10.0.0.1")

    until(lambda: len(one.alive_addresses()) == len(two.alive_addresses()) == 2)


def test_a_node_joins_a_late_seed_through_a_firewall_that_allows_only_the_gossip_port(network):
    seed_host = network.host("10.0.0.1/24")
    host = network.host("10.0.0.2/24")
    host.drop("udp dport != 7946")
    node = host.start("--join", "10.0.0.1")
    until(lambda: "no seed has answered (10.0.0.1 at port 7946)" in node.log())

    seed = seed_host.start()

    until(lambda: len(seed.alive_addresses()) == len(node.alive_addresses()) == 2)


def test_a_node_that_cannot_decrypt_its_seeds_responses_stays_unready(network):
    def start_with_new_key(address):
        key = run([PROGRAM, "keygen"])
        return network.host(f"{address}/24").start("--join", "10.0.0.1,10.0.0.2", keys=key)

    first = start_with_new_key("10.0.0.1")
    # Its other seed is not running yet.
    assert first.ask("GET /set/7?force").successful_text == "7"

    second = start_with_new_key("10.0.0.2")

    until(lambda: "a key that this node does not have" in second.ask("GET /readyz").text)
    assert "Ready" not in second.log()


GATEWAY_PUBLIC_ADDRESS = "10.0.0.254"
GATEWAY_PRIVATE_ADDRESS = "10.1.0.254"


def start_behind_gateway(host, gateway, seed):
    """Forwards the gateway's public address to a private host, and starts a node there that advertises the address."""
    host.run(f"ip route add default via {GATEWAY_PRIVATE_ADDRESS}")
    gateway.set_firewall(f"""
        table ip mapping {{
            chain incoming {{
                type nat hook prerouting priority -100;
                ip daddr {GATEWAY_PUBLIC_ADDRESS} meta l4proto {{ udp, tcp }} dnat to {host.address}
            }}
            chain outgoing {{
                type nat hook postrouting priority 100;
                ip saddr 10.1.0.0/24 masquerade
            }}
        }}
    """)
    return host.start("--join", seed.address, "--advertise", GATEWAY_PUBLIC_ADDRESS)


def documented_conntrack_command():
    guide = (ROOT / "deploy/docs/Troubleshooting.md").read_text()
    match = re.search("`(?P<command>conntrack .*?)`", guide)
    return match["command"]


def test_the_documented_command_repairs_a_stale_port_mapping(network, seed):
    old_host = network.host("10.1.0.3/24", bridge="inner")
    new_host = network.host("10.1.0.4/24", bridge="inner")
    gateway = network.switch
    gateway.run(f"""
        ip address add {GATEWAY_PUBLIC_ADDRESS}/24 dev br0
        ip address add {GATEWAY_PRIVATE_ADDRESS}/24 dev inner
        echo 1 > /proc/sys/net/ipv4/ip_forward
    """)
    old_node = start_behind_gateway(old_host, gateway, seed)
    until(lambda: len(seed.alive_addresses()) == 2)

    # The gateway's connection tracking keeps sending the seed's datagrams to the old host.
    old_node.kill()
    new_node = start_behind_gateway(new_host, gateway, seed)
    detail = alarms.await_raised(new_node, "address_unreachable")
    assert f"{GATEWAY_PUBLIC_ADDRESS}:7946" in detail

    gateway.run(documented_conntrack_command())

    until(lambda: seed.statuses().get(new_node.name) == "alive" and new_node.is_ready())
    alarms.await_ended(new_node, "address_unreachable", seen_by=seed)
