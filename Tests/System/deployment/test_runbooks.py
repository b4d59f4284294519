"""Types each runbook on three hosts with systemd, for unum.service and for an instance, and lets the old machines come back.

One test runs before every change. The others are marked `release` only for their time, and work with any build of the program.
"""

import contextlib
import re

import pytest

from unum_harness.commands import require_tool
from unum_harness.documents import GUIDE, blocks
from unum_harness.hosts.systemd import booted
from unum_harness.waiting import until

pytestmark = pytest.mark.slow

PAGE = GUIDE / "Runbooks.md"
ALL = "node1,node2,node3"
SAVE, PREPARE, STOP, START, (STATUS,), MOVE_CLIENTS = blocks(PAGE, "Recover from a lost quorum")
each_unit = pytest.mark.parametrize("unit", ["unum", "unum@shop"])


class Terminal:
    """Root's shell on a machine. It keeps its lower-case variables from one block to the next."""

    def __init__(self, machine, unit):
        self.machine = machine
        machine.run("touch /root/shell")
        self.follow("Name the unit", unit=unit)

    def run(self, script, text=None):
        # An error before `&&` does not end a shell, so the status is passed on by hand.
        save = "status=$?; declare -p | grep '^declare -- [a-z]' > shell; exit $status"
        return self.machine.run(f"cd /root; . ./shell\n{script}\n{save}", text)

    def output(self, script):
        """All that a command prints, even if it fails."""
        return self.run(f"{script} 2>&1 || true")

    def succeeds(self, script):
        return self.run(f"{script} > /dev/null 2>&1 && echo yes || true") == "yes"

    def type(self, commands, **choices):
        """`choices` replace the page's examples in assignments."""
        for command in commands:
            self.run(
                re.sub(r"\b(\w+)=(\w+)", lambda found: f"{found[1]}={choices.get(found[1], found[2])}", command.line)
            )

    def follow(self, heading, **choices):
        (commands,) = blocks(PAGE, heading)
        self.type(commands, **choices)

    def copy(self, directory, other):
        other.run("base64 --decode | tar -x", self.run(f"tar -c {directory} | base64"))

    def await_value(self, value):
        until(lambda: self.output("unum get --cluster $cluster") == str(value), timeout=40)

    def fencing_token(self):
        return int(self.run("unum lock --cluster $cluster --timeout 60s -- printenv UNUM_FENCING_TOKEN"))


@pytest.fixture
def start_cluster(network, unit):
    """Starts the cluster `shop`, with secrets and these variables, and returns a terminal on each host."""
    require_tool("systemctl")
    with contextlib.ExitStack() as stack:

        def start(*variables):
            hosts = [
                Terminal(stack.enter_context(booted(network, "/", f"10.0.0.{number}/24")), unit) for number in (1, 2, 3)
            ]
            for number, host in enumerate(hosts, 1):
                host.machine.become_node(number)
                host.machine.install()
            hosts[0].run("unum keygen secrets")
            for host in hosts:
                hosts[0].copy("secrets", host)
                configure(host, unit, variables)
            await_healthy(hosts)
            return hosts

        yield start


def configure(host, unit, variables):
    """Starts the unit. An instance takes the cluster's name from its own, and needs a static user for its secrets."""
    user = unit.replace("@", "-")
    host.run("echo CLUSTER_NAME=shop > /etc/default/unum" if unit == "unum" else f"useradd --system {user}")
    host.run(
        f"install -D -m 640 -g {user} -t /etc/$unit secrets/*; cat >> /etc/default/$unit; systemctl enable --now --no-block $unit",
        "\n".join(
            [f"CLUSTER_ADDR={ALL}", "CLUSTER_SIZE=3", "INITIAL_VALUE=0", f"SECRETS_DIR=/etc/{unit}", *variables, ""]
        ),
    )


def await_healthy(hosts):
    for host in hosts:
        until(lambda: "is healthy" in host.output(STATUS.line), timeout=40, interval=0.5)


def await_alarm(hosts, name):
    """Waits until each host has the alarm itself, with a remedy that leads to the page."""
    for host in hosts:
        until(
            lambda: re.search(rf"Alarm {name}: .*Runbooks.md", host.output("unum status --cluster $cluster")),
            timeout=40,
            interval=0.5,
        )


def found_cluster(hosts, name="shop2", prepare=PREPARE, **choices):
    """Follows steps 3 to 7 of the recovery."""
    hosts[0].type(prepare, name=name, size=len(hosts), **choices)
    for host in hosts:
        hosts[0].copy(name, host)
        host.type(STOP)
    for host in hosts:
        host.type(START, cluster=name)
    await_healthy(hosts)


def power_off(hosts):
    for host in hosts:
        host.machine.power_off()


def boot(hosts):
    for host in hosts:
        host.machine.boot()


def take_back(old, new):
    """Follows "When an old machine returns"."""
    for host in old:
        host.type(STOP)
    new[0].run("echo CLUSTER_SIZE=3 >> shop2/variables")
    for host in old:
        new[0].copy("shop2", host)
        host.type(START)
    await_healthy(new)
    for host in new:
        host.run("echo CLUSTER_SIZE=3 >> /etc/default/$unit; systemctl restart $unit")
    await_healthy(new + old)


def back_up(host):
    ((_, save),) = blocks(GUIDE / "Backup.md", "Back up")
    host.run(save.line.replace("unum get", "unum get --cluster $cluster"))


@pytest.mark.parametrize("unit", [pytest.param("unum", marks=pytest.mark.release), "unum@shop"])
def test_after_a_lost_quorum_a_held_lock_ends_and_its_tokens_rise_although_the_old_voters_return(start_cluster, unit):
    survivor, *lost = start_cluster(f"VOTERS={ALL}")
    lost[0].run("systemd-run unum lock --cluster shop --for 5s -- sleep infinity")
    until(lambda: survivor.run("unum get --cluster shop") != "0")
    power_off(lost)
    await_alarm([survivor], "no_quorum")

    survivor.type(SAVE, unit=unit)
    assert survivor.run("cat backup").endswith(".5000.0")
    found_cluster([survivor])
    first = survivor.fencing_token()
    survivor.type(STOP + START)

    boot(lost)
    await_alarm([survivor, *lost], "seed_incompatible")
    assert lost[0].fencing_token() < first
    assert "refused the token" in survivor.output("unum set 1 --secrets-dir /etc/$unit node2")
    take_back(lost, [survivor])
    assert lost[1].fencing_token() > first


@pytest.mark.release
@each_unit
def test_a_counter_goes_on_through_changes_of_voters_and_the_return_of_one_that_was_away(start_cluster):
    *present, away = hosts = start_cluster(f"VOTERS={ALL}")
    power_off([away])
    assert present[0].run("unum add 1000 --timeout 20s --cluster shop") == "1000"
    present[0].follow("Change the voters")
    found_cluster(present, voters="node2")

    boot([away])
    await_alarm(hosts, "seed_incompatible")
    assert present[0].run("unum add 1 --cluster shop2 --secrets-dir /etc/$unit node3 node1") == "1001"
    take_back([away], present)
    present[0].follow("Change the voters")
    found_cluster(hosts, "shop3", voters=ALL)
    power_off(hosts[1:2])
    assert away.run("unum add 1 --timeout 20s --cluster shop3") == "1002"


@pytest.mark.release
@each_unit
def test_a_restore_keeps_the_timer_and_wins_over_a_machine_that_returns_with_later_writes(start_cluster):
    *present, away = start_cluster()
    present[0].run("unum set -7 --for 1h --then=-1 --cluster shop")
    back_up(present[0])
    away.run("for value in 1 2 3 4; do unum set $value --cluster shop; done")
    power_off([away])
    for verb in "stop", "clean --what=state", "start":
        for host in present:
            host.run(f"systemctl {verb} $unit")
    present[0].await_value(0)

    present[0].follow("Restore a backup")
    boot([away])
    await_healthy([*present, away])
    assert away.run("unum get --etag --cluster shop").endswith(".-7.3600000.-1")


@pytest.mark.release
@each_unit
def test_voters_that_are_restored_twice_from_one_backup_repeat_no_token(start_cluster):
    *present, away = start_cluster(f"VOTERS={ALL}")
    back_up(present[0])
    tokens = [away.fencing_token()]
    power_off([away])
    for name in "shop2", "shop3":
        # A damaged disk leaves the unit failed.
        for host in present:
            host.run("systemctl stop $unit; echo damaged > /var/lib/$unit/value; ! systemctl start $unit")
        found_cluster(present, name)
        tokens.append(present[1].fencing_token())
    boot([away])
    await_alarm([*present, away], "seed_incompatible")
    tokens.append(present[1].fencing_token())
    assert tokens == sorted(set(tokens))


@pytest.mark.release
@each_unit
def test_a_stamp_that_is_years_ahead_does_not_return_with_an_old_machine(start_cluster, unit):
    *present, away = hosts = start_cluster()
    first = present[0]
    token = first.run("awk '$1 == \"write\" { print $2 }' secrets/tokens")
    first.run(
        f"curl -f -X POST -H 'Authorization: Bearer {token}' localhost:8080/notify/5/$(date -d '10 years' +%s)000"
    )
    await_alarm(hosts, "cannot_force")
    if unit == "unum":
        first.run("echo OPTIONS= > /etc/default/unum-watch@file; systemctl start unum-watch@file")
    power_off([away])

    (prepare,) = blocks(PAGE, "Discard a stamp that is years ahead")
    found_cluster(present, prepare=prepare)
    first.follow("Restore a backup")
    first.type(MOVE_CLIENTS)

    boot([away])
    await_alarm(hosts, "seed_incompatible")
    take_back([away], present)
    away.await_value(5)
    assert away.output("unum set 6 --force --cluster shop2") == "6"
    if unit == "unum":
        until(lambda: first.run("cat /var/lib/unum-watch/file/value") == "6")


def replace_keys(hosts, *keys):
    count = "journalctl -u $unit | grep -c 'Reloaded the keys'"
    for host in hosts:
        before = host.output(count)
        host.run("cat > /etc/$unit/keys; systemctl reload $unit", "\n".join([*keys, ""]))
        until(lambda: host.output(count) != before, interval=0.5)


@pytest.mark.release
@each_unit
def test_after_a_leak_the_checks_pass_only_when_the_old_token_and_key_work_nowhere(start_cluster, network):
    hosts = start_cluster()
    (token_check,), (key_check,) = blocks(PAGE, "Replace a leaked secret")
    for host in hosts:
        host.run("umask 077; grep ^write /etc/$unit/tokens > leaked")
        assert not token_check.matches(host.output(token_check.line))
        host.run(f"sed -i '/^write/c write {'n' * 24}' /etc/$unit/tokens")
        until(lambda: token_check.matches(host.output(token_check.line)), interval=0.5)

    old, new = hosts[0].run("grep -v '^#' /etc/$unit/keys"), hosts[0].run("unum keygen")
    old_name = until(lambda: re.search(r"Keys: .* (\w{16})", hosts[0].run("unum members --cluster $cluster")))[1]
    thief = network.host("10.0.0.9/24").start("--cluster", "shop", "--join", "10.0.0.1", keys=old)
    until(lambda: thief.write("5?wait=4"))
    replace_keys(hosts, old, new)
    replace_keys(hosts, new, old)
    replace_keys(hosts[:2], new)
    until(lambda: "key_change_unfinished on node3" in hosts[0].output(key_check.line), interval=0.5)
    assert not any(host.succeeds(key_check.line) for host in hosts)
    replace_keys(hosts[2:], new)
    await_healthy(hosts)
    assert all(re.search(rf"\b(?!{old_name})\w{{16}} on node1", host.run(key_check.line)) for host in hosts)

    assert thief.write(6)
    rejected = 'unum_notifies_sent_total{outcome="rejected"}'
    before = thief.metrics()[rejected]
    until(lambda: thief.metrics()[rejected] >= before + 2, interval=0.5)
    assert [host.run("unum get --cluster $cluster") for host in hosts] == ["5"] * 3


def make_certificates(hosts):
    (prepare,) = blocks(GUIDE / "Production.md", "Prepare once")
    hosts[0].run("mkdir -p setup/secrets")
    hosts[0].type([command for command in prepare if command.line.startswith("openssl")])
    for host in hosts[1:]:
        hosts[0].copy("setup", host)


@pytest.mark.release
@each_unit
def test_a_client_writes_at_each_step_of_turning_tls_on(start_cluster):
    first, _, client = hosts = start_cluster()
    turn_on, (check,) = blocks(PAGE, "Turn TLS on")
    make_certificates(hosts)
    write = "unum set --wait all --token-file secrets/tokens"
    for number, host in enumerate(hosts, 1):
        assert not first.succeeds(check.line)
        host.type(turn_on)
        await_healthy(hosts)
        if host is first:
            assert (
                "only over https" in client.output(f"{write} 9 node1") and client.run(f"{write} 9 node2 node3") == "9"
            )
        client.run(f"{write} {number} --ca-file setup/secrets/ca.crt https://node{{3,2,1}}:8443")
    assert first.succeeds(check.line)
    ((ask_other_host,),) = blocks(GUIDE / "Troubleshooting.md", "Troubleshooting")
    until(lambda: first.succeeds(ask_other_host.line.replace("/etc/unum", "/etc/$unit")), interval=0.5)


@pytest.mark.release
@pytest.mark.parametrize("unit", ["unum"])
def test_the_check_of_a_revocation_finds_the_host_that_was_off(start_cluster):
    first, second, away = hosts = start_cluster()
    turn_on, _ = blocks(PAGE, "Turn TLS on")
    hand_out, revoke, (check,) = blocks(GUIDE / "Production.md", "Hand out a token, and revoke it")
    make_certificates(hosts)
    for host in hosts:
        host.type(turn_on)
    await_healthy(hosts)
    first.type(hand_out)
    power_off([away])
    for host in first, second:
        host.type(revoke)
    assert not check.matches(first.output(check.line))

    boot([away])
    await_healthy(hosts)
    assert not check.matches(first.output(check.line))
    away.type(revoke)
    until(lambda: check.matches(first.output(check.line)), interval=0.5)


@pytest.mark.release
@each_unit
def test_a_new_host_gets_the_value_and_the_vote_of_the_old_one_but_no_revoked_token(start_cluster, network, unit):
    first, second, old = start_cluster(f"VOTERS={ALL}")
    pack, start, (status,), (check,) = blocks(PAGE, "Replace a host")
    first.run("unum set 7 --timeout 20s --cluster shop; umask 077; grep ^write /etc/$unit/tokens > revoked")
    assert not check.matches(first.output(check.line))
    power_off([old])
    for host in first, second:
        host.run("sed -i /^write/d /etc/$unit/tokens")

    with booted(network, "/", "10.0.0.4/24") as machine:
        machine.become_node(3)
        machine.install()
        new = Terminal(machine, unit)
        for host in first, second, new:
            host.run("sed s/10.0.0.3/10.0.0.4/ /etc/hosts > hosts; cat hosts > /etc/hosts")
        first.type(pack)
        first.copy("host.tar", new)
        new.type(start)
        until(lambda: new.succeeds(status.line), timeout=40, interval=0.5)
        for host in first, second, new:
            first.copy("revoked", host)
            until(lambda: check.matches(host.output(check.line)), interval=0.5)
        power_off([first])
        assert new.run("unum add 1 --timeout 20s --cluster shop") == "8"


@pytest.mark.release
@each_unit
def test_a_retired_host_keeps_no_secret_and_the_others_are_healthy_without_it(start_cluster):
    *others, retired = start_cluster()
    retire, shrink, (check,) = blocks(PAGE, "Retire a host")
    retired.run("unum set 7 --wait all --cluster shop")
    retired.type(retire)
    for host in others:
        host.type(shrink)
    assert retired.output("systemctl is-enabled $unit") == "disabled"
    assert retired.output("systemctl is-active $unit") == "inactive"
    assert not retired.succeeds("ls /etc/$unit/*")
    assert not retired.succeeds("ls /var/lib/$unit/value")
    for host in others:
        until(lambda: host.succeeds(check.line), timeout=40, interval=0.5)
        host.await_value(7)


@pytest.mark.release
@each_unit
def test_hosts_trust_each_other_at_each_step_to_a_new_ca_and_at_last_not_the_old_certificate(start_cluster):
    first, *_ = hosts = start_cluster()
    turn_on, (ask_all,) = blocks(PAGE, "Turn TLS on")
    steps, (check,), remove_old = blocks(PAGE, "Replace the CA")
    make_certificates(hosts)
    for host in hosts:
        host.type(turn_on)
    await_healthy(hosts)
    first.run("cp /etc/$unit/tls.crt old.crt")
    trusts_old = "openssl verify -CAfile /etc/$unit/ca.crt old.crt"
    first.run(trusts_old)

    make_certificates(hosts)
    assert not first.succeeds(check.line)
    for step in steps:
        for host in hosts:
            host.type([step])
            first.run(ask_all.line)
    until(lambda: first.succeeds(check.line), interval=0.5)
    first.type(remove_old)
    first.run(ask_all.line)
    assert not first.succeeds(trusts_old)
