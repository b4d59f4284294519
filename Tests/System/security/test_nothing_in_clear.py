"""What members send each other over HTTP, and where commands send tokens. `NotifyBody.swift` describes an encrypted notify."""

import base64
import contextlib
import http.server
import re
import secrets
import socket
import socketserver
import struct

import pytest
from cryptography.hazmat.primitives.ciphers.aead import AESGCM
from cryptography.hazmat.primitives.hashes import SHA256
from cryptography.hazmat.primitives.kdf.hkdf import HKDF

from unum_harness.certificates import tls_options
from unum_harness.commands import unum, write_secret
from unum_harness.waiting import repeating, until
from unum_harness.wire import cluster_hash

OLD, NEW = (base64.b64encode(secrets.token_bytes(32)).decode() for _ in range(2))
TOKEN = "x" * 24
TOKENS, ADMIN = f"read {'r' * 24}\nadmin {TOKEN}\n", f"Authorization: Bearer {TOKEN}"
# Numbers of Linux that Python has no names for.
ETH_P_ALL, SO_RCVBUFFORCE, SOL_PACKET, PACKET_STATISTICS = 3, 33, 263, 6


class Capture:
    """All frames that enter or leave these hosts. The kernel keeps them until they are read."""

    def __init__(self, hosts):
        self.taps = [host.socket(socket.AF_PACKET, socket.SOCK_RAW) for host in hosts]
        for tap in self.taps:
            tap.setsockopt(socket.SOL_SOCKET, SO_RCVBUFFORCE, 1 << 26)
            tap.bind(("eth0", ETH_P_ALL))

    def finish(self):
        frames = []
        for tap in self.taps:
            with tap, contextlib.suppress(BlockingIOError):
                _, missed = struct.unpack("II", tap.getsockopt(SOL_PACKET, PACKET_STATISTICS, 8))
                assert missed == 0
                while True:
                    frames.append(tap.recv(65536, socket.MSG_DONTWAIT))
        return b"".join(frames)


def notifies_delivered(node):
    return sum(
        count
        for name, count in node.metrics(ADMIN).items()
        if name.startswith('unum_http_requests_total{route="notify"')
    )


@pytest.mark.parametrize("has_voters", [False, True], ids=["tokens and TLS", "voters and only a key"])
def test_all_traffic_between_members_shows_no_value_and_no_name(network, tmp_path, has_voters):
    # All are long, so that random bytes do not contain them.
    names, cluster, values = ["frankfurt", "singapore", "vancouver"], "payments", [7355608123, 7355608124, 7355608125]
    hosts = [network.host(f"10.0.0.{number}/24") for number in (1, 2, 3)]
    capture = Capture(hosts)
    options = ["--voters", ",".join(names)] if has_voters else ["--https", ":8443", *tls_options(tmp_path)]
    first, _, last = nodes = [
        host.start(
            "--cluster",
            cluster,
            "--size",
            3,
            "--join",
            "10.0.0.1,10.0.0.2",
            *options,
            name=name,
            keys=OLD,
            disk=has_voters,
            tokens=None if has_voters else TOKENS,
        )
        for host, name in zip(hosts, names)
    ]
    until(lambda: first.write(f"{values[0]}?wait=3", ADMIN))

    # Now only notifies reach the last node. With voters it stays behind, which a plain notify is told with the old value.
    last.host.drop("iif eth0 meta l4proto udp")
    until(lambda: first.write(f"{values[1]}?for=1h&then={values[2]}", ADMIN))
    before = notifies_delivered(last)
    until(
        lambda: notifies_delivered(last) >= before + 3 and (has_voters or last.etag(ADMIN) == first.etag(ADMIN)),
        interval=0.3,
    )
    assert all(node.stop() == 0 for node in nodes)

    traffic = capture.finish()
    hidden = [str(word).encode() for word in (*names, cluster, *values, TOKEN, "Unum-")] + [
        value.to_bytes(8, "big") for value in values
    ]
    assert [word for word in hidden if word in traffic] == []
    assert b"POST /notify HTTP" in traffic and b"HTTP/1.1 200" in traffic and b"HTTP/1.1 409" not in traffic
    assert set(re.findall(rb"Content-Length: (\d+)", traffic)) == {b"0", b"165"}


def test_notifies_carry_the_value_while_encryption_is_turned_on_and_the_key_is_changed(network):
    one, two = nodes = [
        network.host(f"10.0.0.{number}/24").start("--join", "10.0.0.1", keys=f"{OLD}\naccept\n") for number in (1, 2)
    ]
    until(lambda: len(one.alive_addresses()) == len(two.alive_addresses()) == 2 and one.is_ready() and two.is_ready())
    for node in nodes:
        node.host.drop("iif eth0 meta l4proto udp")

    def take(node, lines):
        before = node.log().count("Reloaded the keys")
        node.reload("keys", "\n".join(lines) + "\n")
        until(lambda: node.log().count("Reloaded the keys") > before)

    for step, lines in enumerate([(OLD, "prefer"), (OLD,), (OLD, NEW), (NEW, OLD), (NEW,)], 1):
        # One node is a step ahead, and values cross in both directions.
        take(one, lines)
        for writer, reader, value in (one, two, step), (two, one, -step):
            assert writer.write(value)
            until(lambda: reader.value() == str(value), interval=0.2)
        take(two, lines)


def test_a_node_that_only_accepts_encryption_still_notifies_a_member_without_a_key(start):
    plain = start()
    node = start("--join", plain.address, keys=f"{OLD}\naccept\n")
    until(lambda: node.metrics()['unum_notifies_sent_total{outcome="delivered"}'], interval=0.2)


def test_extra_peers_get_a_plain_and_signed_notify(start):
    peers = start(), start(keys=OLD)
    start("--notify", ",".join(f"127.0.0.1:{peer.port}" for peer in peers), keys=OLD).await_writable().write(7)
    until(lambda: [peer.value() for peer in peers] == ["7", "7"])


def encrypted(
    value, key=OLD, cluster="unum", generation=9, milliseconds=0, purpose="unum encrypted notify 1", more=b""
):
    salt, nonce, number = secrets.token_bytes(16), secrets.token_bytes(12), cluster_hash(cluster)
    cipher = AESGCM(HKDF(SHA256(), 32, salt, f"{purpose} {number}".encode()).derive(base64.b64decode(key)))
    plaintext = struct.pack(">Qq16xQ8x65p", generation, value, milliseconds, b"far") + more
    return number.to_bytes(8, "big") + salt + nonce + cipher.encrypt(nonce, plaintext, None)


def post(node, body):
    """The status of the response, which must have nothing else."""
    head = "POST /notify", "Content-Type: application/octet-stream", f"Content-Length: {len(body)}"
    response = node.connect().send(*head).write(body).response()
    assert response.headers == {"cache-control": "no-store", "content-length": "0"}
    return response.status


def test_an_encrypted_notify_counts_only_with_the_key_and_gets_only_a_status(start):
    node, keyless = start("--open-notify", keys=OLD).await_writable(), start()
    good = encrypted(7)
    wrong = [
        encrypted(7, key=NEW),
        encrypted(7, purpose="unum datagram 1"),
        encrypted(7, milliseconds=1),
        good[:-1],
        good[:8],
        good + b"x",
    ]
    assert {post(node, body) for body in wrong} == {post(keyless, good)} == {401}
    assert {post(one, encrypted(7, cluster="other")) for one in (node, keyless)} == {409}
    assert post(node, encrypted(7, generation=2**64 - 1, milliseconds=1000)) == 400
    assert node.etag() == "1.42"
    assert [post(node, body) for body in (good, encrypted(8, more=b"of a later version"), good)] == [200] * 3
    assert node.etag() == "9.8"
    until(lambda: "NewVal: 8 Gen: 9 Notifier: far" in node.log())


@pytest.mark.parametrize("status, state", [(404, None), (401, None), (200, None), (409, "ready")])
def test_no_command_gives_the_token_to_another_service_at_the_port_of_a_member(network, tmp_path, status, state):
    """The last kind of service is a node of another cluster."""
    seen = []

    class Service(http.server.BaseHTTPRequestHandler):
        def do_GET(self):
            seen.append(f"{self.path} {self.headers}")
            self.send_response(status)
            if state:
                self.send_header("Unum-State", state)
            self.end_headers()

    hosts = network.host("10.0.0.1/24"), network.join("10.0.0.2/24")
    node, _ = (host.start("--join", "10.0.0.1", "--voters", "h2", tokens=TOKENS, disk=True) for host in hosts)
    until(lambda: node.statuses(ADMIN).get("h2") == "alive")
    hosts[1].set_firewall(
        "table ip nat { chain in { type nat hook prerouting priority -100; tcp dport 8080 redirect to 9000; }; }"
    )
    service = socketserver.TCPServer(("", 9000), Service)
    service.timeout = 0.1
    with service, repeating(service.handle_request):
        results = {
            command: unum(
                command, wrapper=hosts[0].nsenter, UNUM_TOKEN_FILE=str(write_secret(tmp_path / "tokens", TOKENS))
            )
            for command in ("history", "health --voter h2", "status", "members")
        }
    assert (
        results["history"].returncode == 1 and "the history is incomplete: cannot ask h2" in results["history"].stderr
    )
    assert seen and all("cluster=unum" in request and TOKEN not in request for request in seen)
