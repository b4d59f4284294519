"""Every command fails over alike. Each gets a bad address, and then a sound or a dead one.

All nodes belong to the cluster "shop" and accept `TOKEN`, unless that is their fault. A *stranger* is another HTTP
server, such as a proxy. Many services use Unum's default port.
"""

import contextlib
import http.server
import json
import re
import threading

import pytest

from unum_harness.commands import ExitStatus, unum, write_secret
from unum_harness.waiting import until

TOKEN = "w" * 24
TOKENS = f"admin {TOKEN}\nread {'r' * 24}\n"
OTHER_TOKENS = f"admin {'x' * 24}\nread {'s' * 24}\n"
CLOSED_ADDRESS = "127.0.0.1:2"
DEAD_ADDRESS = "127.0.0.1:1"
# A node that gives a cause of its own is called by its name.
UNREADY_NAME = "newcomer"

# Each fault, and a pattern for what a message calls it.
CAUSES = {
    "closed port": "nobody listens",
    "other cluster": "does not belong to the cluster shop",
    "other tokens": "refused the token",
    "unready node": "reaches no other node|has met 1 of the 2 nodes",
    "stranger's 200": "status 200",
    "stranger's 403": "a proxy that forbids",
    "stranger's 404": "status 404",
    "stranger's 502": "status 502",
}
# The addresses take the place of the braces. With --json, a failure also has its message on standard error.
COMMANDS = [
    "get --json {}",
    "set 0 --json {}",
    "members {}",
    "health --json {}",
    "history --json {}",
    "status --json {}",
    "watch --json {}",
    "lock --no-wait {} -- true",
]
# The commands that get a real response at a bad address: a report, a state, or that there are no voters.
SERVED_BY_FAULT = {
    "unready node": {"members", "history", "status", "watch", "lock"},
    "other tokens": {"health"},
}


def name_of(command):
    return command.split()[0]


@contextlib.contextmanager
def stranger(status):
    """Yields the address of a server that is no node, and responds to every request with this status."""

    class Handler(http.server.BaseHTTPRequestHandler):
        def do_GET(self):
            self.send_response(status)
            self.send_header("Content-Length", "0")
            self.end_headers()

        do_POST = do_GET

    with http.server.ThreadingHTTPServer(("127.0.0.1", 0), Handler) as server:
        threading.Thread(target=server.serve_forever, daemon=True).start()
        try:
            yield f"127.0.0.1:{server.server_port}"
        finally:
            server.shutdown()


@pytest.fixture(scope="module")
def sound_address(module_loopback):
    """A cluster of one voter. Its value is 0, so its lock is free."""
    options = ["--cluster", "shop", "--voters", "a", "--initial", "0"]
    voter = module_loopback.start(*options, name="a", disk=True, tokens=TOKENS)
    until(lambda: voter.linearizable_read(f"Authorization: Bearer {TOKEN}").status == 200)
    return voter.url


@pytest.fixture(scope="module")
def bad_addresses(module_loopback):
    start = module_loopback.start
    unready = start("--cluster", "shop", "--size", "3", name=UNREADY_NAME, tokens=TOKENS)
    # At first it says only that it is starting, and holds back reads.
    until(lambda: re.search(CAUSES["unready node"], unready.value(f"Authorization: Bearer {TOKEN}")))
    addresses = {
        "closed port": CLOSED_ADDRESS,
        "other cluster": start("--cluster", "staging").url,
        "other tokens": start("--cluster", "shop", tokens=OTHER_TOKENS).url,
        "unready node": unready.url,
    }
    with contextlib.ExitStack() as servers:
        for status in (200, 403, 404, 502):
            addresses[f"stranger's {status}"] = servers.enter_context(stranger(status))
        yield addresses


@pytest.fixture
def arguments(tmp_path):
    """A function that gives a command its addresses, the cluster's name and the token."""
    token_file = write_secret(tmp_path / "tokens", TOKENS)

    def complete(command, *addresses):
        return command.format(f"--cluster shop --token-file {token_file} {' '.join(addresses)}")

    return complete


@pytest.mark.parametrize("fault", CAUSES)
@pytest.mark.parametrize("command", [command for command in COMMANDS if name_of(command) not in ("status", "watch")])
def test_a_sound_address_serves_after_a_bad_one(arguments, bad_addresses, sound_address, command, fault):
    result = unum(arguments(command, bad_addresses[fault], sound_address))

    assert result.returncode == ExitStatus.SUCCESS, result


@pytest.mark.parametrize("fault", CAUSES)
def test_a_watch_gets_its_value_despite_a_bad_address(arguments, bad_addresses, sound_address, spawn, fault):
    watch = spawn(arguments("watch --json {}", bad_addresses[fault], sound_address))

    until(lambda: '"value":0' in watch.output())


@pytest.mark.parametrize("fault", CAUSES)
def test_a_status_reports_the_sound_node_and_names_the_bad_address(arguments, bad_addresses, sound_address, fault):
    result = unum(arguments("status --json {}", bad_addresses[fault], sound_address))

    status = json.loads(result.stdout)
    assert result.returncode == ExitStatus.FAILURE
    assert status["healthy"] is False
    assert [voter["name"] for voter in status["voters"]] == ["a"]
    assert bad_addresses[fault] in result.stdout


@pytest.mark.parametrize(
    "command, fault",
    [
        (command, fault)
        for command in COMMANDS
        for fault in CAUSES
        if name_of(command) not in SERVED_BY_FAULT.get(fault, ())
    ],
)
def test_a_failure_names_each_address_with_its_cause(arguments, bad_addresses, command, fault):
    bad_address = bad_addresses[fault]

    result = unum(arguments(command, bad_address, DEAD_ADDRESS))

    assert result.returncode != ExitStatus.SUCCESS
    message = result.stderr
    if "--json" in command:
        report = json.loads(result.stdout)
        message = report["detail"]
        assert {failure["address"] for failure in report["failures"]} == {bad_address, DEAD_ADDRESS}
    assert bad_address in message or UNREADY_NAME in message
    assert DEAD_ADDRESS in message
    assert re.search(CAUSES[fault], message, re.IGNORECASE)
    assert "this node" not in message.lower()


def test_the_json_of_a_failure_has_a_state_only_if_one_address_was_tried(arguments, bad_addresses):
    unready_address = bad_addresses["unready node"]

    of_one = json.loads(unum(arguments("get --json {}", unready_address)).stdout)
    of_two = json.loads(unum(arguments("get --json {}", unready_address, DEAD_ADDRESS)).stdout)

    assert of_one["state"] == "unready"
    assert "state" not in of_two


def test_a_watch_that_only_an_unready_node_serves_names_each_address(arguments, bad_addresses, spawn):
    unready_address = bad_addresses["unready node"]

    watch = spawn(arguments("watch {}", unready_address, DEAD_ADDRESS))

    until(lambda: f"{unready_address} is not ready. Nobody listens at {DEAD_ADDRESS}" in watch.output())


# Without --cluster


def test_a_strangers_denial_does_not_stop_a_watch_without_a_token(node, spawn, tmp_path):
    node.write(1)
    file = tmp_path / "value"

    with stranger(403) as address:
        spawn(f"watch {address} {node.url} --file {file}")

        until(lambda: file.exists() and file.read_text() == "1\n")


@pytest.mark.parametrize("tokens", [OTHER_TOKENS, None], ids=["outdated token", "no token"])
def test_a_denied_write_does_not_go_on_to_another_cluster(start, tmp_path, tokens):
    shop = start("--cluster", "shop", tokens=TOKENS)
    staging = start("--cluster", "staging")
    until(lambda: shop.is_ready() and staging.is_ready())
    token_option = f"--token-file {write_secret(tmp_path / 'tokens', tokens)}" if tokens else ""

    result = unum(f"set 1 {token_option} {shop.url} {staging.url}")

    assert result.returncode == ExitStatus.FAILURE
    assert staging.value() == "42"
    for expected in (f"{shop.url} belongs to the cluster shop", f"{staging.url} to staging", "--cluster"):
        assert expected in result.stderr
