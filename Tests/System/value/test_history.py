"""A cluster's initial value, and how the history and the log record who wrote each later value.

A stamp or ETag such as "0.42" is "generation.value". A new node holds 0.42. `await_writable` writes 42.
`start` names its nodes n1, n2 and so on. /notify/<value>/<generation> gives a node a stamp directly. The history calls
its sender a *notifier*.
"""

import datetime
import json
import re
import time

import pytest

from unum_harness import alarms
from unum_harness.client import ACCEPT_JSON, Client
from unum_harness.commands import ExitStatus, assert_fails, require_tool, run, unum, write_secret
from unum_harness.hosts.loopback import ANY_PORTS
from unum_harness.project import ENVIRONMENT, PROGRAM
from unum_harness.stamp import Stamp, generation_at
from unum_harness.waiting import until

ALICE_TOKEN = "l" * 24
UNNAMED_TOKEN = "n" * 24
ROOT_TOKEN = "x" * 24
OTHER_ADMIN_TOKEN = "y" * 24
READ_TOKEN = "r" * 24
# Each line of a token file has a scope, a token, and an optional name.
TOKENS = f"""\
write {ALICE_TOKEN} alice@ops
write {UNNAMED_TOKEN}
admin {ROOT_TOKEN} root
"""
AS_ALICE = f"Authorization: Bearer {ALICE_TOKEN}"
AS_UNNAMED = f"Authorization: Bearer {UNNAMED_TOKEN}"
AS_ROOT = f"Authorization: Bearer {ROOT_TOKEN}"
WAIT_FOR_BOTH_NODES = "wait=2&timeout=15s"


def post(node, target, *headers, **options):
    """Sends a write that must succeed, and returns its stamp. With the option `source=7`, it comes from 127.0.0.7."""
    response = node.ask(f"POST {target}", *headers, **options)
    assert response.status == 200, response.text
    return response.stamp


def notify(node, stamp, *headers, notifier="", **options):
    """Offers the node a stamp, and returns that stamp."""
    response = node.ask(f"POST /notify/{stamp.value}/{stamp.generation}?notifier={notifier}", *headers, **options)
    assert response.status == 200, response.text
    return stamp


def stamp_of_now(value):
    return Stamp(generation_at(time.time()), value)


def history(node):
    """The entries of the node's own history, oldest first."""
    return node.ask("GET /history", ACCEPT_JSON, AS_ROOT).json["entries"]


def run_history(node, *arguments):
    """Runs `unum history`, which merges the histories of all members, with the node's token file."""
    return unum(["history", "--token-file", node.directory / "tokens", node.url, *arguments])


def merged_history(node):
    result = run_history(node, "--json")
    return json.loads(result.stdout)["entries"]


def column(entries, field):
    """One field of each entry, or None where it is missing. The stamp's fields count too."""
    if field in ("generation", "value"):
        return [entry["stamp"][field] for entry in entries]
    return [entry.get(field) for entry in entries]


def select(entries, *fields):
    """A row with these fields for each entry, as in SQL."""
    columns = [column(entries, field) for field in fields]
    return list(zip(*columns))


def printed_rows(table):
    """The rows that `unum history` has printed, without the header, the padding and the first column."""
    _header, *lines = table.splitlines()
    rows = []
    for line in lines:
        _time, *words = line.split()
        rows.append(" ".join(words))
    return rows


def unquoted_log(node):
    return node.log().replace('"', "")


@pytest.fixture
def voter(start):
    """The node "a", which is the only voter of its cluster."""
    return start("--voters", "a", name="a", disk=True).await_writable()


# The initial value


def test_nodes_with_different_initial_values_keep_them_and_raise_an_alarm_until_the_first_write(start):
    with_0 = start("--initial", "0", tokens=f"write {ALICE_TOKEN}", without_size=True)
    with_42 = start("--join", with_0.address)

    detail = alarms.await_raised(with_0, "initial_values_differ", seen_by=with_42)
    assert re.search("n2 .* started with 42, and n1 with 0", detail)
    detail = alarms.await_raised(with_42, "initial_values_differ", seen_by=with_0)
    assert re.search("n1 .* started with 0, and n2 with 42", detail)

    # A higher value of generation 0 is ignored, whether it comes from /notify or from a reader of the other node.
    notify(with_0, Stamp(generation=0, value=43), AS_ALICE)
    assert with_0.ask("GET /get?seen=0.42", AS_ALICE).text == "0"
    assert with_0.ask("GET /get?seen=0.42").text == "0"
    assert with_0.etag() == "0.0"
    assert with_42.etag() == "0.42"

    written = post(with_0, f"/set/-7?{WAIT_FOR_BOTH_NODES}", AS_ALICE)
    assert with_42.stamp() == written
    alarms.await_ended(with_0, "initial_values_differ", seen_by=with_42)
    alarms.await_healthy(with_0)


def test_a_disk_stores_a_write_but_not_an_initial_value(start, tmp_path):
    data = tmp_path / "data"
    for initial in "100", "-1":
        node = start("--data", data, "--initial", initial)
        assert node.etag() == f"0.{initial}"
        assert select(history(node), "generation", "value", "origin") == [(0, int(initial), "initial")]
        node.stop()

    # Write once. Remove the saved history, so that the next node's only entry says where its value came from.
    node = start("--data", data).await_writable()
    written = node.stamp()
    node.kill()
    (data / "history").unlink(missing_ok=True)
    node = start("--data", data, "--initial", "100")

    assert node.stamp() == written
    assert select(history(node), "generation", "value", "origin") == [(written.generation, 42, "disk")]


def test_voters_can_start_from_a_generation_of_up_to_2_5e15(start, tmp_path):
    """A cluster that gets voters carries its stamp over, whose generation is a time."""
    highest = 2_500_000_000_000_000

    too_high = unum(f"{ANY_PORTS} --name a --voters a --data {tmp_path}/data --initial {highest + 1}.1")
    node = start("--voters", "a", "--initial", f"{highest}.1", name="a", disk=True)

    assert "--initial" in assert_fails(too_high, ExitStatus.USAGE)
    assert until(lambda: node.write(0)) == Stamp(highest + 1, value=0)


# One node's history


def test_the_history_records_the_client_and_the_token_of_every_kind_of_write(start):
    start_time = datetime.datetime.now(datetime.UTC).replace(microsecond=0)
    node = start(tokens=TOKENS, disk=True).await_writable(AS_UNNAMED)

    post(node, "/set/2", AS_ALICE, source=2)
    post(node, "/set/3", AS_ALICE, source=3)
    post(node, "/set/4?wait=1", AS_ROOT, source=4)
    assert node.ask("POST /set/666").status == 401
    # These notifiers have misleading names: one has control characters, and one calls itself "client".
    notify(node, stamp_of_now(5), AS_ALICE, notifier="x%0Ay%1B", source=5)
    notify(node, stamp_of_now(6), AS_ROOT, notifier="client", source=6)

    entries = history(node)
    assert select(entries, "value", "origin", "from", "token", "via") == [
        (42, "initial", None, None, None),
        (42, "client", "127.0.0.1", None, None),
        (2, "client", "127.0.0.2", "alice@ops", None),
        (3, "client", "127.0.0.3", "alice@ops", None),
        (4, "client", "127.0.0.4", "root", None),
        (5, "notifier", "x\ny\x1b", "alice@ops", "127.0.0.5"),
        (6, "notifier", "client", "root", "127.0.0.6"),
    ]
    times = [datetime.datetime.fromisoformat(entry["time"]) for entry in entries]
    assert times == sorted(times)
    assert start_time <= times[0] < times[-1] <= datetime.datetime.now(datetime.UTC)

    # The text has a header and one line for each entry, despite the control characters.
    text = node.ask("GET /history", AS_ROOT).text
    assert text.count("\n") == 1 + len(entries)
    assert "\x1b" not in text
    assert re.search(r"Z +2 +n1 +written by 127.0.0.2 as alice@ops ", text)
    assert " brought by client via 127.0.0.6 as root " in text

    # Only an admin may read the history.
    assert node.ask("GET /history").status == 401
    assert node.ask("GET /history", AS_ALICE).status == 403


def test_a_forced_write_is_marked_and_takes_nothing_from_earlier_writes(start):
    node = start(tokens=TOKENS)
    until(lambda: node.ask("POST /set/1?force", AS_ALICE).status == 200)

    post(node, "/set/2", AS_ALICE)
    post(node, "/set/3?force", AS_ALICE)

    writes = history(node)[-3:]
    # The writes of 1, 2 and 3. None means that the entry lacks the field.
    assert column(writes, "forced") == [True, None, True]
    assert column(writes, "outcome") == [None, None, None]


def test_a_token_from_a_file_with_several_writers_is_not_attributed_to_a_person(start, tmp_path):
    # If a command picks its token from a file with several writers, the history says "a shared file" instead of a name.
    generic_admin = f"admin {OTHER_ADMIN_TOKEN} admin\n"
    node = start(tokens=TOKENS + generic_admin).await_writable(AS_ROOT)
    file_text_by_recorded_name = {
        "a shared file": TOKENS,
        # This file has only one writer.
        "root": f"read {READ_TOKEN} reader\nadmin {ROOT_TOKEN} root",
        # This file has several writers, but "admin" is not a person's name.
        "admin": generic_admin + TOKENS,
    }

    for value, recorded_name in enumerate(file_text_by_recorded_name):
        token_file = write_secret(tmp_path / "tokens", file_text_by_recorded_name[recorded_name])
        result = unum(["set", value, "--token-file", token_file, node.url])

        assert result.returncode == ExitStatus.SUCCESS
        assert history(node)[-1]["token"] == recorded_name


def test_a_file_with_one_named_and_one_unnamed_writer_counts_as_shared(start):
    node = start(tokens=f"write {UNNAMED_TOKEN}\nadmin {ROOT_TOKEN} root\n").await_writable(AS_ROOT)

    result = unum(["set", "1", "--token-file", node.directory / "tokens", node.url])

    assert result.returncode == ExitStatus.SUCCESS
    rows = select(history(node), "value", "token")
    assert rows[-1] == (1, "a shared file")


PROXY_HEADERS = [
    "Forwarded: for=10.0.0.2",
    "X-Forwarded-For: 10.0.0.2",
    "x-forwarded-proto: https",
    "X-Real-IP: 10.0.0.2",
    "Via: 1.1 proxy",
]


def test_a_remote_client_cannot_hide_its_name_by_claiming_a_shared_token(network):
    node = network.host("10.0.0.1/24").start(tokens=TOKENS).await_writable(AS_ROOT)
    remote_host = network.host("10.0.0.2/24")
    require_tool("curl")
    # With this header, a command says that its token is from a shared file. Only local clients are believed.
    curl = f"curl -fsS -H '{AS_ALICE}' -H 'Unum-Shared-Token: true'"

    # One write comes directly, and the others as if through a proxy on the node's host.
    remote_host.run(f"{curl} 10.0.0.1:8080/set/1")
    for value, header in enumerate(PROXY_HEADERS, start=2):
        node.host.run(f"{curl} -H '{header}' 127.0.0.1:8080/set/{value}")

    write_count = 1 + len(PROXY_HEADERS)
    writes = history(node)[-write_count:]
    assert column(writes, "token") == ["alice@ops"] * write_count


def test_a_changed_bit_is_named_only_if_the_old_or_the_new_value_has_four_digits(start):
    node = start().await_writable()

    # 998 and 999 differ only in bit 0, and 992 and 1000 only in bit 3.
    for value in 998, 999, 992, 1000, 992:
        node.write(value)

    text = node.ask("GET /history").text
    assert re.findall(r"\d+ \(bit .*?\)", text) == ["1000 (bit 3 on)", "992 (bit 3 off)"]


def test_the_history_keeps_the_last_500_entries(start):
    node = start().await_writable()

    node.write_many(600)

    assert column(history(node), "value") == list(range(101, 601))


def test_only_the_last_write_is_reported_as_unknown_if_a_stamp_without_an_age_replaces_it(start):
    node = start().await_writable()
    node.write(0)
    last_write = node.write(1)

    # A notify does not say when its value was written.
    notify(node, stamp_of_now(0))

    until(lambda: node.metrics()["unum_unknown_writes_total"] == 1)
    until(lambda: select(history(node)[-3:], "value", "outcome") == [(0, None), (1, "unknown"), (0, None)])
    until(lambda: f"Unknown write: 1 of generation {last_write.generation}" in node.log())
    assert node.metrics()["unum_overwritten_writes_total"] == 0


# The commands


def start_side(start, *options):
    """Starts a node for one side of a partition. Without a cluster name, written sides would stay apart for good."""
    return start("--cluster", "shop", *options, tokens=TOKENS, without_size=True)


def start_bridge(start, one, two):
    """Starts a third node that joins two separate nodes, which has the effect of healing a partition."""
    bridge = start_side(start, "--join", f"{one.address},{two.address}")
    until(lambda: len(bridge.alive_addresses()) == 3)
    return bridge


def check_token_file_is_not_read_for_each_member(node):
    token_file = str(node.directory / "tokens")
    environment = ENVIRONMENT | {"UNUM_TOKEN_FILE": token_file, "UNUM_ADDR": node.url}
    strace = require_tool("strace")

    file_calls = run(f"{strace} -f -e trace=%file {PROGRAM} history 2>&1", env=environment)

    # A slow run checks the file a second time.
    assert file_calls.count(token_file) in (1, 2)


def check_history_is_incomplete_if_n2_refuses_the_token(node, n2):
    n2.reload("tokens", f"admin {OTHER_ADMIN_TOKEN}")
    until(lambda: n2.ask("GET /history", AS_ROOT).status == 401)

    result = run_history(node, "--json")

    assert result.returncode == ExitStatus.FAILURE
    assert result.stderr.splitlines()[-1] == "unum: the history is incomplete: n2 refused the token"
    assert result.stderr.count("incomplete") == 1
    report = json.loads(result.stdout)
    assert report["reason"] == "incomplete"
    assert report["detail"] == "the history is incomplete: n2 refused the token"
    # Only n2 knows the client that wrote 4. The other nodes know only who brought it.
    assert select(report["entries"][-2:], "value", "origin") == [(5, "client"), (4, "notifier")]


def check_https_address_prevents_cleartext_requests_to_members(node):
    """A user who gives an https address does not want the token to be sent to other members in cleartext."""
    result = run_history(node, "https://127.0.0.1:9")

    assert result.returncode == ExitStatus.FAILURE
    assert "written by" not in result.stdout
    assert "no safe address is known for n1, n2." in result.stderr


def test_the_history_command_merges_the_writes_of_both_sides_of_a_partition_in_the_order_of_time(start):
    n1 = start_side(start)
    n2 = start_side(start)
    writes = [
        post(n2, "/set/3", AS_ROOT, source=2),
        post(n1, "/set/5", AS_ALICE),
        post(n2, "/set/4", AS_UNNAMED, source=3),
    ]
    bridge = start_bridge(start, n1, n2)
    until(lambda: n1.stamp() == bridge.stamp() == writes[-1])

    result = run_history(bridge)

    assert result.returncode == ExitStatus.SUCCESS
    assert result.stderr == ""
    header, _initial, *lines = result.stdout.splitlines()
    assert header.split() == ["TIME", "VALUE", "NODE", "ORIGIN", "OUTCOME"]
    assert [line.split()[0] for line in lines] == [write.written for write in writes]
    # A write that a later one replaces is not lost, so it has no outcome.
    assert printed_rows(result.stdout) == [
        "42 n1 the initial value -",
        "3 n2 written by 127.0.0.2 as root -",
        "5 n1 written by 127.0.0.1 as alice@ops -",
        "4 n2 written by 127.0.0.3 -",
    ]
    assert n1.ask("GET /members?format=json").json["node"]["overwritten_writes"] == 0

    without_token = unum(["history", bridge.url])
    assert without_token.returncode == ExitStatus.FAILURE
    check_token_file_is_not_read_for_each_member(bridge)
    check_history_is_incomplete_if_n2_refuses_the_token(bridge, n2)
    check_https_address_prevents_cleartext_requests_to_members(bridge)


def test_a_write_that_loses_to_an_earlier_one_is_reported_as_overwritten(start):
    n1 = start_side(start)
    n2 = start_side(start)
    # Only a generation that is ahead of the clock lets an earlier write win.
    notify(n2, Stamp(generation_at(time.time() + 3600), value=1), AS_ROOT)
    earlier = post(n2, "/set/0", AS_ROOT)
    lost = post(n1, "/set/1", AS_ALICE)

    bridge = start_bridge(start, n1, n2)

    until(lambda: n1.ask("GET /members?format=json").json["node"]["overwritten_writes"] == 1)
    row = f"1 n1 written by 127.0.0.1 as alice@ops overwritten by 0, written {earlier.written}"
    until(lambda: row in printed_rows(run_history(bridge).stdout))
    until(lambda: f"Overwritten write: 1 of generation {lost.generation}, accepted here, " in n1.log())


def test_the_history_command_leaves_out_an_address_of_another_cluster(start):
    node = start(name="ours").await_writable()
    stranger = start("--cluster", "other", name="stranger").await_writable()

    result = unum(["history", "--json", node.url, stranger.url])

    assert set(column(json.loads(result.stdout)["entries"], "node")) == {"ours"}


def test_the_history_command_warns_about_a_dead_member_until_it_restarts(start):
    node = start(without_size=True).await_writable()
    other = start("--join", node.address, name="other")
    until(lambda: node.statuses().get("other") == "alive")
    other.kill()
    until(lambda: node.statuses()["other"] == "dead")

    result = unum(["history", node.url])
    assert result.returncode == ExitStatus.SUCCESS
    assert result.stderr.endswith("dead or stopped members: other\n")

    start("--join", node.address, name="other")
    until(lambda: unum(["history", node.url]).stderr == "")


def test_the_history_command_warns_about_a_member_that_is_down_since_a_restart(network):
    survivor, lost = network.cluster(2, "--size", 2, disks=True)
    until(lambda: any(lost.name in file.read_text() for file in (network.directory / survivor.name).rglob("names")))
    survivor.kill()
    lost.kill()
    survivor.start()
    until(lambda: survivor.try_ask("POST /set/1?force").status == 200)

    result = unum("history", wrapper=survivor.host.nsenter)

    assert result.returncode == ExitStatus.SUCCESS
    assert result.stderr.endswith(f"dead or stopped members: {lost.name}\n")


def test_the_history_command_warns_about_a_member_that_its_node_can_only_count(start):
    seed = start(without_size=True).await_writable()
    lost = start("--join", seed.address, name="lost")
    until(lambda: seed.statuses().get("lost") == "alive")
    lost.kill()
    until(lambda: seed.statuses()["lost"] == "dead")
    newcomer = start("--join", seed.address, name="newcomer")
    until(newcomer.is_ready)

    result = unum(["history", newcomer.url])

    assert result.returncode == ExitStatus.SUCCESS
    assert result.stderr.endswith("lacks who wrote on 1 missing member that newcomer cannot name\n")


def test_the_history_command_only_warns_about_a_member_with_http_on_loopback(network):
    node = network.host("10.0.0.1/24").start()
    network.host("10.0.0.2/24").start("--join", node.address, "--http", "127.0.0.1:8080", name="embedded")
    until(lambda: node.statuses().get("embedded") == "alive")

    result = unum("history", wrapper=node.host.nsenter)

    assert result.returncode == ExitStatus.SUCCESS
    warning = "unum: warning: the history is incomplete: no HTTP port is open to other machines on embedded\n"
    assert result.stderr == warning


def test_a_command_without_a_sufficient_token_says_what_it_needs(start, tmp_path):
    node = start(tokens=f"read {READ_TOKEN}\n{TOKENS}")

    for command in "members", "history":
        result = unum([command, node.url])
        assert result.returncode == ExitStatus.FAILURE, command
        assert "--token-file" in result.stderr, command
        assert "curl" not in result.stderr, command

    read_token_file = write_secret(tmp_path / "token", f"read {READ_TOKEN}")
    result = unum(["history", node.url], UNUM_TOKEN_FILE=read_token_file)
    assert result.returncode == ExitStatus.FAILURE
    assert result.stderr.endswith(" refused access: this needs a token with the scope admin.\n")


def test_the_history_has_the_writers_of_more_members_than_it_asks_at_once(spawn):
    size = 40
    process = spawn(f"local --nodes {size} --http 127.0.0.1:0")
    until(lambda: "Ctrl-C" in process.output())
    ports = re.findall(r"node\d+ +http://127.0.0.1:(\d+)", process.output())
    nodes = [Client(("127.0.0.1", int(port))) for port in ports]
    until(lambda: len(nodes[0].alive_addresses()) == size, timeout=60)
    for value, node in enumerate(nodes):
        until(lambda: node.write(value))

    result = unum(f"history --json 127.0.0.1:{ports[0]}")

    writers = {entry["node"] for entry in json.loads(result.stdout)["entries"] if entry["origin"] == "client"}
    assert len(writers) == size
    assert result.returncode == ExitStatus.SUCCESS


def test_a_long_member_table_lists_departed_members_only_on_request(start):
    # "voter" sorts last, so its row moves when the other rows are hidden.
    node = start("--voters", "voter", name="voter", disk=True)

    def add_member(number):
        # Each member has its own IP address. If the kernel reused a port, it would replace an earlier member's row.
        address = f"127.0.1.{number + 1}:0"
        member = start("--join", node.address, "--voters", "voter", name=f"other{number}", bind=address)
        until(lambda: node.statuses().get(member.name) == "alive")
        return member

    # A table counts as long above 20 rows. This one gets 21.
    add_member(0).kill()
    until(lambda: node.statuses()["other0"] == "dead")
    for number in range(1, 20):
        member = add_member(number)
        member.process.terminate()
        until(lambda: node.statuses()[member.name] == "left")

    short_table = unum(["members", node.url]).stdout
    full_table = unum(["members", "--all", node.url]).stdout

    assert "\nNot shown: 1 dead, 19 left. " in short_table
    assert "\nother0" not in short_table
    assert re.search(r"\nvoter .* (proposer|voter)\n", short_table)
    assert full_table.count("\nother") == 20


# Repeated writes of one value


def test_a_write_between_another_writers_repetitions_keeps_its_token_name(start):
    n1 = start_side(start).await_writable(AS_ALICE)
    n2 = start_side(start).await_writable(AS_UNNAMED)
    # One side of a partition repeats 42. The other side writes 0, and then learns of root's write.
    interruption = post(n2, "/set/0", AS_UNNAMED)
    _, by_root, by_alice = [post(n1, "/set/42", writer) for writer in (AS_ALICE, AS_ROOT, AS_ALICE)]
    notify(n2, by_root, AS_UNNAMED, notifier="n1")
    bridge = start_bridge(start, n1, n2)

    entries = merged_history(bridge)

    assert select(entries[-3:], "generation", "token") == [
        (interruption.generation, None),
        (by_root.generation, "root"),
        (by_alice.generation, "alice@ops"),
    ]


def test_repetitions_of_a_timed_write_share_one_entry_per_writer_and_are_logged_at_debug_level(start):
    one = start("--log-level", "debug", tokens=TOKENS, without_size=True).await_writable(AS_ROOT)
    two = start("--join", one.address, tokens=TOKENS)
    until(lambda: len(one.statuses()) == 2)

    def write_timed(node, writer, duration, times):
        """Returns the generations of the writes."""
        target = f"/set/1?for={duration}&then=0&{WAIT_FOR_BOTH_NODES}"
        return [post(node, target, writer).generation for _ in range(times)]

    series = [
        write_timed(one, AS_ALICE, "1h", times=3),
        write_timed(two, AS_ALICE, "1h", times=2),
        write_timed(one, AS_ROOT, "1h", times=2),
        write_timed(one, AS_ROOT, "2h", times=1),
    ]

    _initial, _first_write, *entries = merged_history(one)
    assert column(entries, "generation") == [generations[0] for generations in series]
    assert column(entries, "token") == ["alice@ops", "alice@ops", "root", "root"]
    *repeated_entries, last_entry = entries
    ends = [entry["repeated_until"]["generation"] for entry in repeated_entries]
    assert ends == [generations[-1] for generations in series[:-1]]
    assert "repeated_until" not in last_entry
    assert re.search(r"as alice@ops  repeated 2 times until 2\d{3}-", run_history(one).stdout)

    until(lambda: f"NewVal: 1 Gen: {series[-1][0]}" in one.log())
    levels = re.findall(r"(debug|info).* NewVal: 1 ", one.log(), re.IGNORECASE)
    # One level for each write. Only the first, the sixth and the last bring a new token or a new duration.
    assert levels == ["info", "debug", "debug", "debug", "debug", "info", "debug", "info"]


@pytest.mark.parametrize("options", [[], ["--voters", "n1"]], ids=["plain", "voters"])
def test_repeating_a_value_on_alternating_nodes_evicts_no_entry(start, options):
    n1 = start(*options, tokens=TOKENS, disk=True, without_size=True).await_writable(AS_ROOT)
    n2 = start(*options, "--join", n1.address, tokens=TOKENS)
    until(lambda: len(n1.statuses()) == 2 and n2.is_ready())
    value = 42 + 2**40  # It turns on bit 40 of the current value.
    target = f"/set/{value}?{WAIT_FOR_BOTH_NODES}"

    post(n1, target, AS_ALICE)
    # Together these are more writes than the history's 500 entries.
    writes_per_node = 260
    for _ in range(writes_per_node):
        post(n2, target, AS_ROOT)
        post(n1, target, AS_ROOT)

    _initial, _first_write, change, on_n2, on_n1 = printed_rows(run_history(n1).stdout)
    repetitions = writes_per_node - 1
    assert change.endswith(f"{value} (bit 40 on) n1 written by 127.0.0.1 as alice@ops -")
    assert f"{value} n2 written by 127.0.0.1 as root repeated {repetitions} times until " in on_n2
    assert f"{value} n1 written by 127.0.0.1 as root repeated {repetitions} times until " in on_n1


# The log


def test_the_log_names_the_client_and_its_token_but_the_log_stream_does_not(start):
    node = start(tokens=TOKENS).await_writable(AS_UNNAMED)
    first = node.stamp()
    log_stream = node.watch("?log", AS_ROOT)

    written = post(node, "/set/5", AS_ALICE, source=7)
    notified = notify(node, stamp_of_now(6), AS_ROOT, notifier="far", source=8)

    until(lambda: "NewVal: 6" in node.log())
    assert re.findall(r"NewVal: .*", unquoted_log(node)) == [
        f"NewVal: 42 Gen: {first.generation} Notifier: self client=127.0.0.1",
        f"NewVal: 5 Gen: {written.generation} Notifier: self client=127.0.0.7 token_name=alice@ops",
        f"NewVal: 6 Gen: {notified.generation} Notifier: far client=127.0.0.8 token_name=root",
    ]
    streamed_texts = (str(event["data"]) for event in log_stream)
    streamed_write = next(text for text in streamed_texts if "NewVal: 5" in text)
    assert "alice" not in streamed_write
    assert "127.0.0.7" not in streamed_write


def test_the_last_value_of_a_burst_is_logged_with_its_client(start):
    node = start().await_writable()

    node.write_many(200)
    post(node, "/set/7777", source=7)

    match = until(lambda: re.search(r"NewVal: 7777 .*", node.log()))
    assert match.group().endswith("client=127.0.0.7")


def test_with_voters_each_write_is_logged_with_its_client(start, voter):
    follower = start("--voters", "a", "--join", voter.address).await_writable()

    for source in 5, 6, 7:
        follower.ask("POST /add/1", source=source)
        until(lambda: f"client=127.0.0.{source}" in follower.log())


def test_a_write_with_an_unknown_outcome_is_logged_with_its_client(start, voter):
    follower = start("--voters", "a", "--join", voter.address, tokens=TOKENS)

    def write_while_voter_is_paused():
        follower.await_writable(AS_ROOT)
        voter.process.pause()
        response = follower.ask("POST /set/1", AS_ALICE, source=7)
        voter.process.resume()
        return response

    # 504 means an unknown outcome. Retry, because the follower may refuse the write instead.
    until(lambda: write_while_voter_is_paused().status == 504)

    until(lambda: "may still take effect client=127.0.0.7 token_name=alice@ops" in unquoted_log(follower))


def test_the_log_does_not_say_that_a_refused_write_may_take_effect(voter):
    refused = voter.ask("POST /set/1", 'If-Match: "0.7"', source=7)
    assert refused.status == 412

    # Wait until a later write is logged. Any line about the refused write would come before it.
    voter.ask("POST /set/2", source=8)
    until(lambda: "client=127.0.0.8" in voter.log())

    assert "may still take effect client=127.0.0.7" not in voter.log()
