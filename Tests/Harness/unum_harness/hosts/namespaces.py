"""Hosts made of network namespaces, for `deploy/chaos`, the system tests and the benchmarks.

A sleeping process holds the namespaces of a host, so they stay while nodes come and go. The kernel ends that process with
the thread that started it. Rejected: `ip netns`, whose namespaces outlive a script that is killed.
"""

import os
import subprocess
import sys

INSIDE = "UNUM_IN_OWN_NAMESPACES"
# Every command is local. A minute is long even on the busiest machine.
COMMAND_TIMEOUT = 60


def isolate():
    """Restarts this script as the first process of its own namespaces, and returns there, with only loopback.

    When the script ends, for whatever reason, the kernel ends all its processes and removes all its networks. Without root,
    a user namespace gives it the rights that it needs.
    """
    if not os.environ.pop(INSIDE, None):
        user = [] if os.geteuid() == 0 else ["--user", "--map-root-user"]
        words = ["unshare", *user, "--net", "--pid", "--mount", "--fork", "--kill-child", "--mount-proc", sys.executable, "-B"]
        os.execvpe("unshare", words + sys.argv, os.environ | {INSIDE: "1"})
    run("ip link set lo up")


def run(script, text=None, enter=(), environment=None):
    """Runs shell commands with `text` as their input, and returns what they print. All must succeed."""
    done = subprocess.run([*enter, "sh", "-ec", script], input=text, env=environment, capture_output=True, text=True,
                          timeout=COMMAND_TIMEOUT)
    if done.returncode != 0:
        raise subprocess.SubprocessError(f"{script}: status {done.returncode}: {done.stderr.strip()}")
    return done.stdout


class Host:
    """A network namespace with loopback. A command runs in it if the words of `enter` come first."""

    def __init__(self, own_mounts=False, environment=None):
        """With `own_mounts`, it has a mount namespace too, and its commands start in the root directory."""
        kinds = ["--net", "--mount"] if own_mounts else ["--net"]
        self.holder = subprocess.Popen(["setpriv", "--pdeathsig", "KILL", "unshare", *kinds, "sh", "-c", "echo; exec sleep infinity"],
                                       stdin=subprocess.DEVNULL, stdout=subprocess.PIPE)
        with self.holder.stdout as output:
            if not output.readline():
                raise subprocess.SubprocessError("a network namespace cannot be made")
        self.enter, self.environment = ["nsenter", "--target", str(self.holder.pid), *kinds], environment
        self.run("ip link set lo up")

    def run(self, script, text=None):
        return run(script, text, self.enter, self.environment)

    def connect(self, interface, addresses, bridge, port, switch=None):
        """Adds an interface with a cable to `port` of a bridge. The bridge is on the host `switch`, or else beside this script."""
        (switch.run if switch else run)(f"ip link add {port} up master {bridge} type veth peer name {interface} netns {self.holder.pid}")
        self.run(f"ip link set {interface} up" + "".join(f"; ip address add {address} dev {interface}" for address in addresses))
