"""The image, and the documents' commands for Docker, Swarm and compose. They use the ports 8080 to 8084 and 8090 to 8094."""

import json
import os
import re
import shutil
import signal
import socket
import subprocess

import pytest

from unum_harness.client import Client
from unum_harness.commands import run, try_run, write_secret
from unum_harness.documents import blocks
from unum_harness.hosts.docker import free_ports
from unum_harness.project import ROOT
from unum_harness.waiting import until

pytestmark = pytest.mark.usefixtures("image")

NODES = [Client(("127.0.0.1", port)) for port in range(8080, 8085)]
WITH_VOTERS = [Client(("127.0.0.1", port)) for port in range(8090, 8095)]


def await_members(nodes, count):
    until(lambda: all(len(node.alive_addresses()) == count for node in nodes), timeout=60)


def await_value(nodes, value):
    until(lambda: all(node.value() == str(value) for node in nodes))


def share(nodes, value):
    assert nodes[0].ask(f"GET /set/{value}").successful_text == str(value)
    await_value(nodes, value)


def inspect(name):
    return json.loads(run(["docker", "inspect", name]))[0]


@pytest.fixture
def container():
    """Runs `docker run OPTIONS unum` in the background, and returns the container."""
    started = []

    def start(options):
        started.append(run(f"docker run --detach {options} unum"))
        return started[-1]

    yield start
    for name in started:
        print(run(f"docker logs {name} 2>&1; docker rm --force {name}"))


@pytest.fixture
def compose():
    """Runs commands of compose. The project has a name of its own, because its volumes are removed at the end."""

    def command(words, files="--file deploy/compose/compose.yaml", **variables):
        return run(
            f"docker compose --project-name unum-test --progress quiet {files} {words}", env=os.environ | variables
        )

    yield command
    print(command("logs --tail 40"))
    command("--profile monitoring down --volumes --timeout 10")


def test_the_image_is_small_and_says_what_it_is():
    built = inspect(run("docker build --quiet --build-arg REVISION=abc --build-arg SOURCE=https://example.org/unum ."))
    # The program may have 34 MB; the C library and the certificates add six.
    assert built["Size"] < 42_000_000 and built["Config"]["User"] == "10001:10001"
    labels = [
        built["Config"]["Labels"][f"org.opencontainers.image.{name}"] for name in ("version", "revision", "source")
    ]
    assert labels == [run("docker run --rm unum --version"), "abc", "https://example.org/unum"]


def test_the_image_has_the_manual_page_the_completions_and_certificates(container, tmp_path):
    name = container("--network none")
    run(f"docker cp {name}:/usr/share/. . && docker cp {name}:/etc/ssl/certs/ca-certificates.crt .", cwd=tmp_path)
    assert (tmp_path / "man/man1/unum.1").read_text() == (ROOT / "deploy/packaging/unum.1").read_text()
    assert "BEGIN CERTIFICATE" in (tmp_path / "ca-certificates.crt").read_text()
    files = {
        "bash": "bash-completion/completions/unum",
        "zsh": "zsh/site-functions/_unum",
        "fish": "fish/vendor_completions.d/unum.fish",
    }
    for shell, file in files.items():
        assert (tmp_path / file).read_text().strip() == run(
            f"docker exec {name} unum --generate-completion-script {shell}"
        )


def test_a_node_without_any_privilege_is_healthy_and_stops_in_order(container):
    name = container("--read-only --cap-drop ALL --security-opt no-new-privileges --network none")
    until(lambda: inspect(name)["State"]["Health"]["Status"] == "healthy", timeout=60)
    run(f"docker stop -t 6 {name}")
    assert inspect(name)["State"]["ExitCode"] == 0
    absent = subprocess.run("docker run --rm unum health".split(), capture_output=True, text=True)
    assert absent.returncode != 0 and (absent.stdout + absent.stderr).startswith("not ready: ")


def test_a_name_in_the_hosts_file_stands_for_all_its_addresses(container):
    name = container("--network none --add-host nodes:127.0.0.2 --add-host nodes:127.0.0.3 -e HTTP_ADDR=127.0.0.3:8080")
    until(lambda: try_run("docker", "exec", name, "unum", "get", "nodes").stdout == "42\n")


@pytest.fixture
def empty_bridge():
    """Docker gives the lowest free address first."""
    bridge = inspect("bridge")
    if bridge["Containers"] or bridge["IPAM"]["Config"][0]["Subnet"] != "172.17.0.0/16":
        pytest.skip("the default bridge is in use, or its addresses are not 172.17.0.0/16")


def test_the_commands_of_the_tutorial_that_this_api_comes_from(empty_bridge, container):
    container("-e ADVERTISE_ADDR=172.17.0.2 -p 8080:8080")
    container("-e ADVERTISE_ADDR=172.17.0.3 -e CLUSTER_ADDR=172.17.0.2 -p 8081:8080")
    container("-e ADVERTISE_ADDR=172.17.0.4 -e CLUSTER_ADDR=172.17.0.3 -p 8082:8080")
    # And one node that finds its own address.
    container("-e CLUSTER_ADDR=172.17.0.4 -p 8083:8080")
    await_members(NODES[:4], 4)
    share(NODES[:4], 5)


@pytest.fixture
def swarm():
    """Makes the engine a swarm of one machine, and removes what the guide's service leaves behind."""
    volumes = {"unum-1", "unum-2", "unum-3"}
    existing_volumes = volumes & set(run("docker volume ls --quiet").split())
    if run("docker info --format '{{.Swarm.LocalNodeState}}'") != "inactive" or existing_volumes:
        pytest.skip("the engine is in a swarm already, or has volumes of the guide's service")
    (port,) = free_ports(1)
    run(f"docker swarm init --advertise-addr 127.0.0.1 --listen-addr 127.0.0.1:{port}")
    yield
    print(try_run("timeout", "10", "docker", "service", "logs", "--tail", "40", "unum").stdout)
    run("docker swarm leave --force")
    until(lambda: try_run("docker", "volume", "rm", "--force", *volumes).returncode == 0)
    try_run("docker", "network", "rm", "docker_gwbridge")


def test_the_guides_swarm_forms_a_cluster_and_keeps_the_value_when_all_tasks_are_replaced(swarm, image):
    def client(words):
        return try_run("docker", "run", "--rm", "--network", "unum", image, *words.split(), "unum:8080")

    (commands,) = blocks(ROOT / "deploy/README.md", "Docker Swarm")
    for command in commands:
        run(command.line, timeout=180)
    until(lambda: client("status").returncode == 0, timeout=60)
    assert client("set 7 --wait all").stdout == "7\n"
    run("docker service scale --detach unum=0")
    until(lambda: not run("docker ps --all --quiet --filter label=com.docker.swarm.service.name=unum"), timeout=60)
    run("docker service scale --detach unum=3")
    until(lambda: client("status").returncode == 0, timeout=90)
    assert client("get").stdout == "7\n"


def test_compose_keeps_the_value_when_all_containers_are_killed_and_replaced_by_more(compose):
    compose("up --detach --build --wait --wait-timeout 120")
    for name in compose("ps --quiet").split():
        limits = inspect(name)["HostConfig"]
        assert (limits["PidsLimit"], limits["Memory"]) == (64, 256 << 20)
        assert limits["LogConfig"]["Config"] == {"max-file": "3", "max-size": "10m"}
    await_members(NODES, 5)
    share(NODES, 17)
    compose("kill")
    compose("down")
    compose("up --detach --wait --wait-timeout 120 --scale more=3", CLUSTER_SIZE="8")
    await_members(NODES, 8)
    await_value(NODES, 17)


def test_compose_with_voters_counts_on_after_all_containers_are_killed(compose):
    files = "--file deploy/compose/compose.yaml --file deploy/compose/compose.voters.yaml"
    for first in 0, len(WITH_VOTERS):
        compose("up --detach --no-build --wait --wait-timeout 120", files)
        until(lambda: all(node.try_ask("GET /get?linearizable").successful_text == str(first) for node in WITH_VOTERS))
        assert [int(node.ask("POST /add/1").text) for node in WITH_VOTERS] == [
            first + 1 + index for index in range(len(WITH_VOTERS))
        ]
        compose("kill")


def test_the_prometheus_of_compose_sees_five_ready_nodes(compose):
    if compose("--profile monitoring pull --quiet prometheus > /dev/null 2>&1 || echo failed"):
        pytest.skip("no registry has the image of Prometheus for us; test_monitoring.py runs its files all the same")
    compose("--profile monitoring up --detach --wait --wait-timeout 120")
    until(
        lambda: '"5"' in Client(("127.0.0.1", 9090)).try_ask("GET /api/v1/query?query=sum(unum_ready)").text, timeout=60
    )


@pytest.mark.skipif(os.geteuid() != 0, reason="only root can give keys to the containers' user")
def test_encrypted_containers_change_their_key_and_are_still_restarted_after_a_crash(compose, tmp_path):
    # Copies, because somebody may have keys beside the originals.
    files = " ".join(
        f"--file {shutil.copy(ROOT / 'deploy/compose' / name, tmp_path)}"
        for name in ("compose.yaml", "compose.encrypted.yaml")
    )
    run("docker run --rm unum keygen | install -D -o 10001 -m 400 /dev/stdin keys/keys", cwd=tmp_path)
    compose("up --detach --no-build --wait --wait-timeout 60 node1 node2 node3", files, CLUSTER_SIZE="3")
    share(NODES[:3], 18)
    node = inspect("unum-test-node1-1")
    (network,) = node["NetworkSettings"]["Networks"].values()
    with socket.socket(type=socket.SOCK_DGRAM) as outsider:
        outsider.sendto(b"a plain datagram", (network["IPAddress"], 7946))
    until(lambda: NODES[0].metrics()['unum_messages_dropped_total{reason="unencrypted"}'] == 1)

    old, new = (tmp_path / "keys/keys").read_text().strip(), run("docker run --rm unum keygen")
    for step, keys in enumerate([(old, new), (new, old), (new,)], 2):
        write_secret(tmp_path / "keys/keys", "\n".join(keys))
        compose("kill --signal HUP", files)
        until(lambda: compose("logs --no-color").count(" encrypts all datagrams") == 3 * step)
    until(lambda: re.search("(?m)^Keys: 3 active members use ", compose("exec -T node2 unum members || true")))
    share(NODES[:3], 19)
    os.kill(node["State"]["Pid"], signal.SIGKILL)
    until(lambda: inspect(node["Id"])["RestartCount"] == 1)
