"""A wait for all succeeds, and a status is healthy, only once the watches that nodes expect have applied the value."""

import pytest

from unum_harness.client import ACCEPT_JSON, Problem
from unum_harness.cluster import is_formed
from unum_harness.commands import ExitStatus, unum
from unum_harness.waiting import until

# Fails or hangs while a file of that name exists, and otherwise applies the value.
APPLY = 'cd "$0"; [ ! -e fails ] || exit 1; while [ -e hangs ]; do sleep 0.1; done; echo "$UNUM_VALUE" > applied'


@pytest.fixture
def nodes(start):
    """Two nodes, of which the second expects the watch "site"."""
    first = start("--size", 2, "--initial", 0)
    second = start("--size", 2, "--initial", 0, "--join", first.address, "--expect-watch", "site")
    until(lambda: is_formed([first, second]))
    return first, second


@pytest.fixture
def watch(nodes, spawn, tmp_path):
    process = spawn(["watch", nodes[1].url, "--name", "site", "--exec", "sh", "-c", APPLY, tmp_path])
    until(lambda: nodes[0].cluster_status()["healthy"])
    yield process
    # A run has a process group of its own, so it would outlive the test.
    (tmp_path / "hangs").unlink(missing_ok=True)


def problems(node):
    return [(problem["kind"], problem["nodes"]) for problem in node.cluster_status()["problems"]]


@pytest.mark.parametrize("writer", [0, 1])
def test_a_wait_for_all_returns_when_the_command_has_run(nodes, watch, tmp_path, writer):
    for value in (1, 0, 0, 1):
        result = unum(f"set {value} {nodes[writer].url} --wait all --timeout 20s")

        assert result.returncode == ExitStatus.SUCCESS, result.stderr
        assert (tmp_path / "applied").read_text() == f"{value}\n"


@pytest.mark.parametrize("trouble", ["hangs", "fails", "stopped"])
def test_a_watch_that_has_not_applied_the_value_fails_the_wait_and_the_status(nodes, watch, tmp_path, trouble):
    if trouble == "stopped":
        watch.terminate()
        nodes[1].await_watchers(0)
    else:
        (tmp_path / trouble).touch()

    result = unum(f"set 1 {nodes[0].url} --wait all --timeout 1s")

    assert result.returncode == ExitStatus.NOT_AS_ASKED
    assert f"An expected watch on {nodes[1].name} is behind" in result.stderr
    assert nodes[1].value() == "1"
    assert [node.cluster_status()["healthy"] for node in nodes] == [False, False]


def test_a_status_names_the_node_until_a_slow_run_has_ended(nodes, watch, tmp_path):
    (tmp_path / "hangs").touch()
    nodes[0].write(1)

    assert problems(nodes[0]) == [("not_applied", [nodes[1].name])]
    assert nodes[0].ask("POST /set/1?wait=2&timeout=20s").status == 200

    (tmp_path / "hangs").unlink()
    until(lambda: nodes[0].cluster_status()["healthy"])


def test_an_application_can_report_its_stamp_by_itself(nodes):
    node = nodes[1]
    node.watch("?name=site&heartbeats")
    stamp = node.write(1)

    assert node.ask("GET /watch?alive=site", "Unum-Applied: none").status == 200
    assert not node.cluster_status()["healthy"]

    assert node.ask("GET /watch?alive=site", "Unum-Applied: soon", ACCEPT_JSON).problem == Problem(400, "bad_request")
    assert node.ask("GET /watch?alive=site", f"Unum-Applied: {stamp.generation}.1").status == 200
    until(lambda: node.cluster_status()["healthy"])


def test_a_stream_without_heartbeats_counts_while_it_is_open(nodes):
    nodes[1].watch("?name=site")

    assert nodes[0].ask("POST /set/1?wait=all&timeout=20s").status == 200
