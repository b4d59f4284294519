"""The history outlasts a restart, and nothing that happens to its file stops a start or a write."""

import json
import pathlib

import pytest

from unum_harness import alarms
from unum_harness.client import ACCEPT_JSON
from unum_harness.commands import run
from unum_harness.project import PROGRAM
from unum_harness.tools.strace import FOREVER, attached, slow_syncs
from unum_harness.waiting import until


@pytest.fixture
def data(tmp_path):
    return tmp_path / "data"


def entries(node):
    return node.ask("GET /history", ACCEPT_JSON).json["entries"]


def origins(node):
    return [entry["origin"] for entry in entries(node)]


def saved(data):
    return json.loads((data / "history").read_text())["entries"] if (data / "history").exists() else []


def restart(node):
    assert node.stop() == 0
    return node.start()


def await_maintenance(start, node, data, *options):
    """Waits until the node has twice had the chance to save its history. It stores new members on the same occasions."""
    for _ in range(2):
        other = start("--join", node.address, *options)
        until(lambda: (data / "members").exists() and other.address in (data / "members").read_text())


@pytest.mark.parametrize("crashes", [False, True], ids=["stop", "crash"])
def test_writers_outcomes_marks_and_repetitions_outlast_the_process(start, data, crashes):
    node = start("--data", data).await_writable()
    for path in "set/2", "notify/3/2", "set/4", "set/4", "set/5?force", "set/6?for=1h":
        assert node.ask(f"POST /{path}", source=7).status == 200
    before = entries(node)
    assert all(word in str(before) for word in ("overwritten_by", "replaced", "forced", "repeated_until", "127.0.0.7"))
    if crashes:
        until(lambda: len(saved(data)) == len(before))
    assert entries(node.start() if crashes else restart(node)) == before
    until(lambda: node.write(7))
    *old, new = entries(restart(node))
    assert (old, new["stamp"]["value"], new["origin"]) == (before, 7, "client")
    assert (data / "history").stat().st_mode & 0o777 == 0o600


@pytest.mark.parametrize("voters", ["n1", "n2"], ids=["voter", "follower"])
def test_with_voters_a_restart_neither_loses_nor_adds_an_entry(start, voters):
    node = start("--voters", voters, disk=True)
    start("--voters", voters, "--join", node.address, disk=True)
    assert origins(restart(node.await_writable())) == ["initial", "client"]


@pytest.mark.parametrize(
    "damage, words",
    [
        ("truncate -s 100 history", "is damaged"),
        (": > history", "is damaged"),
        ("cp value history", "is damaged"),
        ("echo '{}' > history", "is damaged"),
        ("truncate -s 100G history", "is damaged"),
        ("head -c 100000 /dev/zero | tr -c x [ > history", "is damaged"),
        ("sed -i s/unum/other/ history", "another cluster"),
        ("rm history; mkdir history", "Is a directory"),
        ("rm history; mkfifo history", "Illegal seek"),
        (
            "ln -sf ../precious history; ln -s ../precious history.new; ln -s ../precious history.old",
            "it is a symbolic link",
        ),
    ],
)
def test_an_unusable_file_costs_one_warning_and_the_history(start, data, tmp_path, damage, words):
    node = start("--data", data).await_writable()
    node.stop()
    (tmp_path / "precious").write_text(text := (data / "history").read_text())
    run(damage, cwd=data)
    assert origins(node.start().await_writable()) == ["disk", "client"]
    (warning,) = (line for line in node.log().splitlines() if f"despite an error in {data}/history" in line)
    assert words in warning and not alarms.raised(node)
    assert origins(restart(node)) == ["disk", "client"] and "after an error" not in node.log()
    assert (tmp_path / "precious").read_text() == text
    run("rm -r history.old", cwd=data)


@pytest.mark.parametrize("cluster", ["unum", "other"])
def test_a_new_cluster_in_an_old_directory_never_shows_the_old_history(start, data, cluster):
    old = start("--data", data).await_writable()
    old.write(777)
    old.stop()
    run("rm -f value members", cwd=data)
    node = start("--data", data, "--cluster", cluster)
    assert origins(node) == ["initial"]
    until(lambda: "so it becomes history.old" in node.log())
    # It is killed when it has a value again, and hardly yet a history.
    assert {entry["stamp"]["value"] for entry in entries(node.await_writable().start())} == {42}
    assert '"value":777' in (data / "history.old").read_text()


def test_a_full_disk_is_an_alarm_and_the_history_is_saved_once_there_is_room(network, data):
    host = network.host("10.0.0.1/24")
    host.run(f"mkdir {data}; mount -t tmpfs -o size=1m none {data}")
    node = host.start("--data", data).await_writable()
    node.stop()
    host.run(f"cat /dev/zero > {data}/filler || true")
    node.start().await_writable()
    assert f"{data}/history: No space left on device" in alarms.await_raised(node, "disk_degraded")
    seen = pathlib.Path(f"/proc/{node.process.pid}/root{data}")
    assert node.write(5) and len(saved(seen)) == 2
    until(lambda: not (seen / "history.new").exists())
    (seen / "filler").unlink()
    until(lambda: len(saved(seen)) == 4)
    alarms.await_ended(node, "disk_degraded")
    assert node.log().count("No space") == 1


def test_no_write_waits_for_a_file_that_hangs(start, data):
    node = start("--data", data)
    with attached([*slow_syncs(FOREVER), "-P", data / "history.new"], [node]):
        node.await_writable()
        until((data / "history.new").exists)
        assert node.write(5)
        assert not saved(data)


def test_an_idle_node_leaves_the_file_alone(start, data):
    node = start("--data", data).await_writable()
    node.stop()
    written = (data / "history").stat().st_mtime_ns
    await_maintenance(start, node.start(), data)
    assert node.stop() == 0 and (data / "history").stat().st_mtime_ns == written


def test_the_renewals_of_a_lock_are_not_saved_as_they_come_but_at_a_stop(start, data):
    node = start("--data", data, "--voters", "n1").await_writable()
    node.write(0)
    node.host.spawn([PROGRAM, "lock", node.url, "--", "sleep", "600"])
    until(lambda: len(saved(data)) == 4)
    before = saved(data)
    await_maintenance(start, node, data, "--voters", "n1")
    assert saved(data) == before
    assert node.stop() == 0 and len(saved(data)) == 4
    assert saved(data)[-1]["repeated_until"]["count"] > before[-1].get("repeated_until", {"count": 0})["count"]
