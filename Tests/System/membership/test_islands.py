"""Nodes that could go their own way: without a name server, without UDP, or at an address that leads elsewhere."""

import socket

from unum_harness import alarms
from unum_harness.cluster import is_formed
from unum_harness.commands import run, write_secret
from unum_harness.project import PROGRAM
from unum_harness.waiting import until


def seed_with(network, value, *options):
    seed = network.host("10.0.0.1/24").start(*options)
    assert seed.ask(f"POST /set/{value}").status == 200
    return seed


def test_a_node_waits_for_a_look_up_that_hangs(network):
    seed_with(network, 3)
    host = network.host("10.0.0.2/24")
    host.set_names({"peers": ["10.0.0.1"]})
    # The name server takes questions and never responds; only then is the file asked.
    (order := network.directory / "nsswitch.conf").write_text("hosts: dns files\n")
    host.run(f"mount --bind {order} /etc/nsswitch.conf")
    with host.socket(kind=socket.SOCK_DGRAM) as server:
        server.bind(("127.0.0.1", 53))
        node = host.start("--join", "peers", "--advertise", "10.0.0.2", RES_OPTIONS="timeout:8 attempts:1")
        assert node.ask("POST /set/9").status == 503
        until(node.is_ready)
    assert node.value() == "3"


def test_readyz_gives_the_present_reason(network):
    node = network.host("10.0.0.2/24").start("--join", "10.0.0.1")
    cut_off = "ready: it is cut off: too few members are active, so it goes on with its own copy"
    until(lambda: node.ask("GET /readyz").successful_text == cut_off)
    seed = network.host("10.0.0.1/24").start()
    until(lambda: node.ask("GET /readyz").successful_text == "ready: has the cluster's value")
    seed.kill()
    until(lambda: node.ask("GET /readyz").successful_text == cut_off)


def test_writes_cross_a_firewall_that_blocks_udp_and_an_alarm_says_so(network):
    one, two, blocked = network.cluster(3)
    blocked.host.drop("iif eth0 meta l4proto udp")
    for node in one, two:
        node.host.drop(f"ip saddr {blocked.address} meta l4proto udp")
    until(lambda: len(one.alive_addresses()) == 2 and len(blocked.alive_addresses()) == 1)
    assert one.ask("POST /set/7").status == 200
    until(lambda: blocked.value() == "7")
    facts = alarms.await_raised(one, "gossip_blocked", seen_by=two)
    assert f"reaches {blocked.name} at " in facts and "over TCP but not UDP" in facts
    network.heal()
    alarms.await_ended(one, "gossip_blocked", seen_by=two)


def test_nodes_that_all_restart_behind_a_stale_name_take_no_write_before_they_have_met(network):
    old, new = ["10.0.0.1", "10.0.0.2"], ["10.0.0.11", "10.0.0.12"]

    def start(addresses):
        hosts = [network.host(f"{address}/24") for address in addresses]
        for host in hosts:
            host.set_names({"peers": old})
        return [
            host.start("--join", "peers", "--size", 3, "--data", network.directory / f"data-{index}")
            for index, host in enumerate(hosts)
        ]

    nodes = start(old)
    until(lambda: nodes[0].ask("POST /set/5?wait=2").status == 200)
    for node in nodes:
        node.kill()
    for node in (nodes := start(new)):
        until(lambda: "has met 1 of the 2 nodes" in node.ask("GET /readyz").text)
        assert node.ask("POST /set/9").status == 503
    nodes[0].host.set_names({"peers": new})
    until(lambda: is_formed(nodes))
    assert [node.value() for node in nodes] == ["5", "5"]


def test_a_node_that_restarts_with_a_key_that_the_others_lack_stays_unready_and_names_the_three_steps(network):
    nodes = network.cluster(3, "--size", 3, disks=True)
    assert nodes[0].ask("POST /set/5?wait=3").status == 200
    nodes[2].start(KEY_FILE=write_secret(network.directory / "keys", run([PROGRAM, "keygen"])))
    until(lambda: "three steps in Security.md" in nodes[2].log())
    assert "does not encrypt" in nodes[2].ask("GET /readyz").text and nodes[2].ask("POST /set/9").status == 503


def test_a_node_warns_when_a_lost_members_address_brings_in_another_cluster(network):
    first = seed_with(network, 5)
    lost = network.host("10.0.0.2/24").start("--join", "10.0.0.1")
    until(lambda: is_formed([first, lost]))
    lost.kill()
    until(lambda: len(first.alive_addresses()) == 1)
    # It is ready after three seconds, and by then the first node is no longer new.
    until(network.host("10.0.0.3/24").start("--join", "10.0.0.3").is_ready)
    lost.host.start("--join", "10.0.0.3")
    until(lambda: "Possibly merged with another cluster: a node answers at 10.0.0.2:7946" in first.log())


def test_a_partition_of_the_harness_drops_datagrams_each_way_until_it_heals(network):
    one, two = network.cluster(2)
    for sender, receiver in (one, two), (two, one):
        with sender.host.socket(kind=socket.SOCK_DGRAM) as out, receiver.host.socket(kind=socket.SOCK_DGRAM) as into:
            into.bind((receiver.address, 0))
            network.partition([one], [two])
            out.sendto(b"during", into.getsockname())
            network.heal()
            out.sendto(b"after", into.getsockname())
            assert into.recv(16) == b"after"
