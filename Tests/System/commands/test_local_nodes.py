"""How a command without an address finds the local node, the cluster's name and the secrets.

It reads the node's environment variables, or the config files /etc/default/unum and /etc/default/unum@<cluster>.
These tests use real files and nodes. `TargetTests.swift` has the table of which source wins.

The node's variables are those such as HTTP_ADDR and CLUSTER_NAME. Variables that begin with UNUM_ are for clients.
Hosts and their nodes are named h1, h2 and so on. A new node holds the value 42.
"""

import re
import subprocess

import pytest

from unum_harness.certificates import AUTHORITY, GOOD
from unum_harness.commands import ExitStatus, assert_fails, unum, write_secret
from unum_harness.project import ENVIRONMENT, PROGRAM
from unum_harness.waiting import until

AS_NOBODY = ["setpriv", "--reuid", "65534", "--regid", "65534", "--clear-groups"]
CLOSED_PORT = ":8099"
READING_COMMANDS = ["members", "history", "status", "health"]


@pytest.fixture
def host(host):
    """Gives the host its own /run, with the program at /run/unum, where every user can reach it."""
    host.run(f"mount -t tmpfs -o mode=755 tmpfs /run; touch /run/unum; mount --bind {PROGRAM} /run/unum")
    return host


@pytest.fixture
def two_clusters(host):
    """Runs two clusters with tokens: "shop" holds 0 on port 8080, and "rollout" holds 10 on port 8081."""
    host.run("/run/unum keygen /run/shop")
    write_config(host, "unum", "CLUSTER_NAME=shop", "SECRETS_DIR=/run/shop")
    shop = host.start("--cluster=shop", "--initial=0", "--secrets-dir=/run/shop")

    host.run("/run/unum keygen /run/rollout")
    write_config(host, "unum@rollout", 'HTTP_ADDR="0.0.0.0:8081"', "SECRETS_DIR=/run/rollout")
    options = ["--cluster=rollout", "--initial=10", "--secrets-dir=/run/rollout", "--voters=h1"]
    rollout = host.start(*options, "--bind=:7947", "--http=:8081", port=8081, disk=True)

    until(lambda: shop.is_ready() and rollout.is_ready())


def write_config(host, name, *lines):
    host.run(f"cat > /etc/default/{name}", input="\n".join(lines) + "\n")


def unum_on(host, arguments, wrapper=(), **variables):
    """Like `unum`, but runs the host's /run/unum."""
    command = [*host.nsenter, *wrapper, "/run/unum", *arguments.split()]
    return subprocess.run(command, env=ENVIRONMENT | variables, capture_output=True, text=True, timeout=90)


# Choosing the node


def test_every_command_needs_only_the_cluster_name(host, two_clusters, spawn):
    assert unum_on(host, "get --cluster shop").stdout == "0\n"
    assert unum_on(host, "get --cluster rollout").stdout == "10\n"

    watch = spawn("watch --cluster rollout", host.nsenter)
    until(lambda: watch.output() == "10\n")

    # `set 0` frees the lock for the next command.
    for line in ("add 1", "set 0", "lock -- true", *READING_COMMANDS):
        command, _, arguments = line.partition(" ")
        result = unum_on(host, f"{command} --cluster rollout {arguments}")
        assert result.returncode == 0, result

    # No write has gone to "shop": it still has generation 0 and value 0.
    assert unum_on(host, "get --cluster shop --etag").stdout == "0.0\n"


def test_a_bare_command_uses_the_variables_or_else_the_only_config_file(host, two_clusters):
    host.run("rm /etc/default/unum")

    assert unum_on(host, "get", HTTP_ADDR=":8080", SECRETS_DIR="/run/shop").stdout == "0\n"
    assert unum_on(host, "get").stdout == "10\n"
    assert unum_on(host, "set 0").stdout == "0\n"
    assert unum_on(host, "lock -- /run/unum get").returncode == 0


def test_with_several_clusters_a_write_must_name_a_cluster_or_an_address(host, two_clusters):
    for command in ("set 1 --secrets-dir /run/shop", "add 1", "lock -- true"):
        result = unum_on(host, command)
        assert "has 2 clusters; add --cluster rollout or --cluster shop" in assert_fails(result, ExitStatus.USAGE)

    # A read goes to the default port, but gets no token from a config file.
    for command in ("get", "status"):
        error = assert_fails(unum_on(host, command), ExitStatus.USAGE)
        assert "Nothing was done: this host has 2 clusters. Add --cluster rollout or --cluster shop." in error
    assert unum_on(host, "get --secrets-dir /run/shop").stdout == "0\n"


def test_health_takes_the_usual_addresses_and_needs_no_secrets(host, two_clusters):
    for address in (":8081", "10.0.0.1", "http://10.0.0.1:8081"):
        assert unum_on(host, f"health {address}", HTTP_ADDR=CLOSED_PORT).returncode == 0
    assert unum_on(host, f"health {CLOSED_PORT}").returncode == ExitStatus.FAILURE

    # Unlike other commands, `health` ignores UNUM_ADDR.
    assert unum_on(host, "health", UNUM_ADDR=CLOSED_PORT).returncode == 0

    for wrong_token_file in ("/missing", "/run/rollout/tokens"):
        assert unum_on(host, "health", TOKEN_FILE=wrong_token_file).returncode == 0


# Errors


def test_an_error_says_where_the_address_came_from(host):
    from_default = unum_on(host, "get")
    assert ". The address is the default." in assert_fails(from_default, ExitStatus.NO_RESPONSE)

    # None of the following commands may fall back to this node on the default port.
    host.start("--cluster", "demo", "--size", "1").await_writable()
    write_config(host, "unum", f"HTTP_ADDR={CLOSED_PORT}")
    from_file = unum_on(host, "get")
    assert "/etc/default/unum" in assert_fails(from_file, ExitStatus.NO_RESPONSE)

    # Errors also say where a wrong cluster name came from.
    for command in ("set 1", "status", "lock -- true", "watch", "health"):
        result = unum_on(host, command, CLUSTER_NAME="foreign")
        assert "CLUSTER_NAME=foreign" in result.stdout + result.stderr, result


def test_a_mistyped_cluster_is_answered_with_the_hosts_clusters(host, two_clusters):
    result = unum_on(host, "set 1 --cluster shoq")

    error = assert_fails(result, ExitStatus.FAILURE)
    assert 'this host has no cluster "shoq". Use --cluster rollout or --cluster shop.' in error


def test_an_error_names_the_unit_whose_node_does_not_run(host):
    write_config(host, "unum@rollout", f"HTTP_ADDR={CLOSED_PORT}")

    result = unum_on(host, "status")

    assert "See systemctl status unum@rollout." in assert_fails(result, ExitStatus.NO_RESPONSE)


def test_an_invalid_or_unreadable_config_file_is_named_and_affects_only_its_cluster(host):
    host.start("--cluster", "other")
    write_config(host, "unum@invalid", "HTTP_ADDR=nonsense")
    host.run("install -m 600 /dev/null /etc/default/unum@private")

    invalid = unum_on(host, "get --cluster invalid")
    unreadable = unum_on(host, "get --cluster private", AS_NOBODY)

    assert "/etc/default/unum@invalid: HTTP_ADDR=nonsense" in assert_fails(invalid, ExitStatus.USAGE)
    assert "may not use /etc/default/unum@private" in assert_fails(unreadable, ExitStatus.USAGE)
    assert unum_on(host, "get --cluster other", AS_NOBODY).stdout == "42\n"

    # The main config file is the exception, because it could describe any cluster.
    host.run("install -m 600 /dev/null /etc/default/unum")
    assert "may not use /etc/default/unum" in unum_on(host, "get --cluster other", AS_NOBODY).stderr


def test_an_unreadable_main_file_lets_no_bare_write_reach_another_cluster(host):
    trial = host.start("--cluster", "trial")
    host.run("install -m 600 /dev/null /etc/default/unum")

    write = unum_on(host, "set 1", AS_NOBODY)

    error = assert_fails(write, ExitStatus.USAGE)
    assert "may not use /etc/default/unum" in error
    assert "add --cluster" in error
    assert trial.value() == "42"


# Tokens


def test_unreadable_tokens_are_an_error_only_if_the_node_wants_a_token(host, two_clusters):
    # Give the tokens' directory a group whose name the error must show.
    host.run("chgrp daemon /run/rollout")

    get = unum_on(host, "get --cluster rollout", AS_NOBODY)
    lock = unum_on(host, "lock --cluster rollout -- true", AS_NOBODY)

    explanation = "/run/rollout/tokens is only for the user root and the group daemon"
    assert explanation in assert_fails(get, ExitStatus.FAILURE)
    assert explanation in assert_fails(lock, ExitStatus.UNAVAILABLE)

    # A node without read tokens lets everybody read.
    host.run("sed -i /^read/d /run/rollout/tokens")
    until(lambda: unum_on(host, "get --cluster rollout", AS_NOBODY).stdout == "10\n")


# Certificates


def test_a_ca_file_does_not_forbid_plain_http_to_the_hosts_own_address(host):
    host.run("/run/unum keygen /run/secrets")
    host.start("--cluster", "own", "--secrets-dir", "/run/secrets")
    write_config(host, "unum@own", f"HTTP_ADDR={host.address}:8080", "SECRETS_DIR=/run/secrets")

    host.run("touch /run/secrets/ca.crt")

    until(lambda: unum_on(host, "get --cluster own").stdout == "42\n")


def test_advice_about_tls_does_not_guess_a_port(host):
    def ports_in(text):
        return re.findall(r":(\d+)", text)

    keygen_output = host.run("/run/unum keygen /run/secrets")
    assert ports_in(keygen_output) == []

    # With a CA file, a command refuses to send its token to another host without TLS.
    host.run("touch /run/secrets/ca.crt")
    result = unum_on(host, "get --secrets-dir /run/secrets 192.0.2.1:8082")
    error = assert_fails(result, ExitStatus.USAGE)
    assert ports_in(error) == ["8082"]


@pytest.fixture
def tls_nodes(network, tmp_path):
    """A local node with a config file, a remote node, and the directory of their secrets."""
    secrets = tmp_path / "secrets"
    unum(f"keygen {secrets}")
    write_secret(secrets / "ca.crt", AUTHORITY.chain)
    write_secret(secrets / "tls.crt", GOOD.chain)
    write_secret(secrets / "tls.key", GOOD.key_text())
    options = ["--secrets-dir", secrets, "--https", ":8443", "--join", "10.0.0.1"]
    remote = network.host("10.0.0.1/24").start(*options)
    local = network.host("10.0.0.2/24").start(*options)
    write_config(local.host, "unum", f"SECRETS_DIR={secrets}", "HTTPS_ADDR=:8443")
    until(lambda: remote.is_ready() and local.is_ready())
    return local, remote, secrets


def test_a_node_that_needs_tls_is_answered_with_a_command_that_works(tls_nodes):
    local, _, _ = tls_nodes

    refused = unum("get --cluster unum 10.0.0.1", wrapper=local.host.nsenter)

    (advised_command,) = re.findall('Run "unum (.*)"', refused.stderr)
    assert unum(advised_command, wrapper=local.host.nsenter).stdout == "42\n"


def test_a_given_address_is_not_trusted_by_the_local_nodes_ca_file(tls_nodes):
    local, _, secrets = tls_nodes
    command = f"get --cluster unum --token-file {secrets}/tokens https://10.0.0.1:8443"

    refused = unum(command, wrapper=local.host.nsenter)

    assert "certificate" in assert_fails(refused, ExitStatus.NO_RESPONSE)
    assert unum(f"{command} --ca-file {secrets}/ca.crt", wrapper=local.host.nsenter).stdout == "42\n"


def test_advice_about_tls_does_not_repeat_the_command_of_a_lock(tls_nodes):
    local, _, _ = tls_nodes

    refused = unum("lock --no-wait --cluster unum 10.0.0.1 -- backup --password=private", wrapper=local.host.nsenter)

    assert "private" not in refused.stderr
    assert "Give https://<host>:<port>" in refused.stderr


def test_history_uses_the_nodes_ca_file_but_a_write_does_not_need_it(tls_nodes):
    local, remote, secrets = tls_nodes

    # Only the remote node knows the writer, so `history` has to ask that node over HTTPS.
    remote.host.run(f"{PROGRAM} set 5 --secrets-dir {secrets}")
    until(lambda: "written by 127.0.0.1" in unum("history --cluster unum", wrapper=local.host.nsenter).stdout)

    (secrets / "ca.crt").write_text("broken")
    write = unum("set 6 --cluster unum", wrapper=local.host.nsenter)
    assert write.stdout == "6\n"
