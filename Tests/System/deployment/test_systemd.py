"""The units of deploy/systemd, under this machine's systemd, booted a second time."""

import re
import time

import pytest

from unum_harness.commands import require_tool, run
from unum_harness.documents import recipe_for_instance
from unum_harness.hosts.systemd import booted
from unum_harness.project import ROOT
from unum_harness.waiting import until

pytestmark = [pytest.mark.slow, pytest.mark.release]

UNIT = ROOT / "deploy/systemd/unum.service"
TEMPLATE = ROOT / "deploy/systemd/unum@.service"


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
    # The last one is what a machine with 64 processors does by itself.
    installed.run(
        "cat > /etc/default/unum; systemctl enable --now unum",
        "CLUSTER_ADDR=127.0.0.1:7947\nADVERTISE_ADDR=127.0.0.1\nNIO_SINGLETON_BLOCKING_POOL_THREAD_COUNT=64\n",
    )
    return installed


@pytest.mark.parametrize("path", [UNIT, TEMPLATE], ids=lambda path: path.name)
def test_systemd_understands_every_line_and_finds_the_unit_confined(tmp_path, path):
    # The program need not be installed here. Only with `--recursive-errors` does the status tell of a line that was left out.
    (unit := tmp_path / path.name).write_text(re.sub("(?m)^ExecStart=.*", "ExecStart=/bin/true", path.read_text()))
    run([require_tool("systemd-analyze"), "verify", "--recursive-errors=no", "--man=no", unit])
    # An exposure below 2, of 10.
    run(["systemd-analyze", "security", "--offline=true", "--threshold=19", path])


def test_a_node_has_started_when_it_is_ready_and_logs_to_the_journal(machine):
    assert machine.ask("GET /get").successful_text == "42"
    until(
        lambda: machine.unit_property("StatusText").startswith(
            "Value 42, generation 0; 1 of 1 members active. Alarm cut_off"
        )
    )
    assert (machine.unit_property("WatchdogUSec"), machine.run("stat -Lc %a /var/lib/unum")) == ("30s", "700")
    # Threads are counted, because `TasksMax` may have no effect in these namespaces.
    assert machine.ask("GET /trace").status == 200
    assert len(machine.run(f"ls /proc/{machine['MainPID']}/task").split()) < int(machine.unit_property("TasksMax"))
    warnings = until(lambda: machine.journal("--priority warning _COMM=unum"))
    assert "\nwarning Alarm cut_off: " in warnings and "\ninfo " not in warnings and "Members:" not in machine.journal()
    # The runtime's own messages would come through syslog.
    assert machine.journal("_TRANSPORT=syslog") == ""


def test_a_node_keeps_its_value_through_a_stop_and_any_number_of_kills(machine):
    assert machine.ask("GET /set/5").successful_text == "5"
    machine.run("systemctl stop unum")
    assert (machine.unit_property("Result"), machine.unit_property("ExecMainStatus")) == ("success", "0")
    until(lambda: "Stopping: SIGTERM" in machine.journal())
    machine.run("systemctl start unum")
    # systemd gives up on other units at the sixth start in ten seconds.
    for _ in range(6):
        machine.kill_and_await_restart("KILL")
    until(lambda: machine.try_ask("GET /get").successful_text == "5")


def test_the_watchdog_replaces_a_node_that_hangs_and_no_other(machine):
    machine.run("systemd-run /usr/bin/unum --bind 127.0.0.1:7947 --http 127.0.0.1:8081 --join 127.0.0.1")
    machine.restart_with("WatchdogSec=4")
    process = machine.unit_property("MainPID")
    machine.run("systemctl reload unum")
    assert machine.ask("GET /set/6?wait=2").successful_text == "6"
    until(lambda: machine.unit_property("StatusText") == "Value 6, generation 1; 2 of 2 members active")
    # Longer than the watchdog waits.
    time.sleep(5)
    assert machine.unit_property("MainPID") == process
    machine.kill_and_await_restart("STOP")


def test_systemd_gives_up_on_a_node_with_a_wrong_option(machine):
    assert not machine.succeeds("echo HTTP_ADDR=nonsense > /etc/default/unum; systemctl restart unum")
    until(lambda: (machine.unit_property("ActiveState"), machine.unit_property("ExecMainStatus")) == ("failed", "64"))
    assert machine.unit_property("RestartPreventExitStatus") == "64 65"


def test_the_template_differs_from_the_unit_only_in_what_belongs_to_an_instance():
    unit, template = (
        {line for line in path.read_text().splitlines() if not line.startswith("#")} for path in (UNIT, TEMPLATE)
    )
    assert all("%i" in line for line in template - unit - {"DynamicUser=yes"})
    assert {line.split("=")[0] for line in unit - template} == {
        "Description",
        "Environment",
        "EnvironmentFile",
        "StateDirectory",
        "User",
    }


def test_the_guides_instances_have_their_own_cluster_value_user_and_secrets(installed):
    machine = installed
    machine.run(
        "ip link add eth0 up type veth peer name eth1; ip link set eth1 up; ip address add 10.0.0.1/24 dev eth0"
    )
    machine.run("cat > /etc/hosts", "127.0.0.1 localhost\n10.0.0.1 node1\n")
    machine.run(
        "mkdir -p /etc/unum; cd /etc/unum; openssl req -x509 -newkey ed25519 -nodes -subj /CN=unum -keyout tls.key -out tls.crt"
    )
    machine.run("cp /etc/unum/tls.crt /etc/unum/ca.crt")
    assert not machine.succeeds("systemctl start unum@limits")
    for name, number in ("rollout", 0), ("limits", 1):
        prepare, start, _ = recipe_for_instance(name, number, "ALONE=yes")
        machine.run("cd /root\n" + "\n".join(command.line for command in prepare + start))
    assert machine.run("unum set 500 --cluster limits; unum get --cluster rollout").split() == ["500", "0"]
    machine.run("systemctl stop unum@limits; systemctl clean --what=state unum@limits")
    assert machine.run("cd /var/lib; ls -d unum@*") == "unum@rollout"
    machine.run("systemctl start unum@limits")
    assert len(set(machine.run("stat -Lc %u /var/lib/unum@limits /var/lib/unum@rollout").split())) == 2

    # The other instance may not read its secrets, and a reload replaces them.
    own = "unum get --secrets-dir /root/limits/unum@limits :8082"
    assert machine.succeeds(own) and not machine.succeeds("unum get :8082")
    assert not machine.succeeds(
        "setpriv --reuid unum-rollout --regid unum-rollout --init-groups cat /etc/unum@limits/keys"
    )
    machine.run("sed -i /^admin/d /etc/unum@limits/tokens; systemctl reload unum@limits")
    until(lambda: "SIGHUP" in machine.journal() and not machine.succeeds(own))
