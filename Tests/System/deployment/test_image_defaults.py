"""Containers that get only ADVERTISE_ADDR and CLUSTER_ADDR keep their value, in the volume that the image declares."""

import ipaddress
import os

import pytest

from unum_harness.commands import run
from unum_harness.hosts.docker import Container, Docker, docker, env_options, free_ports, output_of
from unum_harness.waiting import until

# Docker fixes a container's address only in a network with a stated subnet. No other test uses this one.
SUBNET = ipaddress.ip_network("10.79.0.0/24")
ADDRESSES = [str(SUBNET[number]) for number in (2, 3, 4)]


@pytest.fixture
def engine(program_image):
    engine = Docker("unum-defaults")
    yield engine
    for container in docker("ps", "--all", "--quiet", f"--filter=label={engine.label}").split():
        print(output_of("logs", container))
    engine.remove_all()


def start_nodes(engine, image, options):
    """Starts the containers as the tutorial does: the first has no seed, and each other names the one before it."""
    network = engine.network("nodes", "--subnet", str(SUBNET))
    nodes = []
    for index, port in enumerate(free_ports(len(ADDRESSES))):
        node = Container(f"{engine.label}-node{index + 1}", port)
        variables = {"ADVERTISE_ADDR": ADDRESSES[index]}
        if index > 0:
            variables["CLUSTER_ADDR"] = ADDRESSES[index - 1]
        names = [f"--name={node.name}", f"--label={engine.label}"]
        addresses = [f"--network={network}", f"--ip={ADDRESSES[index]}", f"--publish=127.0.0.1:{port}:8080"]
        docker("run", "--detach", *names, *addresses, *env_options(variables), *options, image)
        nodes.append(node)
    return nodes


def write_to_all(nodes, value):
    until(lambda: all(len(node.alive_addresses()) == len(nodes) for node in nodes), timeout=60)
    until(lambda: nodes[0].try_ask("GET /readyz").status == 200)
    assert nodes[0].ask(f"GET /set/{value}?wait=all").successful_text == str(value)


def first_value(node):
    """The first value that a starting node serves. Waiting for the right one would hide a wrong one before it."""
    return until(lambda: node.try_ask("GET /get").successful_text, timeout=60)


@pytest.mark.parametrize(
    "options", [[], ["--read-only"], ["--user=1234:1234"]], ids=["plain", "read-only", "another user"]
)
def test_three_containers_keep_their_value_when_all_are_killed(engine, program_image, options):
    nodes = start_nodes(engine, program_image, options)
    names = [node.name for node in nodes]

    # The second round starts from directories that a restart has already used.
    for value in (1, 0):
        write_to_all(nodes, value)

        docker("kill", *names)
        docker("start", *names)

        assert [first_value(node) for node in nodes] == [str(value)] * 3


@pytest.mark.skipif(os.geteuid() != 0, reason="only root can fill a volume from outside")
def test_a_volume_of_the_first_release_opens_and_stays_private(engine, program_image):
    # The stored members do not exist, so the container gets no network.
    node = Container(f"{engine.label}-node", port=0)
    docker("create", f"--name={node.name}", f"--label={engine.label}", "--network=none", program_image)
    volume = node.volume("/data")
    # The image of 0.1.0 gave its volumes this owner and this mode.
    run(f"cp Tests/Golden/0.1.0/plain/* {volume}; chown -R 10001:10001 {volume}; chmod 755 {volume}")

    docker("start", node.name)

    until(lambda: "17.-2" in output_of("exec", node.name, "unum", "get", "--etag").splitlines())
    assert run(["stat", "--format=%a", volume]) == "755"
