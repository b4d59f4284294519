"""A container with a real systemd, which boots in a second. Nothing that it does outlasts the test."""

import contextlib
import os
import unittest
from collections.abc import Iterator
from pathlib import Path

from unum_harness.client import Client
from unum_harness.commands import run, succeeds
from unum_harness.hosts.namespaces import Host, Network
from unum_harness.project import ENVIRONMENT, PROGRAM, ROOT
from unum_harness.waiting import until

BOOT_SCRIPT = Path(__file__).with_name("boot_systemd")
BOOT_TIMEOUT = 60
# The network namespace is not among these, because a machine uses its host's.
OWN_NAMESPACES = ["--mount", "--pid", "--uts", "--ipc", "--cgroup"]
SUPERUSER_PATH = "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin"
# The /etc/hosts of the guide's example cluster.
GUIDE_HOSTS = """\
127.0.0.1 localhost
10.0.0.1 node1
10.0.0.2 node2
10.0.0.3 node3
10.0.0.4 node4
"""
# Runs a trivial unit that is confined like ours. If even that fails, the fault is not in our unit.
RUN_CONFINED_UNIT = (
    "systemd-run --property Type=oneshot -p DynamicUser=yes -p PrivateUsers=yes -p PrivateDevices=yes "
    "-p ProcSubset=pid -p ProtectSystem=strict -p SystemCallFilter=@system-service /bin/true"
)


class Machine(Client):
    """Runs the systemd of a root file system on a host. Changed files go to an overlay, which survives reboots.

    A machine is also a client of the node that its unum.service runs.
    """

    def __init__(self, host: Host, rootfs: str | Path, cgroup: Path) -> None:
        super().__init__(("127.0.0.1", 8080), host.socket)
        self.host = host
        self.rootfs = rootfs
        self.cgroup = cgroup
        self.overlay = host.sandbox.directory / f"{host.name}.boot"
        self.overlay.mkdir()
        # Use a tmpfs: the upper layer of an overlay must not be on another overlay, as it would be in a container.
        host.run(f"mount -t tmpfs tmpfs {self.overlay}; cd {self.overlay}; mkdir upper work root")

    def boot(self) -> None:
        """Waits until systemd has booted or exited. The caller finds out which when it runs a command."""
        # The shell moves itself into the cgroup, and then becomes the command that follows. "-" is its $0.
        join_cgroup = ["sh", "-c", f'echo $$ > {self.cgroup}/cgroup.procs && exec "$@"', "-"]
        unshare = ["unshare", *OWN_NAMESPACES, "--kill-child"]
        wrappers = join_cgroup + self.host.nsenter + unshare
        self.process = self.host.sandbox.spawn([*wrappers, BOOT_SCRIPT, self.overlay, self.rootfs])

        # The only child of `unshare` becomes systemd.
        children = Path(f"/proc/{self.process.pid}/task/{self.process.pid}/children")
        systemd_pid = until(lambda: self.process.has_exited() or children.read_text().strip())
        self.nsenter = ["nsenter", "--target", str(systemd_pid), "--net", *OWN_NAMESPACES]
        until(lambda: self.process.has_exited() or self._has_booted(), BOOT_TIMEOUT)

    def _has_booted(self) -> bool:
        return self.succeeds("grep -x systemd /proc/1/comm; systemctl is-active basic.target")

    def reboot(self) -> None:
        # The result is ignored, because the shutdown may kill the command.
        self.succeeds("systemctl reboot")
        self.process.wait(BOOT_TIMEOUT)
        self.power_off()
        self.boot()

    def power_off(self) -> None:
        """Kills all processes at once."""
        self.process.kill()
        self.process.wait()
        _remove_cgroup_tree(self.cgroup)
        self.cgroup.mkdir()

    def become_node(self, number: int) -> None:
        """Takes the name of one of the guide's hosts, node1 to node4, and learns the names of the others."""
        self.run(f"hostname node{number}; hostname > /etc/hostname; cat > /etc/hosts", input=GUIDE_HOSTS)

    def install(self) -> None:
        """Installs the program under test, the units and their user, without a package."""
        self.put(PROGRAM, "/usr/bin/unum")
        for unit in (ROOT / "deploy/systemd").glob("*.service"):
            self.put(unit, f"/etc/systemd/system/{unit.name}")
        self.run("systemd-sysusers -", input=(ROOT / "deploy/systemd/unum.sysusers").read_text())

    def shell(self, script: str) -> list[str]:
        """The command that runs a script on the machine, as root."""
        return [*self.nsenter, "env", f"PATH={SUPERUSER_PATH}", "bash", "-ec", script]

    def run(self, script: str, input: str | None = None) -> str:
        return run(self.shell(script), env=ENVIRONMENT, input=input)

    def succeeds(self, script: str) -> bool:
        return succeeds(self.shell(script), env=ENVIRONMENT)

    def put(self, source: str | Path, destination: str) -> None:
        """Copies a file onto the machine. It keeps its permissions, but only root may write it."""
        mode = os.stat(source).st_mode & 0o755
        with open(source, "rb") as file:
            run(self.shell(f"install -D -m {mode:o} /dev/stdin {destination}"), env=ENVIRONMENT, stdin=file)

    def unit_property(self, name: str) -> str:
        return self.run(f"systemctl show unum --property {name} --value")

    def journal(self, options: str = "") -> str:
        return self.run(f"journalctl --sync; journalctl --no-pager --quiet --output cat --unit 'unum*' {options}")

    def restart_with(self, *lines: str) -> None:
        """Adds these lines to the unit, as `systemctl edit` does, and restarts it."""
        drop_in = "\n".join(["[Service]", *lines])
        self.run("install -D -m 644 /dev/stdin /etc/systemd/system/unum.service.d/test.conf", input=drop_in)
        self.run("systemctl daemon-reload; systemctl restart unum")

    def kill_and_await_restart(self, signal: str) -> None:
        """Sends the signal to the unit, and waits until systemd has started a new process."""
        no_pid = "0"
        old_pid = self.unit_property("MainPID")
        self.run(f"systemctl kill --signal {signal} unum")
        until(lambda: self.unit_property("MainPID") not in (old_pid, no_pid))


def _remove_cgroup_tree(cgroup: Path) -> None:
    """Retries, because a cgroup can only be removed once its processes have exited."""
    until(lambda: succeeds(["find", cgroup, "-depth", "-type", "d", "-delete"]))


@contextlib.contextmanager
def booted(network: Network, rootfs: str | Path, address: str | None = None) -> Iterator[Machine]:
    """Boots a machine from this root file system. Without an address, the machine has only loopback."""
    cgroup_mount = run("findmnt --noheadings --first-only --types cgroup2 --output TARGET || true")
    if not cgroup_mount or not os.access(cgroup_mount, os.W_OK):
        raise unittest.SkipTest("systemd needs root, and control groups that can be changed")
    host = network.host(address) if address else Host(network, "machine")
    # systemd takes over the cgroup that it starts in, so it gets a new one.
    cgroup = Path(cgroup_mount, f"unum-test-{os.getpid()}-{host.name}")
    cgroup.mkdir(exist_ok=True)
    machine = Machine(host, rootfs, cgroup)
    try:
        machine.boot()
        if not machine.succeeds(RUN_CONFINED_UNIT):
            raise unittest.SkipTest("systemd cannot run a confined unit on this machine")
        yield machine
    finally:
        is_reachable = not machine.process.has_exited() and machine.succeeds("true")
        if is_reachable:
            print(machine.journal())
        machine.process.kill()
        _remove_cgroup_tree(cgroup)
