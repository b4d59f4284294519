"""Where a node stores its value if nobody names a directory, and how starts that share that directory are kept apart.

The directory's name has the UDP port, so the nodes run on hosts of their own, where the default ports are free. Each
host has a temporary `home`. `node.start()` kills a running node, and starts it again.
"""

import fcntl
import os

import pytest

from unum_harness.commands import ExitStatus, assert_fails, unum
from unum_harness.waiting import until

IN_HOME = ".local/state/unum/unum-7946"
BOTH_REMEDIES = ", or name another directory, or none for memory, with --data (DATA_DIR)\n"
SEED = "10.0.0.1"
SILENT_SEED = "10.0.0.9"
# No real account has this ID, so a node that runs under it cannot find a real home.
UNKNOWN_USER = 54321
# Members are stored 100 ms after a change. This many seconds allow for a busy machine, but not for a periodic store.
SOON = 2


@pytest.fixture
def host(network):
    return network.host("10.0.0.2/24")


def start_alone(host, *options, **settings):
    """Starts a node that is ready at once, and that chooses its own directory."""
    return host.start("--size", "1", *options, default_directory=True, **settings)


def stores_under(directory):
    """The relative paths of the data directories below this one."""
    return [str(file.parent.relative_to(directory)) for file in directory.rglob("value")]


# The choice of the directory


def test_a_node_keeps_its_value_without_being_told_to(host):
    node = start_alone(host).await_writable()
    stamp = node.write(7)

    node.start()

    assert node.stamp() == stamp
    assert stores_under(host.home) == [IN_HOME]
    assert "only in memory" not in node.log()


# The braces stand for the directory in which the node runs. HOME is {}/home.
@pytest.mark.parametrize(
    "variables, base",
    [
        ({"STATE_DIRECTORY": "{}/first:{}/second", "XDG_STATE_HOME": "{}/xdg"}, "first"),
        ({"XDG_STATE_HOME": "{}/xdg"}, "xdg"),
        ({"STATE_DIRECTORY": "relative", "XDG_STATE_HOME": "{}/xdg"}, "xdg"),
        ({"STATE_DIRECTORY": "", "XDG_STATE_HOME": "relative"}, "home/.local/state"),
    ],
)
def test_the_base_is_the_first_variable_that_has_an_absolute_path(host, tmp_path, variables, base):
    paths = {name: value.replace("{}", str(tmp_path)) for name, value in variables.items()}

    start_alone(host, wrapper=["env", f"--chdir={tmp_path}"], HOME=tmp_path / "home", **paths)

    assert stores_under(tmp_path) == [f"{base}/unum/unum-7946"]


def without_home_variable(host, accounts):
    """Replaces the host's /etc/passwd, and returns a wrapper that runs a command as `UNKNOWN_USER` without HOME."""
    file = host.sandbox.directory / "passwd"
    file.write_text(accounts)
    host.run(f"mount --bind {file} /etc/passwd")
    return ["unshare", f"--map-user={UNKNOWN_USER}", "env", "--unset=HOME"]


def test_without_the_variable_the_home_is_that_of_the_account(host, tmp_path):
    wrapper = without_home_variable(host, f"someone:x:{UNKNOWN_USER}:0::{tmp_path}/account:/bin/sh\n")

    start_alone(host, wrapper=wrapper)

    assert stores_under(tmp_path) == [f"account/{IN_HOME}"]


def test_without_any_home_a_node_must_be_told_where_to_store(host):
    wrapper = without_home_variable(host, accounts="")

    error = assert_fails(unum([], wrapper=[*host.nsenter, *wrapper]), ExitStatus.USAGE)

    assert "home" in error
    assert "--data" in error


@pytest.mark.parametrize(
    "options, name",
    [
        (["--cluster", "shop", "--bind", "10.0.0.2:7000"], "shop-10.0.0.2-7000"),
        (["--cluster", "../a/50%"], "..%2Fa%2F50%25-7946"),
        (["--voters", "h1"], "unum-7946"),
    ],
)
def test_the_directory_is_named_after_the_cluster_and_the_gossip_socket(host, options, name):
    start_alone(host, *options)

    assert stores_under(host.home) == [f".local/state/unum/{name}"]


@pytest.mark.parametrize(
    "options, variables", [(["--data", "none"], {}), ([], {"DATA_DIR": "none"}), ([], {"DATA_DIR": ""})]
)
def test_a_node_that_is_told_to_use_memory_says_so_once_and_stores_nothing(start, loopback, options, variables):
    in_home = ["env", f"--chdir={loopback.home}"]
    node = start(*options, default_directory=True, wrapper=in_home, **variables).await_writable()

    node.stop()

    assert node.log().count("keeps the value only in memory") == 1
    assert list(loopback.home.iterdir()) == []


def test_a_directory_that_is_called_none_needs_a_slash(start, tmp_path):
    start("--data", "./none", wrapper=["env", f"--chdir={tmp_path}"])

    assert stores_under(tmp_path) == ["none"]


# Directories that cannot be used


def test_a_node_exits_if_another_one_has_its_directory(network, host):
    start_alone(host)
    # As on two machines that mount the same home.
    other_host = network.host("10.0.0.3/24")

    error = assert_fails(unum([], wrapper=other_host.nsenter, HOME=host.home), ExitStatus.FAILURE)

    assert str(host.home / IN_HOME) in error
    assert error.endswith(BOTH_REMEDIES)
    assert "give this one other ports" in error


@pytest.mark.parametrize("variable", ["HOME", "STATE_DIRECTORY"])
def test_a_node_exits_if_its_directory_cannot_be_created(host, variable):
    host.run(f"mount -t tmpfs -o ro tmpfs {host.home}")

    error = assert_fails(unum([], wrapper=host.nsenter, **{variable: host.home}), ExitStatus.FAILURE)

    assert str(host.home) in error
    assert error.endswith(BOTH_REMEDIES)


def is_locked(directory):
    """Tests the lock as systemd-tmpfiles does, which cleans no directory that is locked."""
    descriptor = os.open(directory, os.O_RDONLY)
    try:
        fcntl.flock(descriptor, fcntl.LOCK_EX | fcntl.LOCK_NB)
        return False
    except BlockingIOError:
        return True
    finally:
        os.close(descriptor)


def test_a_running_node_holds_a_lock_on_the_directory_itself(host):
    node = start_alone(host)
    assert is_locked(host.home / IN_HOME)

    node.stop()

    assert not is_locked(host.home / IN_HOME)


# Stored members and seeds


@pytest.fixture
def seed(network):
    return network.host(f"{SEED}/24").start("--size", "1").await_writable()


def stored_members(directory):
    file = directory / "members"
    return file.read_text().split() if file.exists() else []


def join(host, seed, **variables):
    """Starts a node in its default directory, and returns as soon as it lists the seed."""
    node = host.start(default_directory=True, CLUSTER_ADDR=seed.address, **variables)
    until(lambda: f"{SEED}:7946" in node.alive_addresses(), interval=0.001)
    return node


def test_a_new_member_and_its_name_are_stored_soon(host, seed):
    directory = host.home / IN_HOME
    names = directory / "names"

    # Only a node with a size stores names, to say who is missing.
    join(host, seed, CLUSTER_SIZE=2)

    until(lambda: stored_members(directory) == [f"{SEED}:7946"], timeout=SOON)
    until(lambda: names.exists() and f'"{seed.name}"' in names.read_text(), timeout=SOON)


def test_a_node_that_is_stopped_at_once_stores_its_members_before_it_leaves(host, seed):
    join(host, seed).stop()

    assert stored_members(host.home / IN_HOME) == [f"{SEED}:7946"]


def snapshot(directory):
    """Each file's content, and when the file and the directory were last changed."""
    files = {file.name: (file.read_bytes(), file.stat().st_mtime_ns) for file in directory.iterdir()}
    return files, directory.stat().st_mtime_ns


@pytest.mark.parametrize("variable, path", [("HOME", IN_HOME), ("XDG_STATE_HOME", "unum/unum-7946")])
def test_a_former_member_is_refused_a_start_without_seeds_and_nothing_changes(host, seed, variable, path):
    base = {variable: host.home}
    node = join(host, seed, **base)
    node.stop()
    before = snapshot(host.home / path)

    error = assert_fails(unum([], wrapper=host.nsenter, **base), ExitStatus.USAGE)

    assert error.startswith("unum: --join (CLUSTER_ADDR): no seeds are given")
    assert f"for a trial, choose another cluster name; otherwise give {SEED} again, or the word none" in error
    assert snapshot(host.home / path) == before
    # With its seeds, it is a member again.
    node.start()
    until(lambda: f"{SEED}:7946" in node.alive_addresses())


@pytest.mark.parametrize("seeds", ["none", SILENT_SEED])
def test_a_start_that_shares_no_seed_with_the_last_one_forgets_the_members(host, seed, seeds):
    node = join(host, seed)
    node.stop()
    # Otherwise the seed might find the node again by itself.
    seed.kill()

    node.start(CLUSTER_ADDR=seeds)

    until(lambda: "ignores the members of its last run (1)" in node.log())
    assert stored_members(host.home / IN_HOME) == []
    # So nothing forbids a start without seeds any more.
    node.start(CLUSTER_ADDR="")


def test_a_member_brings_its_value_back_after_one_start_with_a_mistyped_seed(network, host, seed):
    node = join(host, seed)
    until(lambda: node.is_ready() and stored_members(host.home / IN_HOME))
    network.partition([seed], [node])
    stamp = node.write(7)
    node.start(CLUSTER_ADDR=SILENT_SEED)
    until(lambda: "ignores the members" in node.log())
    node.kill()
    network.heal()

    # It has no stored member and a new seed, but its value was not written alone.
    node.start()

    until(lambda: seed.try_stamp() == stamp)


def test_a_start_that_shares_a_seed_with_the_last_one_finds_the_stored_members(host, seed):
    node = host.start(default_directory=True, CLUSTER_ADDR=f"{SEED},{SILENT_SEED}")
    until(lambda: stored_members(host.home / IN_HOME))
    node.stop()

    node.start(CLUSTER_ADDR=SILENT_SEED)

    until(lambda: f"{SEED}:7946" in node.alive_addresses())
    assert "ignores the members" not in node.log()


@pytest.mark.parametrize("seeds", ["", SILENT_SEED], ids=["no seeds", "other seeds"])
def test_a_services_node_finds_its_stored_members_whatever_its_seeds(host, seed, tmp_path, seeds):
    node = join(host, seed, STATE_DIRECTORY=tmp_path / "state")
    node.stop()

    node.start(CLUSTER_ADDR=seeds)

    until(lambda: f"{SEED}:7946" in node.alive_addresses())
    assert "ignores the members" not in node.log()
