"""Words, variables, paths and files as people really type and save them. A new node holds 42."""

import json

import pytest

from unum_harness.certificates import AUTHORITY, GOOD, Certificate, tls_options
from unum_harness.commands import ExitStatus, Outcome, assert_fails, outcome, unum, write_secret
from unum_harness.hosts.loopback import ANY_PORTS
from unum_harness.waiting import until

MARK = "\ufeff"
TOKEN = "0123456789abcdefghijkl"


@pytest.mark.parametrize(
    "arguments",
    [
        "set 1 --for 30 minutes {}",
        "set 1 {} --for 2 h",
        "get --linearizable --timeout 5 ms {}",
        "watch --timeout 2 min {} --exec true",
        "lock --for 30 min {} -- true",
    ],
)
def test_a_unit_after_a_space_is_refused(start, arguments):
    node = start().await_writable()

    result = unum(arguments.format(f":{node.port}"))

    assert "a unit is not an address" in assert_fails(result, ExitStatus.USAGE)
    assert node.value() == "42"


def test_another_word_after_a_bare_time_must_be_a_host(host):
    node = host.start("--size", 1).await_writable()
    host.set_names({"alpha": ["10.0.0.1"]})

    unknown = unum("set 1 --for 30 Minuten 10.0.0.1", wrapper=host.nsenter)

    assert "Minuten: follows a time without a unit" in assert_fails(unknown, ExitStatus.USAGE)
    assert node.value() == "42"
    assert unum("set 1 --for 30 alpha 10.0.0.1", wrapper=host.nsenter).stdout == "1\n"


def test_spaces_around_a_commands_words_are_ignored(start):
    node = start("--voters", " a ", name="a", disk=True).await_writable()
    address = f" :{node.port} , "
    condition = f" {node.stamp()} "

    timed = unum(["set", " 5 ", "--for", " 1h ", "--then", " -1 ", "--wait", " all ", "--if", condition, address])

    assert outcome(timed) == Outcome(0, "5")
    assert (node.stamp().timer.milliseconds, node.stamp().timer.then) == (3_600_000, -1)
    node.write(0)
    assert outcome(unum(["set", "--bit", " 3 ", " on "], UNUM_ADDR=address)) == Outcome(0, "8")


@pytest.mark.parametrize(
    "variable, value, mistake",
    [
        ("CLUSTER_NAME", '"shop"', "a quote"),
        ("CLUSTER_NAME", "shop # the switch", "a comment"),
        ("NODE_NAME", "a ", "a space"),
        ("NODE_NAME", "$HOSTNAME", "a variable"),
        ("VOTERS", "a,'b',c", "a quote"),
        ("EXPECT_WATCH", "a, # b", "a comment"),
    ],
)
def test_a_mistyped_name_is_refused_before_anything_is_stored(tmp_path, variable, value, mistake):
    result = unum(ANY_PORTS, DATA_DIR=tmp_path / "data", **{variable: value})

    error = assert_fails(result, ExitStatus.USAGE)
    assert f"{variable}={value}: the name" in error
    assert mistake in error
    assert list(tmp_path.iterdir()) == []


@pytest.mark.parametrize("name", ['"shop"', "shop "])
def test_a_node_with_a_store_keeps_its_mistyped_name_and_warns(start, tmp_path, name):
    founder = start("--cluster", name, DATA_DIR=tmp_path / "data").await_writable()
    founder.write(7)
    founder.stop()
    assert "the name" not in founder.log()

    node = start(CLUSTER_NAME=name, DATA_DIR=tmp_path / "data")

    until(lambda: f"warning CLUSTER_NAME={name}: the name begins or ends with" in node.log())
    assert node.value() == "7"


@pytest.mark.parametrize("path", ["~/unum", '"data"', "data ", "new/data # the disk", "$HOME/unum"])
@pytest.mark.parametrize("command", [[*ANY_PORTS.split(), "--data"], ["keygen"], ["watch", "--file"]])
def test_a_mistyped_path_is_not_created(tmp_path, command, path):
    result = unum([*command, path], directory=tmp_path)

    assert result.returncode == ExitStatus.USAGE
    assert "correct the path, or create that name yourself" in result.stderr
    assert list(tmp_path.iterdir()) == []


def test_a_mistyped_base_of_the_default_directory_is_not_created(tmp_path):
    result = unum(ANY_PORTS, XDG_STATE_HOME=tmp_path / "state # ours")

    assert "has a comment in it" in assert_fails(result, ExitStatus.USAGE)
    assert list(tmp_path.iterdir()) == []


def test_an_odd_directory_that_exists_is_used(start, tmp_path):
    (tmp_path / "Disk #2").mkdir()

    start(DATA_DIR=tmp_path / "Disk #2/unum").await_writable()

    assert (tmp_path / "Disk #2/unum/value").exists()


def test_a_missing_secret_says_what_is_odd_about_its_path(tmp_path):
    write_secret(tmp_path / "tokens", f"write {TOKEN}\n")

    result = unum("get", directory=tmp_path, UNUM_TOKEN_FILE="tokens ")

    assert "[tokens ] begins or ends with a space" in assert_fails(result, ExitStatus.USAGE)


@pytest.mark.parametrize("encoding", ["utf-16", "utf-16-le", "latin-1"])
@pytest.mark.parametrize("option", ["--token-file", "--ca-file"])
def test_a_file_in_another_encoding_is_refused_with_that_cause(tmp_path, option, encoding):
    text = f"write {TOKEN}\n" if option == "--token-file" else AUTHORITY.chain
    write_secret(tmp_path / "file", "").write_bytes(f"# für uns\n{text}".encode(encoding))

    result = unum(f"get {option} file https://localhost:1", directory=tmp_path)

    assert "file: is not UTF-8 text; save it as UTF-8" in assert_fails(result, ExitStatus.USAGE)


@pytest.mark.parametrize("file", ["unum", "unum@shop"])
def test_a_units_file_in_another_encoding_is_refused_and_the_default_port_gets_no_write(host, file):
    other = host.start("--size", 1).await_writable()
    host.run(f"printf '# für uns\\nHTTP_ADDR=:8090\\n' | iconv -f UTF-8 -t LATIN1 > /etc/default/{file}")

    result = unum("set 7", wrapper=host.nsenter)

    assert f"/etc/default/{file}: is not UTF-8 text; save it as UTF-8" in assert_fails(result, ExitStatus.USAGE)
    assert other.value() == "42"


def test_a_units_file_whose_mark_hides_its_port_is_refused_and_the_default_port_gets_no_write(host):
    other = host.start("--size", 1).await_writable()
    host.run(f"echo '{MARK}HTTP_ADDR=:8090' > /etc/default/unum")

    result = unum("set 7", wrapper=host.nsenter)

    assert "/etc/default/unum: has a byte order mark" in assert_fails(result, ExitStatus.USAGE)
    assert other.value() == "42"


@pytest.mark.parametrize(
    "save",
    [
        pytest.param(lambda text: text.replace("-----BEGIN", f"{MARK}-----BEGIN"), id="a mark before each block"),
        pytest.param(lambda text: text.replace("\n", " \r\n  "), id="indented, with Windows' line ends"),
    ],
)
def test_every_block_of_a_pem_file_is_used_however_it_was_saved(start, tmp_path, save):
    certificate = Certificate("localhost", issuer=Certificate(issuer=AUTHORITY))
    options = tls_options(tmp_path, save(certificate.chain), save(certificate.key_text()))
    node = start("--https", "127.0.0.1:0", *options).await_writable()
    (tmp_path / "ca").write_text(save(Certificate().chain + AUTHORITY.chain))

    result = unum(f"get --ca-file ca https://localhost:{node.https_port}", directory=tmp_path)

    assert outcome(result) == Outcome(0, "42")


def test_a_certificate_that_the_library_would_skip_is_an_error(tmp_path):
    options = tls_options(tmp_path, f"{GOOD.chain}> {AUTHORITY.chain}")

    node = unum([*ANY_PORTS.split(), "--https", "127.0.0.1:0", *options])
    client = unum("get --ca-file chain.pem https://localhost:1", directory=tmp_path)

    assert "not all of its 3 certificates can be read" in assert_fails(node, ExitStatus.FAILURE)
    assert "not all of its 3 certificates can be read" in assert_fails(client, ExitStatus.USAGE)


def test_json_has_no_raw_marks_or_controls(start):
    node = start().await_writable()
    node.ask(f"POST /notify/1/{node.stamp().generation + 1}?notifier=%C2%9B%E2%80%AEjob")

    history = unum(f"history --json :{node.port}").stdout

    assert history.isascii()
    assert json.loads(history)["entries"][-1]["from"] == "\x9b\u202ejob"


def test_an_error_escapes_a_name_once(start):
    node = start("--cluster", "a\\b").await_writable()

    result = unum(["get", "--cluster", "c\u202e", f":{node.port}"])

    assert r'the cluster "c\u{202E}", but to "a\\b"' in result.stderr


def test_the_log_has_the_whole_name_of_a_missing_watch(start):
    node = start(EXPECT_WATCH="Checkout-Maintenance-EU1")

    until(lambda: "watch_missing" in node.log())

    assert '"Checkout-Maintenance-EU1"' in node.log()


@pytest.mark.parametrize("command", ["get {}", "set 42 {}", "watch {} --exec sh -c", "lock {} -- echo 42"])
def test_the_last_of_many_names_serves(host, command):
    node = host.start("--voters", "h1", "--initial", 0 if "lock" in command else 42, "--http", "127.0.0.1", disk=True)
    until(node.is_ready)
    closed = {f"closed{number}": [f"127.0.1.{number}"] for number in range(1, 101)}
    host.set_names({**closed, "node": ["127.0.0.1"]})
    words = command.format(" ".join([*closed, "node"])).split()
    if "watch" in command:
        words.append("echo $UNUM_VALUE; kill $PPID")

    assert unum(words, wrapper=host.nsenter).stdout == "42\n"


@pytest.mark.parametrize("count", [1025, 20_000])
def test_too_many_addresses_are_refused(count):
    result = unum(["get", *(f":{port}" for port in range(1, count + 1))])

    assert "more than the limit of 1024" in assert_fails(result, ExitStatus.USAGE)
