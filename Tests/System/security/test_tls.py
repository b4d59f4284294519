"""Nodes that serve TLS: to Python, curl, openssl and our own commands, and while their certificates change.

A stamp is written as "generation.value". A new node holds 0.42.
"""

import dataclasses
import functools
import json
import re
import select
import signal
import socket
import ssl
import time

import pytest
from cryptography.hazmat.primitives.asymmetric import ec, ed25519, rsa

from unum_harness import alarms
from unum_harness.certificates import AUTHORITY, GOOD, Certificate, client_context, tls_options
from unum_harness.client import ACCEPT_JSON, Client, request
from unum_harness.commands import ExitStatus, Outcome, assert_fails, outcome, require_tool, run, unum, write_secret
from unum_harness.hosts.loopback import ANY_PORTS
from unum_harness.project import PROGRAM, memory_limit_mib
from unum_harness.tools.crowds import WORST_REQUESTS, peak_with_all_connections_in_use
from unum_harness.waiting import DEFAULT_TIMEOUT, repeating, until

TOKEN = "canary-7d1fe0c2b9-of-tls"
BEARER = f"Authorization: Bearer {TOKEN}"
CLIENT_CONTEXT = client_context()
SECONDS_PER_DAY = 86_400


def certificate_valid(from_day, to_day):
    """A certificate for localhost. The days count from now."""
    return Certificate("localhost", issuer=AUTHORITY, days=(from_day, to_day))


EXPIRED = certificate_valid(from_day=-2, to_day=-1)
NOT_YET_VALID = certificate_valid(from_day=1, to_day=2)
RSA_KEY = rsa.generate_private_key(public_exponent=65537, key_size=2048)
RENEWED = Certificate("localhost", issuer=AUTHORITY, key=RSA_KEY)


@dataclasses.dataclass
class BadFiles:
    """The contents of a certificate file and a key file, and the error with which a node refuses them."""

    error_pattern: str
    chain: str = GOOD.chain
    key: str = GOOD.key_text()


# In these patterns, the final "20" is the start of a year.
WRONG_DATES = [
    BadFiles("--tls-cert-file .*: the certificate expired at 20", EXPIRED.chain, EXPIRED.key_text()),
    BadFiles(
        "--tls-cert-file .*: the certificate is not valid before 20", NOT_YET_VALID.chain, NOT_YET_VALID.key_text()
    ),
]
UNUSABLE_FILES = [
    BadFiles("--tls-cert-file .*: no certificate can be read from it", chain=GOOD.key_text()),
    BadFiles("--tls-cert-file .*: no certificate can be read from it", chain=""),
    BadFiles("--tls-key-file .*: the key does not belong to the certificate", key=EXPIRED.key_text()),
    BadFiles("--tls-key-file .*: the key does not belong to the certificate", key=RENEWED.key_text()),
    BadFiles("--tls-key-file .*: no private key can be read", key=GOOD.chain),
    BadFiles("--tls-key-file .*: no private key .* without a passphrase", key=GOOD.key_text(passphrase=b"secret")),
]


@pytest.fixture
def start_tls(start, tmp_path):
    """A function that starts a node with TLS on loopback. The certificate's files are in `tmp_path`."""

    def start_node(certificate=GOOD, **settings):
        options = tls_options(tmp_path, certificate.chain, certificate.key_text())
        node = start("--https", "127.0.0.1:0", *options, **settings)
        assert node.https_port  # This waits until the port is open.
        return node

    return start_node


@pytest.fixture
def ca_file(tmp_path):
    """Where `tls_options` writes the certificate that clients must trust."""
    return tmp_path / "root.pem"


def replace_files(directory, chain, key):
    """Overwrites the files that `tls_options` has written."""
    (directory / "chain.pem").write_text(chain)
    (directory / "key.pem").write_text(key)


def replace_certificate(directory, certificate):
    replace_files(directory, certificate.chain, certificate.key_text())


def https_url(node):
    return f"https://localhost:{node.https_port}"


def connect_tls(node, **options):
    return node.connect(node.https_port, tls=CLIENT_CONTEXT, **options)


def served_serial(node):
    """The serial number of the certificate that a new connection gets."""
    certificate = connect_tls(node).socket.getpeercert()
    return int(certificate["serialNumber"], base=16)


# Serving


def test_requests_over_tls_get_the_same_responses_and_limits(start_tls):
    node = start_tls()
    connection = connect_tls(node)

    # This pipeline spans several TLS records. The writes that wait run in tasks, and the others on the event loop.
    values = range(1000)
    pipeline = b""
    for value in values:
        query = "?wait=1" if value % 7 == 0 else ""
        pipeline += request(f"POST /set/{value}{query}")
    connection.write(pipeline)
    for value in values:
        assert connection.response().text == str(value)

    large_response = connection.ask("GET /openapi.json")
    assert large_response.json == node.ask("GET /openapi.json").json

    last_response = connection.ask("GET https://localhost/get", "Connection: close")
    assert last_response.successful_text == "999"
    assert connection.read_to_end() == b""

    oversized_header = "X: " + "x" * 20_000
    assert connect_tls(node).ask("GET /get", oversized_header).status == 431


def test_curl_and_openssl_are_served_with_tls_1_2_or_later(start_tls, ca_file):
    node = start_tls()

    def handshake(version_option):
        s_client = f"{require_tool('openssl')} s_client -connect 127.0.0.1:{node.https_port} -CAfile {ca_file}"
        # At a higher security level, openssl itself would refuse TLS 1.1.
        options = f"{version_option} -cipher DEFAULT@SECLEVEL=0 -alpn h2,http/1.1"
        return run(f"{s_client} {options} < /dev/null 2>&1 || true")

    assert run(f"{require_tool('curl')} -sS --noproxy '*' --cacert {ca_file} {https_url(node)}/get") == "42"
    assert "ALPN protocol: http/1.1" in handshake("-tls1_3")
    assert "Verification: OK" in handshake("-tls1_2")
    assert "alert protocol version" in handshake("-tls1_1")


def test_tls_connections_and_unfinished_handshakes_count_towards_the_connection_limit(start_tls):
    node = start_tls(file_limit=300)
    limit = int(node.metrics()["unum_http_connections_limit"])
    start_of_handshake = b"\x16\x03\x01"

    # Open twice as many connections as the limit allows.
    for _ in range(limit):
        connect_tls(node)
        node.connect(node.https_port).write(start_of_handshake)

    until(lambda: node.metrics()["unum_http_connections"] in (limit - 1, limit))
    assert connect_tls(node).ask("GET /get").status == 200
    without_tls = node.connect(node.https_port).send("GET /get")
    assert not without_tls.read_to_end().startswith(b"HTTP")
    exit_status = node.stop()
    assert exit_status == 0


@pytest.mark.slow
@pytest.mark.parametrize("kind", WORST_REQUESTS)
def test_with_all_connections_and_watchers_in_use_a_node_fits_the_memory_limit_for_tls(start_tls, kind):
    node = start_tls()

    peak_mib = peak_with_all_connections_in_use(node, kind, connect=functools.partial(connect_tls, node))

    # A quarter of the limit must remain as headroom.
    assert peak_mib < 0.75 * memory_limit_mib("kubernetes/tls/kustomization.yaml")


def test_a_shutdown_ends_a_stream_with_its_last_chunk_and_close_notify(start_tls):
    node = start_tls()
    connection = connect_tls(node).send("GET /watch")
    assert connection.head().status == 200
    events = connection.events()
    assert next(events)["data"]["value"] == 42

    node.process.terminate()

    # These reads raise an error if the last chunk or the alert is missing.
    assert list(events) == []
    assert connection.read_to_end() == b""
    connection.close()
    assert node.process.wait(DEFAULT_TIMEOUT) == 0


# Reloads


def test_sighup_loads_only_a_good_certificate_and_drops_no_connection(start_tls, tmp_path):
    node = start_tls(tokens="write " + "o" * 24)
    old_connection = connect_tls(node)

    def logged_errors():
        return re.findall(r"Keeping the old certificate: (.*)", node.log())

    for index, bad in enumerate(WRONG_DATES + UNUSABLE_FILES):
        replace_files(tmp_path, bad.chain, bad.key)
        # This SIGHUP reloads the certificate too.
        node.reload("tokens", f"write {TOKEN}")
        until(lambda: len(logged_errors()) > index)
        assert re.match(bad.error_pattern, logged_errors()[index])
        assert served_serial(node) == GOOD.serial

    # The node has loaded the new token although it has refused the certificates.
    write = old_connection.ask("POST /set/5", BEARER)
    assert write.status == 200

    # Open the stream only now, because a change of tokens ends all streams.
    stream = connect_tls(node).send(f"GET /watch?after={write.stamp}")
    assert stream.head().status == 200

    replace_certificate(tmp_path, RENEWED)
    node.process.send_signal(signal.SIGHUP)
    until(lambda: "Reloaded the certificate" in node.log())

    assert served_serial(node) == RENEWED.serial
    assert old_connection.ask("POST /set/6", BEARER).status == 200
    assert next(stream.events())["data"]["value"] == 6


# A validity is its first and its last day, counted from now.
@pytest.mark.parametrize(
    "validity, message, renewed_validity",
    [
        pytest.param((-2, -1), "expired at", (-1, 1), id="expired"),
        pytest.param((1, 2), "is not valid before", (-1, 1), id="not yet valid"),
        pytest.param((-300, 13.9), "expires at", (-300, 14.1), id="less than 14 days left"),
        pytest.param((-3.1, 1), "expires at", (-2.9, 1), id="less than a quarter of a short lifetime left"),
    ],
)
def test_an_expiring_or_invalid_certificate_raises_an_alarm_until_it_is_renewed(
    start_tls, start, tmp_path, validity, message, renewed_validity
):
    node = start_tls(certificate_valid(*validity), without_size=True).await_writable()
    other = start("--join", node.address)

    detail = alarms.await_raised(node, "certificate_expiring", seen_by=other)
    assert re.match(rf"{node.name}'s certificate {message} 20\d\d-", detail)

    renewed = certificate_valid(*renewed_validity)
    replace_certificate(tmp_path, renewed)
    alarms.await_healthy(other)
    assert served_serial(node) == renewed.serial


def test_a_node_with_an_expired_certificate_loads_one_that_is_not_yet_valid(start_tls, tmp_path):
    node = start_tls(EXPIRED)

    replace_certificate(tmp_path, NOT_YET_VALID)
    until(lambda: "The new certificate is not valid before" in node.log())

    # The alarm ends when the certificate becomes valid, without another reload.
    valid_in_7_seconds = certificate_valid(from_day=7 / SECONDS_PER_DAY, to_day=1)
    replace_certificate(tmp_path, valid_in_7_seconds)
    until(lambda: "Alarm certificate_expiring has ended" in node.log())
    assert served_serial(node) == valid_in_7_seconds.serial


def test_a_node_with_a_valid_certificate_loads_an_early_one_once_it_is_valid(start_tls, tmp_path):
    node = start_tls()
    # An authority whose clock is ahead issues such certificates.
    valid_in_5_seconds = certificate_valid(from_day=5 / SECONDS_PER_DAY, to_day=1)

    replace_certificate(tmp_path, valid_in_5_seconds)
    node.process.send_signal(signal.SIGHUP)

    until(lambda: "Reloaded the certificate" in node.log())
    assert served_serial(node) == valid_in_5_seconds.serial


def test_refused_files_raise_one_alarm_until_all_are_fixed(start_tls, start, tmp_path):
    node = start_tls(tokens=f"write {TOKEN}", without_size=True)
    other = start("--join", node.address)

    replace_certificate(tmp_path, EXPIRED)
    # An empty token file is refused too.
    node.reload("tokens", "")
    until(lambda: "cannot use the new tokens and certificate," in node.ask("GET /status").text)

    node.reload("tokens", f"write {TOKEN}")
    until(lambda: "cannot use the new certificate," in node.ask("GET /status").text)
    alarms.await_raised(node, "secrets_refused", seen_by=other)

    replace_certificate(tmp_path, GOOD)
    alarms.await_healthy(other)
    assert node.log().count("Alarm secrets_refused has ended") == 1


def mount_secret(directory, **files):
    """Replaces the directory's files as Kubernetes does for a mounted Secret.

    Each file is a symbolic link into `..data`, which is itself a link, and is replaced atomically.
    """
    version = directory / f"..{time.monotonic_ns()}"
    version.mkdir(parents=True)
    for name, text in files.items():
        write_secret(version / name, text)
        link = directory / name
        if not link.is_symlink():
            link.symlink_to(f"..data/{name}")
    new_data_link = directory / "next"
    new_data_link.symlink_to(version.name)
    new_data_link.rename(directory / "..data")


def test_a_node_and_a_watch_reload_their_mounted_secrets_without_a_signal(network, spawn, tmp_path):
    old_tokens = f"read {'r' * 24}\nwrite {'o' * 24}"
    new_tokens = f"read {'s' * 24}\nwrite {TOKEN}"
    old_keys = run([PROGRAM, "keygen"])
    new_keys = old_keys + "\n" + run([PROGRAM, "keygen"])
    new_authority = Certificate()
    renewed = Certificate("localhost", issuer=new_authority, days=(-1, 30))

    node_files = tmp_path / "node"
    mount_secret(node_files, chain=GOOD.chain, tls_key=GOOD.key_text(), tokens=old_tokens, keys=old_keys)
    node_options = ["--tls-cert-file", node_files / "chain", "--tls-key-file", node_files / "tls_key"]
    node_options += ["--token-file", node_files / "tokens", "--key-file", node_files / "keys"]
    node = network.join("10.0.0.1/24").start("--https", "0.0.0.0", *node_options)

    client_files = tmp_path / "client"
    mount_secret(client_files, ca=AUTHORITY.chain, tokens=old_tokens)
    client_options = [
        "--token-file",
        client_files / "tokens",
        "--ca-file",
        client_files / "ca",
        "https://localhost:8443",
    ]
    watch = spawn(["watch", *client_options])
    until(lambda: "42\n" in watch.output())

    # This update has the wrong TLS key and no cluster keys. The node loads only the tokens, and so refuses the watch.
    mount_secret(node_files, chain=GOOD.chain, tls_key=RENEWED.key_text(), tokens=new_tokens)
    until(lambda: "still trying" in watch.output())
    assert node.log().count("Keeping the old certificate") == 1
    assert node.log().count("Keeping the old keys") == 1

    # This update is correct.
    mount_secret(node_files, chain=renewed.chain, tls_key=renewed.key_text(), tokens=new_tokens, keys=new_keys)
    # The node logs "Keys: " at its start, and at each reload.
    until(lambda: "Reloaded the certificate" in node.log() and node.log().count("Keys: ") == 2)
    expiry = node.metrics(BEARER)["unum_certificate_expiry_timestamp_seconds"]
    assert expiry == pytest.approx(time.time() + 30 * SECONDS_PER_DAY, abs=600)

    # The watch recovers when its own files are updated too.
    mount_secret(client_files, ca=new_authority.chain, tokens=new_tokens)
    write = unum(["set", "7", *client_options])
    assert outcome(write) == Outcome(status=0, stdout="7")
    until(lambda: "\n7\n" in watch.output())

    # The node has logged each change only once.
    assert node.log().count("Keeping the old") == 2
    assert node.log().count("Reloaded the tokens") == 1


@pytest.mark.parametrize("has_certificate", [True, False])
def test_a_watch_loads_a_new_ca_file_and_keeps_it_when_the_file_is_deleted(start_tls, spawn, tmp_path, has_certificate):
    http_node = start_tls().await_writable()
    https_node = start_tls().await_writable()
    https_node.write(7)
    secrets_dir = tmp_path / "client"
    secrets_dir.mkdir()
    write_secret(secrets_dir / "tokens", f"read {TOKEN}")
    # A node's certificate in the directory must not keep the watch from noticing ca.crt.
    if has_certificate:
        unrelated_certificate = Certificate()
        (secrets_dir / "tls.crt").write_text(unrelated_certificate.chain)

    # The watch does not trust the HTTPS node yet, so it gets only the other node's value.
    watch = spawn(["watch", "--secrets-dir", secrets_dir, http_node.url, https_url(https_node)])
    until(lambda: watch.output() == "42\n")

    (secrets_dir / "ca.crt").write_text(AUTHORITY.chain)
    until(lambda: "\n7\n" in watch.output())

    (secrets_dir / "ca.crt").unlink()
    until(lambda: "Keeping the old certificates" in watch.output())
    assert watch.output().count("Reloaded") == 1


def test_a_file_is_not_loaded_while_it_is_still_being_written(start):
    node = start(tokens=f"write {TOKEN}")

    def append_line(line=""):
        with open(node.directory / "tokens", "a") as file:
            file.write(f"\n{line}")

    # The empty lines keep the file valid, but the node never reads the same contents twice.
    with repeating(append_line, interval=0.005):
        append_line(f"read {'r' * 24}")
        for signal_count in 1, 2, 3:
            node.process.send_signal(signal.SIGHUP)
            until(lambda: node.log().count("SIGHUP") == signal_count)
        # If the node loaded the read token within this second, the poll would end with 401.
        assert node.ask("GET /get?after=0.42&wait=1s").status == 204
        assert "Reloaded" not in node.log()

    until(lambda: node.ask("GET /get").status == 401)


# Errors at the start


def startup_error(*options, status=ExitStatus.USAGE):
    """Asserts that a node with these options does not start, and returns its error message."""
    result = unum([*ANY_PORTS.split(), *options])
    line = assert_fails(result, status)
    return line.removeprefix("unum: ").strip()


@pytest.mark.parametrize("bad", UNUSABLE_FILES)
def test_a_node_does_not_start_with_an_unusable_file(tmp_path, bad):
    file_options = tls_options(tmp_path, bad.chain, bad.key)

    error = startup_error("--https", "127.0.0.1:0", *file_options, status=ExitStatus.FAILURE)

    assert re.match(bad.error_pattern, error)


def test_a_node_does_not_start_with_a_missing_or_invalid_tls_option(tmp_path):
    file_options = tls_options(tmp_path)

    without_address = startup_error(*file_options)
    without_key = startup_error("--https", ":0", "--tls-cert-file", tmp_path / "chain.pem")
    with_host_name = startup_error("--https", "name", *file_options)

    assert without_address.endswith("TLS also needs --https (HTTPS_ADDR); give all three, or none")
    assert without_key.startswith("--https :0: TLS also needs --tls-key-file")
    assert with_host_name.startswith("--https name: not an IP address")


def test_a_node_does_not_start_if_its_https_port_is_in_use(tmp_path):
    with socket.create_server(("127.0.0.1", 0)) as other_server:
        _, port = other_server.getsockname()
        address = f"127.0.0.1:{port}"
        error = startup_error("--https", address, *tls_options(tmp_path), status=ExitStatus.FAILURE)

    advice = "stop it or choose another with --https (HTTPS_ADDR)"
    assert error == f"HTTPS address {address} is in use by another process; {advice}"


def test_a_node_does_not_start_with_a_world_readable_key(tmp_path):
    file_options = tls_options(tmp_path)
    (tmp_path / "key.pem").chmod(0o644)

    error = startup_error("--https", ":0", *file_options, status=ExitStatus.FAILURE)

    assert "every user of this machine may read" in error


# Tokens


def test_a_token_from_another_machine_is_accepted_only_over_tls(network, tmp_path, ca_file):
    token_file = write_secret(tmp_path / "tokens", f"write {TOKEN}")
    node = network.host("10.0.0.1/24").start("--https", "0.0.0.0", *tls_options(tmp_path), "--token-file", token_file)
    remote_host = network.host("10.0.0.2/24")

    def curl(host, url, *headers):
        header_options = " ".join(f"--header '{header}'" for header in headers)
        return host.run(f"{require_tool('curl')} -sS --cacert {ca_file} {header_options} {url}")

    assert curl(remote_host, "https://10.0.0.1:8443/set/1", BEARER) == "1"

    # The node's own machine needs no TLS.
    assert curl(node.host, "http://127.0.0.1:8080/set/2", BEARER) == "2"
    assert curl(node.host, "http://10.0.0.1:8080/set/2", BEARER) == "2"

    # A remote request with a token in cleartext is refused, even if it needs no token.
    for url in "http://10.0.0.1:8080/set/3", "http://10.0.0.1:8080/get":
        assert "only over https://" in curl(remote_host, url, BEARER)
        assert '"reason":"tls_needed"' in curl(remote_host, url, BEARER, ACCEPT_JSON)
    write = unum("set 4 10.0.0.1", wrapper=remote_host.nsenter, UNUM_TOKEN_FILE=token_file)
    assert write.returncode != 0
    assert "only over https://" in write.stderr
    assert curl(remote_host, "http://10.0.0.1:8080/get") == "2"

    # Without --ca-file, a command trusts the system's certificate bundle, which our image has too.
    remote_host.run(f"mount --bind {ca_file} /etc/ssl/certs/ca-certificates.crt")
    assert remote_host.run(f"{PROGRAM} get https://10.0.0.1:8443") == "2"


def test_without_a_token_only_a_notify_gets_401_at_the_http_port(network, tmp_path):
    network.host("10.0.0.1/24").start("--https", "0.0.0.0", *tls_options(tmp_path), tokens=f"write {TOKEN}")
    remote_host = network.host("10.0.0.2/24")
    remote_client = Client(("10.0.0.1", 8080), make_socket=remote_host.socket)

    notify = remote_client.ask("GET /notify/5/5", host="10.0.0.1:8080")
    write = remote_client.ask("GET /set/5", host="10.0.0.1:8080")

    assert notify.status == 401  # Members rely on this status.
    assert write.status == 403


def test_history_asks_other_members_over_tls_even_if_it_asks_the_local_node_without(network, tmp_path, ca_file):
    token_file = write_secret(tmp_path / "tokens", f"admin {TOKEN} alice")
    options = ["--https", "0.0.0.0", *tls_options(tmp_path), "--token-file", token_file]
    remote_host = network.host("10.0.0.1/24")
    local_host = network.host("10.0.0.2/24")
    remote_host.start(*options)
    local_host.start(*options, "--join", "10.0.0.1")
    client = f"UNUM_TOKEN_FILE={token_file} UNUM_CA_FILE={ca_file} {PROGRAM}"

    remote_host.run(f"{client} set 5")

    # Only the remote node knows who has written.
    until(lambda: "written by 127.0.0.1 as alice" in local_host.run(f"{client} history"))


def test_history_verifies_members_under_the_name_that_the_user_gave(network, tmp_path, ca_file):
    certificate = Certificate("service", issuer=AUTHORITY)
    options = ["--https", "0.0.0.0", *tls_options(tmp_path, certificate.chain, certificate.key_text())]
    token_file = write_secret(tmp_path / "tokens", f"admin {TOKEN}")
    network.host("10.0.0.1/24").start(*options, "--token-file", token_file)
    node = network.host("10.0.0.2/24").start(*options, "--token-file", token_file, "--join", "10.0.0.1")
    node.host.set_names({"service": ["10.0.0.2"]})
    until(lambda: len(node.alive_addresses()) == 2)

    command = f"history --ca-file {ca_file} --token-file {token_file} https://service:8443"
    result = unum(command, wrapper=node.host.nsenter)

    assert result.returncode == ExitStatus.SUCCESS, result.stderr


def test_history_takes_a_members_certificate_for_its_address_only_under_that_address(network, tmp_path, ca_file):
    options = ["--https", "0.0.0.0", *tls_options(tmp_path), "--token-file"]
    member_tokens = write_secret(tmp_path / "member-tokens", f"admin other-{TOKEN}")
    token_file = write_secret(tmp_path / "tokens", f"admin {TOKEN}")
    network.host("10.0.0.1/24").start(*options, member_tokens, name="elsewhere")
    node = network.host("10.0.0.2/24").start(*options, token_file, "--join", "10.0.0.1")
    until(lambda: len(node.alive_addresses()) == 2)

    result = unum(f"history --json --ca-file {ca_file} --token-file {token_file}", wrapper=node.host.nsenter)

    by_name, by_address = json.loads(result.stdout)["failures"]
    assert by_name["cause"] == "the certificate of https://elsewhere:8443 (10.0.0.1) is for another name"
    assert by_address["cause"] == "https://10.0.0.1:8443 refused the token"


def test_history_sends_no_token_to_the_http_port_of_a_member_with_tls(network, tmp_path):
    token_file = write_secret(tmp_path / "tokens", f"admin {TOKEN}")
    remote_host = network.host("10.0.0.1/24")
    local_host = network.host("10.0.0.2/24")
    remote_host.start("--https", "0.0.0.0", *tls_options(tmp_path), "--token-file", token_file)
    local_node = local_host.start("--token-file", token_file, "--join", "10.0.0.1")
    until(lambda: len(local_node.alive_addresses()) == 2)

    result = unum("history", wrapper=local_host.nsenter, UNUM_TOKEN_FILE=token_file)

    assert result.returncode != 0
    assert "only over https://" in result.stderr
    # The member would say this if it had received the token.
    assert "was not encrypted" not in result.stdout + result.stderr


# Commands


def commands_that_take_addresses():
    _, _, command_list = unum("--help").stdout.partition("SUBCOMMANDS:")
    commands = re.findall(r"^  ([a-z]+) ", command_list, re.MULTILINE)
    return {command for command in commands if "<address>" in unum(["help", command]).stdout}


def test_every_command_that_takes_addresses_supports_tls(start_tls, ca_file):
    node = start_tls().await_writable()
    tls_arguments = ["--ca-file", ca_file, https_url(node)]

    write = unum(["set", "-5", *tls_arguments])
    assert outcome(write) == Outcome(status=0, stdout="-5")

    read = unum(["get", https_url(node)], UNUM_CA_FILE=ca_file)
    assert outcome(read) == Outcome(status=0, stdout="-5")

    commands = commands_that_take_addresses()
    assert len(commands) > 5, "the help was not parsed"
    for command in commands - {"watch", "health", "lock"}:
        # The option must win over the variable, whose file does not exist.
        result = unum([command, *tls_arguments], UNUM_CA_FILE="/overridden")
        assert result.returncode == 0, command

    # This error comes from the node, so the command has reached it.
    lock = unum(["lock", *tls_arguments, "--", "true"])
    assert "needs voters" in lock.stderr

    print_value_and_stop = "echo $UNUM_VALUE; kill $PPID"
    watch = unum(["watch", *tls_arguments, "--exec", "sh", "-c", print_value_and_stop])
    assert watch.stdout.startswith("-5")


@pytest.mark.parametrize(
    "key",
    [ec.generate_private_key(ec.SECP521R1()), ed25519.Ed25519PrivateKey.generate(), RSA_KEY],
    ids=["P-521", "Ed25519", "RSA"],
)
def test_commands_accept_every_kind_of_key_that_a_node_can_serve(start_tls, ca_file, key):
    certificate = Certificate("localhost", issuer=AUTHORITY, key=key)
    node = start_tls(certificate).await_writable()

    result = unum(["get", "--ca-file", ca_file, https_url(node)])

    assert outcome(result) == Outcome(status=0, stdout="42")


def test_commands_verify_the_host_name(start_tls, ca_file):
    node = start_tls(Certificate("elsewhere.example", issuer=AUTHORITY))

    for host in "localhost", "127.0.0.1":
        result = unum(["set", "5", "--ca-file", ca_file, f"https://{host}:{node.https_port}"])

        error = assert_fails(result, ExitStatus.NO_RESPONSE)
        assert "is for another name" in error
        assert "subjectAltName" in error


@pytest.mark.parametrize(
    "names, status, value",
    [
        (["10.0.0.1"], ExitStatus.NO_RESPONSE, "42"),
        (["other.example.com", "10.0.0.1"], ExitStatus.NO_RESPONSE, "42"),
        (["switch.example.com", "10.0.0.1"], ExitStatus.SUCCESS, "5"),
        (["*.example.com", "10.0.0.1"], ExitStatus.SUCCESS, "5"),
    ],
)
def test_a_name_matches_only_a_name_and_not_the_address_behind_it(network, tmp_path, ca_file, names, status, value):
    certificate = Certificate(*names, issuer=AUTHORITY)
    host = network.host("10.0.0.1/24")
    host.set_names({"switch.example.com": ["10.0.0.1"]})
    node = host.start("--https", "0.0.0.0", *tls_options(tmp_path, certificate.chain, certificate.key_text()))
    node.await_writable()

    result = unum(f"set 5 --ca-file {ca_file} https://switch.example.com:8443", wrapper=host.nsenter)

    assert result.returncode == status
    assert ("is for another name" in result.stderr) == (status != ExitStatus.SUCCESS)
    assert node.value() == value


def test_commands_verify_the_certificate_authority(start_tls, tmp_path):
    node = start_tls()
    other_ca_file = tmp_path / "other.pem"
    other_ca_file.write_text(Certificate().chain)

    with_system_authorities = unum(["get", https_url(node)])
    with_other_authority = unum(["get", https_url(node), "--ca-file", other_ca_file])

    for result in with_system_authorities, with_other_authority:
        error = assert_fails(result, ExitStatus.NO_RESPONSE)
        assert "is not trusted. The --ca-file, or the ca.crt in --secrets-dir, must hold the CA's current root" in error


@pytest.mark.parametrize(
    "days, fault",
    [((-2, -1), "have expired"), ((1, 2), "are not valid yet")],
    ids=["expired", "not yet valid"],
)
def test_commands_report_wrong_dates_in_one_sentence(start_tls, ca_file, days, fault):
    certificate = Certificate("127.0.0.1", issuer=AUTHORITY, days=days)
    first, second = (f"https://127.0.0.1:{start_tls(certificate).https_port}" for _ in range(2))

    for command in "get {}", "set 1 {}", "status {}", "watch {}", "history {}", "lock --no-wait {} -- true":
        result = unum(command.format(f"--ca-file {ca_file} {first} {second}"))

        assert f"the certificates of {first} and {second} {fault}" in result.stderr, command


def test_commands_report_an_expired_intermediate_certificate(start_tls, ca_file):
    intermediate = Certificate(issuer=AUTHORITY, days=(-2, -1))
    node = start_tls(Certificate("127.0.0.1", issuer=intermediate))
    url = f"https://127.0.0.1:{node.https_port}"

    result = unum(f"get --ca-file {ca_file} {url}")

    assert f"the certificate of {url} has expired" in assert_fails(result, ExitStatus.NO_RESPONSE)


def test_a_write_that_another_node_takes_makes_no_second_handshake(start_tls, ca_file, tmp_path, spawn):
    node = start_tls().await_writable()
    expired_files = write_secret(tmp_path / "expired.pem", EXPIRED.chain + EXPIRED.key_text())
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.load_cert_chain(expired_files)

    with socket.create_server(("127.0.0.1", 0)) as server:
        server.settimeout(DEFAULT_TIMEOUT)
        _, port = server.getsockname()
        write = spawn(["set", "5", "--ca-file", ca_file, f"https://127.0.0.1:{port}", https_url(node)])
        with server.accept()[0] as connection, pytest.raises(OSError, match="alert|reset|pipe|EOF"):
            context.wrap_socket(connection, server_side=True)
        until(lambda: write.output() == "5\n")

        # A slow first handshake is accompanied by a connection that sends nothing.
        while select.select([server], [], [], 0)[0]:
            with server.accept()[0] as connection:
                assert connection.recv(1) == b""


@pytest.mark.parametrize(
    "dropped_packets, step",
    [("tcp dport 8443", "connection to"), ("tcp dport 8443 meta length > 100", "TLS handshake with")],
)
def test_a_timeout_names_its_step(network, dropped_packets, step):
    network.join("10.0.0.1/24").drop(dropped_packets)

    with socket.create_server(("127.0.0.1", 8443)):
        result = unum("set 1 https://127.0.0.1:8443")

    assert f"the {step} https://127.0.0.1:8443 timed out after 2 s" in assert_fails(result, ExitStatus.NO_RESPONSE)


@pytest.mark.parametrize(
    "file, chain, status",
    [
        ("tls.crt", GOOD.chain, ExitStatus.SUCCESS),
        ("tls.crt", Certificate("10.0.0.1", issuer=Certificate()).chain, ExitStatus.SUCCESS),
        ("tls.crt", Certificate("10.0.0.1").chain, ExitStatus.NO_RESPONSE),
        ("ca.crt", GOOD.chain, ExitStatus.NO_RESPONSE),
    ],
    ids=["issued", "issued, with its root", "self-signed", "ca.crt without a root"],
)
def test_only_an_issued_tls_crt_leaves_the_trust_to_the_system(network, tmp_path, ca_file, file, chain, status):
    host = network.host("10.0.0.1/24")
    node = host.start("--https", "0.0.0.0", *tls_options(tmp_path))
    host.run(f"mount --bind {ca_file} /etc/ssl/certs/ca-certificates.crt")
    write_secret(tmp_path / "tokens", f"read {TOKEN}")
    (tmp_path / file).write_text(chain)
    until(node.is_ready)

    over_tls = unum(f"get --secrets-dir {tmp_path} https://10.0.0.1:8443", wrapper=host.nsenter)
    in_cleartext = unum(f"get --secrets-dir {tmp_path} 10.0.0.1", wrapper=host.nsenter)

    assert over_tls.returncode == status
    assert "without TLS" in assert_fails(in_cleartext, ExitStatus.USAGE)


@pytest.mark.parametrize(
    "arguments, message",
    [
        # The second address would be asked over plain HTTP.
        ("--ca-file root.pem https://localhost:8443 192.0.2.1", "without TLS"),
        ("--ca-file /missing https://localhost:8443", "(No such file"),
        ("--ca-file key.pem https://localhost:8443", "no certificate"),
    ],
)
def test_a_ca_file_that_cannot_be_used_is_a_usage_error(tmp_path, arguments, message):
    (tmp_path / "root.pem").write_text(AUTHORITY.chain)
    (tmp_path / "key.pem").write_text(GOOD.key_text())

    result = unum(f"get {arguments}", directory=tmp_path)

    assert message in assert_fails(result, ExitStatus.USAGE)


def test_a_wrong_scheme_gets_a_hint(start_tls):
    node = start_tls()

    for command in "get", "set 5", "watch":
        http_to_https_port = unum(f"{command} localhost:{node.https_port}")
        assert "if that port speaks TLS, use https://" in http_to_https_port.stderr

    https_to_http_port = unum(f"get https://localhost:{node.port}")
    assert "that port does not speak TLS. Check the port" in https_to_http_port.stderr


def test_a_host_name_with_an_underscore_is_named_as_the_cause(network, tmp_path):
    host = network.host("10.0.0.1/24")
    certificate = Certificate("shop_unum_1", issuer=AUTHORITY)
    host.start("--https", ":8443", *tls_options(tmp_path, certificate.chain, certificate.key_text())).await_writable()
    host.set_names({"shop_unum_1": ["10.0.0.1"]})

    result = unum(f"get --ca-file {tmp_path}/root.pem https://shop_unum_1:8443", wrapper=host.nsenter)

    error = assert_fails(result, ExitStatus.NO_RESPONSE)
    assert "TLS allows only letters, digits, - and . in a host's name. Use another host name" in error


def test_a_ca_with_the_same_name_and_another_key_is_not_trusted(start_tls, tmp_path):
    successor = Certificate()
    successor.name = AUTHORITY.name
    node = start_tls(Certificate("localhost", issuer=successor))

    result = unum(f"get --ca-file root.pem {https_url(node)}", directory=tmp_path)

    assert "is not trusted. The --ca-file" in assert_fails(result, ExitStatus.NO_RESPONSE)


def test_any_other_tls_error_has_its_reason_and_no_guess(spawn):
    protocol_version_alert = bytes([21, 3, 3, 0, 2, 2, 70])
    with socket.create_server(("127.0.0.1", 0)) as server:
        command = spawn(f"get https://127.0.0.1:{server.getsockname()[1]}")
        connection, _ = server.accept()
        with connection:
            connection.recv(4096)
            connection.sendall(protocol_version_alert)
            command.wait(DEFAULT_TIMEOUT)

    assert 'failed: TLS reports "tlsv1 alert protocol version". Check that the node runs' in command.output()


def test_only_a_url_without_a_port_gets_a_hint_about_the_default_port(network):
    host_without_node = network.host("10.0.0.1/24")

    def error_for(addresses):
        result = unum(f"get {addresses}", wrapper=host_without_node.nsenter)
        assert result.returncode != 0
        return result.stdout + result.stderr

    assert "means 443, so add the node's port" in error_for("https://10.0.0.1")
    assert "means 80, so add the node's port" in error_for("http://10.0.0.1")
    assert "without a port" not in error_for("10.0.0.1 https://10.0.0.1:443")


def test_a_watch_waits_longer_for_a_handshake_than_for_a_response(start_tls, spawn, ca_file):
    node = start_tls().await_writable()
    # The kernel still accepts connections, as it does for a node that is busy with other handshakes.
    node.process.pause()

    https_watch = spawn(["watch", "--ca-file", ca_file, https_url(node)])
    # The HTTP watch starts later, so when it gives up, the HTTPS watch has waited even longer.
    http_watch = unum(["watch", node.url])
    assert "timed out after 9 s" in assert_fails(http_watch, ExitStatus.NO_RESPONSE)

    node.process.resume()
    first_output = until(https_watch.output)
    assert first_output == "42\n"


@pytest.mark.parametrize("host_name", ["127.0.0.1", "localhost"])
def test_a_watch_waits_only_two_seconds_for_a_tcp_connection(network, host_name):
    network.join("10.0.0.1/24").drop("tcp dport 8443")

    result = unum(f"watch https://{host_name}:8443")

    error = assert_fails(result, ExitStatus.NO_RESPONSE)
    timeouts = re.findall(r"timed out after (\S+ s)", error)
    assert set(timeouts) == {"2 s"}
