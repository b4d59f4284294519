"""The documented uses of `unum lock`: a cron job that runs on one host, and a service that is active on one host."""

import re
import subprocess

import pytest

from unum_harness.commands import ExitStatus, require_tool, run
from unum_harness.project import PROGRAM, ROOT
from unum_harness.waiting import DEFAULT_TIMEOUT, until

RECIPE = ROOT / "deploy/examples/single-active-service"


def crontab_lock_options():
    """The options of `unum lock` in the guide's crontab line."""
    guide = (ROOT / "deploy/docs/Locks.md").read_text()
    # The five time fields of a crontab line.
    schedule = r"([\d*/]+ ){5}"
    match = re.search(rf"^{schedule}unum lock (?P<options>.*) -- ", guide, re.MULTILINE)
    return match["options"]


def test_the_guides_cron_job_runs_on_one_of_three_hosts_and_the_others_print_nothing(network):
    options = crontab_lock_options()
    [cluster_name] = re.findall(r"--cluster (\S+)", options)
    cluster = network.cluster(3, "--cluster", cluster_name, "--voters", "h1,h2,h3", "--initial", "0", disks=True)
    until(lambda: all(node.try_ask("GET /get?linearizable").status == 200 for node in cluster))

    # The jobs start a second apart, as if the hosts' clocks differed.
    jobs = []
    for delay, node in enumerate(cluster):
        script = f"sleep {delay}; {PROGRAM} lock {options} -- echo ran 2>&1"
        jobs.append(node.host.spawn(["sh", "-c", script], stdout=subprocess.PIPE, text=True))
    for job in jobs:
        job.wait(DEFAULT_TIMEOUT)

    winner, *losers = sorted(jobs, key=lambda job: job.returncode)
    assert winner.returncode == 0
    assert winner.stdout.read() == "ran\n"
    for loser in losers:
        assert loser.returncode == ExitStatus.NOT_ACQUIRED
        assert loser.stdout.read() == ""


def unit_text():
    """The recipe's systemd unit, changed to run the program under test."""
    return (RECIPE / "scheduler.service").read_text().replace("/usr/bin/unum", PROGRAM)


def start_recipe_nodes(network):
    """Starts three nodes with the settings in the recipe's README."""
    readme = (RECIPE / "README.md").read_text()
    settings = dict(re.findall(r"^([A-Z_]+)=(.*)", readme, re.MULTILINE))
    records = {"app1": ["10.0.0.1"], "app2": ["10.0.0.2"], "app3": ["10.0.0.3"]}
    nodes = []
    for name, [address] in records.items():
        host = network.host(f"{address}/24")
        host.set_names(records)
        nodes.append(host.start(name=name, DATA_DIR=network.directory / name, **settings))
    return nodes


def start_service(node, unit):
    """Runs the unit's command on the node's host."""
    # Run the service's program from the recipe's folder, because it is not installed.
    command = unit["ExecStart"].replace("/usr/local/bin", str(RECIPE)).split()
    return node.host.spawn(["env", unit["Environment"], *command], log=node.directory / "service.log")


def test_the_recipes_unit_is_valid(tmp_path):
    unit_file = tmp_path / "scheduler.service"
    unit_file.write_text(unit_text())

    run([require_tool("systemd-analyze"), "verify", "--recursive-errors=no", "--man=no", unit_file])


@pytest.mark.slow
def test_the_recipes_service_is_active_on_one_host_and_moves_when_it_is_stopped(network):
    unit = dict(re.findall(r"^(\w+)=(.*)", unit_text(), re.MULTILINE))
    nodes = start_recipe_nodes(network)
    services = {node: start_service(node, unit) for node in nodes}

    def active_among(candidates):
        return [node for node in candidates if "Active" in services[node].output()]

    [active] = until(lambda: active_among(nodes))
    standbys = [node for node in nodes if node is not active]

    # The service outlives its local node: it renews its lease twice through the other nodes.
    # Each renewal adds one generation.
    active.kill()
    generation = standbys[0].stamp().generation
    until(lambda: standbys[0].stamp().generation >= generation + 2)
    assert active_among(standbys) == []
    assert not services[active].has_exited()

    services[active].terminate()
    assert services[active].wait(DEFAULT_TIMEOUT) == int(unit["SuccessExitStatus"])
    successors = until(lambda: active_among(standbys))
    assert len(successors) == 1
