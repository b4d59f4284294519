"""Nodes that could go their own way: without a name server, without UDP, or at an address that leads elsewhere."""

import socket

from conftest import until


def seed_with(network, value, *options):
    seed = network.host("10.0.0.1/24").start(*options)
    assert seed.ask(f"/set/{value}", "POST").status == 200
    return seed


def test_a_node_waits_for_a_look_up_that_hangs(network):
    seed_with(network, 3)
    host = network.host("10.0.0.2/24")
    host.names({"peers": ["10.0.0.1"]})
    # The name server takes questions and never answers; only then is the file asked.
    (order := network.directory / "nsswitch.conf").write_text("hosts: dns files\n")
    host.run(f"mount --bind {order} /etc/nsswitch.conf")
    with host.socket(kind=socket.SOCK_DGRAM) as server:
        server.bind(("127.0.0.1", 53))
        node = host.start("--join", "peers", "--advertise", "10.0.0.2", RES_OPTIONS="timeout:8 attempts:1")
        assert node.ask("/set/9", "POST").status == 503
        until(node.is_ready)
    assert node.value() == "3"


def test_with_a_size_a_node_without_udp_stays_unready_until_it_hears_the_value(network):
    seed_with(network, 3, "--size", 3, "--alone")
    host = network.host("10.0.0.2/24")
    host.drop("iif eth0 meta l4proto udp")
    node = host.start("--join", "10.0.0.1", "--size", 3)
    until(lambda: "has met 1 of the 2 nodes" in node.ask("/readyz").text)
    assert node.ask("/set/9", "POST").status == 503
    host.drop()
    until(node.is_ready)
    assert node.value() == "3"


def test_readyz_gives_the_present_reason(network):
    node = network.host("10.0.0.2/24").start("--join", "10.0.0.1")
    until(lambda: node.ask("/readyz") == (200, "ready: no other member is active, so it goes on with its own copy"))
    seed = network.host("10.0.0.1/24").start()
    until(lambda: node.ask("/readyz") == (200, "ready: has the cluster's value"))
    seed.kill()
    until(lambda: "no other member is active" in node.ask("/readyz").text)


def test_writes_cross_a_firewall_that_blocks_udp_and_the_log_says_so(network):
    seed = seed_with(network, 3)
    node = network.host("10.0.0.2/24").start("--join", "10.0.0.1")
    until(lambda: len(seed.alive()) == len(node.alive()) == 2)
    for one in (seed, node):
        one.host.drop("iif eth0 meta l4proto udp")
    until(lambda: len(seed.alive()) == len(node.alive()) == 1)
    assert seed.ask("/set/7", "POST").status == 200
    until(lambda: node.value() == "7")
    until(lambda: "TCP answers, UDP does not: member h2" in seed.log())


def test_a_node_whose_configured_address_is_gone_dies_once_and_accuses_nobody(network):
    seed = seed_with(network, 3)
    other = network.host("10.0.0.2/24").start("--join", "10.0.0.1")
    node = network.host("10.0.0.3/24").start("--join", "10.0.0.1,10.0.0.2", "--advertise", "10.0.0.3")
    until(lambda: all(len(one.alive()) == 3 for one in (seed, other, node)))
    node.host.run("ip address flush dev eth0; ip address add 10.0.0.33/24 dev eth0")
    until(lambda: "cannot reach this node" in node.ask("/readyz").text, within=60)
    assert node.ask("/set/9", "POST").status == 503
    for peer in (seed, other):
        assert peer.log().count("10.0.0.3:7946 is dead") == 1
        assert "Refuted" not in peer.log()
