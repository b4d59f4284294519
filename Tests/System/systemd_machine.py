"""A container with a real systemd, which boots in a second. It has only loopback, and nothing that it does stays."""

import contextlib
import os
import pathlib
import subprocess

import pytest

from loopback import ENVIRONMENT, ROOT, run, until

NAMESPACES = ["--mount", "--pid", "--uts", "--ipc", "--net", "--cgroup"]
ROOTS_PATH = "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin"


class Machine:
    def __init__(self, systemd):
        self.enter = ["nsenter", "--target", systemd, *NAMESPACES, "env", f"PATH={ROOTS_PATH}", "sh", "-ec"]

    def run(self, script, text=None):
        return run([*self.enter, script], env=ENVIRONMENT, input=text)

    def put(self, source, path):
        with open(source, "rb") as file:
            run([*self.enter, f"install -D -m {os.stat(source).st_mode & 0o755:o} /dev/stdin {path}"], env=ENVIRONMENT, stdin=file)

    def can(self, script):
        return subprocess.run([*self.enter, script], env=ENVIRONMENT, capture_output=True).returncode == 0

    def __getitem__(self, name):
        """A property of the unit."""
        return self.run(f"systemctl show unum --property {name} --value")

    def ask(self, path, options=""):
        """The text of an answer, and its status behind it."""
        return " ".join(self.run(f"curl -sm 20 -w ' %{{http_code}}' {options} localhost:8080{path} || true").split())

    def journal(self, options=""):
        return self.run(f"journalctl --sync; journalctl --no-pager --quiet --output cat --unit 'unum*' {options}")

    def restart_with(self, *lines):
        """Adds these lines to the unit, as `systemctl edit` does."""
        self.run("install -D -m 644 /dev/stdin /etc/systemd/system/unum.service.d/test.conf", "\n".join(["[Service]", *lines]))
        self.run("systemctl daemon-reload; systemctl restart unum")

    def replaces(self, signal):
        """Waits until another process runs in place of the one that gets this signal."""
        old = self["MainPID"]
        self.run(f"systemctl kill --signal {signal} unum")
        until(lambda: self["MainPID"] not in (old, "0"))


@contextlib.contextmanager
def control_group():
    """A new one, because systemd takes the one that it starts in for the whole tree."""
    mounted = run("findmnt --noheadings --first-only --types cgroup2 --output TARGET || true")
    if not mounted or not os.access(mounted, os.W_OK):
        pytest.skip("systemd needs root, and control groups that can be changed")
    (made := pathlib.Path(mounted, f"unum-test-{os.getpid()}")).mkdir(exist_ok=True)
    try:
        yield made
    finally:
        until(lambda: subprocess.run(["find", made, "-depth", "-type", "d", "-delete"], capture_output=True).returncode == 0)


@contextlib.contextmanager
def booted(network, system):
    """Boots the system whose files are in this directory."""
    (work := network.directory / "boot").mkdir()
    with control_group() as group:
        boot = network.spawn(["sh", "-c", f'echo $$ > {group}/cgroup.procs && exec "$@"', "-", "unshare", *NAMESPACES, "--kill-child",
                              ROOT / "Tests/System/boot_systemd", work, system])
        try:
            children = pathlib.Path(f"/proc/{boot.pid}/task/{boot.pid}/children")
            systemd = until(lambda: boot.poll() is not None or children.read_text().strip())
            machine = Machine(str(systemd))
            until(lambda: boot.poll() is not None or machine.can("grep -x systemd /proc/1/comm; systemctl is-active basic.target"), 60)
            # If even this does not start, the fault is not in our unit.
            if not machine.can("systemd-run --property Type=oneshot -p DynamicUser=yes -p PrivateUsers=yes -p PrivateDevices=yes "
                               "-p ProcSubset=pid -p ProtectSystem=strict -p SystemCallFilter=@system-service /bin/true"):
                pytest.skip("systemd cannot run a confined unit on this machine")
            yield machine
            print(machine.journal())
        finally:
            boot.kill()
