"""Which address a node advertises, what it does when the machine's addresses change, and seeds behind address translation."""

import re

import pytest

from unum_harness import alarms
from unum_harness.commands import run
from unum_harness.project import PROGRAM, ROOT
from unum_harness.waiting import until


def test_a_node_advertises_the_address_that_leads_to_its_seed(network):
    seed = network.host("10.0.0.1/24").start()
    host = network.host("192.168.0.2/24", bridge="outside")
    host.add_interface("10.0.0.2/24", interface="eth1")
    host.run("ip route add default via 192.168.0.1")
    host.start("--join", "10.0.0.1")
    until(lambda: seed.alive_addresses() == {"10.0.0.1:7946", "10.0.0.2:7946"})


def idle_bridge(host):
    """What Docker leaves when no container runs: a bridge with an address and no carrier."""
    host.run("""
        ip link add docker0 up type bridge; ip address add 172.17.0.1/16 dev docker0
        ip link add port up master docker0 type veth peer name container""")
    until(lambda: "NO-CARRIER" in host.run("ip link show docker0"))


def busy_bridge(host):
    idle_bridge(host)
    host.run("ip link set container up")
    until(lambda: "state UP" in host.run("ip link show docker0"))


# At the start


@pytest.mark.parametrize("bridge, seed_name", [(idle_bridge, "seed"), (busy_bridge, "10.0.0.1")])
def test_a_node_waits_for_its_network_although_there_is_a_container_bridge(network, bridge, seed_name):
    seed = network.host("10.0.0.1/24").start()
    host = network.host()
    bridge(host)
    node = host.start("--join", seed_name, wait=False)
    until(lambda: "no address yet" in node.log())
    host.set_names({"seed": ["10.0.0.1"]})
    host.run("ip address add 10.0.0.2/24 dev eth0")
    until(lambda: "10.0.0.2:7946" in seed.alive_addresses())
    assert "172.17.0.1" not in node.log()


@pytest.mark.parametrize("own, loopback", [("10.0.0.1/24", "::1"), ("fd00::1/64", "127.0.0.1")])
def test_http_may_listen_on_the_loopback_of_the_other_family(network, own, loopback):
    host = network.host()
    host.run(
        f"echo 1 > /proc/sys/net/ipv6/conf/eth0/addr_gen_mode; ip address flush eth0; ip address add {own} dev eth0"
    )
    address = f"[{loopback}]:8080" if ":" in loopback else f"{loopback}:8080"
    node = host.start("--http", address, wait=False)
    until(lambda: f"HTTP {address}" in node.log())
    assert host.run(f"curl --silent --globoff http://{address}/get") == "42"


def test_a_temporary_address_is_not_advertised(network):
    host = network.host()
    host.run("echo 2 > /proc/sys/net/ipv6/conf/eth0/use_tempaddr; ip address add fd00::2/64 dev eth0 mngtmpaddr")
    until(lambda: " src fd00::2 " not in host.run("ip route get fd00::1"))
    assert host.start("--bind", "[::]:7946", "--join", "fd00::1").advertised_address() == "[fd00::2]:7946"


@pytest.mark.parametrize(
    "given, address",
    [
        ("eth1", "10.1.0.2:7946"),
        ("10.1.0.0/16:7000", "10.1.0.2:7000"),
        ("fd00::/8", "[fd00::2]:7946"),
        ("gateway:7000", "192.0.2.1:7000"),
    ],
)
def test_an_interface_a_network_or_a_name_can_be_advertised(network, given, address):
    host = network.host("10.0.0.2/24", "fd00::2/64")
    host.add_interface("10.1.0.2/24", interface="eth1")
    host.set_names({"gateway": ["192.0.2.1"]})
    assert host.start("--bind", "[::]:7946", "--advertise", given).advertised_address() == address


@pytest.mark.parametrize(
    "given, words",
    [
        ("192.168.0.0/16", "the machine has 10.0.0.2 on eth0"),
        ("eth7", "it does not resolve"),
        ("myself", "only this machine reaches"),
    ],
)
def test_a_node_with_nothing_to_advertise_ends_with_one_line(network, given, words):
    host = network.host("10.0.0.2/24")
    host.set_names({"myself": ["127.0.1.1"]})
    node = host.start("--advertise", given, wait=False)
    assert node.process.wait(20) == 1
    [line] = node.log().splitlines()
    assert given in line and words in line and "--advertise" in line


@pytest.mark.parametrize("bind, seed", [("0.0.0.0:7946", "fd00::1"), ("[fd00::2]:7946", "10.0.0.1")])
def test_seeds_of_the_other_family_name_the_cure(network, bind, seed):
    host = network.host("fd00::2/64")
    host.set_names({"seed": [seed]})
    node = host.start("--bind", bind, "--join", "seed")
    until(lambda: "the bind address [::]:7946 takes both families" in node.log())


# While it runs


def renumber(host, address):
    host.run(f"ip -4 address flush dev eth0; ip address add {address} dev eth0")


@pytest.mark.parametrize("options", [[], ["--advertise", "eth0"]], ids=["detected", "interface"])
def test_a_node_follows_its_machine_to_a_new_address_and_keeps_its_value(network, options):
    seed = network.host("10.0.0.1/24").start()
    node = network.host("10.0.0.2/24").start("--join", "10.0.0.1", *options)
    until(lambda: len(seed.alive_addresses()) == 2)
    renumber(node.host, "10.0.0.3/24")
    assert node.ask("GET /set/7").successful_text == "7"
    until(lambda: seed.alive_addresses() == node.alive_addresses() == {"10.0.0.1:7946", "10.0.0.3:7946"})
    until(lambda: seed.value() == "7" and node.is_ready())
    assert node.log().count("Moving from") == 1


def test_a_node_without_seeds_follows_its_members_and_not_the_default_route(network):
    host = network.host("10.0.0.1/24")
    first = host.start()
    other = network.host("10.0.0.2/24").start("--join", "10.0.0.1")
    until(lambda: len(first.alive_addresses()) == 2)
    busy_bridge(host)
    host.run("ip route add default via 172.17.0.2")
    renumber(host, "10.0.0.3/24")
    until(lambda: other.alive_addresses() == {"10.0.0.2:7946", "10.0.0.3:7946"})
    assert "172.17.0.1" not in first.log()


def test_a_node_leaves_the_default_route_when_its_seed_resolves_late(network):
    seed = network.host("10.0.0.1/24").start()
    host = network.host("10.0.0.2/24")
    busy_bridge(host)
    host.run("ip route add default via 172.17.0.2")
    node = host.start("--join", "seed")
    assert node.advertised_address() == "172.17.0.1:7946"
    host.set_names({"seed": ["10.0.0.1"]})
    # It takes three seconds to learn that and two to move. It takes fifteen if the seed's notices get lost.
    until(lambda: "10.0.0.2:7946" in seed.alive_addresses() and node.is_ready(), timeout=10)
    assert "because members cannot reach the old address" in node.log()


def test_a_node_on_loopback_takes_the_first_real_address_but_a_literal_one_stays(network):
    host = network.host("10.0.0.9/24")
    fixed = host.start("--advertise", "10.0.0.9", "--bind", ":7000", "--http", ":8000", port=8000)
    host.run("ip -4 address flush dev eth0")
    node = host.start()
    assert node.advertised_address() == "127.0.0.1:7946"
    renumber(host, "10.0.0.2/24")
    until(lambda: node.advertised_address() == "10.0.0.2:7946")
    assert fixed.advertised_address() == "10.0.0.9:7000"


# Behind address translation


def test_nodes_meet_through_a_balanced_address_that_first_leads_each_to_itself(network):
    nodes = []
    for own, other in ("10.0.0.1", "10.0.0.2"), ("10.0.0.2", "10.0.0.1"):
        host = network.host(f"{own}/24")
        host.run("ip route add 10.96.0.1 dev eth0")
        host.set_firewall(f"""table ip service {{ chain leaving {{ type nat hook output priority -100;
            ip daddr 10.96.0.1 udp dport 7946 dnat to numgen inc mod 2 map {{ 0 : {own}, 1 : {other} }}; }}; }}""")
        nodes.append(host.start("--join", "10.96.0.1"))
    until(lambda: all(len(node.alive_addresses()) == 2 for node in nodes))


def test_a_node_joins_a_late_seed_through_a_firewall_that_opens_only_its_own_port(network):
    seed_host, host = network.host("10.0.0.1/24"), network.host("10.0.0.2/24")
    host.drop("udp dport != 7946")
    node = host.start("--join", "10.0.0.1")
    until(lambda: "no seed has answered (10.0.0.1 at port 7946)" in node.log())
    seed = seed_host.start()
    until(lambda: len(seed.alive_addresses()) == len(node.alive_addresses()) == 2)


def test_a_node_with_a_wrong_key_still_recognises_the_seed_that_it_cannot_read(network):
    def start(address):
        return network.host(f"{address}/24").start("--join", "10.0.0.1,10.0.0.2", keys=run([PROGRAM, "keygen"]))

    first = start("10.0.0.1")
    assert first.ask("GET /set/7").successful_text == "7"
    second = start("10.0.0.2")
    until(lambda: "a key that this node does not have" in second.ask("GET /readyz").text)
    assert "Ready" not in second.log()


def test_the_cure_that_the_log_names_for_a_stale_port_mapping_works(network):
    seed = network.host("10.0.0.1/24").start()
    old, new = network.host("10.1.0.3/24", bridge="inner"), network.host("10.1.0.4/24", bridge="inner")
    gateway = network.switch
    gateway.run(
        "ip address add 10.0.0.254/24 dev br0; ip address add 10.1.0.254/24 dev inner; echo 1 > /proc/sys/net/ipv4/ip_forward"
    )

    def start_behind_mapping(host, address):
        host.run("ip route add default via 10.1.0.254")
        gateway.set_firewall(f"""table ip mapping {{
            chain arriving {{ type nat hook prerouting priority -100; ip daddr 10.0.0.254 meta l4proto {{ udp, tcp }} dnat to {address}; }}
            chain leaving {{ type nat hook postrouting priority 100; ip saddr 10.1.0.0/24 masquerade; }}; }}""")
        return host.start("--join", "10.0.0.1", "--advertise", "10.0.0.254")

    node = start_behind_mapping(old, "10.1.0.3")
    until(lambda: len(seed.alive_addresses()) == 2)
    node.kill()
    node = start_behind_mapping(new, "10.1.0.4")
    assert "10.0.0.254:7946" in alarms.await_raised(node, "address_unreachable")
    gateway.run(re.search("`(conntrack .*?)`", (ROOT / "deploy/docs/Troubleshooting.md").read_text())[1])
    until(lambda: re.search(rf"(?m)^{new.name} .* alive ", seed.ask("GET /members").text) and node.is_ready())
    alarms.await_ended(node, "address_unreachable", seen_by=seed)
