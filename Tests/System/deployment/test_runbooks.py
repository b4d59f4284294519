"""Runs each runbook on three hosts with systemd, both for unum.service and for an instance of unum@.service.

Most tests are marked `release` only because they are slow. They work with any build of the program.

A block is the list of commands in one code block of a document. Most recoveries move the value from the cluster "shop"
to a new one, "shop2". If an old host returns, both sides raise the alarm `seed_incompatible`.
"""

import contextlib
import itertools
import re
import time

import pytest

from unum_harness.commands import require_tool, run
from unum_harness.documents import GUIDE, Command, as_script, blocks
from unum_harness.hosts.systemd import booted
from unum_harness.project import PROGRAM
from unum_harness.stamp import Stamp, Timer
from unum_harness.waiting import DEFAULT_TIMEOUT, until

pytestmark = pytest.mark.slow

RUNBOOKS = GUIDE / "Runbooks.md"
ALL_HOSTS = "node1,node2,node3"
(NAME_UNIT,) = blocks(RUNBOOKS, "Runbooks")
SAVE_AGREED_STAMP, SAVE_STAMP, PREPARE, STOP, START, MOVE_CLIENTS, CHECK_STATUS = blocks(
    RUNBOOKS, "Recover from a lost quorum"
)
COLLECT_FOR_RETURN, RETURN = blocks(RUNBOOKS, "When an old machine returns")
CHECK_OLD, SAVE_OLD, STOP_OLD, START_NEW, WRITE_BACK, CHECK_NEW = blocks(
    RUNBOOKS, "Turn voters on or off, or rename a cluster"
)
(RESTORE,) = blocks(RUNBOOKS, "Restore a backup")
TURN_TLS_ON, CHECK_TLS = blocks(RUNBOOKS, "Turn TLS on")
(PREPARE_ONCE,) = blocks(GUIDE / "Production.md", "Prepare once")
MAKE_CA, MAKE_CERTIFICATE = [command for command in PREPARE_ONCE if command.line.startswith("openssl")]
# How many seconds a cluster may take to settle after a step.
SETTLE_TIMEOUT = 40

each_unit = pytest.mark.parametrize("unit", ["unum", "unum@shop"])


def poll(condition, timeout=DEFAULT_TIMEOUT):
    """Like `until`, but with longer pauses, because each try starts processes."""
    return until(condition, timeout, interval=0.5)


def line_of(block):
    """The text of a block's only command."""
    (command,) = block
    return command.line


class Terminal:
    """Root's shell on a machine. The runbooks' variables, such as $unit and $cluster, persist between commands."""

    def __init__(self, machine, unit):
        self.machine = machine
        machine.run("touch /root/shell-variables")
        self.type(NAME_UNIT, unit=unit)

    def run(self, script, input=None):
        # Each call is a new shell, so it loads the variables from a file, and saves them again.
        # The status is passed on explicitly, because `bash -e` does not exit for a failure before `&&`.
        wrapped = f"""
            cd /root
            source ./shell-variables
            {script}
            status=$?
            declare -p | grep '^declare -- [a-z]' > shell-variables  # Only those in lower case.
            exit $status
        """
        return self.machine.run(wrapped, input)

    def output(self, script):
        """Both streams of a command that may fail."""
        return self.run(f"{script} 2>&1 || true")

    def succeeds(self, script):
        return self.run(f"if {script} > /dev/null 2>&1; then echo yes; fi") == "yes"

    def passes(self, check):
        """Whether the only command of this block succeeds."""
        return self.succeeds(line_of(check))

    def prints_as_shown(self, check):
        """Whether the only command of this block prints what the document shows."""
        (command,) = check
        return command.matches(self.output(command.line))

    def type(self, commands, **values):
        """Runs a block. `values` replace the examples in its assignments, such as `size=1`."""
        for command in commands:
            line = command.line
            for name, value in values.items():
                line = re.sub(rf"\b{name}=[\w,]+", f"{name}={value}", line)
            self.run(line)

    def copy(self, path, to):
        archive = self.run(f"tar -c {path} | base64")
        to.run("base64 --decode | tar -x", input=archive)

    def await_value(self, value):
        until(lambda: self.output("unum get --cluster $cluster") == str(value), SETTLE_TIMEOUT)

    def take_fencing_token(self):
        return int(self.run("unum lock --cluster $cluster --timeout 60s -- printenv UNUM_FENCING_TOKEN"))


@pytest.fixture
def add_host(network, unit):
    """A function that boots node<number>, installs the program, and returns a terminal."""
    require_tool("systemctl")
    with contextlib.ExitStack() as stack:

        def add(number, address):
            machine = stack.enter_context(booted(network, rootfs="/", address=f"{address}/24"))
            machine.become_node(number)
            machine.install()
            return Terminal(machine, unit)

        yield add


@pytest.fixture
def start_cluster(add_host, unit):
    """A function that starts the cluster "shop" with secrets and extra variables, and returns three terminals."""

    def start(**variables):
        hosts = [add_host(number, f"10.0.0.{number}") for number in (1, 2, 3)]
        hosts[0].run("unum keygen secrets")
        for host in hosts:
            hosts[0].copy("secrets", to=host)
            start_unit(host, unit, variables)
        await_healthy(hosts)
        return hosts

    return start


def start_unit(host, unit, extra_variables):
    variables = {"CLUSTER_ADDR": ALL_HOSTS, "CLUSTER_SIZE": 3, "INITIAL_VALUE": 0, "SECRETS_DIR": f"/etc/{unit}"}
    variables.update(extra_variables)
    user = unit.replace("@", "-")
    if unit == "unum":
        variables["CLUSTER_NAME"] = "shop"
    else:
        # An instance names its cluster after itself, but needs a static user to own its secrets.
        host.run(f"useradd --system {user}")

    assignments = "".join(f"{name}={value}\n" for name, value in variables.items())
    host.run("cat > /etc/default/$unit", input=assignments)
    host.run(f"install -D -m 640 -g {user} -t /etc/$unit secrets/*")
    host.run("systemctl enable --now --no-block $unit")


def await_healthy(hosts):
    for host in hosts:
        poll(lambda: "is healthy" in host.output(line_of(CHECK_STATUS)), SETTLE_TIMEOUT)


def await_alarm(hosts, name, remedy="Runbooks.md"):
    """Waits until each host raises the alarm itself, with these words in its remedy."""
    pattern = rf"Alarm {name}: .*{remedy}"
    for host in hosts:
        poll(lambda: re.search(pattern, host.output("unum status --cluster $cluster")), SETTLE_TIMEOUT)


def await_alarms_of_two_clusters(new, old):
    """The new cluster refers to the runbooks. The old one sees only that a member has another key."""
    await_alarm(new, "seed_incompatible")
    await_alarm(old, "seed_incompatible", remedy="key file")


def create_new_cluster(hosts, name="shop2", **values):
    """Follows steps 3 to 8 of "Recover from a lost quorum"."""
    hosts[0].type(PREPARE, name=name, size=len(hosts), **values)
    for host in hosts:
        hosts[0].copy(name, to=host)
        host.type(STOP)
    for host in hosts:
        host.type(START + MOVE_CLIENTS, cluster=name)
    await_healthy(hosts)


def power_off(*hosts):
    for host in hosts:
        host.machine.power_off()


def boot(*hosts):
    for host in hosts:
        host.machine.boot()


def rejoin(returning, members):
    """Follows "When an old machine returns": the `returning` hosts join the `members` of the new cluster."""
    members[0].type(COLLECT_FOR_RETURN)
    for host in returning:
        host.run(f"cluster={members[0].run('echo $cluster')}")
        members[0].copy("new", to=host)
        host.type(RETURN)
        assert host.run("cat /etc/$unit/tokens") == members[0].run("cat /etc/$unit/tokens")
        assert not host.succeeds("ls new")
    # The status is not healthy until the sizes are equal.
    for host in members:
        poll(lambda: "on 3 of 3 nodes" in host.output(line_of(CHECK_STATUS)), SETTLE_TIMEOUT)
    for host in members:
        host.run("echo CLUSTER_SIZE=3 >> /etc/default/$unit; systemctl restart $unit")
    await_healthy(members + returning)


def back_up(host):
    (commands,) = blocks(GUIDE / "Backup.md", "Back up")
    _write_example_value, save = commands
    host.run(save.line.replace("unum get", "unum get --cluster $cluster"))


def choose_oldest_backup(host):
    host.run('cp "$(ls backup-* | head -1)" backup')


# Recovering the value


@pytest.mark.parametrize("unit", [pytest.param("unum", marks=pytest.mark.release), "unum@shop"])
def test_recovery_from_a_lost_quorum_frees_the_lock_and_raises_the_fencing_tokens(start_cluster, unit):
    survivor, *lost = start_cluster(VOTERS=ALL_HOSTS)
    # A voter that boots without a stored value would wait for the new cluster's seed, and never form the old quorum.
    survivor.run("unum set 0 --wait all --timeout 20s --cluster shop")
    # Lose the quorum while one of the lost hosts holds the lock.
    lost[0].run("systemd-run unum lock --cluster shop --for 5s -- sleep infinity")
    free_lock = "0"
    until(lambda: survivor.run("unum get --cluster shop") != free_lock)
    power_off(*lost)
    await_alarm([survivor], "no_quorum")

    # The saved stamp has the lease's timer, so the new cluster frees the lock.
    survivor.type(SAVE_STAMP)
    saved = Stamp.parse(survivor.run("cat backup"))
    assert saved.timer == Timer(milliseconds=5000, then=0)
    create_new_cluster([survivor])
    first_new_token = survivor.take_fencing_token()
    # The runbook says that the start is safe to repeat.
    survivor.type(STOP + START)

    # The old voters form their own quorum, but issue lower fencing tokens, and refuse the new secrets.
    boot(*lost)
    await_alarms_of_two_clusters(new=[survivor], old=lost)
    assert lost[0].take_fencing_token() < first_new_token
    assert "refused the token" in survivor.output("unum set 1 --secrets-dir /etc/$unit node2")

    # Without the new cluster's files, an old voter must stay stopped.
    assert not lost[0].succeeds(f"( {as_script(RETURN)} )")
    assert lost[0].output("systemctl is-active $unit") == "inactive"

    rejoin(lost, members=[survivor])
    assert lost[1].take_fencing_token() > first_new_token


@pytest.mark.release
@each_unit
def test_a_counter_survives_changes_of_voters_and_the_return_of_an_absent_voter(start_cluster):
    hosts = start_cluster(VOTERS=ALL_HOSTS)
    first, second, absent = hosts
    power_off(absent)
    assert first.run("unum add 1000 --timeout 20s --cluster shop") == "1000"

    first.type(SAVE_AGREED_STAMP)
    create_new_cluster([first, second], voters="node2")

    # node3 returns in the old cluster, so a client that tries it first must move on to node1.
    boot(absent)
    await_alarms_of_two_clusters(new=[first, second], old=[absent])
    assert first.run("unum add 1 --cluster shop2 --secrets-dir /etc/$unit node3 node1") == "1001"

    # With three voters again, the cluster no longer depends on node2.
    rejoin([absent], members=[first, second])
    first.type(SAVE_AGREED_STAMP)
    create_new_cluster(hosts, name="shop3", voters=ALL_HOSTS)
    power_off(second)
    assert absent.run("unum add 1 --timeout 20s --cluster shop3") == "1002"


def restart_as_new_cluster(hosts, **values):
    """Follows "Turn voters on or off, or rename a cluster", until the new cluster has started."""
    hosts[0].type(CHECK_OLD)
    save_and_restart(hosts, **values)


def save_and_restart(hosts, **values):
    first = hosts[0]
    first.type(SAVE_OLD, **values)
    for host in hosts:
        first.copy("new-variables", to=host)
        host.type(STOP_OLD)
    for host in hosts:
        host.type(START_NEW)


@pytest.mark.release
@each_unit
def test_turning_voters_on_keeps_the_stamp_with_its_timer(start_cluster):
    hosts = start_cluster()
    first, _, last = hosts
    stamp = first.run("unum set -7 --for 1h --then=-1 --wait all --etag --cluster shop")

    restart_as_new_cluster(hosts)

    poll(lambda: first.passes(CHECK_NEW), SETTLE_TIMEOUT)
    assert last.run("unum get --linearizable --etag --timeout 20s --cluster shop") == stamp


@pytest.mark.release
@each_unit
def test_a_renamed_cluster_keeps_the_value_with_its_timer(start_cluster):
    hosts = start_cluster()
    first, _, last = hosts
    first.run("unum set -7 --for 1h --then=-1 --wait all --cluster shop")

    restart_as_new_cluster(hosts, name="store", voters="")
    poll(lambda: first.passes(CHECK_NEW), SETTLE_TIMEOUT)
    first.type(WRITE_BACK + CHECK_NEW)

    stamp = Stamp.parse(last.run("unum get --etag --cluster store"))
    assert stamp.value == -7
    assert stamp.timer == Timer(milliseconds=3_600_000, then=-1)


@pytest.mark.release
@each_unit
def test_turning_voters_off_keeps_the_value_and_lets_a_lone_host_write(start_cluster):
    # A change of voters leaves such a variable, which a cluster without voters refuses.
    hosts = start_cluster(VOTERS=ALL_HOSTS, INITIAL_VALUE="1800000000000000.0")
    first, second, last = hosts
    first.run("unum set 1 --wait all --timeout 20s --cluster shop")

    restart_as_new_cluster(hosts, voters="")
    poll(lambda: first.passes(CHECK_NEW), SETTLE_TIMEOUT)
    first.type(WRITE_BACK + CHECK_NEW)

    assert last.run("unum get --cluster shop") == "1"
    power_off(first, second)
    assert last.run("unum set 0 --cluster shop") == "0"


def erase_value(hosts):
    for action in "stop", "clean --what=state", "start":
        for host in hosts:
            host.run(f"systemctl {action} $unit")


@pytest.mark.release
@each_unit
def test_a_restore_keeps_the_timer_and_wins_over_a_machine_that_returns_with_later_writes(start_cluster):
    first, second, absent = start_cluster()
    first.run("unum set -7 --for 1h --then=-1 --cluster shop")
    back_up(first)
    absent.run("for value in 1 2 3 4; do unum set $value --cluster shop; done")
    power_off(absent)
    erase_value([first, second])
    # The cluster has started over with its initial value.
    first.await_value(0)
    # The nightly backup runs before anybody has noticed.
    back_up(first)

    choose_oldest_backup(first)
    first.type(RESTORE)
    boot(absent)
    await_healthy([first, second, absent])

    stamp = Stamp.parse(absent.run("unum get --etag --cluster shop"))
    assert stamp.value == -7
    assert stamp.timer == Timer(milliseconds=3_600_000, then=-1)


def damage_disks(hosts):
    for host in hosts:
        host.run("systemctl stop $unit; echo damaged > /var/lib/$unit/value")
        assert not host.succeeds("systemctl start $unit")


@pytest.mark.release
@each_unit
def test_voters_that_are_restored_twice_from_one_backup_repeat_no_token(start_cluster):
    first, second, absent = start_cluster(VOTERS=ALL_HOSTS)
    back_up(first)
    choose_oldest_backup(first)
    tokens = [absent.take_fencing_token()]
    power_off(absent)

    for name in "shop2", "shop3":
        damage_disks([first, second])
        create_new_cluster([first, second], name)
        tokens.append(second.take_fencing_token())
    boot(absent)
    await_alarms_of_two_clusters(new=[first, second], old=[absent])
    tokens.append(second.take_fencing_token())

    for earlier, later in itertools.pairwise(tokens):
        assert earlier < later


def test_a_recovery_without_the_stamp_begins_above_the_generations_of_a_cluster_without_voters(start, tmp_path):
    """Voters that were turned on later count on from such a generation, which is a time in microseconds."""
    node = start().await_writable()
    assert node.write(0)
    generation = node.stamp().generation
    (tmp_path / "backup").write_text("0.0\n")
    # The runbook's clock has whole seconds.
    until(lambda: int(time.time()) * 1_000_000 > generation)

    run(["bash", "-ec", f'unum() {{ "{PROGRAM}" "$@"; }}\n{as_script(PREPARE)}'], cwd=tmp_path)

    _, _, initial = (tmp_path / "shop2/variables").read_text().partition("INITIAL_VALUE=")
    assert Stamp.parse(initial.strip()).generation > generation


def write_ten_years_ahead(host, value):
    """Sends a stamp whose generation is the time in ten years, in microseconds."""
    token = host.run("""awk '$1 == "write" { print $2 }' secrets/tokens""")
    generation = host.run("date -d '10 years' +%s%6N")
    host.run(f"curl -f -X POST -H 'Authorization: Bearer {token}' localhost:8080/notify/{value}/{generation}")


@pytest.mark.release
@each_unit
def test_a_stamp_that_is_years_ahead_does_not_return_with_an_old_machine(start_cluster, unit):
    hosts = start_cluster()
    first, second, absent = hosts
    write_ten_years_ahead(first, value=5)
    await_alarm(hosts, "clock_wrong")
    # By default, a watch follows the node of unum.service.
    has_watch = unit == "unum"
    if has_watch:
        first.run("echo OPTIONS= > /etc/default/unum-watch@file; systemctl start unum-watch@file")
    assert "on 3 of 3 nodes" in first.output(line_of(CHECK_OLD))
    power_off(absent)

    save_and_restart([first, second], name="shop2", voters="")
    for host in first, second:
        host.run("cluster=shop2")
    first.await_value(0)
    first.run(as_script(WRITE_BACK).replace("--wait 3", "--wait 2"))
    first.type(MOVE_CLIENTS)
    boot(absent)
    await_alarm([first, second, absent], "seed_incompatible")
    rejoin([absent], members=[first, second])

    # The value has survived, and the generation is the time again.
    absent.await_value(5)
    assert absent.output("unum set 6 --cluster shop2") == "6"
    stamp = Stamp.parse(absent.run("unum get --etag --cluster shop2"))
    assert stamp.generation <= int(absent.run("date -d '1 second' +%s%6N"))
    if has_watch:
        until(lambda: first.run("cat /var/lib/unum-watch/file/value") == "6")


# Secrets and TLS


def replace_leaked_token(host, check):
    """The block `check` prints what the runbook shows only if the host refuses the token in the file `leaked`."""
    host.run("umask 077; grep ^write /etc/$unit/tokens > leaked")
    assert not host.prints_as_shown(check)
    new_token = "n" * 24
    host.run(f"sed -i 's/^write.*/write {new_token}/' /etc/$unit/tokens")
    poll(lambda: host.prints_as_shown(check))


def set_keys(hosts, *keys):
    count_reloads = "journalctl -u $unit | grep -c 'Reloaded the keys'"
    for host in hosts:
        reloads_before = host.output(count_reloads)
        host.run("cat > /etc/$unit/keys; systemctl reload $unit", input="\n".join(keys) + "\n")
        poll(lambda: host.output(count_reloads) != reloads_before)


def current_key_id(host):
    match = until(lambda: re.search(r"Keys: .* (?P<id>\w{16})", host.run("unum members --cluster $cluster")))
    return match["id"]


def await_rejected_notifies(node, count):
    metric = 'unum_notifies_sent_total{outcome="rejected"}'
    before = node.metrics()[metric]
    poll(lambda: node.metrics()[metric] >= before + count)


@pytest.mark.release
@each_unit
def test_after_a_leak_the_checks_pass_only_when_the_old_token_and_key_work_nowhere(start_cluster, network):
    hosts = start_cluster()
    first, second, third = hosts
    token_check, key_check = blocks(RUNBOOKS, "Replace a leaked secret")
    for host in hosts:
        replace_leaked_token(host, token_check)

    # With the leaked key, an attacker can join and write.
    old_key = first.run("grep -v '^#' /etc/$unit/keys")
    old_key_id = current_key_id(first)
    attacker = network.host("10.0.0.9/24").start("--cluster", "shop", "--join", "10.0.0.1", keys=old_key)
    until(lambda: attacker.write("5?wait=4"))

    # The check fails while one host still accepts the old key.
    new_key = first.run("unum keygen")
    set_keys(hosts, old_key, new_key)
    set_keys(hosts, new_key, old_key)
    set_keys([first, second], new_key)
    poll(lambda: "key_change_unfinished on node3" in first.output(line_of(key_check)))
    assert not any(host.passes(key_check) for host in hosts)

    set_keys([third], new_key)
    await_healthy(hosts)
    for host in hosts:
        report = host.run(line_of(key_check))
        # The dead attacker has another key, so the report lists each key with its users: "<key ID> on node1, …".
        key_ids = re.findall(r"\b(\w{16}) on node1", report)
        assert key_ids
        assert old_key_id not in key_ids

    # The attacker's writes no longer spread.
    assert attacker.write(6)
    await_rejected_notifies(attacker, count=2)
    for host in hosts:
        assert host.run("unum get --cluster $cluster") == "5"


def make_certificates(hosts, commands=(MAKE_CA, MAKE_CERTIFICATE)):
    """Runs the commands, by default those of the guide, on the first host, and copies its `setup` to the others."""
    first, *others = hosts
    first.run("mkdir -p setup/secrets")
    first.type(commands)
    for host in others:
        first.copy("setup", to=host)


@pytest.fixture
def tls_hosts(start_cluster):
    hosts = start_cluster()
    make_certificates(hosts)
    for host in hosts:
        host.type(TURN_TLS_ON)
    await_healthy(hosts)
    return hosts


@pytest.mark.release
@each_unit
def test_a_client_can_write_at_each_step_of_turning_tls_on(start_cluster):
    hosts = start_cluster()
    first, _, client = hosts
    make_certificates(hosts)
    write = "unum set --wait all --token-file secrets/tokens"
    over_tls = "--ca-file setup/secrets/ca.crt https://node3:8443 https://node2:8443 https://node1:8443"

    for value, host in enumerate(hosts, start=1):
        assert not first.passes(CHECK_TLS)
        host.type(TURN_TLS_ON)
        await_healthy(hosts)
        if host is first:
            # Only the hosts without TLS still accept a token over plain HTTP.
            assert "only over https" in client.output(f"{write} 9 node1")
            assert client.run(f"{write} 9 node2 node3") == "9"
        client.run(f"{write} {value} {over_tls}")
    assert first.passes(CHECK_TLS)

    # The troubleshooting page starts with a command that asks another host for its status.
    (block,) = blocks(GUIDE / "Troubleshooting.md", "Troubleshooting")
    ask_other_host = line_of(block).replace("/etc/unum", "/etc/$unit")
    poll(lambda: first.succeeds(ask_other_host))


@pytest.mark.release
@pytest.mark.parametrize("unit", ["unum"])
def test_the_check_of_a_revocation_finds_the_host_that_was_off(tls_hosts):
    first, second, absent = tls_hosts
    hand_out, revoke, check = blocks(GUIDE / "Security.md", "Hand out a token, and revoke it")
    first.type(hand_out)

    # The check passes only when all three hosts refuse the token.
    power_off(absent)
    first.type(revoke)
    second.type(revoke)
    assert not first.prints_as_shown(check)

    boot(absent)
    await_healthy(tls_hosts)
    assert not first.prints_as_shown(check)

    absent.type(revoke)
    poll(lambda: first.prints_as_shown(check))


@pytest.mark.release
@each_unit
def test_the_check_of_a_renewal_passes_only_when_no_host_has_the_expired_certificate(start_cluster):
    hosts = start_cluster()
    first, second, last = hosts
    make_certificate, install, check = blocks(RUNBOOKS, "Renew the certificate")
    make_expired_certificate = Command(
        "openssl req -newkey rsa:2048 -nodes -subj /CN=unum -keyout setup/secrets/tls.key"
        " | openssl x509 -req -days 0 -CA setup/secrets/ca.crt -CAkey ca.key -out setup/secrets/tls.crt"
    )
    make_certificates(hosts, [MAKE_CA, make_expired_certificate])
    for host in hosts:
        host.type(TURN_TLS_ON)

    make_certificates(hosts, make_certificate)
    first.type(install)
    second.type(install)
    poll(lambda: "certificate_expiring on node3" in first.output(line_of(check)), SETTLE_TIMEOUT)
    assert not first.passes(check)

    last.type(install)
    poll(lambda: first.passes(check), SETTLE_TIMEOUT)


@pytest.mark.release
@each_unit
def test_hosts_trust_each_other_at_each_step_of_replacing_the_ca(tls_hosts):
    first = tls_hosts[0]
    make_new_ca, steps, check_new_certificate, remove_old_ca = blocks(RUNBOOKS, "Replace the CA")
    first.run("cp /etc/$unit/tls.crt old.crt")
    verify_old_certificate = "openssl verify -CAfile /etc/$unit/ca.crt old.crt"
    assert first.succeeds(verify_old_certificate)

    make_certificates(tls_hosts, make_new_ca)
    assert not first.passes(check_new_certificate)
    for step in steps:
        for host in tls_hosts:
            host.type([step])
            first.type(CHECK_TLS)
    poll(lambda: first.passes(check_new_certificate))

    first.type(remove_old_ca)
    first.type(CHECK_TLS)
    assert not first.succeeds(verify_old_certificate)


# Replacing and retiring hosts


@pytest.mark.release
@each_unit
def test_a_new_host_gets_the_value_and_the_vote_of_the_old_one_but_no_revoked_token(start_cluster, add_host):
    first, second, old = start_cluster(VOTERS=ALL_HOSTS)
    # The blocks about a certificate are for an added host, which test_package.py sets up.
    _, pack, unpack, _, status_check = blocks(RUNBOOKS, "Add or replace a host")
    first.run("unum set 7 --timeout 20s --cluster shop")

    # The new host needs a watch's variables, and the drop-in that starts an application after its watch.
    own_files = "/etc/default/unum-watch@file /etc/systemd/system/shop.service.d/after-watch.conf"
    first.run(f"mkdir /etc/systemd/system/shop.service.d; touch {own_files}")

    # Revoke a token while the old host is off.
    first.run("umask 077; grep ^write /etc/$unit/tokens > revoked")
    read_with_old_token = "unum get --cluster shop --token-file revoked"
    assert first.succeeds(read_with_old_token)
    power_off(old)
    for host in first, second:
        host.run("sed -i /^write/d /etc/$unit/tokens")

    # The new host has the old name, but another address.
    new = add_host(number=3, address="10.0.0.4")
    for host in first, second, new:
        # Rewrite the file in place, which `sed -i` would not do.
        host.run("sed s/10.0.0.3/10.0.0.4/ /etc/hosts > hosts; cat hosts > /etc/hosts")
    first.type(pack)
    first.copy("host.tar", to=new)
    new.type(unpack)
    new.machine.reboot()

    assert new.succeeds(f"ls {own_files}")
    assert not new.succeeds("ls host.tar")
    poll(lambda: new.passes(status_check), SETTLE_TIMEOUT)
    for host in first, second, new:
        first.copy("revoked", to=host)
        poll(lambda: "refused the token" in host.output(read_with_old_token))
    # Without the first host, a write needs the new host's vote.
    power_off(first)
    assert new.run("unum add 1 --timeout 20s --cluster shop") == "8"


@pytest.mark.release
@each_unit
def test_a_retired_host_keeps_no_secret_and_the_others_are_healthy_without_it(start_cluster):
    *others, retired = start_cluster()
    retire, shrink, check = blocks(RUNBOOKS, "Retire a host")
    retired.run("unum set 7 --wait all --cluster shop")

    retired.type(retire)
    for host in others:
        host.type(shrink)

    assert retired.output("systemctl is-enabled $unit") == "disabled"
    assert retired.output("systemctl is-active $unit") == "inactive"
    assert not retired.succeeds("ls /etc/$unit/*")
    assert not retired.succeeds("ls /var/lib/$unit/value")
    for host in others:
        poll(lambda: host.passes(check), SETTLE_TIMEOUT)
        host.await_value(7)
