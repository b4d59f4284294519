"""Nodes that speak TLS themselves, asked by Python, curl, openssl and our own commands."""

import re
import signal
import socket
import time

import pytest
from cryptography.hazmat.primitives.asymmetric import ec, ed25519, rsa

from unum_harness import alarms
from unum_harness.certificates import AUTHORITY, GOOD, Certificate, client_context, tls_options
from unum_harness.client import ACCEPT_JSON, request
from unum_harness.commands import ExitStatus, Outcome, assert_fails, outcome, require_tool, run, unum, write_secret
from unum_harness.hosts.loopback import ANY_PORTS
from unum_harness.project import PROGRAM, memory_limit_mib
from unum_harness.tools.crowds import WORST_REQUESTS, peak_with_all_connections_in_use
from unum_harness.waiting import DEFAULT_TIMEOUT, repeating, until

TOKEN = "canary-7d1fe0c2b9-of-tls"
BEARER = f"Authorization: Bearer {TOKEN}"
CLIENT = client_context()
EXPIRED, EARLY = (Certificate("localhost", issuer=AUTHORITY, days=days) for days in [(-2, -1), (1, 2)])
RENEWED = Certificate("localhost", issuer=AUTHORITY, key=rsa.generate_private_key(65537, 2048))
WRONG_DATES = {
    "--tls-cert-file .*: the certificate expired at 20": (EXPIRED.chain, EXPIRED.key_text()),
    "--tls-cert-file .*: the certificate is not valid before 20": (EARLY.chain, EARLY.key_text()),
}
MISTAKES = {
    "--tls-cert-file .*: no certificate can be read": (GOOD.key_text(), GOOD.key_text()),
    "--tls-cert-file .*: no certificate can be read from it": ("", GOOD.key_text()),
    "--tls-key-file .*: the key does not belong": (GOOD.chain, EXPIRED.key_text()),
    "--tls-key-file .*: the key does not belong to the certificate": (GOOD.chain, RENEWED.key_text()),
    "--tls-key-file .*: no private key can be read": (GOOD.chain, GOOD.chain),
    "--tls-key-file .*: no private key .* without a passphrase": (GOOD.chain, GOOD.key_text(b"secret")),
}


@pytest.fixture
def secure(start, tmp_path):
    """Starts a node with TLS on loopback."""

    def start_secure(certificate=GOOD, **settings):
        node = start(
            "--https", "127.0.0.1:0", *tls_options(tmp_path, certificate.chain, certificate.key_text()), **settings
        )
        assert node.https_port
        return node

    return start_secure


def connect(node, **options):
    return node.connect(node.https_port, tls=CLIENT, **options)


def serial(connection):
    return int(connection.socket.getpeercert()["serialNumber"], 16)


def test_requests_of_every_kind_get_responses_in_order_and_within_the_same_limits(secure):
    connection = connect(node := secure())
    # This takes several records of TLS, and both ways through the server.
    connection.write(b"".join(request(f"POST /set/{value}" + "?wait=1" * (value % 7 == 0)) for value in range(1000)))
    assert [int(connection.response().text) for _ in range(1000)] == list(range(1000))
    assert connection.ask("GET /openapi.json").json == node.ask("GET /openapi.json").json
    assert (
        connection.ask("GET https://localhost/get", "Connection: close").text.strip() == "999"
        and connection.read_to_end() == b""
    )
    assert connect(node).ask("GET /get", "X: " + "x" * 20_000).status == 431


def test_curl_and_openssl_are_served_with_tls_1_2_or_later(secure, tmp_path):
    node = secure()
    assert (
        run(
            f"{require_tool('curl')} -sS --noproxy '*' --cacert {tmp_path}/root.pem https://localhost:{node.https_port}/get"
        )
        == "42"
    )
    for version, words in (
        ("1_3", "ALPN protocol: http/1.1"),
        ("1_2", "Verification: OK"),
        ("1_1", "alert protocol version"),
    ):
        assert words in run(
            f"{require_tool('openssl')} s_client -connect 127.0.0.1:{node.https_port} -tls{version} -cipher DEFAULT@SECLEVEL=0 -alpn h2,http/1.1 "
            f"-CAfile {tmp_path}/root.pem < /dev/null 2>&1 || true"
        )


def test_both_ports_share_their_places_and_clients_that_never_finish_lose_them(secure):
    node = secure(file_limit=300)
    limit = int(node.metrics()["unum_http_connections_limit"])
    for number in range(2 * limit):
        node.connect(node.https_port).write(b"\x16\x03\x01") if number % 2 else connect(node)
    until(lambda: limit - 1 <= node.metrics()["unum_http_connections"] <= limit)
    assert connect(node).ask("GET /get").status == 200
    assert node.connect(node.https_port).send("GET /get").read_to_end()[:4] != b"HTTP"
    assert node.stop() == 0


@pytest.mark.slow
@pytest.mark.parametrize("kind", WORST_REQUESTS)
def test_with_all_connections_and_watchers_in_use_a_node_fits_the_memory_limit_for_tls(secure, kind):
    node = secure()
    peak = peak_with_all_connections_in_use(node, kind, lambda **options: connect(node, **options))
    assert peak < memory_limit_mib("kubernetes/tls/kustomization.yaml") * 3 / 4


def test_a_stop_ends_a_stream_in_order(secure):
    connection = connect(node := secure()).send("GET /watch")
    assert connection.head().status == 200 and next(events := connection.events())["data"]["value"] == 42
    node.process.terminate()
    assert list(events) == [] and connection.read_to_end() == b""
    connection.close()
    assert node.process.wait(DEFAULT_TIMEOUT) == 0


def test_a_watch_waits_longer_for_a_handshake_than_for_a_response(secure, spawn, tmp_path):
    node = secure().await_writable()
    # The kernel still accepts connections, as it does for a node that is busy with other handshakes.
    node.process.pause()
    watch = spawn(["watch", "--ca-file", tmp_path / "root.pem", f"https://localhost:{node.https_port}"])
    assert "timed out after 9 s" in assert_fails(unum(["watch", node.url]), 2)
    node.process.resume()
    assert until(watch.output) == "42\n"


@pytest.mark.parametrize("name", ["127.0.0.1", "localhost"])
def test_a_watch_does_not_wait_that_long_for_tcp(network, name):
    network.join("10.0.0.1/24").drop("tcp dport 8443")
    text = assert_fails(unum(f"watch https://{name}:8443"), 2)
    assert set(re.findall(r"timed out after (\S+) s", text)) == {"2"}


def test_sighup_takes_a_new_certificate_but_no_wrong_one_and_drops_no_connection(secure, tmp_path):
    node = secure(tokens="write " + "o" * 24)
    kept = connect(node)
    for count, (pattern, texts) in enumerate((WRONG_DATES | MISTAKES).items(), 1):
        tls_options(tmp_path, *texts)
        node.reload("tokens", f"write {TOKEN}")
        lines = until(lambda: re.findall(r"Keeping the old certificate: (.*)", node.log())[count - 1 :])
        assert re.match(pattern, lines[0]) and serial(connect(node)) == GOOD.serial
    # The tokens do not wait for a good certificate. New ones end streams, so this one begins afterwards.
    assert kept.ask("POST /set/5", BEARER).status == 200
    stream = connect(node).send("GET /watch?after=1.5")
    assert stream.head().status == 200

    tls_options(tmp_path, RENEWED.chain, RENEWED.key_text())
    node.process.send_signal(signal.SIGHUP)
    until(lambda: "Reloaded the certificate" in node.log())
    assert serial(connect(node)) == RENEWED.serial
    assert kept.ask("POST /set/6", BEARER).status == 200 and next(stream.events())["data"]["value"] == 6


@pytest.mark.parametrize(
    "days, words, renewal",
    [
        ((-2, -1), "expired at", (-1, 1)),
        ((1, 2), "is not valid before", (-1, 1)),
        ((-300, 13.9), "expires at", (-300, 14.1)),
        ((-3.1, 1), "expires at", (-2.9, 1)),
    ],
)
def test_a_certificate_near_its_end_or_outside_its_dates_is_an_alarm_until_it_is_renewed(
    secure, start, tmp_path, days, words, renewal
):
    node = secure(Certificate("localhost", issuer=AUTHORITY, days=days)).await_writable()
    other = start("--join", node.address)
    assert alarms.await_raised(node, "certificate_expiring", seen_by=other).startswith(
        f"{node.name}'s certificate {words} 20"
    )
    renewed = Certificate("localhost", issuer=AUTHORITY, days=renewal)
    tls_options(tmp_path, renewed.chain, renewed.key_text())
    alarms.await_healthy(other)
    assert serial(connect(node)) == renewed.serial


def test_a_node_without_a_valid_certificate_takes_any_and_its_alarm_follows_the_clock(secure, tmp_path):
    node = secure(EXPIRED)
    tls_options(tmp_path, EARLY.chain, EARLY.key_text())
    until(lambda: "The new certificate is not valid before" in node.log())
    soon = Certificate("localhost", issuer=AUTHORITY, days=(7 / 86_400, 1))
    tls_options(tmp_path, soon.chain, soon.key_text())
    until(lambda: "Alarm certificate_expiring has ended" in node.log())
    assert serial(connect(node)) == soon.serial


def test_refused_files_are_one_alarm_until_the_last_is_mended(secure, start, tmp_path):
    node = secure(tokens=f"write {TOKEN}")
    other = start("--join", node.address)
    tls_options(tmp_path, EXPIRED.chain, EXPIRED.key_text())
    node.reload("tokens", "")
    until(lambda: "cannot use the new tokens and certificate," in node.ask("GET /status").text)
    node.reload("tokens", f"write {TOKEN}")
    until(lambda: "cannot use the new certificate," in node.ask("GET /status").text)
    alarms.await_raised(node, "secrets_refused", seen_by=other)
    tls_options(tmp_path)
    alarms.await_healthy(other)
    assert node.log().count("Alarm secrets_refused has ended") == 1


def mount(directory, **texts):
    """Changes files as Kubernetes does in a mounted Secret: each is a link through `..data`, and that link is swapped."""
    (version := directory / f"..{time.monotonic_ns()}").mkdir(parents=True)
    for name, text in texts.items():
        write_secret(version / name, text)
        if not (directory / name).is_symlink():
            (directory / name).symlink_to(f"..data/{name}")
    (directory / "next").symlink_to(version.name)
    (directory / "next").rename(directory / "..data")


def test_a_node_and_its_watchers_follow_their_mounted_files_without_a_signal(network, spawn, tmp_path):
    host, ours, theirs = network.join("10.0.0.1/24"), tmp_path / "node", tmp_path / "client"
    keys = [run([PROGRAM, "keygen"]) for _ in range(2)]
    old, new = f"read {'r' * 24}\nwrite {'o' * 24}", f"read {'s' * 24}\nwrite {TOKEN}"
    mount(ours, chain=GOOD.chain, key=GOOD.key_text(), tokens=old, keys=keys[0])
    mount(theirs, root=AUTHORITY.chain, tokens=old)
    node = host.start(
        "--https",
        "0.0.0.0",
        "--tls-cert-file",
        ours / "chain",
        "--tls-key-file",
        ours / "key",
        "--token-file",
        ours / "tokens",
        "--key-file",
        ours / "keys",
    )
    trust = ["--token-file", theirs / "tokens", "--ca-file", theirs / "root", "https://localhost:8443"]
    watched = spawn(["watch", *trust]).output
    until(lambda: "42\n" in watched())

    # The node's files change first, so its clients are refused for a while.
    mount(ours, chain=GOOD.chain, key=RENEWED.key_text(), tokens=new)
    until(lambda: "still trying" in watched())
    renewed = Certificate("localhost", issuer=(root := Certificate()), days=(-1, 30))
    assert node.log().count("Keeping the old certificate") == node.log().count("Keeping the old keys") == 1
    mount(ours, chain=renewed.chain, key=renewed.key_text(), tokens=new, keys="\n".join(keys))
    until(lambda: "Reloaded the certificate" in node.log() and node.log().count("Keys: ") == 2)
    mount(theirs, root=root.chain, tokens=new)
    assert outcome(unum(["set", "7", *trust])) == Outcome(0, "7", "")
    until(lambda: "\n7\n" in watched())
    assert node.log().count("Keeping the old") == 2 and node.log().count("Reloaded the tokens") == 1
    assert abs(node.metrics(BEARER)["unum_certificate_expiry_timestamp_seconds"] - time.time() - 30 * 86_400) < 600


@pytest.mark.parametrize("has_certificate", [True, False])
def test_a_watch_takes_a_new_ca_file_and_keeps_it_when_it_vanishes(secure, spawn, tmp_path, has_certificate):
    plain, untrusted = secure().await_writable(), secure().await_writable()
    untrusted.write(7)
    (directory := tmp_path / "client").mkdir()
    write_secret(directory / "tokens", f"read {TOKEN}")
    if has_certificate:
        (directory / "tls.crt").write_text(Certificate().chain)
    output = spawn(["watch", "--secrets-dir", directory, plain.url, f"https://localhost:{untrusted.https_port}"]).output
    until(lambda: output() == "42\n")
    (directory / "ca.crt").write_text(AUTHORITY.chain)
    until(lambda: "\n7\n" in output())
    (directory / "ca.crt").unlink()
    until(lambda: "Keeping the old certificates" in output())
    assert output().count("Reloaded") == 1


def test_a_certificate_that_comes_too_early_is_taken_once_it_is_valid(secure, tmp_path):
    node = secure()
    # As from an authority whose clock is five seconds ahead.
    early = Certificate("localhost", issuer=AUTHORITY, days=(5 / 86_400, 1))
    tls_options(tmp_path, early.chain, early.key_text())
    node.process.send_signal(signal.SIGHUP)
    until(lambda: "Reloaded the certificate" in node.log())
    assert serial(connect(node)) == early.serial


def test_a_file_that_is_still_being_written_is_not_taken(start):
    node = start(tokens=f"write {TOKEN}")
    # Each of these is a valid file, and none lasts from one reading to the next.
    with open(node.directory / "tokens", "a", buffering=1) as file, repeating(lambda: file.write("\n"), interval=0.005):
        file.write(f"\nread {'r' * 24}\n")
        for count in range(1, 4):
            node.process.send_signal(signal.SIGHUP)
            until(lambda: node.log().count("SIGHUP") == count)
        assert node.ask("GET /get?after=0.42&wait=1s").status == 204 and "Reloaded" not in node.log()
    until(lambda: node.ask("GET /get").status == 401)


@pytest.mark.parametrize(
    "key", [ec.generate_private_key(ec.SECP521R1()), ed25519.Ed25519PrivateKey.generate(), RENEWED.key]
)
def test_commands_accept_every_kind_of_key_that_a_node_can_serve(secure, tmp_path, key):
    node = secure(Certificate("localhost", issuer=AUTHORITY, key=key)).await_writable()
    assert outcome(
        unum(["get", "--ca-file", tmp_path / "root.pem", f"https://localhost:{node.https_port}"])
    ) == Outcome(
        0,
        "42",
        "",
    )


def refusal(*options, status=ExitStatus.USAGE):
    """Why a node with these options does not start."""
    return assert_fails(unum([*ANY_PORTS.split(), *options]), status).removeprefix("unum: ").strip()


@pytest.mark.parametrize("pattern", MISTAKES)
def test_a_wrong_file_is_one_line_at_the_start(tmp_path, pattern):
    assert re.match(pattern, refusal("--https", "127.0.0.1:0", *tls_options(tmp_path, *MISTAKES[pattern])))


def test_so_are_a_missing_option_a_port_in_use_and_a_key_that_everybody_may_read(tmp_path):
    options = tls_options(tmp_path)
    assert refusal(*options).endswith("TLS also needs --https (HTTPS_ADDR); give all three, or none")
    assert refusal("--https", ":0", *options[:2]).startswith("--https :0: TLS also needs --tls-key-file")
    assert refusal("--https", "name", *options).startswith("--https name: not an IP address")
    with socket.create_server(("127.0.0.1", 0)) as taken:
        address = f"127.0.0.1:{taken.getsockname()[1]}"
        assert refusal("--https", address, *options, status=1) == (
            f"HTTPS address {address} is in use by another process; stop it or choose another with --https (HTTPS_ADDR)"
        )
    (tmp_path / "key.pem").chmod(0o644)
    assert "every user of this machine may read" in refusal("--https", ":0", *options)


def test_a_token_from_another_machine_counts_only_over_tls(network, tmp_path):
    tokens = write_secret(tmp_path / "tokens", f"write {TOKEN}")
    node = network.host("10.0.0.1/24").start("--https", "0.0.0.0", *tls_options(tmp_path), "--token-file", tokens)
    other = network.host("10.0.0.2/24")

    def ask(host, url, *fields):
        return host.run(
            f"{require_tool('curl')} -sS --cacert {tmp_path}/root.pem {url}"
            + "".join(f" -H '{field}'" for field in fields)
        )

    assert ask(other, "https://10.0.0.1:8443/set/1", BEARER) == "1"
    assert [ask(node.host, f"http://{own}:8080/set/2", BEARER) for own in ("127.0.0.1", "10.0.0.1")] == ["2", "2"]
    for path in "set/3", "get":
        assert "only over https://" in ask(other, f"http://10.0.0.1:8080/{path}", BEARER)
        assert '"reason":"tls_needed"' in ask(other, f"http://10.0.0.1:8080/{path}", BEARER, ACCEPT_JSON)
    assert "only over https://" in other.run(f"! UNUM_TOKEN_FILE={tokens} {PROGRAM} set 4 10.0.0.1 2>&1")
    assert ask(other, "http://10.0.0.1:8080/get") == "2" and "Anyone who can reach HTTPS" not in node.log()
    # Without --ca-file, commands trust the file that the image has too.
    assert (
        other.run(
            f"mount --bind {tmp_path}/root.pem /etc/ssl/certs/ca-certificates.crt; {PROGRAM} get https://10.0.0.1:8443"
        )
        == "2"
    )
    without_tokens = other.start("--http", "127.0.0.1", "--https", "0.0.0.0", *tls_options(tmp_path))
    until(lambda: "Anyone who can reach HTTPS at 0.0.0.0:8443" in without_tokens.log())


def test_without_a_token_only_a_notify_gets_401_at_the_plain_port(network, tmp_path):
    """Members rely on that status."""
    network.host("10.0.0.1/24").start("--https", "0.0.0.0", *tls_options(tmp_path), tokens=f"write {TOKEN}")
    other = network.host("10.0.0.2/24")
    curl = f"{require_tool('curl')} -sS -o /dev/null -w '%{{http_code}}'"
    assert [other.run(f"{curl} 10.0.0.1:8080/{path}") for path in ("notify/5/5", "set/5")] == ["401", "403"]


def test_every_command_that_takes_addresses_speaks_tls(secure, tmp_path):
    node = secure().await_writable()
    trust = ["--ca-file", tmp_path / "root.pem", f"https://localhost:{node.https_port}"]
    assert (
        outcome(unum(["set", "-5", *trust]))
        == outcome(unum(["get", trust[-1]], UNUM_CA_FILE=trust[1]))
        == Outcome(0, "-5", "")
    )
    commands = re.findall(r"^  ([a-z]+) ", unum("--help").stdout.partition("SUBCOMMANDS:")[2], re.M)
    asking = {command for command in commands if "<address>" in unum(["help", command]).stdout}
    for command in asking - {"watch", "health", "lock"}:
        assert unum([command, *trust], UNUM_CA_FILE="/overridden").returncode == 0, command
    # Only the node can have said that it has no voters.
    assert "needs voters" in unum(["lock", *trust, "--", "true"]).stderr
    assert len(asking) > 5 and unum(
        ["watch", *trust, "--exec", "sh", "-c", "echo $UNUM_VALUE; kill $PPID"]
    ).stdout.startswith("-5")


def test_commands_verify_the_authority_and_the_name(secure, tmp_path):
    node, root = secure(Certificate("elsewhere.example", issuer=AUTHORITY)), tmp_path / "root.pem"
    for host in "localhost", "127.0.0.1":
        text = assert_fails(unum(["set", "5", "--ca-file", root, f"https://{host}:{node.https_port}"]), 2)
        assert "its certificate is for another name" in text and "subjectAltName" in text
    url = f"https://localhost:{secure().https_port}"
    (tmp_path / "other.pem").write_text(Certificate().chain)
    for trust in [], ["--ca-file", tmp_path / "other.pem"]:
        text = assert_fails(unum(["get", url, *trust]), 2)
        assert "is not trusted" in text and "--ca-file" in text
    for words, arguments in {
        "without TLS": [root, url, "192.0.2.1"],
        "(No such file": ["/missing", url],
        "no certificate": [tmp_path / "key.pem", url],
    }.items():
        assert words in assert_fails(unum(["get", "--ca-file", *arguments]), ExitStatus.USAGE)


def test_a_wrong_scheme_or_a_missing_port_gets_a_hint(secure, network):
    node = secure()
    for command in ["get"], ["set", "5"], ["watch"]:
        assert "if that port speaks TLS, use https://" in unum([*command, f"localhost:{node.https_port}"]).stderr
    assert (
        "does not speak TLS, so use its HTTPS port, or http://"
        in unum(["get", f"https://localhost:{node.port}"]).stderr
    )
    host = network.host("10.0.0.1/24")
    for scheme, meant in ("https", 443), ("http", 80):
        assert f"means {meant}, so add the node's port" in host.run(f"! {PROGRAM} get {scheme}://10.0.0.1 2>&1")
    assert "without a port" not in host.run(f"! {PROGRAM} get 10.0.0.1 https://10.0.0.1:443 2>&1")


def test_the_history_asks_other_members_over_tls_even_if_the_first_is_asked_in_clear(network, tmp_path):
    tokens = write_secret(tmp_path / "tokens", f"admin {TOKEN} alice")
    options = ["--https", "0.0.0.0", *tls_options(tmp_path), "--token-file", tokens]
    far, near = network.host("10.0.0.1/24"), network.host("10.0.0.2/24")
    far.start(*options)
    near.start(*options, "--join", "10.0.0.1")
    command = f"UNUM_TOKEN_FILE={tokens} UNUM_CA_FILE={tmp_path}/root.pem {PROGRAM}"
    far.run(f"{command} set 5")
    until(lambda: "written by 127.0.0.1 as alice" in near.run(f"{command} history"))


def test_the_history_sends_no_token_to_the_plain_port_of_a_member_with_tls(network, tmp_path):
    tokens = write_secret(tmp_path / "tokens", f"admin {TOKEN}")
    far, near = network.host("10.0.0.1/24"), network.host("10.0.0.2/24")
    far.start("--https", "0.0.0.0", *tls_options(tmp_path), "--token-file", tokens)
    node = near.start("--token-file", tokens, "--join", "10.0.0.1")
    until(lambda: len(node.alive_addresses()) == 2)
    said = near.run(f"! UNUM_TOKEN_FILE={tokens} {PROGRAM} history 2>&1")
    assert "only over https://" in said
    assert "was not encrypted" not in said
