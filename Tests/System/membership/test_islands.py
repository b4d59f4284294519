"""Faults that could split a cluster: hung or stale DNS, blocked UDP, a new key, a reused address."""

import socket

import pytest

from unum_harness import alarms
from unum_harness.cluster import is_formed
from unum_harness.commands import run, write_secret
from unum_harness.project import PROGRAM
from unum_harness.waiting import until

DNS_PORT = 53
ACCEPTED_NOTIFIES = 'unum_http_requests_total{route="notify",status="200"}'
# Each of two members posts every two seconds. The alarm takes two responses to one member, and then five seconds.
ENOUGH_NOTIFIES_FOR_AN_ALARM = 14


def start_seed(network, value):
    seed = network.host("10.0.0.1/24").start()
    assert seed.ask(f"POST /set/{value}").status == 200
    return seed


@pytest.mark.slow
def test_a_node_without_seeds_that_restarts_serves_the_clusters_value_and_not_its_initial_one(network):
    seed = start_seed(network, value=1)
    joiner = network.host("10.0.0.2/24").start("--join", seed.address)
    until(lambda: is_formed([seed, joiner]))
    written = seed.ask("GET /get").etag
    seed.stop()
    until(lambda: joiner.statuses()[seed.name] == "left")

    seed.start()

    assert next(seed.watch())["id"] == written


def test_a_node_accepts_no_write_while_the_lookup_of_its_seed_hangs(network):
    start_seed(network, value=3)
    host = network.host("10.0.0.2/24")
    host.set_names({"peers": ["10.0.0.1"]})
    # The resolver asks the DNS server first, and reads /etc/hosts only after that query has timed out.
    nsswitch = network.directory / "nsswitch.conf"
    nsswitch.write_text("hosts: dns files\n")
    host.run(f"mount --bind {nsswitch} /etc/nsswitch.conf")

    with host.socket(kind=socket.SOCK_DGRAM) as silent_dns_server:
        silent_dns_server.bind(("127.0.0.1", DNS_PORT))
        node = host.start("--join", "peers", "--advertise", "10.0.0.2", RES_OPTIONS="timeout:8 attempts:1")
        assert node.ask("POST /set/9").status == 503
        until(node.is_ready)

    assert node.value() == "3"


def test_readyz_says_whether_the_node_is_currently_cut_off(network):
    cut_off = "ready: it is cut off: too few members are active, so it goes on with its own copy"

    node = network.host("10.0.0.2/24").start("--join", "10.0.0.1", "--alone")
    until(lambda: node.ask("GET /readyz").successful_text == cut_off)

    seed = network.host("10.0.0.1/24").start()
    until(lambda: node.ask("GET /readyz").successful_text == "ready: has the cluster's value")

    seed.kill()
    until(lambda: node.ask("GET /readyz").successful_text == cut_off)


def test_if_udp_is_blocked_writes_spread_over_tcp_and_an_alarm_is_raised(network):
    one, two, blocked = network.cluster(3)
    blocked.host.drop("iif eth0 meta l4proto udp")
    for node in one, two:
        node.host.drop(f"ip saddr {blocked.address} meta l4proto udp")
    until(lambda: len(one.alive_addresses()) == 2)
    until(lambda: len(blocked.alive_addresses()) == 1)

    assert one.write(7)

    until(lambda: blocked.value() == "7")
    detail = alarms.await_raised(one, "gossip_blocked", seen_by=two)
    assert f"{blocked.name} runs, but {one.name} gets no answer over UDP" in detail

    network.heal()
    alarms.await_ended(one, "gossip_blocked", seen_by=two)


def test_a_node_that_has_taken_a_dead_members_http_address_does_not_pass_for_that_member(network):
    one, _, crashed = network.cluster(3)
    crashed.kill()
    until(lambda: one.statuses()[crashed.name] == "dead")

    # The stranger has the same HTTP port, and another UDP port.
    stranger = crashed.host.start("--size", 1, "--bind", f"{crashed.address}:7947", name="stranger")

    until(lambda: stranger.metrics().get(ACCEPTED_NOTIFIES, 0) >= ENOUGH_NOTIFIES_FOR_AN_ALARM, timeout=60)
    assert "gossip_blocked" not in one.log()


def test_nodes_that_all_move_while_dns_is_stale_accept_no_write_until_they_have_met(network):
    def start_at(address, volume):
        host = network.host(f"{address}/24")
        host.set_names({"peers": ["10.0.0.1", "10.0.0.2"]})
        return host.start("--join", "peers", "--size", 3, "--data", network.directory / volume)

    one = start_at("10.0.0.1", volume="one")
    two = start_at("10.0.0.2", volume="two")
    until(lambda: one.ask("POST /set/5?wait=2").status == 200)
    one.kill()
    two.kill()

    # Both nodes get new addresses, but "peers" still resolves to the old ones.
    one = start_at("10.0.0.11", volume="one")
    two = start_at("10.0.0.12", volume="two")
    for node in one, two:
        # Each node has met only itself, and two of three would be a majority.
        until(lambda: "has met 1 of the 2 nodes" in node.ask("GET /readyz").text)
        assert node.ask("POST /set/9").status == 503

    one.host.set_names({"peers": [one.address, two.address]})
    until(lambda: is_formed([one, two]))
    assert one.value() == "5"
    assert two.value() == "5"


def test_a_node_that_restarts_with_a_key_that_the_others_lack_stays_unready_and_points_to_the_guide(network):
    writer, _, node = network.cluster(3, "--size", 3, disks=True)
    assert writer.ask("POST /set/5?wait=3").status == 200
    key = run([PROGRAM, "keygen"])
    key_file = write_secret(network.directory / "keys", key)

    node.start(KEY_FILE=key_file)

    until(lambda: "three steps in Security.md" in node.log())
    assert "does not encrypt" in node.ask("GET /readyz").text
    assert node.ask("POST /set/9").status == 503


def test_the_harness_drops_datagrams_in_both_directions_until_a_partition_heals(network):
    one, two = network.cluster(2)

    for source, destination in [(one, two), (two, one)]:
        with (
            source.host.socket(kind=socket.SOCK_DGRAM) as sender,
            destination.host.socket(kind=socket.SOCK_DGRAM) as receiver,
        ):
            receiver.bind((destination.address, 0))

            network.partition([one], [two])
            sender.sendto(b"during", receiver.getsockname())
            network.heal()
            sender.sendto(b"after", receiver.getsockname())

            assert receiver.recv(16) == b"after"
