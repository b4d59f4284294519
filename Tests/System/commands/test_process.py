"""A node as a Unix process: signals, standard error, systemd, open files and memory.

With `--drain N`, a node that is told to stop reports that it is not ready, but serves for another N seconds. `start`
names its nodes n1, n2 and so on.
"""

import contextlib
import os
import pty
import re
import resource
import signal
import time
from pathlib import Path

import pytest

from unum_harness.client import request
from unum_harness.commands import ExitStatus, bash_wrapper, run, unum, unum_command
from unum_harness.hosts.loopback import ANY_PORTS
from unum_harness.tools.notify_socket import NotifySocket
from unum_harness.waiting import DEFAULT_TIMEOUT, until

SIGINT_STATUS = 128 + signal.SIGINT
SIGTERM_STATUS = 128 + signal.SIGTERM
MIB = 2**20


# Signals


@pytest.mark.parametrize("stop_signal", [signal.SIGTERM, signal.SIGINT])
def test_a_node_ignores_sigpipe_and_sighup_and_stops_gracefully_on_other_signals(start, stop_signal):
    node = start(wrapper=["setsid"])  # A node with a terminal would stop on SIGHUP.
    until(lambda: "Ready: " in node.log())

    node.process.send_signal(signal.SIGPIPE)
    node.process.send_signal(signal.SIGHUP)
    until(lambda: "SIGHUP: ignored, because there is nothing to reload\n" in node.log())

    node.process.send_signal(stop_signal)
    assert node.process.wait(timeout=5) == 0
    assert f"Stopping: {stop_signal.name}\n" in node.log()


def test_a_signal_that_is_repeated_at_once_counts_as_one(start):
    """`timeout` sends SIGTERM twice: to the process, and to its group."""

    def stops_gracefully():
        node = start("--drain", "1")
        node.process.terminate()
        until(lambda: "Stopping" in node.log())
        node.process.terminate()
        return node.process.wait(timeout=10) == 0

    # Retry, because a busy machine may delay the second signal too much.
    until(stops_gracefully)


def test_a_draining_node_serves_on_until_a_second_signal(start):
    node = start("--drain", "600").await_writable()

    node.process.terminate()
    until(lambda: node.ask("GET /readyz").text == "not ready: leaving the cluster\n")
    write = node.ask("POST /set/7")
    assert write.text == "7"
    assert node.ask("GET /get").text == "7"

    node.process.send_signal(signal.SIGINT)
    assert node.process.wait(timeout=5) == SIGINT_STATUS
    assert node.log().endswith("unum: SIGINT again: ending at once\n")


def test_a_drain_may_outlast_the_usual_time_limit_of_a_stop(start):
    node = start("--drain", "7")
    until(node.is_ready)

    started_at = time.monotonic()
    status = node.stop()

    assert status == 0
    assert time.monotonic() - started_at >= 7
    assert "Leaving: not ready any more, but serving for another 7 s\n" in node.log()


@pytest.mark.parametrize("redirection", ["", "< /dev/null"])
def test_a_node_leaves_when_its_terminal_closes(start, redirection):
    peer = start(without_size=True)
    master, slave = pty.openpty()
    # The first terminal that a session leader opens becomes its controlling terminal.
    open_terminal = bash_wrapper(f'exec <> {os.ttyname(slave)}; exec "$@" {redirection}')
    node = start("--join", peer.address, wrapper=["setsid", *open_terminal])
    until(lambda: peer.statuses().get(node.name) == "alive")

    os.close(master)

    assert node.process.wait(DEFAULT_TIMEOUT) == 0
    until(lambda: peer.statuses()[node.name] == "left")


def test_a_local_cluster_shares_a_value_and_stops_cleanly(spawn):
    local = spawn("local --nodes 3 --http 127.0.0.1:0")
    until(lambda: "Ctrl-C" in local.output())
    urls = re.findall(r"(http:\S+)  gossip", local.output())
    assert len(urls) == 3
    # The welcome comes before the nodes have met, and until then they refuse writes.
    until(lambda: unum(f"health {urls[0]}").returncode == ExitStatus.SUCCESS)

    write = unum(f"set 7 {urls[0]}")
    assert write.returncode == 0
    until(lambda: all(unum(f"get {url}").stdout == "7\n" for url in urls))

    local.send_signal(signal.SIGINT)
    assert local.wait(timeout=5) == 0
    assert " error " not in local.output()


# Arguments


@pytest.fixture(scope="module")
def setenv_library(compile_library):
    """A library that calls `setenv` before `main`.

    That moves the environment in memory, and Swift's runtime looks for the arguments next to the environment.
    """
    return compile_library("""
        #include <stdlib.h>
        __attribute__((constructor)) static void add_variable(void) { setenv("AGENT_OPTIONS", "on", 0); }
    """)


def test_a_preloaded_library_that_sets_a_variable_hides_no_argument(node, setenv_library):
    command_lines = [
        ["--version"],
        ["help", "get"],
        ["get", node.url],
        ["get", "--cluster", "", node.url],
        ["get", "--no-such-option"],
    ]
    for arguments in command_lines:
        plain = unum(arguments)
        preloaded = unum(arguments, LD_PRELOAD=setenv_library)

        assert preloaded.returncode == plain.returncode
        assert preloaded.stdout == plain.stdout
        assert preloaded.stderr == plain.stderr


def test_empty_and_long_arguments_survive_a_preloaded_library(node, setenv_library):
    count_arguments_and_stop_watch = bash_wrapper("echo $# $AGENT_OPTIONS; kill $PPID")
    arguments = ["", "x" * 100_000, ""]

    result = unum(["watch", node.url, "--exec", *count_arguments_and_stop_watch, *arguments], LD_PRELOAD=setenv_library)

    assert result.stdout == f"{len(arguments)} on\n"


# The log


@pytest.fixture(params=["blocking", "non-blocking"])
def full_pipe(request):
    """The write end of a full pipe that nobody reads."""
    reader, writer = os.pipe2(os.O_NONBLOCK)
    with contextlib.suppress(BlockingIOError):
        while True:
            os.write(writer, b"x" * 4096)
    os.set_blocking(writer, request.param == "blocking")
    yield writer
    os.close(writer)
    os.close(reader)


@pytest.mark.parametrize(
    "arguments, signals, allowed_statuses",
    [
        ("serve", [signal.SIGTERM], {0}),
        # Two signals race: they may be handled in either order, and two equal ones may count as one.
        ("--drain 600", [signal.SIGTERM, signal.SIGINT], {SIGINT_STATUS, SIGTERM_STATUS}),
        ("local --nodes 2 --log-level info", [signal.SIGTERM], {0}),
        ("local --nodes 2 --log-level info", [signal.SIGTERM, signal.SIGTERM], {0, SIGTERM_STATUS}),
    ],
)
def test_a_node_stops_although_nobody_reads_its_log(host, full_pipe, arguments, signals, allowed_statuses):
    process = host.spawn(unum_command(arguments), stderr=full_pipe)
    until(lambda: unum("get", wrapper=host.nsenter).returncode == 0)

    for stop_signal in signals:
        process.send_signal(stop_signal)

    assert process.wait(timeout=10) in allowed_statuses


def test_a_usage_error_exits_although_nobody_reads_it(loopback, full_pipe):
    process = loopback.spawn(unum_command("--bind x"), stderr=full_pipe)

    assert process.wait(timeout=10) == ExitStatus.USAGE


def test_dropped_log_lines_are_counted(start):
    # The first line has the ports, which `start` needs. The periodic reports then go to a closed pipe.
    close_log_after_first_line = bash_wrapper('exec "$@" 2> >(read -r line; echo "$line")')

    node = start("--report-interval", "1", wrapper=close_log_after_first_line)

    until(lambda: node.metrics()["unum_log_lines_dropped_total"] > 0)


# If stderr goes to the journal, systemd sets JOURNAL_STREAM to the device and the inode of stderr.
STDERR_ID = "$(stat --dereference --format %d:%i /proc/self/fd/2)"
STARTS_WITH_TIMESTAMP = r"\d.*"


@pytest.mark.parametrize(
    "journal_stream, options, line_pattern",
    [
        pytest.param(STDERR_ID, "", r"<6>info .*|<5>notice .*|<4>warning .*", id="journal"),
        pytest.param(
            STDERR_ID,
            "--log-format json",
            r'<6>{.*"info".*|<5>{.*"notice".*|<4>{.*"warning".*',
            id="JSON in the journal",
        ),
        pytest.param(STDERR_ID, "--size x", "<3>unum: .*", id="usage error in the journal"),
        pytest.param("1:2", "", STARTS_WITH_TIMESTAMP, id="another stream"),
        pytest.param("", "", STARTS_WITH_TIMESTAMP, id="empty"),
        pytest.param("x", "", STARTS_WITH_TIMESTAMP, id="invalid"),
    ],
)
def test_only_the_journal_gets_syslog_priorities(spawn, journal_stream, options, line_pattern):
    process = spawn(f"{ANY_PORTS} {options}", bash_wrapper(f'JOURNAL_STREAM={journal_stream} exec "$@"'))
    until(lambda: "Ready: " in process.output() or process.poll() == ExitStatus.USAGE)
    process.terminate()
    process.wait(DEFAULT_TIMEOUT)

    lines = process.output().splitlines()
    assert lines
    for line in lines:
        assert re.fullmatch(line_pattern, line)


# systemd


@pytest.mark.parametrize("prefix", ["", "@"], ids=["socket file", "abstract socket"])
def test_systemd_is_notified_of_the_start_each_change_and_the_stop(start, tmp_path, prefix):
    with contextlib.closing(NotifySocket(f"{prefix}{tmp_path}/s")) as systemd:
        node = start("--drain", "1", NOTIFY_SOCKET=systemd.address, WATCHDOG_USEC=200_000, without_size=True)
        systemd.await_message("READY=1\nSTATUS=Value 42, generation 0; 1 of 1 members active")
        assert node.is_ready()

        write = node.ask("POST /set/5")
        assert write.status == 200
        peer = start("--join", node.address)
        systemd.await_message(f"STATUS=Value 5, written {write.stamp.written}; 2 of 2 members active")

        peer.kill()
        until(lambda: "1 of 2 members active; down or unreachable: n2" in systemd.receive())
        systemd.await_message(
            f"STATUS=Value 5, written {write.stamp.written}; 1 of 2 members active. "
            "Alarm cut_off: n1 cannot reach n2, so its value may be out of date"
        )

        # The node asks for its drain time plus 10 s, and keeps pinging the watchdog while it drains.
        node.process.terminate()
        systemd.await_message("STOPPING=1\nSTATUS=\nEXTEND_TIMEOUT_USEC=11000000")
        systemd.await_message("WATCHDOG=1")


def test_systemd_is_told_why_a_node_is_not_ready(start, systemd):
    start("--size", "3", NOTIFY_SOCKET=systemd.address)

    until(lambda: "STATUS=No value yet; 1 of 3 members active. n1 is not ready: " in systemd.receive())


def test_a_node_runs_although_the_notify_socket_does_not_exist(start):
    node = start(NOTIFY_SOCKET="/nowhere/socket").await_writable()

    until(lambda: "Cannot tell the service manager at /nowhere/socket: No such file or directory\n" in node.log())


# Open files and memory


def test_a_node_raises_its_soft_file_limit_to_the_hard_limit(start):
    node = start(file_limit="20:300")  # soft:hard

    soft_limit, hard_limit = resource.prlimit(node.process.pid, resource.RLIMIT_NOFILE)

    assert soft_limit == hard_limit == 300


@pytest.mark.parametrize("command", ["serve", "local --nodes 2"])
@pytest.mark.parametrize("limit", [12, 20, 63])
def test_a_node_needs_64_files(command, limit):
    result = unum(command, wrapper=["prlimit", f"--nofile={limit}"])

    assert result.returncode == ExitStatus.FAILURE
    assert f"may open {limit} files, and a node needs at least 64; raise the limit" in result.stderr


@contextlib.contextmanager
def out_of_files(process):
    """Lowers the process's soft limit while the context lasts, so that the process cannot open any file."""
    standard_stream_count = 3
    soft_limit, hard_limit = resource.prlimit(process.pid, resource.RLIMIT_NOFILE)
    resource.prlimit(process.pid, resource.RLIMIT_NOFILE, (standard_stream_count, hard_limit))
    yield
    resource.prlimit(process.pid, resource.RLIMIT_NOFILE, (soft_limit, hard_limit))


def test_a_node_that_is_out_of_files_does_not_spin_and_recovers(start):
    node = start()

    with out_of_files(node.process):
        connection = node.connect().send("GET /get")
        cpu_seconds_before = node.process.cpu_seconds()
        time.sleep(2)
        cpu_seconds_used = node.process.cpu_seconds() - cpu_seconds_before

    assert cpu_seconds_used < 0.2
    assert connection.response().status == 200


def test_a_flood_of_connections_blocks_no_probe_and_its_memory_is_released(start):
    node = start().await_writable()
    idle_mib = node.process.memory_mib("VmRSS")
    unfinished_request = request("GET /get", "X: " + "x" * 15_000).removesuffix(b"\r\n\r\n")
    sources = range(2, 10)  # Eight clients, at 127.0.0.2 to 127.0.0.9.
    connection_count = 1500
    minimum_growth_mib = 14  # Two thirds of the bytes that are sent.

    def peak_growth_mib():
        return node.process.memory_mib("VmHWM") - idle_mib

    def current_growth_mib():
        return node.process.memory_mib("VmRSS") - idle_mib

    for index in range(connection_count):
        source = sources[index % len(sources)]
        with contextlib.suppress(OSError):
            node.connect(source=source).write(unfinished_request)

    for path in ("/livez", "/readyz", "/get"):
        assert node.ask(f"GET {path}").status == 200
    until(lambda: peak_growth_mib() > minimum_growth_mib)

    node.disconnect()
    until(lambda: current_growth_mib() < peak_growth_mib() / 2, timeout=120)


def test_a_raised_share_of_connections_lets_one_client_evict_another(start):
    # A full node limits clients that exceed their share. Nobody exceeds a share of 1000, so the node evicts its oldest
    # connection instead. The low file limit lets the flood fill the node.
    node = start("--connections-per-client", "1000", file_limit=300)
    oldest = node.connect(source=2)
    oldest.ask("GET /livez")

    # Another client fills the node. The response shows that the node has accepted all these connections.
    flood = [node.connect(source=3) for _ in range(200)]
    flood[-1].ask("GET /livez")

    assert oldest.read_to_end() == b"", "the node has closed the connection"


def has_extra_arenas(process):
    """Each extra malloc arena reserves 64 MiB, most of which stays inaccessible ("---p")."""
    maps = Path(f"/proc/{process.pid}/maps").read_text()
    inaccessible_ranges = re.findall(r"^(\w+)-(\w+) ---p", maps, re.MULTILINE)
    sizes = [int(end, base=16) - int(start, base=16) for start, end in inaccessible_ranges]
    return any(size > 32 * MIB for size in sizes)


@pytest.mark.parametrize(
    "variables, expects_extra_arenas",
    [
        ({}, False),
        ({"GLIBC_TUNABLES": "glibc.malloc.tcache_count=7"}, False),
        ({"MALLOC_ARENA_MAX": "4"}, True),
        ({"GLIBC_TUNABLES": "glibc.malloc.arena_max=4"}, True),
    ],
    ids=str,
)
def test_all_threads_share_one_malloc_arena_unless_more_are_configured(start, variables, expects_extra_arenas):
    node = start(**variables).await_writable()

    assert has_extra_arenas(node.process) == expects_extra_arenas


def test_a_node_starts_no_thread_for_each_processor(start):
    # Only NIO's singleton pools would do that. These variables simulate many processors.
    processors = 64
    pool_sizes = {"NIO_SINGLETON_BLOCKING_POOL_THREAD_COUNT": processors, "NIO_SINGLETON_GROUP_LOOP_COUNT": processors}
    node = start(disk=True, **pool_sizes).await_writable()
    assert node.ask("GET /history").status == 200

    # `cat` fails if a thread exits meanwhile. NIO puts "SGLTN" into the names of its singleton threads.
    thread_names = run(f"cat /proc/{node.process.pid}/task/*/comm || true").splitlines()

    singleton_threads = [name for name in thread_names if "SGLTN" in name]
    assert 0 < len(thread_names) < processors / 2
    assert singleton_threads == []


# Refuses every new thread once the file in NO_THREADS exists, as a cgroup does at its limit.
THREAD_LIMIT = r"""
#define _GNU_SOURCE
#include <dlfcn.h>
#include <errno.h>
#include <stdlib.h>
#include <unistd.h>
int pthread_create(void *thread, const void *attributes, void *start, void *argument) {
  if (access(getenv("NO_THREADS"), F_OK) == 0) return EAGAIN;
  int (*create)(void *, const void *, void *, void *) = dlsym(RTLD_NEXT, "pthread_create");
  return create(thread, attributes, start, argument);
}
"""


def test_a_node_that_gets_no_more_threads_goes_on_working(start, compile_library, tmp_path):
    refusal = tmp_path / "no-threads"
    library = compile_library(THREAD_LIMIT)
    node = start(DATA_DIR=tmp_path / "data", LD_PRELOAD=library, NO_THREADS=refusal).await_writable()
    # Swift's own threads end after five idle seconds. Then any work for them needs a new one.
    thread_count = len(node.process.wakeups_by_thread())
    refusal.touch()
    until(lambda: len(node.process.wakeups_by_thread()) < thread_count)

    node.write(7)

    until(lambda: '"text":"7"' in run(f"cat {tmp_path}/data/history || true"))
    assert node.ask("GET /members").status == 200
    assert node.write(8)
