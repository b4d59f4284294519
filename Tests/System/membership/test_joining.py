"""A node that cannot or must not join says why: a wrong address, cluster name, version or key, or a copied data directory."""

import contextlib
import re
import socket

import pytest

from unum_harness import alarms
from unum_harness.client import ACCEPT_JSON, Problem
from unum_harness.commands import run
from unum_harness.hosts.namespaces import Host
from unum_harness.project import PROGRAM
from unum_harness.waiting import repeating, until


def await_refusal(node, reason):
    until(lambda: reason in (response := node.ask("GET /readyz")).text and response.status == 503)
    assert node.ask("POST /set/1").status == 503 and node.ask("GET /get").headers.get("etag") in (None, '"0.42"')


def test_a_node_that_nobody_reaches_says_so_and_is_not_ready(start):
    one = start()
    lost = start("--join", one.address, "--advertise", "127.0.3.9:9")
    await_refusal(lost, f"member {one.address} cannot reach this node")
    assert "127.0.3.9:9" in alarms.await_raised(lost, "address_unreachable")
    assert re.search("Alarm address_unreachable: .* Set --advertise", lost.log())
    assert lost.metrics()["unum_advertised_address_failures_total"] >= 2
    assert one.statuses() == {"n1": "alive"} and one.is_ready()


def test_a_seed_that_nobody_reaches_says_so_when_somebody_joins(start):
    lost = start("--advertise", "127.0.3.10:9")
    until(lost.is_ready)
    await_refusal(lost, f"member {start('--join', lost.address).address} cannot reach")


def test_a_node_whose_only_seed_has_no_address_says_why(network):
    node = network.host("10.0.0.1/24").start("--join", "nowhere.invalid")
    until(lambda: re.search(r"no seed has answered \(nowhere\.invalid does not resolve: \w", node.log()))


@pytest.mark.parametrize("host", ["127.0.0.1", "127.0.0.2"])
def test_a_node_with_another_cluster_name_waits_even_if_its_seed_responds_from_another_address(start, host):
    seed = start("--advertise", "127.0.0.1", bind="0.0.0.0:0").await_writable()
    address = f"{host}:{seed.address.rpartition(':')[2]}"
    node = start("--join", address, "--cluster", "mistyped")
    await_refusal(node, f"seed {address} belongs to a cluster with another name, other voters, ")
    assert "; see --cluster (CLUSTER_NAME), --voters (VOTERS), --initial" in node.ask("GET /readyz").text
    assert "cannot join" in alarms.await_raised(node, "seed_incompatible")
    assert f"error Alarm seed_incompatible: {node.name} cannot join, because the node at {address} " in node.log()
    assert len(seed.statuses()) == 1


def test_a_node_whose_seed_speaks_another_version_waits_until_a_member_tells_it_the_value(start):
    with socket.socket(type=socket.SOCK_DGRAM) as seed:
        seed.bind(("127.0.0.1", 0))
        seed.settimeout(0.1)
        address = f"127.0.0.1:{seed.getsockname()[1]}"

        def respond_with_a_header_of_version_200():
            with contextlib.suppress(TimeoutError):
                datagram, sender = seed.recvfrom(2048)
                seed.sendto(b"\xc8\0" + datagram[2:10], sender)

        with repeating(respond_with_a_header_of_version_200):
            node = start("--join", address)
            await_refusal(node, f"seed {address} speaks version 200 of the protocol, and this node version ")
            start("--join", f"{node.address},{address}", "--alone").await_writable()
            until(
                lambda: node.ask("GET /get").headers.get("etag") == '"1.42"' and node.ask("POST /set/10").status == 200
            )


def test_a_notify_reaches_a_node_of_its_own_cluster_and_no_other(start):
    own, other = start("--cluster", "prod & ü+1"), start("--cluster", "staging")
    start("--cluster", "prod & ü+1", "--notify", f"127.0.0.1:{own.port},127.0.0.1:{other.port}").ask(
        "GET /notify/777/1"
    )
    until(lambda: own.etag() == "1.777" and re.search(r'route="notify",\w+="409"', other.ask("GET /metrics").text))
    assert other.etag() == "0.42"


def test_another_cluster_name_is_refused_before_a_token_is_asked_for_and_ours_stays_secret(start):
    node, writer = (
        start("--cluster", "staging", tokens=f"write {'w' * 24}\nread {'r' * 24}\n"),
        f"Authorization: Bearer {'w' * 24}",
    )
    for target in "/notify/7/7?", "/set/7?", "/get?", "/watch?", "/readyz?", "/get?cluster=staging&":
        response = node.ask(f"GET {target}cluster=production", ACCEPT_JSON)
        assert response.problem == Problem(409, "other_cluster") and "staging" not in response.text
    assert node.ask("GET /notify/7/7?cluster=staging").status == 401
    assert [node.ask(f"GET /set/5?cluster={name}", writer).status for name in ("", "staging")] == [409, 200]


def test_a_running_cluster_gets_its_first_key_and_a_second_one_and_drops_no_datagram(start):
    first, second = run([PROGRAM, "keygen"]), run([PROGRAM, "keygen"])
    one = start(keys=f"{first}\naccept\n", wrapper=["setsid"])
    nodes = one, start("--join", one.address, keys=f"{first}\naccept\n", wrapper=["setsid"])

    def common_key():
        uses = [
            member.get("key", "none")
            for node in nodes
            for member in node.ask("GET /status?format=json").json["members"]
        ]
        return uses == uses[:1] * 4 and uses[0]

    keys = [until(common_key)]
    assert keys == ["none"] and "does not encrypt ours yet" in one.log()
    for step, lines in enumerate([(first, "prefer"), (first,), (first, second), (second, first), (second,)], 1):
        for node in nodes:
            node.reload("keys", "\n".join(lines) + "\n")
            until(lambda: node.log().count("Reloaded the keys") == step)
        # Only the first and the fourth step begin to use another key.
        keys.append(until(lambda: (key := common_key()) and (key != keys[-1]) == (step in (1, 4)) and key))
        assert one.ask(f"POST /set/{step}?wait=all").status == 200 and nodes[1].etag() == f"{step}.{step}"
        await_alarm = alarms.await_raised if len(lines) > 1 else alarms.await_ended
        await_alarm(one, "key_change_unfinished", seen_by=nodes[1])
    for node in nodes:
        metrics = node.metrics()
        reasons = "encrypted", "unencrypted", "forged", "replayed"
        assert not any(metrics[f'unum_messages_dropped_total{{reason="{reason}"}}'] for reason in reasons)
        assert [
            count for name, count in metrics.items() if re.match(r'unum_members_keys{key="[0-9a-f]{16}"', name)
        ] == [2]
        assert " is dead" not in node.log() and node.ask("GET /notify/1/99").status == 401


def test_a_killed_process_is_detected_by_its_closed_port(start):
    one = start()
    others = one, start("--join", one.address)

    def is_detected():
        name = f"v{len(one.statuses())}"
        victim = start("--join", one.address, name=name)
        until(
            lambda: all(name in node.statuses() for node in others) and victim.metrics()["unum_http_connections"] >= 3
        )
        victim.kill()
        until(lambda: all(node.statuses()[name] == "dead" for node in others))
        return all(
            f"{victim.address} is dead (was suspect): its port refuses connections" in node.log() for node in others
        )

    # On a busy machine the missing acks may decide first.
    until(is_detected, timeout=60)


def test_a_copied_directory_that_was_started_without_seeds_never_finds_the_original(start, tmp_path):
    original = start()
    keeper = start("--join", original.address, "--data", tmp_path / "data")
    until((tmp_path / "data/members").exists)
    run("cp -R data copy; cp -R data moved", cwd=tmp_path)
    copy = start("--join", "none", "--data", tmp_path / "copy").await_writable()
    assert "this node ignores the members of its last run (1)" in copy.log()
    copy.kill()
    again = start("--data", tmp_path / "copy").await_writable()
    # Without the option the list is used. This node starts last, so the others had more time to find the original.
    start("--data", tmp_path / "moved", name="moved")
    until(lambda: "moved" in original.statuses())
    assert (len(original.statuses()), len(again.statuses()), keeper.etag()) == (3, 1, "0.42")


def test_a_node_that_waits_for_its_network_stops_when_it_is_told_to(network):
    node = Host(network, "alone").start("--join", "a.test", wait=False)
    until(
        lambda: (
            "This machine has no address yet at which others could reach it: waiting up to 30 s for one" in node.log()
        )
    )
    assert node.stop() == 0 and node.log().endswith(" Stopped\n")


@pytest.mark.parametrize("options", [(), ("--join", "127.0.0.1:9"), ("--join", "[::1]:9")])
def test_a_node_that_needs_no_network_does_not_wait_for_one(network, options):
    node = Host(network, "alone").start(*options, wait=False)
    until(lambda: " at 127.0.0.1:" in node.log())
    assert "This machine has no address" not in node.log()


def test_a_node_that_cannot_send_a_datagram_to_itself_says_why_and_goes_on(spawn, network):
    node = spawn("--advertise 10.0.0.9:7946", ["unshare", "--net"])
    until(lambda: " Ready: " in node.output())
    assert (
        len(
            re.findall(
                r" error Cannot send a datagram to this node's .* \(Network is unreachable\): check ", node.output()
            )
        )
        == 1
    )
