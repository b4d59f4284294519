"""The units in deploy/systemd, in a container that boots this machine's systemd."""

import re
import time

import pytest

from unum_harness.commands import ExitStatus, require_tool, run
from unum_harness.documents import as_script, recipe_for_instance
from unum_harness.hosts.systemd import booted
from unum_harness.project import ROOT
from unum_harness.waiting import until

pytestmark = [pytest.mark.slow, pytest.mark.release]

UNIT = ROOT / "deploy/systemd/unum.service"
TEMPLATE = ROOT / "deploy/systemd/unum@.service"
# Nothing answers at this seed, unless a test starts it.
SILENT_SEED = "CLUSTER_ADDR=127.0.0.1:7947\nADVERTISE_ADDR=127.0.0.1\n"
# The node starts without its seed, and is cut off. The size of the thread pool imitates a machine with 64 processors.
VARIABLES = f"""{SILENT_SEED}\
ALONE=yes
NIO_SINGLETON_BLOCKING_POOL_THREAD_COUNT=64
"""
WATCHDOG_SECONDS = 4


@pytest.fixture
def installed(network):
    """A machine that has the program and the units."""
    require_tool("systemctl")
    with booted(network, "/") as machine:
        machine.install()
        yield machine


@pytest.fixture
def machine(installed):
    """A machine on which the unit has started."""
    installed.run("cat > /etc/default/unum", input=VARIABLES)
    installed.run("systemctl enable --now unum")
    return installed


@pytest.mark.parametrize("path", [UNIT, TEMPLATE], ids=["unit", "template"])
def test_systemd_understands_every_line(tmp_path, path):
    # Replace the program, which need not be installed here.
    copy = tmp_path / path.name
    copy.write_text(re.sub("(?m)^ExecStart=.*", "ExecStart=/bin/true", path.read_text()))

    # Without the option `--recursive-errors`, a line that systemd ignores does not fail the command.
    run([require_tool("systemd-analyze"), "verify", "--recursive-errors=no", "--man=no", copy])


@pytest.mark.parametrize("path", [UNIT, TEMPLATE], ids=["unit", "template"])
def test_systemd_rates_the_unit_as_confined(path):
    # The threshold is an exposure of 1.9 out of 10.
    run([require_tool("systemd-analyze"), "security", "--offline=true", "--threshold=19", path])


def test_a_started_unit_is_ready_and_reports_to_systemd(machine):
    assert machine.ask("GET /get").successful_text == "42"
    expected_status = "Value 42, generation 0; 1 of 1 members active. Alarm cut_off"
    until(lambda: machine.unit_property("StatusText").startswith(expected_status))
    assert machine.unit_property("WatchdogUSec") == "30s"
    data_permissions = machine.run("stat -Lc %a /var/lib/unum")
    assert data_permissions == "700"

    # The node stays below `TasksMax`. Count its threads, because that limit may not be enforced in these namespaces.
    pid = machine.unit_property("MainPID")
    threads = machine.run(f"ls /proc/{pid}/task").split()
    assert len(threads) < int(machine.unit_property("TasksMax"))

    # The journal knows the priority of each line.
    warnings = until(lambda: machine.journal("--priority warning _COMM=unum"))
    assert re.search("(?m)^warning Alarm cut_off: ", warnings)
    assert not re.search("(?m)^info ", warnings)
    assert "Members:" not in machine.journal()
    # The runtime's own messages would come through syslog.
    assert machine.journal("_TRANSPORT=syslog") == ""


def test_a_unit_whose_seed_is_silent_starts_and_says_why_it_has_no_value(installed):
    """A start that did not end would make systemd kill the node, again and again."""
    installed.run("cat > /etc/default/unum", input=SILENT_SEED)

    installed.run("timeout 30 systemctl start unum")

    assert installed.ask("GET /get").status == 503
    until(lambda: re.match(r"No value yet; .*127\.0\.0\.1:7947", installed.unit_property("StatusText")))


def test_the_unit_opens_the_directory_of_the_first_release(installed):
    installed.put(ROOT / "Tests/Golden/0.1.0/plain/value", "/var/lib/unum/value")
    installed.run("chown -R unum: /var/lib/unum; chmod u+w /var/lib/unum/value")

    installed.run("systemctl start unum")

    assert installed.ask("GET /get").successful_text == "-2"


def test_a_node_keeps_its_value_through_a_stop_and_any_number_of_kills(machine):
    assert machine.ask("GET /set/5").successful_text == "5"

    machine.run("systemctl stop unum")
    assert machine.unit_property("Result") == "success"
    assert machine.unit_property("ExecMainStatus") == "0"
    until(lambda: "Stopping: SIGTERM" in machine.journal())

    machine.run("systemctl start unum")
    # By default, systemd gives up at the sixth start in ten seconds.
    for _ in range(6):
        machine.kill_and_await_restart("KILL")
    until(lambda: machine.try_ask("GET /get").successful_text == "5")


def test_the_watchdog_restarts_a_node_only_if_it_hangs(machine):
    start_peer = "systemd-run /usr/bin/unum --data none --bind 127.0.0.1:7947 --http 127.0.0.1:8081 --join 127.0.0.1"
    machine.run(start_peer)
    machine.restart_with(f"WatchdogSec={WATCHDOG_SECONDS}")
    pid = machine.unit_property("MainPID")

    # A working node keeps running, also through a reload.
    machine.run("systemctl reload unum")
    assert machine.ask("GET /set/6?wait=2").successful_text == "6"
    expected_status = r"Value 6, written \d{4}-\d\d-\d\dT[\d:.]+Z; 2 of 2 members active"
    until(lambda: re.fullmatch(expected_status, machine.unit_property("StatusText")))
    time.sleep(WATCHDOG_SECONDS + 1)
    assert machine.unit_property("MainPID") == pid

    # SIGSTOP makes it hang.
    machine.kill_and_await_restart("STOP")


def test_systemd_gives_up_on_a_node_with_a_wrong_option(machine):
    machine.run("echo HTTP_ADDR=nonsense > /etc/default/unum")

    assert not machine.succeeds("systemctl restart unum")

    until(lambda: machine.unit_property("ActiveState") == "failed")
    assert int(machine.unit_property("ExecMainStatus")) == ExitStatus.USAGE
    assert machine.unit_property("RestartPreventExitStatus") == f"{ExitStatus.USAGE} {ExitStatus.WRONG_DISK}"


def settings_of(path):
    return {line for line in path.read_text().splitlines() if not line.startswith("#")}


def test_the_template_differs_from_the_unit_only_in_what_belongs_to_an_instance():
    only_in_template = settings_of(TEMPLATE) - settings_of(UNIT)
    only_in_unit = settings_of(UNIT) - settings_of(TEMPLATE)

    for line in only_in_template - {"DynamicUser=yes"}:
        assert "%i" in line  # systemd replaces this with the instance's name.
    replaced_keys = {line.split("=")[0] for line in only_in_unit}
    assert replaced_keys == {"Description", "Environment", "EnvironmentFile", "StateDirectory", "User"}


def prepare_for_instances(machine):
    """Gives the machine what the guide's recipe assumes: the address of node1, and a certificate."""
    machine.run("cat > /etc/hosts", input="127.0.0.1 localhost\n10.0.0.1 node1\n")
    machine.run("""
        ip link add eth0 up type veth peer name eth1
        ip link set eth1 up
        ip address add 10.0.0.1/24 dev eth0

        mkdir -p /etc/unum
        cd /etc/unum
        openssl req -x509 -newkey ed25519 -nodes -subj /CN=unum -keyout tls.key -out tls.crt
        cp tls.crt ca.crt
    """)


def add_instance(machine, name, port_offset):
    prepare, start, _ = recipe_for_instance(name, port_offset, variables="ALONE=yes")
    machine.run("cd /root\n" + as_script(prepare + start))


def owner_of(machine, path):
    return machine.run(f"stat -Lc %u {path}")


def test_the_guides_instances_are_isolated_from_each_other(installed):
    machine = installed
    prepare_for_instances(machine)
    assert not machine.succeeds("systemctl start unum@limits"), "an instance must not start before it is configured"
    add_instance(machine, "rollout", port_offset=0)
    add_instance(machine, "limits", port_offset=1)

    # Each has its own value.
    assert machine.run("unum set 500 --cluster limits") == "500"
    assert machine.run("unum get --cluster rollout") == "0"

    # Each has its own data directory and user.
    machine.run("systemctl stop unum@limits; systemctl clean --what=state unum@limits")
    assert machine.run("ls -d /var/lib/unum@*") == "/var/lib/unum@rollout"
    machine.run("systemctl start unum@limits")
    assert owner_of(machine, "/var/lib/unum@limits") != owner_of(machine, "/var/lib/unum@rollout")

    # Each has its own secrets.
    # 8082 is the HTTP port of unum@limits.
    get_with_token = "unum get --secrets-dir /root/limits/unum@limits :8082"
    as_other_instance = "setpriv --reuid unum-rollout --regid unum-rollout --init-groups"
    assert machine.succeeds(get_with_token)
    assert not machine.succeeds("unum get :8082")
    assert not machine.succeeds(f"{as_other_instance} cat /etc/unum@limits/keys")

    # A reload revokes a deleted token.
    machine.run("sed -i /^admin/d /etc/unum@limits/tokens; systemctl reload unum@limits")
    until(lambda: "SIGHUP" in machine.journal() and not machine.succeeds(get_with_token))
