"""Five hosts contend for one lock, while name servers, disks, voters and the holders themselves fail.

A holder's *supervisor* is its process of `unum lock`. Its *token* is the fencing token, which rises with each holder.
"""

import dataclasses
import itertools
import os
import shlex
import signal

import pytest

from unum_harness.commands import unum_command
from unum_harness.processes import kill_with_children
from unum_harness.waiting import DEFAULT_TIMEOUT, until

LEASE_SECONDS = 5
# How long a free lock may stay free.
TAKEOVER_SECONDS = 15
# A holder resends a renewal after a tenth of the lease, so a sync this slow causes a resend. A renewal may then wait
# for two syncs: the previous resend's, and its own. That is a fifth of the lease, the most that the lock tolerates.
SLOW_SYNC_MICROSECONDS = LEASE_SECONDS * 1_000_000 // 10
VOTERS_DNS_NAME = "nodes"
PRIMARY_DNS = "10.0.0.53"
SECONDARY_DNS = "10.0.0.54"


class Voters:
    """Three voters, and two name servers that list them. Syncs are slow while the file `slow_disks_flag` exists."""

    def __init__(self, network, compile_library):
        self.slow_disks_flag = network.directory / "slow"
        disk_library = compile_library(f"""
            #include <unistd.h>
            int fsync(int file) {{
              if (access("{self.slow_disks_flag}", F_OK) == 0) usleep({SLOW_SYNC_MICROSECONDS});
              return 0;
            }}
            int fdatasync(int file) {{ return fsync(file); }}
        """)
        self._addresses = {"a": "10.0.0.1", "b": "10.0.0.2", "c": "10.0.0.3"}

        self.primary_dns = network.host(f"{PRIMARY_DNS}/24")
        secondary_dns = network.host(f"{SECONDARY_DNS}/24")
        self._set_primary_records = self.primary_dns.serve_names(self._dns_records())
        self._set_secondary_records = secondary_dns.serve_names(self._dns_records())

        self.nodes = []
        options = ["--join", VOTERS_DNS_NAME, "--voters", "a,b,c", "--initial", "0"]
        for name, address in self._addresses.items():
            host = network.host(f"{address}/24")
            host.resolv_conf.write_text(f"nameserver {SECONDARY_DNS}\n")
            node = host.start(*options, name=name, disk=True, LD_PRELOAD=disk_library)
            self.nodes.append(node)

    def _dns_records(self):
        return {VOTERS_DNS_NAME: self._addresses.values()}

    def move(self, node, address):
        """Restarts a voter at a new address."""
        node.kill()
        node.host.run(f"ip address flush dev eth0; ip address add {address}/24 dev eth0")
        self._addresses[node.name] = address
        self._set_primary_records(self._dns_records())
        self._set_secondary_records(self._dns_records())
        restart(node)

    def await_renewals(self, count):
        # Each renewal of the lease is a write, which raises the generation by one.
        target_generation = self._latest_generation() + count
        until(lambda: self._latest_generation() >= target_generation)

    def _latest_generation(self):
        stamps = [node.try_stamp() for node in self.nodes]
        return max((stamp.generation for stamp in stamps if stamp), default=0)


@dataclasses.dataclass(frozen=True)
class Holder:
    """One acquisition of the lock."""

    token: int
    host_name: str
    supervisor_pid: int


class Contenders:
    """A host for each wrapper. It runs `unum lock` in a loop, with a command that keeps appending to a shared log."""

    def __init__(self, network, wrappers):
        self._log = network.directory / "holders"
        self._log.touch()
        self._finish_flag = network.directory / "finish"
        self.hosts = {}
        for last_octet, wrapper in enumerate(wrappers, start=11):
            host = network.host(f"10.0.0.{last_octet}/24")
            host.resolv_conf.write_text(f"nameserver {PRIMARY_DNS}\noptions timeout:1 attempts:1\n")
            self._start_contending(host, wrapper)
            self.hosts[host.name] = host

    def _start_contending(self, host, wrapper):
        export_pids = ["sh", "-c", 'export SUPERVISOR_PID=$PPID WRAPPER_PID=$$; exec "$@"', "sh"]
        # The loop appends to the log until it can remove the finish flag. It is hard to stop on purpose: it runs in a
        # child process, and ignores SIGTERM.
        script = f"""
            trap '' TERM
            until rm {self._finish_flag} 2> /dev/null; do
              echo $UNUM_FENCING_TOKEN {host.name} $SUPERVISOR_PID >> {self._log}
              sleep 0.02
            done &
            wait
            kill $WRAPPER_PID  # The wrapper `unum watch` would not exit by itself.
        """
        command = [*export_pids, *wrapper, "sh", "-c", script]
        lock = unum_command(["lock", "--for", f"{LEASE_SECONDS}s", VOTERS_DNS_NAME, "--", *command])
        # `--pdeathsig` kills the supervisor when the test kills this shell.
        host.spawn(["sh", "-c", f"while true; do setpriv --pdeathsig KILL {shlex.join(lock)}; sleep 0.1; done"])

    def finish_command(self):
        """Makes the holder's command exit."""
        self._finish_flag.touch()

    def log_entries(self):
        """The holder that wrote each line."""
        *complete_lines, _partial_line = self._log.read_text().split("\n")
        entries = []
        for line in complete_lines:
            token, host_name, supervisor_pid = line.split()
            entries.append(Holder(int(token), host_name, int(supervisor_pid)))
        return entries

    def await_holder(self, after=None, timeout=DEFAULT_TIMEOUT):
        """Waits for a new log entry, and returns its holder. With `after`, it must be a later holder than that."""
        old_count = len(self.log_entries())

        def active_holder():
            new_entries = self.log_entries()[old_count:]
            if not new_entries:
                return None
            holder = new_entries[-1]
            if after and holder.token <= after.token:
                return None
            return holder

        return until(active_holder, timeout)


def restart(voter):
    voter.start()
    until(lambda: voter.try_ask("GET /get?linearizable").status == 200)


def disconnect(host):
    host.drop("iifname eth0")


def kill_process(pid):
    os.kill(pid, signal.SIGKILL)


def check_holder_survives_tolerable_faults(voters, contenders):
    """Each fault lasts for several renewals, and the lock must not change hands."""
    first_holder = contenders.await_holder()

    # The contenders' only name server goes silent.
    voters.primary_dns.drop("udp dport 53")
    voters.await_renewals(count=9)

    # Every voter moves to a new address. Lookups work again, but are slow, because the silent server is asked first.
    for host in contenders.hosts.values():
        host.resolv_conf.write_text(f"nameserver {PRIMARY_DNS}\nnameserver {SECONDARY_DNS}\n")
    for last_octet, node in enumerate(voters.nodes, start=21):
        voters.move(node, f"10.0.0.{last_octet}")
        voters.await_renewals(count=4)

    # All disks become slow.
    voters.slow_disks_flag.touch()
    voters.await_renewals(count=5)
    voters.slow_disks_flag.unlink()

    assert contenders.await_holder() == first_holder


def check_three_takeovers(contenders, faulty_voter, kill_supervisor):
    # The holder's supervisor is killed.
    first = contenders.await_holder()
    kill_supervisor(first.supervisor_pid)
    second = contenders.await_holder(after=first, timeout=LEASE_SECONDS + TAKEOVER_SECONDS)

    # The holder is disconnected, while a voter is down.
    faulty_voter.kill()
    holders_host = contenders.hosts[second.host_name]
    disconnect(holders_host)
    third = contenders.await_holder(after=second, timeout=LEASE_SECONDS + TAKEOVER_SECONDS)
    holders_host.clear_firewall()
    restart(faulty_voter)

    # The holder releases the lock, while a voter is disconnected.
    disconnect(faulty_voter.host)
    contenders.finish_command()
    contenders.await_holder(after=third, timeout=TAKEOVER_SECONDS)
    faulty_voter.host.clear_firewall()


@pytest.mark.slow
def test_five_contenders_never_overlap_and_take_over_promptly(network, compile_library, detaching_wrappers):
    voters = Voters(network, compile_library)
    no_wrapper = []
    contenders = Contenders(network, wrappers=[no_wrapper, *detaching_wrappers(VOTERS_DNS_NAME).values()])

    check_holder_survives_tolerable_faults(voters, contenders)
    check_three_takeovers(contenders, faulty_voter=voters.nodes[0], kill_supervisor=kill_process)
    check_three_takeovers(contenders, faulty_voter=voters.nodes[1], kill_supervisor=kill_with_children)

    # If two commands had run at once, their entries would alternate, and the tokens would not keep rising.
    holders = [holder for holder, _repeats in itertools.groupby(contenders.log_entries())]
    assert len(holders) >= 7  # The first holder, and six takeovers.
    for earlier, later in itertools.pairwise(holders):
        assert earlier.token < later.token
