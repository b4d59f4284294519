"""The image, and the documents' commands for Docker, Swarm and Compose.

These tests use this machine's ports 8080 to 8084 and 8090 to 8094.
"""

import json
import os
import re
import shutil
import signal
import socket

import pytest

from unum_harness.client import Client
from unum_harness.commands import CommandError, run, try_run, write_secret
from unum_harness.documents import GUIDE, blocks
from unum_harness.hosts.docker import free_ports
from unum_harness.project import ROOT
from unum_harness.waiting import until

pytestmark = pytest.mark.usefixtures("image")

NODES = [Client(("127.0.0.1", port)) for port in range(8080, 8085)]
NODES_WITH_VOTERS = [Client(("127.0.0.1", port)) for port in range(8090, 8095)]
PROMETHEUS = Client(("127.0.0.1", 9090))
COMPOSE_FOLDER = ROOT / "deploy/compose"
MIB = 1024 * 1024
# The program may have 34 MB, and the C library and the certificates add 6 MB. The rest is margin.
MAX_IMAGE_BYTES = 42_000_000
COMPLETION_FILES = {
    "bash": "bash-completion/completions/unum",
    "zsh": "zsh/site-functions/_unum",
    "fish": "fish/vendor_completions.d/unum.fish",
}


def await_members(nodes, count):
    until(lambda: all(len(node.alive_addresses()) == count for node in nodes), timeout=60)


def await_value(nodes, value):
    until(lambda: all(node.value() == str(value) for node in nodes))


def write_and_await(nodes, value):
    response = nodes[0].ask(f"GET /set/{value}")
    assert response.successful_text == str(value)
    await_value(nodes, value)


def inspect(name):
    return json.loads(run(["docker", "inspect", name]))[0]


# Docker


@pytest.fixture
def start_container():
    """A function that runs `docker run OPTIONS unum` in the background, and returns the container's ID."""
    containers = []

    def start(options):
        container = run(f"docker run --detach {options} unum")
        containers.append(container)
        return container

    yield start
    for container in containers:
        print(run(f"docker logs {container} 2>&1"))
        run(f"docker rm --force --volumes {container}")


def test_the_image_is_small_unprivileged_and_labelled():
    version = run("docker run --rm unum --version")

    image_id = run("docker build --quiet --build-arg REVISION=abc --build-arg SOURCE=https://example.org/unum .")

    image = inspect(image_id)
    assert image["Size"] < MAX_IMAGE_BYTES
    assert image["Config"]["User"] == "10001:10001"
    labels = image["Config"]["Labels"]
    assert labels["org.opencontainers.image.version"] == version
    assert labels["org.opencontainers.image.revision"] == "abc"
    assert labels["org.opencontainers.image.source"] == "https://example.org/unum"


def test_the_image_has_the_manual_page_the_completions_and_certificates(start_container, tmp_path):
    container = start_container("--network none")

    run(f"docker cp {container}:/usr/share/. .", cwd=tmp_path)
    run(f"docker cp {container}:/etc/ssl/certs/ca-certificates.crt .", cwd=tmp_path)

    assert (tmp_path / "man/man1/unum.1").read_text() == (ROOT / "deploy/packaging/unum.1").read_text()
    assert "BEGIN CERTIFICATE" in (tmp_path / "ca-certificates.crt").read_text()
    for shell, file in COMPLETION_FILES.items():
        generated = run(f"docker exec {container} unum --generate-completion-script {shell}")
        assert (tmp_path / file).read_text().strip() == generated


def test_a_node_without_any_privilege_is_healthy_and_stops_gracefully(start_container):
    container = start_container("--read-only --cap-drop ALL --security-opt no-new-privileges --network none")
    until(lambda: inspect(container)["State"]["Health"]["Status"] == "healthy", timeout=60)

    run(f"docker stop -t 6 {container}")

    assert inspect(container)["State"]["ExitCode"] == 0


def test_the_health_check_fails_without_a_node():
    result = try_run("docker", "run", "--rm", "unum", "health")

    assert result.returncode != 0
    assert result.stdout.startswith("not ready: ")


def test_a_client_tries_all_addresses_of_a_name_in_the_hosts_file(start_container):
    two_addresses = "--add-host nodes:127.0.0.2 --add-host nodes:127.0.0.3"
    container = start_container(f"--network none {two_addresses} -e HTTP_ADDR=127.0.0.3:8080")

    # The node listens only at the second address. 42 is its initial value.
    until(lambda: try_run("docker", "exec", container, "unum", "get", "nodes").stdout == "42\n")


@pytest.fixture
def empty_bridge():
    """On an empty default bridge, containers get predictable addresses: 172.17.0.2 and up."""
    bridge = inspect("bridge")
    subnet = bridge["IPAM"]["Config"][0]["Subnet"]
    if bridge["Containers"] or subnet != "172.17.0.0/16":
        pytest.skip("the default bridge is in use, or its addresses are not 172.17.0.0/16")


def test_the_commands_of_the_original_tutorial_form_a_cluster(empty_bridge, start_container):
    """Unum's API comes from a tutorial, whose commands must keep working."""
    start_container("-e ADVERTISE_ADDR=172.17.0.2 -p 8080:8080")
    start_container("-e ADVERTISE_ADDR=172.17.0.3 -e CLUSTER_ADDR=172.17.0.2 -p 8081:8080")
    start_container("-e ADVERTISE_ADDR=172.17.0.4 -e CLUSTER_ADDR=172.17.0.3 -p 8082:8080")
    # This extra node finds its own address.
    start_container("-e CLUSTER_ADDR=172.17.0.4 -p 8083:8080")

    await_members(NODES[:4], count=4)
    write_and_await(NODES[:4], value=5)


# Swarm


@pytest.fixture
def swarm():
    """Makes the engine a swarm of one machine, and removes what the guide's service leaves behind."""
    has_guide_volume = "unum" in run("docker volume ls --quiet").split()
    is_in_swarm = run("docker info --format '{{.Swarm.LocalNodeState}}'") != "inactive"
    if is_in_swarm or has_guide_volume:
        pytest.skip("the engine is in a swarm already, or has the volume of the guide's service")
    (port,) = free_ports(1)
    run(f"docker swarm init --advertise-addr 127.0.0.1 --listen-addr 127.0.0.1:{port}")
    yield
    print(try_run("timeout", "10", "docker", "service", "logs", "--tail", "40", "unum").stdout)
    run("docker swarm leave --force")
    until(lambda: try_run("docker", "volume", "rm", "--force", "unum").returncode == 0)
    try_run("docker", "network", "rm", "docker_gwbridge")


def run_swarm_client(arguments):
    return try_run("docker", "run", "--rm", "--network", "unum", "unum", *arguments.split(), "unum:8080")


def swarm_tasks():
    return run("docker ps --all --quiet --filter label=com.docker.swarm.service.name=unum").split()


def test_the_guides_swarm_keeps_the_value_when_all_tasks_are_replaced(swarm, start_container):
    (commands,) = blocks(GUIDE / "Containers.md", "Docker Swarm")
    label_hosts, create_network, create_service = [command.line for command in commands]

    def start_cluster():
        """Starts the service. Returns two containers without disks, which stand in for the other hosts' tasks."""
        run(create_service, timeout=180)
        variables = " ".join(re.findall(r"-e \S+", create_service))
        stand_ins = [start_container(f"--network unum {variables} -e DATA_DIR=none") for _ in range(2)]
        until(lambda: run_swarm_client("status").returncode == 0, timeout=90)
        return stand_ins

    this_host = run("docker node ls --quiet")
    run(label_hosts.replace("node1 node2 node3", this_host))
    run(create_network)
    stand_ins = start_cluster()
    assert run_swarm_client("set 7 --wait all").stdout == "7\n"

    run(["docker", "kill", *stand_ins])
    run("docker service rm unum")
    until(lambda: swarm_tasks() == [], timeout=60)
    start_cluster()

    assert run_swarm_client("get").stdout == "7\n"
    # On one host, replicas would find their volumes too. On several, each host needs one task and one fixed volume.
    (task,) = swarm_tasks()
    assert [mount["Name"] for mount in inspect(task)["Mounts"]] == ["unum"]


# Compose


@pytest.fixture
def compose():
    """A function that runs `docker compose`. The project has its own name, because its volumes are deleted later."""

    def run_compose(arguments, files=(COMPOSE_FOLDER / "compose.yaml",), **variables):
        file_options = " ".join(f"--file {file}" for file in files)
        command = f"docker compose --project-name unum-test --progress quiet {file_options} {arguments}"
        return run(command, env=os.environ | variables)

    yield run_compose
    print(run_compose("logs --tail 40"))
    run_compose("--profile monitoring down --volumes --timeout 10")


def assert_has_limits(container):
    limits = inspect(container)["HostConfig"]
    assert limits["PidsLimit"] == 512
    assert limits["Memory"] == 256 * MIB
    assert limits["LogConfig"]["Config"] == {"max-file": "3", "max-size": "10m"}


def test_compose_keeps_the_value_when_all_containers_are_killed_and_replaced_by_more(compose):
    compose("up --detach --build --wait --wait-timeout 120")
    for container in compose("ps --quiet").split():
        assert_has_limits(container)
    await_members(NODES, count=5)
    write_and_await(NODES, value=17)

    compose("kill")
    compose("down")
    # The service `more` adds three nodes with empty disks to the five.
    compose("up --detach --wait --wait-timeout 120 --scale more=3", CLUSTER_SIZE="8")

    await_members(NODES, count=8)
    await_value(NODES, 17)


def await_linearizable_value(nodes, value):
    until(lambda: all(node.try_ask("GET /get?linearizable").successful_text == str(value) for node in nodes))


def increment_on_each(nodes):
    return [int(node.ask("POST /add/1").text) for node in nodes]


def test_compose_with_voters_keeps_counting_after_all_containers_are_killed(compose):
    files = [COMPOSE_FOLDER / "compose.yaml", COMPOSE_FOLDER / "compose.voters.yaml"]
    up = "up --detach --no-build --wait --wait-timeout 120"
    compose(up, files)
    await_linearizable_value(NODES_WITH_VOTERS, 0)
    assert increment_on_each(NODES_WITH_VOTERS) == [1, 2, 3, 4, 5]

    compose("kill")
    compose(up, files)

    await_linearizable_value(NODES_WITH_VOTERS, 5)
    assert increment_on_each(NODES_WITH_VOTERS) == [6, 7, 8, 9, 10]
    compose("kill")  # Faster than the fixture's graceful shutdown.


def test_the_prometheus_of_compose_sees_five_ready_nodes(compose):
    try:
        compose("--profile monitoring pull --quiet prometheus")
    except CommandError:
        pytest.skip("no registry has the image of Prometheus for us; test_monitoring.py runs its files all the same")

    compose("--profile monitoring up --detach --wait --wait-timeout 120")

    # The response is JSON, with the sum as a string.
    until(lambda: '"5"' in PROMETHEUS.try_ask("GET /api/v1/query?query=sum(unum_ready)").text, timeout=60)


def send_unencrypted_datagram(container):
    (network,) = inspect(container)["NetworkSettings"]["Networks"].values()
    with socket.socket(type=socket.SOCK_DGRAM) as outsider:
        outsider.sendto(b"a plain datagram", (network["IPAddress"], 7946))


@pytest.mark.skipif(os.geteuid() != 0, reason="only root can give keys to the containers' user")
def test_encrypted_containers_rotate_their_key_and_are_still_restarted_after_a_crash(compose, tmp_path):
    # Use copies, because a developer may have real keys beside the originals.
    files = [shutil.copy(COMPOSE_FOLDER / name, tmp_path) for name in ("compose.yaml", "compose.encrypted.yaml")]
    key_file = tmp_path / "keys/keys"
    # 10001 is the containers' user.
    run(f"docker run --rm unum keygen | install -D -o 10001 -m 400 /dev/stdin {key_file}")
    compose("up --detach --no-build --wait --wait-timeout 60 node1 node2 node3", files, CLUSTER_SIZE="3")
    nodes = NODES[:3]
    first_container = "unum-test-node1-1"
    first_pid = inspect(first_container)["State"]["Pid"]
    write_and_await(nodes, value=18)

    send_unencrypted_datagram(first_container)
    until(lambda: nodes[0].metrics()['unum_messages_dropped_total{reason="unencrypted"}'] == 1)

    # Rotate the key in three steps. Each node logs a line whenever it loads its keys, also at its start.
    old_key = key_file.read_text().strip()
    new_key = run("docker run --rm unum keygen")
    expected_loads = len(nodes)
    for keys in [old_key, new_key], [new_key, old_key], [new_key]:
        write_secret(key_file, "\n".join(keys))
        compose("kill --signal HUP", files)
        expected_loads += len(nodes)
        until(lambda: compose("logs --no-color").count(" encrypts all datagrams") == expected_loads)
    until(lambda: re.search("(?m)^Keys: 3 active members use ", compose("exec -T node2 unum members || true")))
    write_and_await(nodes, value=19)

    # The signals from `compose kill` must not have turned the restart policy off.
    os.kill(first_pid, signal.SIGKILL)
    until(lambda: inspect(first_container)["RestartCount"] == 1)
