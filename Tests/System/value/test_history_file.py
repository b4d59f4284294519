"""The history survives a restart, and no problem with its file prevents a start or a write.

An entry's *origin* says where its value came from: "initial", "disk" or "client", for example. `await_writable` writes
42 as a client. A node saves to `history.new` and renames that, and moves an unusable file to `history.old`.
"""

import json
import stat
import time
from pathlib import Path

import pytest

from unum_harness import alarms
from unum_harness.client import ACCEPT_JSON
from unum_harness.commands import ExitStatus, run
from unum_harness.project import PROGRAM
from unum_harness.stamp import generation_at
from unum_harness.tools.strace import FOREVER, attached, slow_syncs
from unum_harness.waiting import until


@pytest.fixture
def data(tmp_path):
    return tmp_path / "data"


def entries(node):
    return node.ask("GET /history", ACCEPT_JSON).json["entries"]


def origins(node):
    return [entry["origin"] for entry in entries(node)]


def saved_entries(data):
    file = data / "history"
    if not file.exists():
        return []
    return json.loads(file.read_text())["entries"]


def repetition_count(entry):
    return entry["repeated_until"]["count"] if "repeated_until" in entry else 0


def stop(node):
    exit_status = node.stop()
    assert exit_status == ExitStatus.SUCCESS


def restart(node):
    stop(node)
    node.start()


@pytest.mark.parametrize("ending", ["stop", "crash"])
def test_all_fields_of_the_history_survive_a_restart(start, data, ending):
    node = start("--data", data).await_writable()
    # These writes fill optional fields. With `source=7` they come from 127.0.0.7.
    for target in "/set/4", "/set/4", "/set/5?force", "/set/2":
        assert node.ask(f"POST {target}", source=7).status == 200
    # A notify has no age, so the node cannot tell whether its last write has lost to an earlier one.
    node.ask(f"POST /notify/3/{generation_at(time.time())}")
    until(lambda: entries(node)[-2].get("outcome") == "unknown")
    assert node.ask("POST /set/6?for=1h").status == 200
    original_entries = entries(node)
    for detail in "outcome", "forced", "repeated_until", "timer", "127.0.0.7":
        assert detail in str(original_entries)

    if ending == "crash":
        until(lambda: len(saved_entries(data)) == len(original_entries))
        node.kill()
    else:
        stop(node)
    node.start()
    assert entries(node) == original_entries

    # A new write is appended to the restored history.
    until(lambda: node.write(7))
    restart(node)
    *old_entries, new_entry = entries(node)
    assert old_entries == original_entries
    assert new_entry["stamp"]["value"] == 7
    assert new_entry["origin"] == "client"
    file_mode = (data / "history").stat().st_mode
    assert stat.S_IMODE(file_mode) == 0o600


def test_a_file_of_version_0_1_keeps_its_entries_and_its_losses_but_not_the_outcome_replaced(start, data):
    node = start("--data", data).await_writable()
    for value in 0, 1:
        node.write(value)
    stop(node)
    saved = json.loads((data / "history").read_text())
    _initial, replaced, overwritten, last = saved["entries"]
    replaced["outcome"] = "replaced"
    overwritten |= {"outcome": "overwritten", "overwritten_by": last["stamp"]}
    (data / "history").write_text(json.dumps(saved))

    # The second start reads the file that this version has saved.
    node.start()
    assert "despite an error" not in node.log()
    until(lambda: node.write(0))
    restart(node)

    *old_entries, _new_entry = entries(node)
    assert [entry["stamp"] for entry in old_entries] == [entry["stamp"] for entry in saved["entries"]]
    assert [entry.get("outcome") for entry in old_entries] == [None, None, "overwritten", None]
    assert old_entries[2]["overwritten_by"] == last["stamp"]


@pytest.mark.parametrize("voters", ["n1", "n2"], ids=["voter", "follower"])
def test_with_voters_a_restart_neither_loses_nor_adds_an_entry(start, voters):
    node = start("--voters", voters, name="n1", disk=True)
    start("--voters", voters, "--join", node.address, name="n2", disk=True)
    node.await_writable()

    restart(node)

    assert origins(node) == ["initial", "client"]


@pytest.mark.parametrize(
    "damage, reason",
    [
        ("truncate -s 100 history", "is damaged"),
        ("truncate -s 0 history", "is damaged"),
        ("truncate -s 100G history", "is damaged"),
        ("cp value history", "is damaged"),
        ("echo '{}' > history", "is damaged"),
        (r"head -c 100000 /dev/zero | tr '\0' '[' > history", "is damaged"),  # Deeply nested JSON.
        ("sed -i s/unum/other/ history", "another cluster"),
        ("rm history; mkdir history", "Is a directory"),
        ("rm history; mkfifo history", "Illegal seek"),
        ("for file in history history.new history.old; do ln -sf ../link-target $file; done", "it is a symbolic link"),
    ],
)
def test_an_unusable_file_is_moved_aside_with_one_warning(start, data, tmp_path, damage, reason):
    node = start("--data", data).await_writable()
    node.stop()
    valid_history = (data / "history").read_text()
    link_target = tmp_path / "link-target"
    link_target.write_text(valid_history)
    run(damage, cwd=data)

    node.start().await_writable()

    assert origins(node) == ["disk", "client"]
    [warning] = [line for line in node.log().splitlines() if f"despite an error in {data}/history" in line]
    assert reason in warning
    assert not alarms.raised(node)

    # The next start finds a new, valid file.
    restart(node)
    assert origins(node) == ["disk", "client"]
    assert "despite an error" not in node.log()
    assert link_target.read_text() == valid_history
    assert (data / "history.old").exists()

    # Do not leave a sparse file of 100 GB behind.
    run("rm -r history.old", cwd=data)


@pytest.mark.parametrize("cluster_name", ["unum", "other"])
def test_a_new_cluster_in_an_old_directory_never_shows_the_old_history(start, data, cluster_name):
    old_node = start("--data", data).await_writable()
    old_node.write(777)
    old_node.stop()
    run("rm -f value members", cwd=data)

    node = start("--data", data, "--cluster", cluster_name)
    assert origins(node) == ["initial"]
    until(lambda: "so it becomes history.old" in node.log())

    # Crash when the disk has a value again, but probably no new history yet.
    node.await_writable()
    node.kill()
    node.start()
    assert {entry["stamp"]["value"] for entry in entries(node)} == {42}
    assert '"value":777' in (data / "history.old").read_text()


def test_a_full_disk_raises_an_alarm_and_the_history_is_saved_once_there_is_room(network, data):
    host = network.host("10.0.0.1/24")
    host.run(f"mkdir {data}; mount -t tmpfs -o size=1m none {data}")
    node = host.start("--data", data).await_writable()
    node.stop()
    host.run(f"cat /dev/zero > {data}/filler || true")

    node.start().await_writable()
    detail = alarms.await_raised(node, "disk_degraded")
    assert f"{data}/history: No space left on device" in detail
    assert alarms.logged(node)[-1].endswith("No space left on device. Make room on its disk")

    # The tmpfs is only mounted in the node's namespace.
    mounted_data = Path(f"/proc/{node.process.pid}/root{data}")
    assert node.write(5)
    assert len(saved_entries(mounted_data)) == 2, "only the initial value and the first write are saved"
    until(lambda: not (mounted_data / "history.new").exists())

    (mounted_data / "filler").unlink()
    until(lambda: len(saved_entries(mounted_data)) == 4, description="the two later writes are saved too")
    alarms.await_ended(node, "disk_degraded")
    assert node.log().count("No space") == 1


def test_a_hung_save_does_not_block_writes(start, data):
    node = start("--data", data)
    temporary_file = data / "history.new"

    with attached([*slow_syncs(FOREVER), "-P", temporary_file], [node]):
        node.await_writable()
        until(temporary_file.exists)

        assert node.write(5)
        assert saved_entries(data) == []


def test_an_idle_node_does_not_rewrite_the_file(start, data):
    node = start("--data", data, without_size=True).await_writable()
    node.stop()
    modification_time = (data / "history").stat().st_mtime_ns

    # A node considers a save when it starts, and when it stops. A new member is no reason for one.
    node.start()
    member = start("--join", node.address)
    until(lambda: node.is_ready() and member.name in node.statuses())
    stop(node)

    assert (data / "history").stat().st_mtime_ns == modification_time


def test_the_renewals_of_a_lock_are_saved_only_at_shutdown(start, data):
    node = start("--data", data, "--voters", "n1").await_writable()
    node.write(0)  # This frees the lock.
    node.host.spawn([PROGRAM, "lock", node.url, "--", "sleep", "600"])
    entry_count = 4  # The initial value, two writes, and the lock.
    until(lambda: len(saved_entries(data)) == entry_count)
    before = saved_entries(data)

    # A node considers a save every 5 s. Renewals are 2 s apart, so it does that between the first and the fourth.
    renewal_count = repetition_count(before[-1]) + 4
    until(lambda: repetition_count(entries(node)[-1]) >= renewal_count)
    assert saved_entries(data) == before

    stop(node)
    after = saved_entries(data)
    assert len(after) == entry_count
    assert repetition_count(after[-1]) >= renewal_count
