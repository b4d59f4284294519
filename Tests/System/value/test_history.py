"""Where a cluster starts, and who wrote what since."""

import datetime
import json
import re
import signal

import pytest

from unum_harness import alarms
from unum_harness.client import ACCEPT_JSON
from unum_harness.commands import require_tool, run, unum, write_secret
from unum_harness.project import ENVIRONMENT, PROGRAM
from unum_harness.waiting import until

ALICE, NAMELESS, ADMIN = (f"Authorization: Bearer {letter * 24}" for letter in "lnx")
TOKENS = f"write {'l' * 24} alice@ops\nwrite {'n' * 24}\nadmin {'x' * 24} root\n"


def brief(entries, *keys):
    return [(f"{entry['stamp']['generation']}.{entry['stamp']['value']}", *map(entry.get, keys)) for entry in entries]


def history(node, *keys):
    return brief(node.ask("GET /history", ACCEPT_JSON, ADMIN).json["entries"], *keys)


def test_a_forgotten_option_does_not_turn_0_into_42_and_both_nodes_say_so(start):
    zero = start("--initial", "0", tokens=f"write {'l' * 24}")
    forgetful = start("--join", zero.address)
    alarm = "initial_values_differ"
    assert re.search("n2 .* started with 42, and n1 with 0", alarms.await_raised(zero, alarm, seen_by=forgetful))
    assert re.search("n1 .* started with 0, and n2 with 42", alarms.await_raised(forgetful, alarm, seen_by=zero))
    assert zero.ask("POST /notify/43/0", ALICE).status == 200
    # A reader's session from the other node must not lock it out either.
    assert [zero.ask("GET /get?seen=0.42", token).text for token in (ALICE, None)] == ["0", "0"]
    assert (zero.etag(), forgetful.etag()) == ("0.0", "0.42")
    assert zero.ask("POST /set/-7?wait=2&timeout=15s", ALICE).status == 200 and forgetful.etag() == "1.-7"
    alarms.await_ended(zero, alarm, seen_by=forgetful)
    alarms.await_healthy(zero)


def test_a_forced_write_marks_only_plain_writes_as_replaced(start):
    node = start(tokens=TOKENS)
    until(lambda: node.ask("POST /set/1?force", ALICE).status == 200)
    assert [node.ask(f"POST /set/{write}", ALICE).status for write in ("2", "3?force")] == [200, 200]
    assert [entry[1:] for entry in history(node, "forced", "outcome")[-3:]] == [
        (True, None),
        (None, "replaced"),
        (True, None),
    ]


def test_a_disk_keeps_a_write_and_not_an_initial_value(start, tmp_path):
    data = ["--data", tmp_path / "data"]
    for initial in "100", "-1":
        node = start(*data, "--initial", initial)
        assert node.etag() == f"0.{initial}" and history(node, "origin") == [(f"0.{initial}", "initial")]
        node.stop()
    start(*data).await_writable().kill()
    (tmp_path / "data/history").unlink(missing_ok=True)
    node = start(*data, "--initial", "100")
    assert node.etag() == "1.42" and history(node, "origin") == [("1.42", "disk")]


def test_the_history_names_the_client_and_its_token_whichever_way_a_write_takes(start):
    began = datetime.datetime.now(datetime.UTC).replace(microsecond=0)
    node = start(tokens=TOKENS, disk=True).await_writable(NAMELESS)
    node.ask("POST /set/2", ALICE, source=2)
    node.ask("POST /set/3", ALICE, source=3)
    node.ask("POST /set/4?wait=1", ADMIN, source=4)
    assert node.ask("POST /set/666").status == 401
    node.ask("POST /notify/5/5?notifier=x%0Ay%1B", ALICE, source=5)
    node.ask("POST /notify/6/6?notifier=client", ADMIN, source=6)
    assert history(node, "origin", "from", "token") == [
        ("0.42", "initial", None, None),
        ("1.42", "client", "127.0.0.1", None),
        ("2.2", "client", "127.0.0.2", "alice@ops"),
        ("3.3", "client", "127.0.0.3", "alice@ops"),
        ("4.4", "client", "127.0.0.4", "root"),
        ("5.5", "notifier", "x\ny\x1b", "alice@ops"),
        ("6.6", "notifier", "client", "root"),
    ]
    assert history(node, "via")[-2:] == [("5.5", "127.0.0.5"), ("6.6", "127.0.0.6")]
    times = [datetime.datetime.fromisoformat(time) for _, time in history(node, "time")]
    assert times == sorted(times) and began <= times[0] < times[-1] <= datetime.datetime.now(datetime.UTC)
    text = node.ask("GET /history", ADMIN).text
    assert (
        re.search(r" 2 +2 +n1 +written by 127.0.0.2 as alice@ops ", text)
        and text.count("\n") == 8
        and "\x1b" not in text
    )
    assert " brought by client via 127.0.0.6 as root " in text
    assert [node.ask("GET /history", token).status for token in (None, ALICE)] == [401, 403]


def test_a_command_that_picks_its_token_from_a_shared_file_names_nobody(start, tmp_path):
    node = start(tokens=f"{TOKENS}admin {'y' * 24} admin\n").await_writable(ADMIN)
    files = {
        "a shared file": TOKENS,
        "root": f"read {'r' * 24} reader\nadmin {'x' * 24} root",
        "admin": f"admin {'y' * 24} admin\n{TOKENS}",
    }
    for value, (name, text) in enumerate(files.items()):
        assert (
            unum(
                ["set", str(value), "--token-file", write_secret(tmp_path / f"file{value}", text), node.url]
            ).returncode
            == 0
        )
        assert history(node, "token")[-1][1] == name


def test_a_file_with_one_named_and_one_nameless_writer_is_shared(start):
    node = start(tokens=f"write {'n' * 24}\nadmin {'x' * 24} root\n").await_writable(ADMIN)
    assert unum(["set", "1", "--token-file", node.directory / "tokens", node.url]).returncode == 0
    assert history(node, "token")[-1] == ("2.1", "a shared file")


def test_a_changed_bit_is_named_only_if_the_old_or_the_new_value_has_four_digits(start):
    node = start().await_writable()
    for value in 998, 999, 992, 1000, 992:
        node.write(value)
    assert re.findall(r"\d+ \(bit .*?\)", node.ask("GET /history").text) == ["1000 (bit 3 on)", "992 (bit 3 off)"]


def test_a_client_on_another_machine_cannot_hide_its_name(network):
    node = network.host("10.0.0.1/24").start(tokens=TOKENS).await_writable(ADMIN)
    curl = f"{require_tool('curl')} -fsS -H '{ALICE}' -H 'Unum-Shared-Token: true'"
    network.host("10.0.0.2/24").run(f"{curl} 10.0.0.1:8080/set/1")
    node.host.run(f"{curl} -H 'X-Forwarded-For: 10.0.0.2' 127.0.0.1:8080/set/2")
    assert [name for _, name in history(node, "token")[-2:]] == ["alice@ops"] * 2


def test_the_history_keeps_the_last_500_and_says_which_writes_are_lost_or_may_be(start):
    node = start().await_writable()
    node.write_many(600)
    assert history(node) == [(f"{value + 1}.{value}",) for value in range(101, 601)]
    assert node.ask("POST /notify/9999/601").status == 200
    # That stamp did not say what it was written on top of, and neither does the next.
    node.ask("POST /set/1")
    node.ask("POST /notify/2/700")
    node.ask("POST /set/3")
    assert history(node, "outcome")[-7:] == [
        ("599.598", "unknown"),
        ("600.599", "unknown"),
        ("601.600", "overwritten"),
        ("601.9999", None),
        ("602.1", "unknown"),
        ("700.2", None),
        ("701.3", None),
    ]


def test_the_command_lists_the_writes_of_all_members_and_what_a_partition_overwrote(start, tmp_path):
    # Two nodes that know nothing of each other are the sides of a partition, until a third joins both.
    one, two = (start(tokens=TOKENS) for _ in range(2))
    until(lambda: one.ask("POST /set/5", ALICE).status == 200)
    until(lambda: two.ask("POST /set/3", ADMIN, source=2).status == 200)
    two.ask("POST /set/4", NAMELESS, source=3)
    three = start("--join", f"{one.address},{two.address}", tokens=TOKENS)
    until(lambda: one.etag() == three.etag() == "2.4" and len(three.alive_addresses()) == 3)
    variables = {"UNUM_TOKEN_FILE": str(write_secret(tmp_path / "tokens", TOKENS)), "UNUM_ADDR": three.url}

    done = unum("history", **variables)
    assert (done.returncode, done.stderr) == (0, "")
    assert [" ".join(line.split()[1:]) for line in done.stdout.splitlines()[1:]] == [
        "0 42 n1 the initial value -",
        "1 3 n2 written by 127.0.0.2 as root -",
        "1 5 n1 written by 127.0.0.1 as alice@ops overwritten by 2.4",
        "2 4 n2 written by 127.0.0.3 -",
    ]
    assert unum(["history", three.url]).returncode == 1
    assert one.ask("GET /members?format=json").json["node"]["overwritten_writes"] == 1
    opened = run(f"{require_tool('strace')} -f -e trace=%file {PROGRAM} history 2>&1", env=ENVIRONMENT | variables)
    # Once, and not for each of the three members. A slow run checks it again.
    assert opened.count(variables["UNUM_TOKEN_FILE"]) in (1, 2)

    two.reload("tokens", f"admin {'y' * 24}")
    until(lambda: two.ask("GET /history", ADMIN).status == 401)
    done = unum(["history", "--json"], **variables)
    assert (
        done.returncode == 1 and done.stderr.splitlines()[-1] == "unum: the history is incomplete: n2 refused the token"
    )
    assert done.stderr.count("incomplete") == 1
    assert brief(json.loads(done.stdout)["entries"], "origin")[-2:] == [("1.5", "client"), ("2.4", "notifier")]

    # Whoever names an https address does not want the token to go anywhere else in clear.
    done = unum(["history", three.url, "https://127.0.0.1:9"], **variables)
    assert (
        done.returncode == 1
        and "written by" not in done.stdout
        and "no safe address is known for n1, n2." in done.stderr
    )


def test_a_write_between_the_repetitions_of_another_writer_keeps_its_own_name(start):
    # One side of a partition repeats 42. The other side writes 0, and then hears of root's repetition.
    one, two = start(tokens=TOKENS).await_writable(ALICE), start(tokens=TOKENS).await_writable(NAMELESS)
    for token in ALICE, ADMIN, ALICE:
        assert one.ask("POST /set/42", token).status == 200
    for path in "set/0", "notify/42/3?notifier=n1":
        assert two.ask(f"POST /{path}", NAMELESS).status == 200
    three = start("--join", f"{one.address},{two.address}", tokens=TOKENS)
    until(lambda: len(three.alive_addresses()) == 3)
    entries = json.loads(unum(["history", "--json", "--token-file", one.directory / "tokens", three.url]).stdout)[
        "entries"
    ]
    assert brief(entries, "token")[-3:] == [("2.0", None), ("3.42", "root"), ("4.42", "alice@ops")]


def test_the_command_names_a_dead_member_until_it_runs_again(start):
    node = start().await_writable()
    other = start("--join", node.address, name="other")
    until(lambda: node.statuses().get("other") == "alive")
    other.kill()
    until(lambda: node.statuses()["other"] == "dead")
    done = unum(["history", node.url])
    assert done.returncode == 0 and done.stderr.endswith("dead or stopped members: other\n")
    start("--join", node.address, name="other")
    until(lambda: unum(["history", node.url]).stderr == "")


def test_commands_that_lack_a_token_say_how_a_command_gets_one(start, tmp_path):
    node = start(tokens=f"read {'r' * 24}\n{TOKENS}")
    for command in "members", "trace", "history":
        done = unum([command, node.url])
        assert done.returncode == 1 and "--token-file" in done.stderr and "curl" not in done.stderr, command
    done = unum(["history", node.url], UNUM_TOKEN_FILE=str(write_secret(tmp_path / "token", f"read {'r' * 24}")))
    assert done.returncode == 1 and done.stderr.endswith(" refused access. This needs a token with the scope admin.\n")


def test_the_log_names_the_client_and_its_token_but_not_to_those_who_watch_it(start):
    node = start(tokens=TOKENS).await_writable(NAMELESS)
    lines = node.watch("?log", ADMIN)
    node.ask("POST /set/5", ALICE, source=7)
    node.ask("POST /notify/6/9?notifier=far", ADMIN, source=8)
    until(lambda: "NewVal: 6" in node.log())
    assert re.findall(r"NewVal: .*", node.log().replace('"', "")) == [
        "NewVal: 42 Gen: 1 Notifier: self client=127.0.0.1",
        "NewVal: 5 Gen: 2 Notifier: self client=127.0.0.7 token_name=alice@ops",
        "NewVal: 6 Gen: 9 Notifier: far client=127.0.0.8 token_name=root",
    ]
    shown = next(event["data"] for event in lines if "NewVal: 5" in event["data"].get("message", ""))
    assert "alice" not in str(shown) and "127.0.0.7" not in str(shown)


def test_the_last_value_of_a_burst_is_logged_with_its_client(start):
    node = start().await_writable()
    node.write_many(200)
    node.ask("POST /set/7777", source=7)
    assert until(lambda: re.search(r"NewVal: 7777 .*", node.log()))[0].endswith("client=127.0.0.7")


def test_with_voters_each_write_is_logged_with_its_client(start):
    voter = start("--voters", "a", name="a", disk=True).await_writable()
    follower = start("--voters", "a", "--join", voter.address).await_writable()
    for machine in 5, 6, 7:
        follower.ask("POST /add/1", source=machine)
        until(lambda: f"client=127.0.0.{machine}" in follower.log())


def test_the_log_names_who_sent_a_write_with_an_unknown_outcome(start):
    voter = start("--voters", "a", name="a", disk=True).await_writable()
    follower = start("--voters", "a", "--join", voter.address, tokens=TOKENS)

    def write_while_the_voter_stalls():
        follower.await_writable(ADMIN)
        voter.process.send_signal(signal.SIGSTOP)
        try:
            return follower.ask("POST /set/1", ALICE, source=7).status
        finally:
            voter.process.send_signal(signal.SIGCONT)

    until(lambda: write_while_the_voter_stalls() == 504)
    until(lambda: "may still take effect client=127.0.0.7 token_name=alice@ops" in follower.log().replace('"', ""))


def test_the_log_does_not_say_that_a_refused_write_may_take_effect(start):
    voter = start("--voters", "a", name="a", disk=True).await_writable()
    assert voter.ask("POST /set/1", 'If-Match: "0.7"', source=7).status == 412
    # The log is in order, so a line about the refusal would come before that of this write.
    voter.ask("POST /set/2", source=8)
    until(lambda: "client=127.0.0.8" in voter.log())
    assert "may still take effect client=127.0.0.7" not in voter.log()


def test_repetitions_of_a_timed_write_are_one_entry_for_each_writer_and_are_logged_at_debug_level(start):
    one = start("--log-level", "debug", tokens=TOKENS).await_writable(ADMIN)
    two = start("--join", one.address, tokens=TOKENS)
    until(lambda: len(one.statuses()) == 2)
    writes = [(one, ALICE, "1h")] * 3 + [(two, ALICE, "1h")] * 2 + [(one, ADMIN, "1h")] * 2 + [(one, ADMIN, "2h")]
    for node, token, time in writes:
        assert node.ask(f"POST /set/1?for={time}&then=0&wait=2&timeout=15s", token).status == 200
    tokens = one.directory / "tokens"
    entries = json.loads(unum(["history", "--json", "--token-file", tokens, one.url]).stdout)["entries"][2:]
    assert [
        (entry["stamp"]["generation"], entry["token"], entry.get("repeated_until", {}).get("generation"))
        for entry in entries
    ] == [(2, "alice@ops", 6), (8, "alice@ops", 10), (12, "root", 14), (16, "root", None)]
    assert "as alice@ops  repeated 2 times until 2" in unum(["history", "--token-file", tokens, one.url]).stdout
    until(lambda: "NewVal: 1 Gen: 16" in one.log())
    assert re.findall(r"(?i)(debug|info).* NewVal: 1 ", one.log()) == ["info", *["debug"] * 4, "info", "debug", "info"]


@pytest.mark.parametrize("options", [[], ["--voters", "n1"]], ids=["plain", "voters"])
def test_a_job_that_repeats_a_value_on_changing_nodes_pushes_no_change_out(start, options):
    one = start(*options, tokens=TOKENS, disk=True).await_writable(ADMIN)
    two = start(*options, "--join", one.address, tokens=TOKENS)
    until(lambda: len(one.statuses()) == 2 and two.is_ready())
    for node, token in [(one, ALICE)] + [(two, ADMIN), (one, ADMIN)] * 260:
        assert node.ask(f"POST /set/{42 + 2**40}?wait=2&timeout=15s", token).status == 200
    lines = unum(["history", "--token-file", one.directory / "tokens", one.url]).stdout.splitlines()
    assert [" ".join(line.partition(" until 2")[0].split()[3:]) for line in lines[3:]] == [
        "(bit 40 on) n1 written by 127.0.0.1 as alice@ops -",
        "n2 written by 127.0.0.1 as root repeated 259 times",
        "n1 written by 127.0.0.1 as root repeated 259 times",
    ]


def test_members_counts_the_dead_and_a_long_table_lists_the_gone_only_on_request(start):
    # Its name comes last, so its row moves when the table is folded.
    node = start("--voters", "voter", name="voter", disk=True)
    for number in range(20):
        # The kernel may pick a port again, and a node at an earlier member's address takes that member's row.
        other = start(
            "--join", node.address, "--voters", "voter", name=f"other{number}", bind=f"127.0.1.{number + 1}:0"
        )
        until(lambda: node.statuses().get(f"other{number}") == "alive")
        other.process.terminate() if number else other.kill()
        until(lambda: node.statuses()[f"other{number}"] == ("left" if number else "dead"))
    table = unum(["members", node.url]).stdout
    assert "\nNot shown: 1 dead, 19 left. " in table and "\nother0" not in table
    assert re.search(r"\nvoter .* (proposer|voter)\n", table)
    assert unum(["members", "--all", node.url]).stdout.count("\nother") == 20


def test_a_member_without_http_for_other_machines_is_only_a_warning(network):
    one, two = network.host("10.0.0.1/24"), network.host("10.0.0.2/24")
    node = one.start()
    two.start("--join", node.address, "--http", "127.0.0.1:8080", name="embedded")
    until(lambda: node.statuses().get("embedded") == "alive")
    done = unum("history", wrapper=one.nsenter)
    assert done.returncode == 0
    assert (
        done.stderr == "unum: warning: the history is incomplete: no HTTP port is open to other machines on embedded\n"
    )
