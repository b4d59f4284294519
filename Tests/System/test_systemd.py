"""The unit of deploy/systemd, under a real systemd that boots in a second, in namespaces of its own."""

import os
import pathlib
import re
import subprocess
import time

import pytest

from loopback import ENVIRONMENT, PROGRAM, ROOT, run, tool, until

pytestmark = pytest.mark.slow

UNIT = ROOT / "deploy/systemd/unum.service"
NAMESPACES = ["--mount", "--pid", "--uts", "--ipc", "--net", "--cgroup"]


class Machine:
    def __init__(self, systemd):
        self.enter = ["nsenter", "--target", systemd, *NAMESPACES, "sh", "-ec"]

    def run(self, script, text=None):
        return run([*self.enter, script], env=ENVIRONMENT, input=text)

    def can(self, script):
        return subprocess.run([*self.enter, script], env=ENVIRONMENT, capture_output=True).returncode == 0

    def __getitem__(self, name):
        """A property of the unit."""
        return self.run(f"systemctl show unum --property {name} --value")

    def ask(self, path, options=""):
        """The text of an answer, and its status behind it."""
        return " ".join(self.run(f"curl -sm 20 -w ' %{{http_code}}' {options} localhost:8080{path} || true").split())

    def journal(self, options=""):
        return self.run(f"journalctl --sync; journalctl --no-pager --quiet --output cat --unit unum {options}")

    def restart_with(self, *lines):
        """Adds these lines to the unit, as `systemctl edit` does."""
        self.run("install -D -m 644 /dev/stdin /etc/systemd/system/unum.service.d/test.conf", "\n".join(["[Service]", *lines]))
        self.run("systemctl daemon-reload; systemctl restart unum")

    def replaces(self, signal):
        """Waits until another process runs in place of the one that gets this signal."""
        old = self["MainPID"]
        self.run(f"systemctl kill --signal {signal} unum")
        until(lambda: self["MainPID"] not in (old, "0"))


@pytest.fixture
def group():
    """A new control group, because systemd takes the one that it starts in for the whole tree."""
    mounted = run("findmnt --noheadings --first-only --types cgroup2 --output TARGET || true")
    if not mounted or not os.access(mounted, os.W_OK):
        pytest.skip("systemd needs root, and control groups that can be changed")
    (made := pathlib.Path(mounted, f"unum-test-{os.getpid()}")).mkdir(exist_ok=True)
    yield made
    until(lambda: subprocess.run(["find", made, "-depth", "-type", "d", "-delete"], capture_output=True).returncode == 0)


@pytest.fixture
def machine(network, group, tmp_path):
    """A machine on which the unit has started."""
    tool("systemctl")
    boot = network.spawn(["sh", "-c", f'echo $$ > {group}/cgroup.procs && exec "$@"', "-", "unshare", *NAMESPACES, "--kill-child",
                          ROOT / "Tests/System/boot_systemd", tmp_path, PROGRAM, UNIT])
    try:
        children = pathlib.Path(f"/proc/{boot.pid}/task/{boot.pid}/children")
        systemd = until(lambda: boot.poll() is not None or children.read_text().strip())
        machine = Machine(str(systemd))
        until(lambda: boot.poll() is not None or machine.can("grep -x systemd /proc/1/comm; systemctl is-active basic.target"), 60)
        # If even this does not start, the fault is not in our unit.
        if not machine.can("systemd-run --property Type=oneshot -p DynamicUser=yes -p PrivateUsers=yes -p PrivateDevices=yes "
                           "-p ProcSubset=pid -p ProtectSystem=strict -p SystemCallFilter=@system-service /bin/true"):
            pytest.skip("systemd cannot run a confined unit on this machine")
        # The last one is what a machine with 64 processors does by itself.
        machine.run("cat > /etc/default/unum; systemctl enable --now unum",
                    "CLUSTER_ADDR=127.0.0.1:7947\nADVERTISE_ADDR=127.0.0.1\nNIO_SINGLETON_BLOCKING_POOL_THREAD_COUNT=64\n")
        yield machine
        print(machine.journal())
    finally:
        boot.kill()


def test_systemd_understands_every_line_and_finds_the_unit_confined(tmp_path):
    # The program need not be installed here. Only with `--recursive-errors` does the status tell of a line that was left out.
    (unit := tmp_path / "unum.service").write_text(re.sub("(?m)^ExecStart=.*", "ExecStart=/bin/true", UNIT.read_text()))
    run([tool("systemd-analyze"), "verify", "--recursive-errors=no", "--man=no", unit])
    # An exposure below 2, of 10.
    run(["systemd-analyze", "security", "--offline=true", "--threshold=19", UNIT])


def test_a_node_has_started_when_it_is_ready_and_logs_to_the_journal(machine):
    assert machine.ask("/get") == "42 200"
    assert machine["StatusText"] == "Value 42, generation 0; 1 of 1 members active"
    assert (machine["WatchdogUSec"], machine.run("stat -Lc %a /var/lib/unum")) == ("30s", "700")
    # Threads are counted, because `TasksMax` may have no effect in these namespaces.
    assert machine.ask("/trace").endswith(" 200")
    assert len(machine.run(f"ls /proc/{machine['MainPID']}/task").split()) < int(machine["TasksMax"])
    warnings = until(lambda: machine.journal("--priority warning _COMM=unum"))
    assert " warning Ready, alone: " in warnings and " info " not in warnings
    # The runtime's own messages would come through syslog.
    assert machine.journal("_TRANSPORT=syslog") == ""


def test_a_node_keeps_its_value_through_a_stop_and_any_number_of_kills(machine):
    assert machine.ask("/set/5") == "5 200"
    machine.run("systemctl stop unum")
    assert (machine["Result"], machine["ExecMainStatus"]) == ("success", "0")
    until(lambda: "Stopping: SIGTERM" in machine.journal())
    machine.run("systemctl start unum")
    # systemd gives up on other units at the sixth start in ten seconds.
    for _ in range(6):
        machine.replaces("KILL")
    until(lambda: machine.ask("/get") == "5 200")


def test_the_watchdog_replaces_a_node_that_hangs_and_no_other(machine):
    machine.run("systemd-run /usr/bin/unum --bind 127.0.0.1:7947 --http 127.0.0.1:8081 --join 127.0.0.1")
    machine.restart_with("WatchdogSec=4")
    process = machine["MainPID"]
    machine.run("systemctl kill --signal HUP unum")
    assert machine.ask("/set/6?wait=2") == "6 200"
    until(lambda: machine["StatusText"] == "Value 6, generation 1; 2 of 2 members active")
    # Longer than the watchdog waits.
    time.sleep(5)
    assert machine["MainPID"] == process
    machine.replaces("STOP")


def test_the_documents_lines_for_tokens_and_keys_work_and_only_a_restart_brings_new_ones(machine):
    def give(token):
        machine.run("install -D -m 600 /dev/stdin /etc/unum/tokens", f"write {token}\n")
        machine.run("unum keygen | install -m 600 /dev/stdin /etc/unum/keys")

    def accepted():
        return [token for token in (old, new) if machine.ask("/set/7", f"-H 'Authorization: Bearer {token}'") == "7 200"]

    def encrypting_keys(count):
        return until(lambda: len(keys := re.findall(r"Keys: (\w{16}) encrypts", machine.journal())) == count and len(set(keys)))

    old, new = "the-first-token-of-this-test", "the-second-token-of-this-test"
    give(old)
    page = (ROOT / "deploy/README.md").read_text()
    machine.restart_with(*re.findall(r"\b(?:LoadCredential|Environment=(?:TOKEN|KEY)_FILE)=[^`\s]+", page))
    assert (accepted(), encrypting_keys(1)) == ([old], 1)
    give(new)
    machine.run("systemctl kill --signal HUP unum")
    until(lambda: "SIGHUP: checking the files" in machine.journal())
    assert (encrypting_keys(1), accepted()) == (1, [old])
    machine.run("systemctl restart unum")
    assert (accepted(), encrypting_keys(2)) == ([new], 2)


def test_systemd_gives_up_on_a_node_with_a_wrong_option(machine):
    assert not machine.can("echo HTTP_ADDR=nonsense > /etc/default/unum; systemctl restart unum")
    until(lambda: (machine["ActiveState"], machine["ExecMainStatus"]) == ("failed", "64"))
    assert machine["RestartPreventExitStatus"] == "64 65"
