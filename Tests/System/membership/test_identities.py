"""A mistake that brings two clusters together replaces no value: a reused address, a node's trial, or a wrong seed.

The nodes have the tutorial's two variables, and so the default name and the default directory. The stray value is
always the later write, which would win a merge. A *post* is the notify that a node sends to a member over HTTP.
"""

import shutil

import pytest

from unum_harness import alarms
from unum_harness.cluster import is_formed
from unum_harness.commands import run
from unum_harness.project import PROGRAM
from unum_harness.waiting import until

REFUSED_POSTS = 'unum_http_requests_total{route="notify",status="409"}'
REFUSED_DATAGRAMS = 'unum_messages_dropped_total{reason="cluster"}'
DIFFERENT_CLUSTERS = "hold the values of different clusters"


@pytest.fixture
def hosts(network):
    return [network.host(f"10.0.0.{number}/24") for number in (1, 2, 3, 4)]


def start_two_clusters(hosts, **settings):
    """Starts two lone nodes at once. The first takes 0, and then the second takes 1."""
    nodes = [host.start_with_defaults(wait=False, **settings) for host in hosts[:2]]
    for value, node in enumerate(nodes):
        until(lambda: node.write(value))
    return nodes


def join(host, seed, **settings):
    """Starts a node, and waits until it has its seed's value."""
    node = host.start_with_defaults(seed.address, **settings)
    until(lambda: node.is_ready() and node.stamp() == seed.stamp() and node.name in seed.statuses())
    return node


def restart_with_seeds(node, *seeds):
    node.stop()
    node.variables["CLUSTER_ADDR"] = ",".join(seeds)
    node.start()


def empty(node):
    """Stops the node, and removes what it has stored."""
    node.stop()
    shutil.rmtree(node.host.home / ".local/state/unum")


def test_a_cluster_that_reuses_a_dead_members_address_replaces_no_value(hosts):
    ours, theirs = start_two_clusters(hosts)
    reused_host = hosts[2]
    member = join(reused_host, ours)
    member.kill()
    until(lambda: ours.statuses()[member.name] == "dead")

    stranger = join(reused_host, theirs, name="stranger", HOME=hosts[3].home)

    # Our node keeps looking for its lost member, with datagrams and with posts.
    until(lambda: stranger.metrics()[REFUSED_DATAGRAMS] > 0 and REFUSED_POSTS in stranger.metrics())
    for node, other in (ours, stranger), (stranger, ours):
        until(lambda: f"Staying apart from {other.address}:7946, which holds the value of another" in node.log())
    assert [node.value() for node in (ours, theirs, stranger)] == ["0", "1", "1"]
    assert ours.alive_addresses() == {ours.advertised_address()}
    assert is_formed([theirs, stranger])


@pytest.mark.parametrize(
    ("seeds", "settings"),
    [([], {}), (["10.0.0.4"], {}), (["10.0.0.4"], {"ALONE": "yes"})],
    ids=["no seed", "silent seed", "silent seed, and a cluster without an identity"],
)
def test_an_empty_node_at_a_dead_members_address_neither_reads_nor_replaces_its_value(hosts, seeds, settings):
    ours = hosts[0].start_with_defaults(**settings)
    ours.write(0)
    member = join(hosts[1], ours)
    member.kill()
    until(lambda: ours.statuses()[member.name] == "dead")

    trial = hosts[1].start_with_defaults(*seeds, name="trial", HOME=hosts[2].home, wait=False)
    until(lambda: f"Staying apart from {ours.address}:7946, which may belong to another" in trial.log())
    until(lambda: REFUSED_POSTS in trial.metrics())

    assert trial.ask("GET /get").text.startswith("Not read" if seeds else "42")
    assert trial.ask("POST /set/1").status == (503 if seeds else 200)
    assert ours.value() == "0"
    assert ours.alive_addresses() == {ours.advertised_address()}


def test_a_replacement_that_was_written_before_it_was_found_joins_as_its_log_advises(hosts):
    ours = hosts[0].start_with_defaults(ALONE="yes")
    ours.write(0)
    member = join(hosts[1], ours)
    member.kill()
    until(lambda: ours.statuses()[member.name] == "dead")

    hosts[1].drop(f"ip saddr {ours.address}")
    replacement = hosts[1].start_with_defaults(name="replacement", HOME=hosts[2].home)
    written = until(lambda: replacement.write(1))
    hosts[1].clear_firewall()
    until(lambda: f"add this node to the seeds of {ours.address}:7946" in replacement.log())
    assert ours.value() == "0"

    restart_with_seeds(ours, replacement.address)

    until(lambda: is_formed([ours, replacement]) and ours.stamp() == written)
    assert replacement.stamp() == written


def test_an_emptied_node_rejoins_a_cluster_that_misses_its_seed_too(hosts):
    first = hosts[0].start_with_defaults()
    first.write(1)
    second = join(hosts[1], first)
    third = join(hosts[2], second)
    until(lambda: is_formed([first, second, third]))
    for node in second, third:
        node.kill()

    replacement = hosts[2].start_with_defaults(second.address, name="replacement", HOME=hosts[3].home)

    until(lambda: is_formed([first, replacement]))
    assert replacement.value() == "1"


@pytest.mark.parametrize("settings", [{}, {"CLUSTER_NAME": "shop"}], ids=["default name", "given name"])
def test_a_node_that_was_tried_alone_joins_only_once_it_is_emptied(hosts, settings):
    seed, tried = start_two_clusters(hosts, **settings)

    # By the second start the seed is not new any more, so the directory must remember the trial.
    for _ in range(2):
        restart_with_seeds(tried, seed.address)
        until(lambda: DIFFERENT_CLUSTERS in tried.ask("GET /members").text)
        assert not tried.is_ready()
        assert seed.value() == "0"
    assert tried.ask("GET /get").status == 503
    assert len(seed.alive_addresses()) == 1

    empty(tried)
    tried.start()
    until(lambda: is_formed([seed, tried]))
    assert seed.value() == tried.value() == "0"


def test_a_lone_node_that_gets_seeds_brings_its_value_to_new_nodes(hosts):
    lone = hosts[0].start_with_defaults()
    written = lone.write(1)

    restart_with_seeds(lone, hosts[1].address)
    second = hosts[1].start_with_defaults(lone.address)
    third = hosts[2].start_with_defaults(second.address)

    until(lambda: is_formed([lone, second, third]))
    assert second.stamp() == third.stamp() == written
    assert third.ask("POST /set/0?wait=all&timeout=10s").status == 200
    assert lone.value() == "0"


def test_a_node_with_seeds_in_two_clusters_that_share_a_key_joins_one_and_raises_an_alarm(hosts):
    keys = run([PROGRAM, "keygen"])
    one, two = start_two_clusters(hosts, keys=keys)

    link = hosts[2].start_with_defaults(one.address, two.address, keys=keys)

    assert DIFFERENT_CLUSTERS in alarms.await_raised(link, "seed_incompatible")
    assert [one.value(), two.value()] == ["0", "1"]
    joined, refusing = (one, two) if link.value() == "0" else (two, one)
    assert is_formed([joined, link])
    assert is_formed([refusing])

    # The alarm's remedy.
    empty(refusing)
    restart_with_seeds(refusing, joined.address)
    until(lambda: is_formed([one, two, link]))
    assert refusing.stamp() == joined.stamp()
    alarms.await_ended(link, "seed_incompatible")
