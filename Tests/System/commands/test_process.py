"""A node as a process of its machine: signals, standard error, open files, memory, and the service manager."""

import contextlib
import os
import pathlib
import pty
import re
import resource
import signal
import socket
import time

import pytest

from unum_harness.client import request
from unum_harness.commands import bash_wrapper, run, unum
from unum_harness.hosts.loopback import ANY_PORTS
from unum_harness.project import PROGRAM
from unum_harness.waiting import DEFAULT_TIMEOUT, until


@pytest.mark.parametrize("number", [signal.SIGTERM, signal.SIGINT])
def test_a_node_ignores_sigpipe_and_sighup_and_stops_in_order_at_other_signals(start, number):
    node = start(wrapper=["setsid"])
    until(lambda: "Ready: " in node.log())
    node.process.send_signal(signal.SIGPIPE)
    node.process.send_signal(signal.SIGHUP)
    until(lambda: "SIGHUP: ignored, because there is nothing to reload\n" in node.log())
    node.process.send_signal(number)
    assert node.process.wait(5) == 0 and f"Stopping: {number.name}\n" in node.log()


def test_the_same_signal_twice_at_once_counts_as_one(start):
    """`timeout` sends one to the process and one to its group. A busy machine may keep them apart now and then."""

    def stops_in_order():
        node = start("--drain", "1")
        node.process.terminate()
        until(lambda: "Stopping" in node.log())
        node.process.terminate()
        return node.process.wait(10) == 0

    until(stops_in_order)


def test_a_node_that_drains_serves_on_until_a_second_signal(start):
    node = start("--drain", "600").await_writable()
    node.process.terminate()
    until(lambda: node.ask("GET /readyz").text == "not ready: leaving the cluster\n")
    assert node.ask("POST /set/7").text == node.ask("GET /get").text != ""
    node.process.send_signal(signal.SIGINT)
    assert node.process.wait(5) == 130 and node.log().endswith("unum: SIGINT again: ending at once\n")


def test_a_drain_may_last_longer_than_a_stop_without_it(start):
    node = start("--drain", "7")
    until(node.is_ready)
    begun = time.monotonic()
    assert node.stop() == 0 and time.monotonic() - begun >= 7
    assert "Leaving: not ready any more, but serving for another 7 s\n" in node.log()


@pytest.mark.parametrize("redirection", ["", "< /dev/null"])
def test_a_node_leaves_when_its_terminal_closes(start, redirection):
    stays = start()
    ours, its = pty.openpty()
    # The first terminal that the leader of a session opens becomes its own.
    goes = start(
        "--join",
        stays.address,
        wrapper=["setsid", *bash_wrapper(f'exec <> {os.ttyname(its)}; exec "$@" {redirection}')],
    )
    until(lambda: stays.statuses().get("n2") == "alive")
    os.close(ours)
    assert goes.process.wait(DEFAULT_TIMEOUT) == 0
    until(lambda: stays.statuses()["n2"] == "left")


def test_a_preloaded_library_that_adds_a_variable_hides_no_argument(node, tmp_path):
    run(
        ["cc", "-shared", "-fPIC", "-o", tmp_path / "agent.so", "-xc", "-"],
        input="""#include <stdlib.h>
        __attribute__((constructor)) static void announce(void) { setenv("AGENT_OPTIONS", "on", 0); }""",
    )
    for line in (
        ["--version"],
        ["help", "get"],
        ["get", node.url],
        ["get", "--cluster", "", node.url],
        ["get", "--no-such-option"],
    ):
        plain, preloaded = unum(line), unum(line, LD_PRELOAD=str(tmp_path / "agent.so"))
        assert (preloaded.returncode, preloaded.stdout, preloaded.stderr) == (
            plain.returncode,
            plain.stdout,
            plain.stderr,
        )
    script = "echo $# $AGENT_OPTIONS; kill $PPID"
    assert (
        unum(
            ["watch", node.url, "--exec", "sh", "-c", script, "sh", "", "x" * 100_000, ""],
            LD_PRELOAD=str(tmp_path / "agent.so"),
        ).stdout
        == "3 on\n"
    )


def test_a_local_cluster_shares_a_value_and_ends_cleanly(spawn):
    local = spawn("local --nodes 3 --http-port 0")
    until(lambda: "Ctrl-C" in local.output())
    urls = re.findall(r"(http:\S+)  gossip", local.output())
    assert unum(f"set 7 {urls[0]}").returncode == 0
    until(lambda: [unum(f"get {url}").stdout for url in urls] == ["7\n"] * 3)
    local.send_signal(signal.SIGINT)
    assert local.wait(5) == 0 and " error " not in local.output()


@pytest.mark.parametrize("is_blocking", [True, False])
@pytest.mark.parametrize(
    "line, signals, statuses",
    [
        ("serve", [signal.SIGTERM], {0}),
        ("--drain 600", [signal.SIGTERM, signal.SIGINT], {130, 143}),
        ("--bind x", [], {64}),
        ("local --nodes 2 --log-level info", [signal.SIGTERM], {0}),
        ("local --nodes 2 --log-level info", [signal.SIGTERM] * 2, {0, 143}),
    ],
)
def test_a_process_ends_although_nobody_reads_its_log(network, is_blocking, line, signals, statuses):
    reader, writer = os.pipe2(os.O_NONBLOCK)
    with open(reader), open(writer):
        with contextlib.suppress(BlockingIOError):
            while True:
                os.write(writer, b"x" * 4096)
        os.set_blocking(writer, is_blocking)
        host = network.host("10.0.0.1/24")
        process = host.spawn([PROGRAM, *line.split()], stderr=writer)
        until(lambda: not signals or unum("get", wrapper=host.nsenter).returncode == 0)
        for number in signals:
            process.send_signal(number)
        assert process.wait(10) in statuses


def test_lines_of_the_log_that_get_lost_are_counted(start):
    node = start("--report-interval", "1", wrapper=bash_wrapper('exec "$@" 2> >(read -r line; echo "$line")'))
    until(lambda: node.metrics()["unum_log_lines_dropped_total"])


OWN_STREAM = "$(stat --dereference --format %d:%i /proc/self/fd/2)"


@pytest.mark.parametrize(
    "stream, options, form",
    [
        (OWN_STREAM, "", r"<6>info .*|<5>notice .*|<4>warning .*"),
        (OWN_STREAM, "--log-format json", "{.*"),
        (OWN_STREAM, "--size x", "<3>unum: .*"),
        ("1:2", "", r"\d.*"),
        ("", "", r"\d.*"),
        ("x", "", r"\d.*"),
    ],
)
def test_only_the_journal_gets_priorities(spawn, stream, options, form):
    node = spawn(f"{ANY_PORTS} {options}", bash_wrapper(f'JOURNAL_STREAM={stream} exec "$@"'))
    until(lambda: "Ready: " in node.output() or node.poll())
    node.terminate()
    node.wait(DEFAULT_TIMEOUT)
    assert node.output() and all(re.fullmatch(form, line) for line in node.output().splitlines())


@pytest.mark.parametrize("prefix", ["", "@"])
def test_the_service_manager_hears_of_the_start_the_state_and_the_stop(start, tmp_path, prefix):
    with socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM) as manager:
        manager.bind(f"{prefix}{tmp_path}/s".replace("@", "\0"))
        manager.settimeout(DEFAULT_TIMEOUT)
        node = start("--drain", "1", NOTIFY_SOCKET=f"{prefix}{tmp_path}/s", WATCHDOG_USEC=200_000)

        def hears(text):
            until(lambda: manager.recv(4096).decode().replace("\n", " ") == text)

        hears("READY=1 STATUS=Value 42, generation 0; 1 of 1 members active")
        assert node.ask("GET /readyz").status == node.ask("POST /set/5").status == 200
        other = start("--join", node.address)
        hears("STATUS=Value 5, generation 1; 2 of 2 members active")
        other.kill()
        until(lambda: b"1 of 1 members active; down or unreachable: n2" in manager.recv(4096))
        hears(
            "STATUS=Value 5, generation 1; 1 of 1 members active. "
            f"Alarm cut_off: {node.name} cannot reach n2, so its value may be out of date"
        )
        node.process.terminate()
        hears("STOPPING=1 STATUS= EXTEND_TIMEOUT_USEC=11000000")
        hears("WATCHDOG=1")


def test_the_service_manager_hears_why_a_node_is_not_ready(start, tmp_path):
    with socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM) as manager:
        manager.bind(f"\0{tmp_path}/s")
        manager.settimeout(DEFAULT_TIMEOUT)
        start("--size", "3", NOTIFY_SOCKET=f"@{tmp_path}/s")
        until(lambda: b"STATUS=No value yet; 1 of 3 members active. Not ready: " in manager.recv(4096))


def test_a_node_runs_although_the_service_managers_socket_does_not_exist(start):
    node = start(NOTIFY_SOCKET="/nowhere/socket").await_writable()
    until(lambda: "Cannot tell the service manager at /nowhere/socket: No such file or directory\n" in node.log())


@pytest.mark.parametrize(
    "bind, http, has_tokens, advice",
    [
        ("0.0.0.0", "0.0.0.0", False, "UDP.* or HTTP.* require a key and a token"),
        ("127.0.0.1", "0.0.0.0", False, "HTTP.* require a token"),
        ("0.0.0.0", "127.0.0.1", False, "UDP.* require a key"),
        ("0.0.0.0", "0.0.0.0", True, "UDP.* require a key"),
        ("127.0.0.1", "0.0.0.0", True, None),
        ("127.0.0.1", "127.0.0.1", False, None),
    ],
)
def test_the_start_says_what_keys_and_tokens_do_not_cover(network, bind, http, has_tokens, advice):
    tokens = f"write {'w' * 24}\n" if has_tokens else None
    node = network.host("10.0.0.1/24").start("--bind", bind, "--http", f"{http}:8080", "--join", "none", tokens=tokens)
    until(lambda: " Ready: " in node.log())
    said = re.findall("Anyone who can reach (.*)", node.log())
    assert len(said) == bool(advice) and all(
        re.match(rf"{advice}, or keep.*; see --(key|token)-file", line) for line in said
    )


def test_a_node_raises_its_soft_limit_of_files_and_needs_64(start):
    assert resource.prlimit(start(file_limit="20:300").process.pid, resource.RLIMIT_NOFILE) == (300, 300)
    for line in "serve", "local --nodes 2":
        for files in 12, 20, 63:
            done = unum(line, wrapper=["prlimit", f"--nofile={files}"])
            assert (
                done.returncode == 1
                and f"may open {files} files, and a node needs at least 64; raise the limit" in done.stderr
            )


def test_a_node_without_a_free_file_idles_until_it_has_one(start):
    node = start()
    limits = resource.prlimit(node.process.pid, resource.RLIMIT_NOFILE)
    resource.prlimit(node.process.pid, resource.RLIMIT_NOFILE, (3, limits[1]))
    client, before = node.connect().send("GET /get"), node.process.cpu_seconds()
    time.sleep(2)
    assert node.process.cpu_seconds() - before < 0.2
    resource.prlimit(node.process.pid, resource.RLIMIT_NOFILE, limits)
    assert client.response().status == 200


def test_a_crowd_shuts_out_no_probe_and_its_memory_is_released(start):
    node = start().await_writable()
    before = node.process.memory_mib("VmRSS")
    for number in range(1500):
        with contextlib.suppress(OSError):
            node.connect(source=2 + number % 8).write(request("GET /get", "X: " + "x" * 15000)[:-4])
    assert all(node.ask(f"GET {path}").status == 200 for path in ("/livez", "/readyz", "/get"))
    until(lambda: node.process.memory_mib() > before + 14)
    node.disconnect()
    until(lambda: node.process.memory_mib("VmRSS") < (before + node.process.memory_mib()) / 2, timeout=120)


def test_the_share_of_connections_that_one_machine_may_have_is_a_setting(start):
    node = start("--connections-per-client", "1000", file_limit=300)
    first = node.connect(source=2)
    first.ask("GET /livez")
    [node.connect(source=3) for _ in range(200)][-1].ask("GET /livez")
    assert first.read_to_end() == b""


@pytest.mark.parametrize(
    "variables, has_more",
    [
        ({}, False),
        ({"GLIBC_TUNABLES": "glibc.malloc.tcache_count=7"}, False),
        ({"MALLOC_ARENA_MAX": "4"}, True),
        ({"GLIBC_TUNABLES": "glibc.malloc.arena_max=4"}, True),
    ],
    ids=str,
)
def test_all_threads_share_one_memory_arena_unless_the_operator_wants_more(start, variables, has_more):
    node = start(**variables).await_writable()
    # Each further arena reserves an aligned block of 64 MiB, and most of that block stays inaccessible.
    block, maps = 64 << 20, pathlib.Path(f"/proc/{node.process.pid}/maps").read_text()
    reserved = [(int(first, 16), int(end, 16)) for first, end in re.findall(r"(?m)^(\w+)-(\w+) ---p", maps)]
    assert any(end - first > block // 2 for first, end in reserved) == has_more, maps
