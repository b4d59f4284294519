"""A container with a real systemd, which boots in a second. Nothing that it does outlasts the test."""

import contextlib
import os
import pathlib
import subprocess
import unittest

from unum_harness.client import Client
from unum_harness.commands import run
from unum_harness.hosts.namespaces import Host
from unum_harness.project import ENVIRONMENT, PROGRAM, ROOT
from unum_harness.waiting import until

NAMESPACES = ["--mount", "--pid", "--uts", "--ipc", "--net", "--cgroup"]
ROOTS_PATH = "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin"


class Machine(Client):
    """The system whose files are in a directory, on a host of the network. The host keeps its changed files between boots.

    Requests go to the node of unum.service.
    """

    def __init__(self, host, system, group):
        super().__init__(("127.0.0.1", 8080), host.socket)
        self.host, self.system, self.group = host, system, group
        (work := host.sandbox.directory / f"{host.name}.boot").mkdir()
        # The upper layer of an overlay must not be on an overlay, as it would be if this machine is a container.
        host.run(f"mount -t tmpfs tmpfs {work}; cd {work}; mkdir upper work root")
        self.work, self.process, self.enter = work, None, None

    def boot(self):
        own = [kind for kind in NAMESPACES if kind != "--net"]
        self.process = self.host.sandbox.spawn(
            [
                "sh",
                "-c",
                f'echo $$ > {self.group}/cgroup.procs && exec "$@"',
                "-",
                *self.host.enter,
                "unshare",
                *own,
                "--kill-child",
                pathlib.Path(__file__).with_name("boot_systemd"),
                self.work,
                self.system,
            ]
        )
        children = pathlib.Path(f"/proc/{self.process.pid}/task/{self.process.pid}/children")
        systemd = until(lambda: self.process.poll() is not None or children.read_text().strip())
        self.enter = ["nsenter", "--target", str(systemd), *NAMESPACES, "env", f"PATH={ROOTS_PATH}", "bash", "-ec"]
        until(
            lambda: (
                self.process.poll() is not None
                or self.can("grep -x systemd /proc/1/comm; systemctl is-active basic.target")
            ),
            60,
        )

    def reboot(self):
        self.can("systemctl reboot")
        self.process.wait(60)
        self.power_off()
        self.boot()

    def power_off(self):
        """Kills all processes at once."""
        self.process.kill()
        self.process.wait()
        remove_groups(self.group)
        self.group.mkdir()

    def take_name(self, number):
        """Becomes one of the guide's hosts, node1 to node4, which have the addresses 10.0.0.1 and up."""
        self.run(
            f"hostname node{number}; hostname > /etc/hostname; cat > /etc/hosts",
            "127.0.0.1 localhost\n" + "".join(f"10.0.0.{other} node{other}\n" for other in (1, 2, 3, 4)),
        )

    def install(self):
        """Installs the program under test, the units and their user, without a package."""
        self.put(PROGRAM, "/usr/bin/unum")
        for unit in (ROOT / "deploy/systemd").glob("*.service"):
            self.put(unit, f"/etc/systemd/system/{unit.name}")
        self.run("systemd-sysusers -", (ROOT / "deploy/systemd/unum.sysusers").read_text())

    def run(self, script, text=None):
        return run([*self.enter, script], env=ENVIRONMENT, input=text)

    def put(self, source, path):
        with open(source, "rb") as file:
            run(
                [*self.enter, f"install -D -m {os.stat(source).st_mode & 0o755:o} /dev/stdin {path}"],
                env=ENVIRONMENT,
                stdin=file,
            )

    def can(self, script):
        return subprocess.run([*self.enter, script], env=ENVIRONMENT, capture_output=True).returncode == 0

    def __getitem__(self, name):
        """A property of the unit."""
        return self.run(f"systemctl show unum --property {name} --value")

    def journal(self, options=""):
        return self.run(f"journalctl --sync; journalctl --no-pager --quiet --output cat --unit 'unum*' {options}")

    def restart_with(self, *lines):
        """Adds these lines to the unit, as `systemctl edit` does."""
        self.run(
            "install -D -m 644 /dev/stdin /etc/systemd/system/unum.service.d/test.conf",
            "\n".join(["[Service]", *lines]),
        )
        self.run("systemctl daemon-reload; systemctl restart unum")

    def replaces(self, signal):
        """Waits until another process runs in place of the one that gets this signal."""
        old = self["MainPID"]
        self.run(f"systemctl kill --signal {signal} unum")
        until(lambda: self["MainPID"] not in (old, "0"))


def remove_groups(top):
    until(lambda: subprocess.run(["find", top, "-depth", "-type", "d", "-delete"], capture_output=True).returncode == 0)


@contextlib.contextmanager
def booted(network, system, address=None):
    """Boots the system whose files are in this directory. Without an address, it has only loopback."""
    mounted = run("findmnt --noheadings --first-only --types cgroup2 --output TARGET || true")
    if not mounted or not os.access(mounted, os.W_OK):
        raise unittest.SkipTest("systemd needs root, and control groups that can be changed")
    host = network.host(address) if address else Host(network, "machine")
    # A new control group, because systemd takes the one that it starts in for the whole tree.
    (group := pathlib.Path(mounted, f"unum-test-{os.getpid()}-{host.name}")).mkdir(exist_ok=True)
    machine = Machine(host, system, group)
    try:
        machine.boot()
        # If even this does not start, the fault is not in our unit.
        if not machine.can(
            "systemd-run --property Type=oneshot -p DynamicUser=yes -p PrivateUsers=yes -p PrivateDevices=yes "
            "-p ProcSubset=pid -p ProtectSystem=strict -p SystemCallFilter=@system-service /bin/true"
        ):
            raise unittest.SkipTest("systemd cannot run a confined unit on this machine")
        yield machine
    finally:
        if machine.process.poll() is None and machine.can("true"):
            print(machine.journal())
        machine.process.kill()
        remove_groups(group)
