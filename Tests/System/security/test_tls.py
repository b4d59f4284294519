"""Nodes that speak TLS themselves, asked by Python, curl, openssl and our own commands."""

import datetime
import ipaddress
import re
import signal
import socket
import ssl
import subprocess
import time

import pytest
from cryptography import x509
from cryptography.hazmat.primitives import hashes, serialization
from cryptography.hazmat.primitives.asymmetric import ec, ed25519, rsa
from test_limits import WORST, peak_with_all_connections_in_use

from unum_harness.hosts.loopback import (
    ENVIRONMENT,
    JSON,
    PATIENCE,
    PROGRAM,
    Connection,
    meanwhile,
    memory_limit,
    request,
    run,
    tool,
    until,
    write_secret,
)

TOKEN = "canary-7d1fe0c2b9-of-tls"
BEARER = f"Authorization: Bearer {TOKEN}"


class Certificate:
    """A key and its certificate, for these names; without any, for an authority. `days` count from today."""

    def __init__(self, *names, issuer=None, days=(-1, 1), key=None):
        self.key, self.serial = key or ec.generate_private_key(ec.SECP256R1()), x509.random_serial_number()
        self.name = x509.Name.from_rfc4514_string(f"CN={self.serial}")
        signer, now = issuer or self, datetime.datetime.now(datetime.UTC).replace(tzinfo=None)
        hosts = [x509.IPAddress(ipaddress.ip_address(name)) if name[0].isdigit() else x509.DNSName(name) for name in names]
        builder = x509.CertificateBuilder(
            signer.name, self.name, self.key.public_key(), self.serial, *(now + datetime.timedelta(day) for day in days))
        builder = builder.add_extension(x509.SubjectAlternativeName(hosts) if names else x509.BasicConstraints(True, None), not names)
        own = builder.sign(signer.key, hashes.SHA256()).public_bytes(serialization.Encoding.PEM).decode()
        self.chain = own + (issuer.chain if issuer and issuer is not ROOT else "")

    def key_text(self, passphrase=None):
        encryption = serialization.BestAvailableEncryption(passphrase) if passphrase else serialization.NoEncryption()
        return self.key.private_bytes(serialization.Encoding.PEM, serialization.PrivateFormat.PKCS8, encryption).decode()


ROOT = Certificate()
# Clients know only the root, so a node has to send its chain.
INTERMEDIATE = Certificate(issuer=ROOT)
GOOD = Certificate("localhost", "127.0.0.1", "10.0.0.1", issuer=INTERMEDIATE)
EXPIRED, EARLY = (Certificate("localhost", issuer=ROOT, days=days) for days in [(-2, -1), (1, 2)])
RENEWED = Certificate("localhost", issuer=ROOT, key=rsa.generate_private_key(65537, 2048))
MISTAKES = {
    "--tls-cert-file .*: the certificate expired at 20": (EXPIRED.chain, EXPIRED.key_text()),
    "--tls-cert-file .*: the certificate is not valid before 20": (EARLY.chain, EARLY.key_text()),
    "--tls-cert-file .*: no certificate can be read": (GOOD.key_text(), GOOD.key_text()),
    "--tls-cert-file .*: no certificate can be read from it": ("", GOOD.key_text()),
    "--tls-key-file .*: the key does not belong": (GOOD.chain, EXPIRED.key_text()),
    "--tls-key-file .*: the key does not belong to the certificate": (GOOD.chain, RENEWED.key_text()),
    "--tls-key-file .*: no private key can be read": (GOOD.chain, GOOD.chain),
    "--tls-key-file .*: no private key .* without a passphrase": (GOOD.chain, GOOD.key_text(b"secret")),
}


def files(directory, chain=GOOD.chain, key=None):
    """Writes the files, and returns the options that name them."""
    (directory / "root.pem").write_text(ROOT.chain)
    (directory / "chain.pem").write_text(chain)
    return "--tls-cert-file", directory / "chain.pem", "--tls-key-file", write_secret(directory / "key.pem", key or GOOD.key_text())


@pytest.fixture
def secure(start, tmp_path):
    """Starts a node with TLS on loopback."""

    def start_secure(certificate=GOOD, **settings):
        node = start("--https", "127.0.0.1:0", *files(tmp_path, certificate.chain, certificate.key_text()), **settings)
        node.secure_port = int(until(lambda: re.search(r"HTTPS 127.0.0.1:(\d+), with a certificate", node.log()))[1])
        return node

    return start_secure


def connect(node, **options):
    """A connection that fails if it ends without TLS's own goodbye."""
    connection = Connection(node.secure_port, **options)
    connection.input.close()
    context = ssl.create_default_context(cadata=ROOT.chain)
    context.verify_flags &= ~ssl.VERIFY_X509_STRICT
    connection.socket = context.wrap_socket(connection.socket, server_hostname="localhost", suppress_ragged_eofs=False)
    connection.input = connection.socket.makefile("rb")
    node.connections.append(connection)
    return connection


def serial(connection):
    return int(connection.socket.getpeercert()["serialNumber"], 16)


def unum(*arguments, **variables):
    done = subprocess.run([PROGRAM, *arguments], env=ENVIRONMENT | variables, capture_output=True, text=True, timeout=PATIENCE)
    return done.returncode, (done.stdout + done.stderr).strip()


def test_requests_of_every_kind_are_answered_in_order_and_within_the_same_limits(secure):
    connection = connect(node := secure())
    # This takes several records of TLS, and both ways through the server.
    connection.write(b"".join(request(f"POST /set/{value}" + "?wait=1" * (value % 7 == 0)) for value in range(1000)))
    assert [int(connection.answer().text) for _ in range(1000)] == list(range(1000))
    assert connection.ask("GET /openapi.json").json == node.ask("GET /openapi.json").json
    assert connection.ask("GET https://localhost/get", "Connection: close").text.strip() == "999" and connection.rest() == b""
    assert connect(node).ask("GET /get", "X: " + "x" * 20_000).status == 431


def test_curl_and_openssl_are_served_with_tls_1_2_or_later(secure, tmp_path):
    node = secure()
    assert run(f"{tool('curl')} -sS --noproxy '*' --cacert {tmp_path}/root.pem https://localhost:{node.secure_port}/get") == "42"
    for version, words in ("1_3", "ALPN protocol: http/1.1"), ("1_2", "Verification: OK"), ("1_1", "alert protocol version"):
        assert words in run(
            f"{tool('openssl')} s_client -connect 127.0.0.1:{node.secure_port} -tls{version} -cipher DEFAULT@SECLEVEL=0 -alpn h2,http/1.1 "
            f"-CAfile {tmp_path}/root.pem < /dev/null 2>&1 || true")


def test_both_ports_share_their_places_and_clients_that_never_finish_lose_them(secure):
    node = secure(files=300)
    limit = int(node.metrics()["unum_http_connections_limit"])
    for number in range(2 * limit):
        node.connections.append(Connection(node.secure_port).write(b"\x16\x03\x01") if number % 2 else connect(node))
    until(lambda: limit - 1 <= node.metrics()["unum_http_connections"] <= limit)
    assert connect(node).ask("GET /get").status == 200
    assert Connection(node.secure_port).send("GET /get").rest()[:4] != b"HTTP"
    node.process.terminate()
    assert node.process.wait(PATIENCE) == 0


@pytest.mark.slow
@pytest.mark.parametrize("kind", WORST)
def test_with_all_connections_and_watchers_in_use_a_node_fits_the_memory_limit_for_tls(secure, kind):
    node = secure()
    peak = peak_with_all_connections_in_use(node, kind, lambda **options: connect(node, **options))
    assert peak < memory_limit("kubernetes-tls/kustomization.yaml") * 3 / 4


def test_a_stop_ends_a_stream_in_order(secure):
    connection = connect(node := secure()).send("GET /watch")
    assert connection.head().status == 200 and next(events := connection.events())["data"]["value"] == 42
    node.process.terminate()
    assert list(events) == [] and connection.rest() == b""
    connection.close()
    assert node.process.wait(PATIENCE) == 0


def test_sighup_takes_a_new_certificate_but_no_wrong_one_and_drops_no_connection(secure, tmp_path):
    node = secure(tokens="write " + "o" * 24)
    kept = connect(node)
    for count, (complaint, texts) in enumerate(MISTAKES.items(), 1):
        files(tmp_path, *texts)
        node.reload("tokens", f"write {TOKEN}")
        lines = until(lambda: re.findall(r"Keeping the old certificate: (.*)", node.log())[count - 1:])
        assert re.match(complaint, lines[0]) and serial(connect(node)) == GOOD.serial
    # The tokens do not wait for a good certificate. New ones end streams, so this one begins afterwards.
    assert kept.ask("POST /set/5", BEARER).status == 200
    stream = connect(node).send("GET /watch?after=1.5")
    assert stream.head().status == 200

    files(tmp_path, RENEWED.chain, RENEWED.key_text())
    node.process.send_signal(signal.SIGHUP)
    until(lambda: "Reloaded the certificate" in node.log())
    assert serial(connect(node)) == RENEWED.serial
    assert kept.ask("POST /set/6", BEARER).status == 200 and next(stream.events())["data"]["value"] == 6


def mount(directory, **texts):
    """Changes files as Kubernetes does in a mounted Secret: each is a link through `..data`, and that link is swapped."""
    (version := directory / f"..{time.monotonic_ns()}").mkdir(parents=True)
    for name, text in texts.items():
        write_secret(version / name, text)
        if not (directory / name).is_symlink():
            (directory / name).symlink_to(f"..data/{name}")
    (directory / "next").symlink_to(version.name)
    (directory / "next").rename(directory / "..data")


def test_a_node_and_its_watchers_follow_their_mounted_files_without_a_signal(network, tmp_path):
    host, ours, theirs = network.join("10.0.0.1/24"), tmp_path / "node", tmp_path / "client"
    keys = [unum("keygen")[1] for _ in range(2)]
    old, new = f"read {'r' * 24}\nwrite {'o' * 24}", f"read {'s' * 24}\nwrite {TOKEN}"
    mount(ours, chain=GOOD.chain, key=GOOD.key_text(), tokens=old, keys=keys[0])
    mount(theirs, root=ROOT.chain, tokens=old)
    node = host.start("--https", "0.0.0.0", "--tls-cert-file", ours / "chain", "--tls-key-file", ours / "key",
                      "--token-file", ours / "tokens", "--key-file", ours / "keys")
    trust = ["--token-file", theirs / "tokens", "--ca-file", theirs / "root", "https://localhost:8443"]
    for command in ["watch"], ["members", "--watch"]:
        with open(tmp_path / command[0], "w") as output:
            network.spawn([PROGRAM, *command, *trust], stdout=output, stderr=output)
    watched, members = (tmp_path / "watch").read_text, (tmp_path / "members").read_text
    until(lambda: "42\n" in watched() and " alive" in members())

    # The node's files change first, so its clients are refused for a while.
    mount(ours, chain=GOOD.chain, key=RENEWED.key_text(), tokens=new)
    until(lambda: "still trying" in watched() and "trying again" in members())
    renewed = Certificate("localhost", issuer=(root := Certificate()), days=(-1, 30))
    assert node.log().count("Keeping the old certificate") == node.log().count("Keeping the old keys") == 1
    mount(ours, chain=renewed.chain, key=renewed.key_text(), tokens=new, keys="\n".join(keys))
    until(lambda: "Reloaded the certificate" in node.log() and node.log().count("Keys: ") == 2)
    mount(theirs, root=root.chain, tokens=new)
    assert unum("set", "7", *trust) == (0, "7")
    until(lambda: "\n7\n" in watched() and members().count(" alive") == 2)
    assert node.log().count("Keeping the old") == 2 and node.log().count("Reloaded the tokens") == 1
    page = node.ask("/metrics", headers={"Authorization": f"Bearer {TOKEN}"}).text
    for end, days in ("start", -1), ("expiry", 30):
        seconds = float(re.search(rf"^unum_certificate_{end}_timestamp_seconds (.*)", page, re.M)[1])
        assert abs(seconds - time.time() - days * 86_400) < 600


def test_a_certificate_that_comes_too_early_is_taken_once_it_is_valid(secure, tmp_path):
    node = secure()
    # As from an authority whose clock is five seconds ahead.
    early = Certificate("localhost", issuer=ROOT, days=(5 / 86_400, 1))
    files(tmp_path, early.chain, early.key_text())
    node.process.send_signal(signal.SIGHUP)
    until(lambda: "Reloaded the certificate" in node.log())
    assert serial(connect(node)) == early.serial


def test_a_file_that_is_still_being_written_is_not_taken(start):
    node = start(tokens=f"write {TOKEN}")
    # Each of these is a valid file, and none lasts from one reading to the next.
    with open(node.directory / "tokens", "a", buffering=1) as file, meanwhile(lambda: file.write("\n"), pause=0.005):
        file.write(f"\nread {'r' * 24}\n")
        for count in range(1, 4):
            node.process.send_signal(signal.SIGHUP)
            until(lambda: node.log().count("SIGHUP") == count)
        assert node.ask("GET /get?after=0.42&wait=1s").status == 204 and "Reloaded" not in node.log()
    until(lambda: node.ask("GET /get").status == 401)


@pytest.mark.parametrize("key", [ec.generate_private_key(ec.SECP521R1()), ed25519.Ed25519PrivateKey.generate(), RENEWED.key])
def test_commands_accept_every_kind_of_key_that_a_node_can_serve(secure, tmp_path, key):
    node = secure(Certificate("localhost", issuer=ROOT, key=key)).writable()
    assert unum("get", "--ca-file", tmp_path / "root.pem", f"https://localhost:{node.secure_port}") == (0, "42")


def refusal(*options):
    status, text = unum("--bind", "127.0.0.1:0", "--http", "127.0.0.1:0", *options)
    assert "\n" not in text
    return status, text.removeprefix("unum: ")


@pytest.mark.parametrize("complaint", MISTAKES)
def test_a_wrong_file_is_one_line_at_the_start(tmp_path, complaint):
    status, text = refusal("--https", "127.0.0.1:0", *files(tmp_path, *MISTAKES[complaint]))
    assert status == 64 and re.match(complaint, text), text


def test_so_are_a_missing_option_a_port_in_use_and_a_key_that_everybody_may_read(tmp_path):
    options = files(tmp_path)
    assert refusal(*options)[1].endswith("TLS also needs --https (HTTPS_ADDR); give all three, or none")
    assert refusal("--https", ":0", *options[:2])[1].startswith("--https :0: TLS also needs --tls-key-file")
    assert refusal("--https", "name", *options)[1].startswith("--https name: not an IP address")
    with socket.create_server(("127.0.0.1", 0)) as taken:
        address = f"127.0.0.1:{taken.getsockname()[1]}"
        assert refusal("--https", address, *options) == (
            1, f"HTTPS address {address} is in use by another process; stop it or choose another with --https (HTTPS_ADDR)")
    (tmp_path / "key.pem").chmod(0o644)
    assert "every user of this machine may read" in refusal("--https", ":0", *options)[1]


def test_a_token_from_another_machine_counts_only_over_tls(network, tmp_path):
    tokens = write_secret(tmp_path / "tokens", f"write {TOKEN}")
    node = network.host("10.0.0.1/24").start("--https", "0.0.0.0", *files(tmp_path), "--token-file", tokens)
    other = network.host("10.0.0.2/24")

    def ask(host, url, *fields):
        return host.run(f"{tool('curl')} -sS --cacert {tmp_path}/root.pem {url}" + "".join(f" -H '{field}'" for field in fields)).strip()

    assert ask(other, "https://10.0.0.1:8443/set/1", BEARER) == "1"
    assert [ask(node.host, f"http://{own}:8080/set/2", BEARER) for own in ("127.0.0.1", "10.0.0.1")] == ["2", "2"]
    for path in "set/3", "get":
        assert "only over https://" in ask(other, f"http://10.0.0.1:8080/{path}", BEARER)
        assert '"reason":"tls_needed"' in ask(other, f"http://10.0.0.1:8080/{path}", BEARER, JSON)
    assert "only over https://" in other.run(f"! UNUM_TOKEN_FILE={tokens} {PROGRAM} set 4 10.0.0.1 2>&1")
    assert ask(other, "http://10.0.0.1:8080/get") == "2" and "Anyone who can reach HTTPS" not in node.log()
    # Without --ca-file, commands trust the file that the image has too.
    assert other.run(f"mount --bind {tmp_path}/root.pem /etc/ssl/certs/ca-certificates.crt; {PROGRAM} get https://10.0.0.1:8443") == "2\n"
    without_tokens = other.start("--http", "127.0.0.1", "--https", "0.0.0.0", *files(tmp_path))
    until(lambda: "Anyone who can reach HTTPS at 0.0.0.0:8443" in without_tokens.log())


def test_every_command_that_takes_addresses_speaks_tls(secure, tmp_path):
    node = secure().writable()
    trust = ["--ca-file", tmp_path / "root.pem", f"https://localhost:{node.secure_port}"]
    assert unum("set", "-5", *trust) == unum("get", trust[-1], UNUM_CA_FILE=trust[1]) == (0, "-5")
    commands = re.findall(r"^  ([a-z]+) ", unum("--help")[1].partition("SUBCOMMANDS:")[2], re.M)
    asking = {command for command in commands if "<address>" in unum("help", command)[1]}
    for command in asking - {"watch", "health", "lock"}:
        assert unum(command, *trust, UNUM_CA_FILE="/overridden")[0] == 0, command
    # Only the node can have said that it has no voters.
    assert "needs voters" in subprocess.run([PROGRAM, "lock", *trust, "--", "true"], capture_output=True, text=True).stderr
    assert len(asking) > 5 and unum("watch", *trust, "--exec", "sh", "-c", "echo $UNUM_VALUE; kill $PPID")[1].startswith("-5")


def test_commands_verify_the_authority_and_the_name(secure, tmp_path):
    node, root = secure(Certificate("elsewhere.example", issuer=ROOT)), tmp_path / "root.pem"
    for host in "localhost", "127.0.0.1":
        status, text = unum("set", "5", "--ca-file", root, f"https://{host}:{node.secure_port}")
        assert status == 2 and "its certificate is for another name" in text and "subjectAltName" in text
    url = f"https://localhost:{secure().secure_port}"
    (tmp_path / "other.pem").write_text(Certificate().chain)
    for trust in [], ["--ca-file", tmp_path / "other.pem"]:
        status, text = unum("get", url, *trust)
        assert status == 2 and "is not trusted" in text and "--ca-file" in text
    for complaint, arguments in {
            "does not use TLS": [root, url, "192.0.2.1"], "(No such file": ["/missing", url],
            "no certificate": [tmp_path / "key.pem", url]}.items():
        status, text = unum("get", "--ca-file", *arguments)
        assert status == 64 and complaint in text


def test_a_wrong_scheme_or_a_missing_port_gets_a_hint(secure, network):
    node = secure()
    for command in ["get"], ["set", "5"], ["watch"]:
        assert "if that port speaks TLS, use https://" in unum(*command, f"localhost:{node.secure_port}")[1]
    assert "does not speak TLS, so use its HTTPS port, or http://" in unum("get", f"https://localhost:{node.port}")[1]
    host = network.host("10.0.0.1/24")
    for scheme, meant in ("https", 443), ("http", 80):
        assert f"means {meant}, so add the node's port" in host.run(f"! {PROGRAM} get {scheme}://10.0.0.1 2>&1")
    assert "without a port" not in host.run(f"! {PROGRAM} get 10.0.0.1 https://10.0.0.1:443 2>&1")


def test_the_history_asks_other_members_over_tls_even_if_the_first_is_asked_in_clear(network, tmp_path):
    tokens = write_secret(tmp_path / "tokens", f"admin {TOKEN} alice")
    options = ["--https", "0.0.0.0", *files(tmp_path), "--token-file", tokens]
    far, near = network.host("10.0.0.1/24"), network.host("10.0.0.2/24")
    far.start(*options)
    near.start(*options, "--join", "10.0.0.1")
    command = f"UNUM_TOKEN_FILE={tokens} UNUM_CA_FILE={tmp_path}/root.pem {PROGRAM}"
    far.run(f"{command} set 5")
    until(lambda: "written by 127.0.0.1 as alice" in near.run(f"{command} history"))
