"""A command without an address finds its node, the cluster's name and the secrets in the node's variables or in /etc/default."""

import re

import pytest

from unum_harness.certificates import AUTHORITY, GOOD
from unum_harness.commands import assert_fails, unum, write_secret
from unum_harness.project import PROGRAM
from unum_harness.waiting import until

NOBODY = ["setpriv", "--reuid", "65534", "--regid", "65534", "--clear-groups"]


@pytest.fixture
def host(network):
    """A host with a /run of its own, which any user may enter, and no node yet."""
    made = network.host("10.0.0.1/24")
    made.run(f"mount -t tmpfs -o mode=755 tmpfs /run; touch /run/unum; mount --bind {PROGRAM} /run/unum")
    return made


@pytest.fixture
def clusters(host, tmp_path):
    """That host with two secured clusters: shop holds 0 on the default port, and rollout holds 10 and has a voter."""
    host.run("/run/unum keygen /run/shop; /run/unum keygen /run/rollout")
    host.run(
        "cat > /etc/default/unum", "#HTTP_ADDR=:1\nCLUSTER_NAME=old\n CLUSTER_NAME = 'shop' \nSECRETS_DIR=/run/shop\n"
    )
    host.run("cat > /etc/default/unum@rollout", 'HTTP_ADDR="0.0.0.0:8081"\nSECRETS_DIR=/run/rollout\n')
    nodes = [
        host.start("--cluster", "shop", "--initial", "0", "--secrets-dir", "/run/shop"),
        host.start(
            "--cluster",
            "rollout",
            "--initial",
            "10",
            "--secrets-dir",
            "/run/rollout",
            "--bind",
            ":7947",
            "--http",
            ":8081",
            "--voters",
            "h1",
            "--data",
            tmp_path / "data",
            port=8081,
        ),
    ]
    until(lambda: all(node.is_ready() for node in nodes))
    return host


def ask(host, line, user=(), **variables):
    # The shell drops the program's own path, which another user may not be able to reach.
    return unum(line, wrapper=[*host.nsenter, *user, "sh", "-c", 'exec /run/unum "$@"'], **variables)


def test_the_name_is_all_that_any_command_needs(clusters, spawn):
    assert [ask(clusters, f"get --cluster {name}").stdout for name in ("shop", "rollout")] == ["0\n", "10\n"]
    watch = spawn("watch --cluster rollout", clusters.nsenter)
    until(lambda: watch.output() == "10\n")
    for line in (
        "add 1",
        "set 0",
        "lock -- true",
        "members",
        "history",
        "trace",
        "status",
        "health",
        "health --voter h1",
    ):
        command, _, rest = line.partition(" ")
        done = ask(clusters, f"{command} --cluster rollout {rest}")
        assert done.returncode == 0, done
    assert ask(clusters, "get --cluster shop --etag").stdout == "0.0\n"


@pytest.mark.parametrize(
    "variables",
    [
        {},
        {"HTTP_ADDR": ":8081", "SECRETS_DIR": "/run/rollout"},
        {"HTTP_ADDR": "[::]:8081", "TOKEN_FILE": "/run/rollout/tokens", "CLUSTER_NAME": "rollout"},
    ],
)
def test_a_bare_command_asks_the_node_of_its_variables_or_else_of_the_only_file(clusters, variables):
    clusters.run("rm /etc/default/unum@rollout" if variables else "rm /etc/default/unum")
    assert ask(clusters, "get", **variables).stdout == "10\n"
    for line in (
        "add 1",
        "set 0",
        "lock -- /run/unum get",
        "members",
        "history",
        "trace",
        "status",
        "health",
        "health --voter h1",
    ):
        done = ask(clusters, line, **variables)
        assert done.returncode == 0, done
    assert ask(clusters, "get --etag --secrets-dir /run/shop :8080").stdout == "0.0\n"


def test_the_file_of_a_named_cluster_wins_over_a_nodes_variables(clusters):
    """unum-watch@rollout has such a mix of two nodes' variables."""
    variables = {"CLUSTER_NAME": "rollout", "HTTP_ADDR": ":8099", "SECRETS_DIR": "/run/shop"}
    assert ask(clusters, "get --cluster rollout", **variables).stdout == "10\n"
    assert ask(clusters, "health --cluster rollout", **variables).returncode == 0


def test_the_only_file_is_not_used_for_a_cluster_with_another_name(host):
    host.start("--cluster", "demo")
    host.run("echo HTTP_ADDR=:8099 > /etc/default/unum@rollout")
    assert ask(host, "get --cluster demo").stdout == "42\n"


def test_a_bare_command_takes_the_token_if_that_is_the_nodes_only_variable(host):
    node = host.start(tokens=f"read {'r' * 24}")
    assert ask(host, "get", TOKEN_FILE=str(node.directory / "tokens")).stdout == "42\n"


def test_the_name_comes_from_the_same_place_as_the_port(host):
    host.start("--cluster", "demo", "--size", "1").await_writable()
    host.run("cat > /etc/default/unum", "#CLUSTER_NAME=shop\n ; HTTP_ADDR=:1\n")
    assert ask(host, "set 1").stdout == "1\n"
    assert "does not belong to the cluster" in ask(host, "set 2", CLUSTER_NAME="shop").stderr
    host.run("echo CLUSTER_NAME=shop > /etc/default/unum")
    assert "does not belong to the cluster" in ask(host, "set 3").stderr
    assert ask(host, "get --cluster demo", CLUSTER_NAME="shop", HTTP_ADDR=":8099").stdout == "1\n"
    assert ask(host, "get --cluster demo", HTTP_ADDR=":8099").stdout == "1\n"
    assert ask(host, "get", CLUSTER_NAME="shop", UNUM_ADDR=":8080").stdout == "1\n"


def test_an_error_says_where_the_address_or_the_name_came_from_unless_it_was_typed(host):
    assert ". The address is the default." in assert_fails(ask(host, "get"), 2)
    host.start("--cluster", "demo", "--size", "1").await_writable()
    host.run("echo HTTP_ADDR=:8099 > /etc/default/unum")
    assert "/etc/default/unum" in assert_fails(ask(host, "get"), 2)
    assert "from UNUM_ADDR" in assert_fails(ask(host, "get", UNUM_ADDR=":8099"), 2)
    assert "from UNUM_ADDR" not in assert_fails(ask(host, "get :8099", UNUM_ADDR=":8099"), 2)
    for line in "set 1 --force", "status", "lock -- true", "watch", "health":
        done = ask(host, line, CLUSTER_NAME="foreign")
        assert "CLUSTER_NAME=foreign" in done.stdout + done.stderr, done


def test_health_takes_the_usual_addresses_and_needs_no_secrets(clusters):
    for address in ":8081", "10.0.0.1", "http://10.0.0.1:8081":
        assert ask(clusters, f"health {address}", HTTP_ADDR=":8099").returncode == 0
    assert ask(clusters, "health :8099").returncode == 1
    assert ask(clusters, "health", UNUM_ADDR=":8099").returncode == 0
    for file in "/missing", "/run/rollout/tokens":
        assert ask(clusters, "health", TOKEN_FILE=file).returncode == 0


def test_options_and_variables_win_and_a_named_address_gets_no_local_token(clusters):
    for option, variables in [
        ("--secrets-dir /run/shop", {}),
        ("--token-file /run/shop/tokens", {}),
        ("", {"UNUM_SECRETS_DIR": "/run/shop"}),
        ("", {"UNUM_TOKEN_FILE": "/run/shop/tokens"}),
    ]:
        assert "refused the token" in assert_fails(ask(clusters, f"get --cluster rollout {option}", **variables), 1)
    assert "wants a token" in assert_fails(ask(clusters, "get --cluster rollout :8081"), 1)
    assert "wants a token" in assert_fails(ask(clusters, "get --cluster rollout", UNUM_ADDR=":8081"), 1)
    assert ":8099" in assert_fails(ask(clusters, "get --cluster rollout", UNUM_ADDR=":8099"), 2)
    clusters.run("echo TOKEN_FILE=/run/shop/tokens >> /etc/default/unum@rollout")
    assert "refused the token" in assert_fails(ask(clusters, "get --cluster rollout"), 1)


def test_among_several_clusters_a_write_must_name_a_cluster_or_an_address(clusters):
    for line in "set 1 --secrets-dir /run/shop", "add 1", "lock -- true":
        assert "has 2 clusters; add --cluster rollout or --cluster shop" in assert_fails(ask(clusters, line), 64)
    assert "--cluster shop or --cluster rollout" in assert_fails(ask(clusters, "get"), 1)
    assert ask(clusters, "get --secrets-dir /run/shop").stdout == "0\n"
    assert ask(clusters, "set 2 --secrets-dir /run/shop :8080").stdout == "2\n"
    assert ask(clusters, "set 3 --secrets-dir /run/shop", UNUM_ADDR=":8080").stdout == "3\n"
    # Neither a backup nor a watch nor a second node of the same cluster is another cluster.
    clusters.run(
        "cd /etc/default; mv unum@rollout unum@rollout.bak; echo CLUSTER_NAME=other > unum-watch@other; cp unum unum@second"
    )
    assert ask(clusters, "set 4 --secrets-dir /run/shop").stdout == "4\n"


def test_a_user_who_may_not_read_the_tokens_is_told_whose_they_are_if_the_node_wants_one(clusters):
    clusters.run("chgrp daemon /run/rollout")
    for line, status in ("get --cluster rollout", 1), ("lock --cluster rollout -- true", 69):
        assert "/run/rollout/tokens is only for the user root and the group daemon" in assert_fails(
            ask(clusters, line, NOBODY), status
        )
    clusters.run("sed -i /^read/d /run/rollout/tokens")
    until(lambda: ask(clusters, "get --cluster rollout", NOBODY).stdout == "10\n")


def test_a_file_that_is_wrong_or_unreadable_is_named_and_disturbs_no_other_cluster(host):
    host.start("--cluster", "other")
    host.run("cd /etc/default; echo HTTP_ADDR=nonsense > unum@wrong; install -m 600 /dev/null unum@closed")
    assert "/etc/default/unum@wrong: HTTP_ADDR=nonsense" in assert_fails(ask(host, "get --cluster wrong"), 64)
    assert "may not use /etc/default/unum@closed" in assert_fails(ask(host, "get --cluster closed", NOBODY), 64)
    assert ask(host, "get --cluster other", NOBODY).stdout == "42\n"
    host.run("install -m 600 /dev/null /etc/default/unum")
    assert "may not use /etc/default/unum" in ask(host, "get --cluster other", NOBODY).stderr


def test_a_certificate_does_not_keep_a_command_from_the_plain_port_at_the_hosts_own_address(host):
    host.run("/run/unum keygen /run/secrets")
    host.start("--cluster", "own", "--secrets-dir", "/run/secrets")
    host.run(
        "touch /run/secrets/ca.crt; cat > /etc/default/unum@own", "HTTP_ADDR=10.0.0.1:8080\nSECRETS_DIR=/run/secrets\n"
    )
    until(lambda: ask(host, "get --cluster own").stdout == "42\n")


def test_advice_about_tls_proposes_no_port(host):
    made = host.run("/run/unum keygen /run/secrets; touch /run/secrets/ca.crt")
    assert not re.search(r":\d", made)
    assert re.findall(r":\d+", assert_fails(ask(host, "get --secrets-dir /run/secrets 192.0.2.1:8082"), 64)) == [
        ":8082"
    ]


def test_the_history_trusts_other_members_by_the_nodes_certificates_and_broken_ones_stop_no_write(network, tmp_path):
    unum(f"keygen {tmp_path}/secrets")
    for name, text in ("ca.crt", AUTHORITY.chain), ("tls.crt", GOOD.chain), ("tls.key", GOOD.key_text()):
        write_secret(tmp_path / "secrets" / name, text)
    far, near = network.host("10.0.0.1/24"), network.host("10.0.0.2/24")
    nodes = [
        each.start("--secrets-dir", tmp_path / "secrets", "--https", ":8443", "--join", "10.0.0.1")
        for each in (far, near)
    ]
    near.run("cat > /etc/default/unum", f"SECRETS_DIR={tmp_path}/secrets\nHTTPS_ADDR=:8443\n")
    until(lambda: all(node.is_ready() for node in nodes))
    far.run(f"{PROGRAM} set 5 --secrets-dir {tmp_path}/secrets")
    until(lambda: "written by 127.0.0.1" in unum("history --cluster unum", wrapper=near.nsenter).stdout)
    (tmp_path / "secrets/ca.crt").write_text("broken")
    assert unum("set 6 --cluster unum", wrapper=near.nsenter).stdout == "6\n"


def test_the_packages_empty_file_does_not_hide_a_node_that_variables_describe(host):
    host.run("echo '#CLUSTER_NAME=unum' > /etc/default/unum")
    host.start("--http", ":8081", port=8081)
    assert ask(host, "get --cluster unum", HTTP_ADDR=":8081").stdout == "42\n"
