"""With a key, members encrypt the notifies that they send over HTTP. Commands send tokens only to their cluster.

A notify is the request with which one node offers another its generation and value. Encryption is turned on in three
steps: the key file has the line "accept", then "prefer", and then only keys.
"""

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
from unum_harness.cluster import is_formed
from unum_harness.commands import ExitStatus, unum, unum_command, write_secret
from unum_harness.stamp import Stamp
from unum_harness.tools.packet_sockets import ETH_P_ALL, MAXIMUM_PACKET_SIZE, dropped_packet_count, enlarge_buffer
from unum_harness.waiting import repeating, until
from unum_harness.wire import cluster_hash

KEY = base64.b64encode(secrets.token_bytes(32)).decode()
NEW_KEY = base64.b64encode(secrets.token_bytes(32)).decode()
ADMIN_TOKEN = "x" * 24
ADMIN = f"Authorization: Bearer {ADMIN_TOKEN}"
TOKENS = f"read {'r' * 24}\nadmin {ADMIN_TOKEN}\n"
ENCRYPTED_NOTIFY_SIZE = 172

# The captured traffic must show none of these. They are long, so that random bytes do not contain them by chance.
CLUSTER_NAME = "payments"
NODE_NAMES = ["frankfurt", "singapore", "vancouver"]
VALUES = [7355608123, 7355608124, 7355608125]


class Capture:
    """Captures all frames that enter or leave these hosts. The kernel buffers them until `finish`."""

    def __init__(self, hosts):
        self.taps = [host.socket(socket.AF_PACKET, socket.SOCK_RAW) for host in hosts]
        for tap in self.taps:
            enlarge_buffer(tap)
            tap.bind(("eth0", ETH_P_ALL))

    def finish(self):
        """Returns the bytes of all frames."""
        frames = []
        for tap in self.taps:
            assert dropped_packet_count(tap) == 0
            # Read until the buffer is empty.
            with contextlib.suppress(BlockingIOError):
                while True:
                    frames.append(tap.recv(MAXIMUM_PACKET_SIZE, socket.MSG_DONTWAIT))
            tap.close()
        return b"".join(frames)


def block_gossip(node):
    """Drops the datagrams for this node, so that only notifies reach it."""
    node.host.drop("iif eth0 meta l4proto udp")


def received_notify_count(node):
    prefix = 'unum_http_requests_total{route="notify"'
    return sum(count for series, count in node.metrics(ADMIN).items() if series.startswith(prefix))


@pytest.fixture
def hosts(network):
    return [network.host(f"10.0.0.{number}/24") for number in (1, 2, 3)]


def start_cluster(hosts, *extra_options, **settings):
    options = ["--cluster", CLUSTER_NAME, "--size", "3", "--join", "10.0.0.1,10.0.0.2", *extra_options]
    return [host.start(*options, name=name, keys=KEY, **settings) for host, name in zip(hosts, NODE_NAMES)]


def send_values_by_gossip_and_notify(writer, receiver):
    plain_value, timed_value, value_after_timer = VALUES
    until(lambda: writer.write(f"{plain_value}?wait=3", ADMIN))

    block_gossip(receiver)
    until(lambda: writer.write(f"{timed_value}?for=1h&then={value_after_timer}", ADMIN))
    # Let a few notifies into the capture.
    count_before = received_notify_count(receiver)
    until(lambda: received_notify_count(receiver) >= count_before + 3, interval=0.3)


def stop_all(nodes):
    for node in nodes:
        exit_status = node.stop()
        assert exit_status == 0


def assert_reveals_nothing(traffic):
    for text in [*NODE_NAMES, CLUSTER_NAME, ADMIN_TOKEN]:
        assert text.encode() not in traffic
    # A post to a dead member asks for its address, which every packet shows anyway.
    assert set(re.findall(rb"Unum-[\w-]*", traffic)) <= {b"Unum-Want-Address", b"Unum-Address"}
    for value in VALUES:
        assert str(value).encode() not in traffic
        assert value.to_bytes(8, "big") not in traffic

    # The capture has notifies, but neither their statuses nor their sizes depend on the value.
    assert b"POST /notify HTTP" in traffic
    assert b"HTTP/1.1 200" in traffic
    assert b"HTTP/1.1 409" not in traffic
    body_sizes = {int(size) for size in re.findall(rb"Content-Length: (\d+)", traffic)}
    assert body_sizes == {0, ENCRYPTED_NOTIFY_SIZE}


def test_traffic_between_members_with_tokens_and_tls_shows_no_value_and_no_name(hosts, tmp_path):
    capture = Capture(hosts)
    nodes = start_cluster(hosts, "--https", ":8443", *tls_options(tmp_path), tokens=TOKENS)
    writer, _, receiver = nodes

    send_values_by_gossip_and_notify(writer, receiver)
    until(lambda: receiver.stamp(ADMIN) == writer.stamp(ADMIN), interval=0.3)
    stop_all(nodes)

    assert_reveals_nothing(capture.finish())


def test_traffic_between_voters_with_only_a_key_shows_no_value_and_no_name(hosts):
    capture = Capture(hosts)
    nodes = start_cluster(hosts, "--voters", ",".join(NODE_NAMES), disk=True)
    writer, _, receiver = nodes

    # With voters, the receiver stays behind. Its response to an unencrypted notify would show its old value.
    send_values_by_gossip_and_notify(writer, receiver)
    stop_all(nodes)

    assert_reveals_nothing(capture.finish())


def reload_keys(node, text):
    reloads_before = node.log().count("Reloaded the keys")
    node.reload("keys", text)
    until(lambda: node.log().count("Reloaded the keys") > reloads_before)


def assert_value_spreads(value, writer, reader):
    stamp = writer.write(value)
    assert stamp is not None
    until(lambda: reader.value() == str(value), interval=0.2)


def test_notifies_carry_the_value_while_encryption_is_turned_on_and_the_key_is_rotated(network):
    first = network.host("10.0.0.1/24").start("--join", "10.0.0.1", keys=f"{KEY}\naccept\n")
    second = network.host("10.0.0.2/24").start("--join", "10.0.0.1", keys=f"{KEY}\naccept\n")
    until(lambda: is_formed([first, second]))
    block_gossip(first)
    block_gossip(second)
    key_files = [
        f"{KEY}\nprefer\n",
        f"{KEY}\n",
        f"{KEY}\n{NEW_KEY}\n",
        f"{NEW_KEY}\n{KEY}\n",
        f"{NEW_KEY}\n",
    ]

    for step, key_file in enumerate(key_files, start=1):
        # Values must spread in both directions while one node is a step ahead.
        reload_keys(first, key_file)
        assert_value_spreads(value=step, writer=first, reader=second)
        assert_value_spreads(value=-step, writer=second, reader=first)
        reload_keys(second, key_file)


def test_a_node_that_only_accepts_encryption_still_notifies_a_member_without_a_key(start):
    keyless = start(without_size=True)

    node = start("--join", keyless.address, keys=f"{KEY}\naccept\n")

    until(lambda: node.metrics()['unum_notifies_sent_total{outcome="delivered"}'] > 0, interval=0.2)


def test_a_node_that_only_accepts_encryption_signs_its_notifies_for_a_member_with_tokens(start):
    settings = {"keys": f"{KEY}\naccept\n", "tokens": TOKENS}
    member = start(without_size=True, **settings)

    node = start("--join", member.address, **settings)

    until(lambda: node.metrics(ADMIN)['unum_notifies_sent_total{outcome="delivered"}'] > 0, interval=0.2)
    assert member.ask("POST /notify/7/9").status == 401


def encrypted_notify(
    value=7, generation=9, timer_ms=0, extra_plaintext=b"", key=KEY, cluster="unum", purpose="unum encrypted notify 1"
):
    """The body of an encrypted notify, as `NotifyBody.swift` describes it."""
    value_after_timer = 0
    notifier = b"far"
    # "x" is an unused zero byte. "65p" is a length byte, followed by the name padded to 64 bytes.
    plaintext = struct.pack(">Q q 16x Q q 2x 65p", generation, value, timer_ms, value_after_timer, notifier)

    salt = secrets.token_bytes(16)
    nonce = secrets.token_bytes(12)
    info = f"{purpose} {cluster_hash(cluster)}".encode()
    message_key = HKDF(SHA256(), length=32, salt=salt, info=info).derive(base64.b64decode(key))
    ciphertext = AESGCM(message_key).encrypt(nonce, plaintext + extra_plaintext, associated_data=None)
    return cluster_hash(cluster).to_bytes(8, "big") + salt + nonce + ciphertext


def provenance(identity=0, is_written_alone=False):
    """What a member appends to the plaintext. Nodes of 0.1.0 append nothing, and count as outsiders."""
    return struct.pack(">I ?", identity, is_written_alone)


def post_notify(node, body):
    """Returns the response's status, and asserts that the response reveals nothing else."""
    headers = ["Content-Type: application/octet-stream", f"Content-Length: {len(body)}"]
    response = node.connect().send("POST /notify", *headers).write(body).response()
    assert response.headers == {"cache-control": "no-store", "content-length": "0"}
    return response.status


def test_an_encrypted_notify_is_merged_only_if_it_is_valid(start):
    node = start("--alone", keys=KEY)
    valid = encrypted_notify(value=7, generation=9)

    for case, body, status in [
        ("another key", encrypted_notify(key=NEW_KEY), 401),
        ("a key derived for datagrams", encrypted_notify(purpose="unum datagram 1"), 401),
        ("a timer that is too short", encrypted_notify(timer_ms=1), 401),
        ("one byte missing", valid[:-1], 401),
        ("only the cluster's hash", valid[:8], 401),
        ("one byte too many", valid + b"x", 401),
        ("another cluster", encrypted_notify(cluster="other"), 409),
        ("a generation that is too high", encrypted_notify(generation=2**64 - 1, timer_ms=1000), 400),
    ]:
        assert post_notify(node, body) == status, case
    assert node.stamp() == Stamp(generation=0, value=42)

    # A later version may append fields. A replay is accepted, but changes nothing.
    newer = encrypted_notify(value=8, generation=9, extra_plaintext=provenance() + b"of a later version")
    for body in valid, newer, valid:
        assert post_notify(node, body) == 200
    assert node.stamp() == Stamp(generation=9, value=8)
    until(lambda: "NewVal: 8 Gen: 9 Notifier: far" in node.log())


def test_an_encrypted_notify_with_another_clusters_value_is_refused(start):
    # This node has no identity, which a post writes as 0.
    node = start("--alone", keys=KEY).await_writable()
    own = node.write(0)
    later = {"value": 1, "generation": own.generation + 1}

    for other_cluster in provenance(identity=1), provenance(is_written_alone=True):
        assert post_notify(node, encrypted_notify(**later, extra_plaintext=other_cluster)) == 409
    assert node.stamp() == own

    assert post_notify(node, encrypted_notify(**later, extra_plaintext=provenance())) == 200
    assert node.stamp() == Stamp(**later)


def test_a_node_without_a_key_refuses_an_encrypted_notify(start):
    node = start()

    assert post_notify(node, encrypted_notify()) == 401
    assert post_notify(node, encrypted_notify(cluster="other")) == 409


def test_a_command_that_lacks_https_or_reaches_another_cluster_shows_no_token(hosts, tmp_path):
    tls_host, stale_host, client_host = hosts
    tls_host.start("--cluster", CLUSTER_NAME, "--https", ":8443", *tls_options(tmp_path), tokens=TOKENS)
    stale_host.start("--cluster", "staging", tokens=TOKENS)
    token_file = write_secret(tmp_path / "tokens", TOKENS)
    capture = Capture([client_host])

    for command in "set 1", "get", "status", "watch":
        for address in "10.0.0.1", "10.0.0.2":
            arguments = f"{command} --cluster {CLUSTER_NAME} --token-file {token_file} {address}"
            assert unum(arguments, wrapper=client_host.nsenter).returncode == ExitStatus.FAILURE

    traffic = capture.finish()
    assert b"POST /set/1" in traffic
    assert ADMIN_TOKEN.encode() not in traffic


def test_a_command_without_the_clusters_name_shows_no_token_to_a_stale_address(hosts, network, tmp_path):
    first, second, stale_host = hosts
    client_host = network.host("10.0.0.4/24")
    options = ["--cluster", CLUSTER_NAME, "--size", "2", "--join", "10.0.0.1"]
    nodes = [host.start(*options, tokens=TOKENS) for host in (first, second)]
    stale_host.start("--cluster", "staging", tokens=TOKENS)
    until(lambda: nodes[0].write("7?wait=all", ADMIN))
    token_file = write_secret(tmp_path / "tokens", TOKENS)
    capture = Capture([stale_host])

    def run(arguments):
        return unum(arguments, wrapper=client_host.nsenter, UNUM_TOKEN_FILE=token_file)

    for addresses in "10.0.0.1 10.0.0.2 10.0.0.3", "10.0.0.3 10.0.0.1 10.0.0.2":
        assert "10.0.0.3:8080 belongs to another cluster" in run(f"status {addresses}").stdout

    log = tmp_path / "watch.log"
    client_host.spawn(unum_command("watch 10.0.0.1 10.0.0.2 10.0.0.3"), {"UNUM_TOKEN_FILE": token_file}, log=log)
    until(lambda: "10.0.0.3:8080 belongs to another cluster" in log.read_text())
    assert "7" in log.read_text().splitlines()

    # A read asks the stale address beside the silent first one, and then takes the cluster of the second.
    first.drop("iif eth0 meta l4proto tcp")
    assert run("get 10.0.0.1 10.0.0.2 10.0.0.3").stdout == "7\n"

    traffic = capture.finish()
    assert all(request in traffic for request in (b"GET /members", b"GET /watch", b"GET /get"))
    assert b"\r\nAuthorization: " not in traffic


@contextlib.contextmanager
def other_service_at_http_port(host, status, headers):
    """Redirects port 8080 of the test's own host to a server with a fixed response. Yields its requests."""
    requests = []

    class Handler(http.server.BaseHTTPRequestHandler):
        def do_GET(self):
            requests.append(f"{self.path} {self.headers}")
            self.send_response(status)
            for name, value in headers.items():
                self.send_header(name, value)
            self.end_headers()

    host.set_firewall("""
        table ip nat {
          chain in {
            type nat hook prerouting priority -100
            tcp dport 8080 redirect to 9000
          }
        }
    """)
    with socketserver.TCPServer(("", 9000), Handler) as server:
        server.timeout = 0.1
        with repeating(server.handle_request):
            yield requests


@pytest.mark.parametrize(
    "status, headers",
    [(404, {}), (401, {}), (200, {}), pytest.param(409, {"Unum-State": "ready"}, id="a node of another cluster")],
)
def test_no_command_sends_the_token_to_another_service_at_a_members_port(network, tmp_path, status, headers):
    client_host = network.host("10.0.0.1/24")
    member_host = network.join("10.0.0.2/24")
    options = ["--join", "10.0.0.1", "--voters", "h2"]
    node = client_host.start(*options, name="h1", tokens=TOKENS, disk=True)
    member_host.start(*options, name="h2", tokens=TOKENS, disk=True)
    until(lambda: node.statuses(ADMIN).get("h2") == "alive")
    token_file = write_secret(tmp_path / "tokens", TOKENS)

    def run_command(command):
        return unum(command, wrapper=client_host.nsenter, UNUM_TOKEN_FILE=token_file)

    with other_service_at_http_port(member_host, status, headers) as requests:
        history = run_command("history")
        run_command("status")
        run_command("members")

    assert history.returncode == ExitStatus.FAILURE
    assert "the history is incomplete: cannot ask h2" in history.stderr
    assert requests
    for request in requests:
        assert "cluster=unum" in request
        assert ADMIN_TOKEN not in request
