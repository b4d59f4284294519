"""The Kubernetes manifests and the compose file: what neither a schema nor the cluster of test_kubernetes.py can check.

That cluster has one machine and IPv4, and does not enforce NetworkPolicies.
"""

import base64
import ipaddress
import re
import shutil

import pytest
import yaml

from unum_harness.cluster import is_formed
from unum_harness.commands import require_tool, run
from unum_harness.project import PROGRAM, ROOT
from unum_harness.waiting import until

DEPLOY = ROOT / "deploy"
ENCRYPTED = (DEPLOY / "kubernetes/encrypted/kustomization.yaml").read_text()
VOTERS = (DEPLOY / "kubernetes/voters/kustomization.yaml").read_text()
TLS = (DEPLOY / "kubernetes/tls/kustomization.yaml").read_text()
# How long a node takes to leave once it has drained.
LEAVING_SECONDS = 5


class Objects(dict):
    """What `kubectl apply -k` would send, by kind and name."""

    def __init__(self, text):
        super().__init__({(one["kind"], one["metadata"]["name"]): one for one in yaml.safe_load_all(text)})
        self.text, self.set = text, self["StatefulSet", "unum"]["spec"]
        self.pod = self.set["template"]["spec"]
        (self.container,) = self.pod["containers"]
        self.mounts = {mount["name"]: mount for mount in self.container["volumeMounts"]}
        # Kubernetes rejects these, although its schema allows them.
        assert not [one for one in self.container["env"] if "value" in one and "valueFrom" in one]
        # Each variable's text, or the path of the field if only Kubernetes knows the value.
        self.variables = {
            one["name"]: one.get("value") or one["valueFrom"]["fieldRef"]["fieldPath"] for one in self.container["env"]
        }


@pytest.fixture
def build(tmp_path):
    """Builds an overlay, beside a copy of the base."""
    shutil.copytree(DEPLOY / "kubernetes/base", tmp_path / "base")
    (overlay := tmp_path / "overlay").mkdir()

    def build_overlay(text="resources: [../base]", keys="a key\n"):
        (overlay / "kustomization.yaml").write_text(text)
        (overlay / "keys").write_text(keys)
        return Objects(run([require_tool("kubectl"), "kustomize", overlay]))

    return build_overlay


@pytest.fixture
def base(build):
    return build()


@pytest.mark.parametrize("version", ["1.27", "1.32"])
def test_the_manifests_fit_the_oldest_kubernetes_that_we_name_and_a_later_one(build, tmp_path, version):
    (tmp_path / "all.yaml").write_text(
        "\n---\n".join([build().text, build(ENCRYPTED).text, build(VOTERS).text, build(TLS).text])
    )
    # Strict, because otherwise a misspelt field passes.
    run([require_tool("kubernetes-validate"), "--strict", "--kubernetes-version", version, tmp_path / "all.yaml"])


def test_the_base_has_every_manifest_and_the_image_of_this_version(base):
    assert len(base) == len(list(DEPLOY.glob("kubernetes/base/*.yaml"))) - 1
    assert base.container["image"] == f"unum:{run([PROGRAM, '--version'])}"


def test_the_policy_the_budget_and_the_spread_select_the_pods(base):
    selectors = [
        base["PodDisruptionBudget", "unum"]["spec"]["selector"],
        base["NetworkPolicy", "unum"]["spec"]["podSelector"],
    ]
    for selector in selectors + [one["labelSelector"] for one in base.pod["topologySpreadConstraints"]]:
        assert selector["matchLabels"].items() <= base.set["template"]["metadata"]["labels"].items()


@pytest.mark.parametrize("overlay", [ENCRYPTED, TLS], ids=["encrypted", "TLS"])
def test_the_policy_opens_each_port_of_a_node_by_its_number(build, overlay):
    """Not every network that enforces policies knows the names of ports."""
    objects = build(overlay)
    opened = {
        (port["port"], port["protocol"])
        for rule in objects["NetworkPolicy", "unum"]["spec"]["ingress"]
        for port in rule["ports"]
    }
    assert opened == {(port["containerPort"], port["protocol"]) for port in objects.container["ports"]}


def test_a_node_can_write_to_its_disk_and_nothing_else(base):
    assert base.mounts["data"]["mountPath"] == base.variables["DATA_DIR"]
    assert (list(base.mounts), base.container["securityContext"]["readOnlyRootFilesystem"]) == (["data"], True)


def test_updates_and_drains_of_machines_neither_hurry_nor_hang(base):
    assert base.set["minReadySeconds"] > 0
    # The services need a moment to forget a pod that stops.
    assert 3 <= int(base.variables["DRAIN_SECONDS"]) < base.pod["terminationGracePeriodSeconds"] - LEAVING_SECONDS
    assert base["PodDisruptionBudget", "unum"]["spec"]["unhealthyPodEvictionPolicy"] == "AlwaysAllow"


def test_the_policy_lets_pods_reach_any_name_server_and_monitoring_reach_pods(base):
    policy = base["NetworkPolicy", "unum"]["spec"]

    def lets_out(address, port, protocol):
        # No pod has the address, so a rule that names pods or namespaces does not help.
        return any(
            {"port": port, "protocol": protocol} in rule["ports"]
            and (
                "to" not in rule
                or any(
                    ipaddress.ip_address(address) in ipaddress.ip_network(peer["ipBlock"]["cidr"])
                    for peer in rule["to"]
                    if "ipBlock" in peer
                )
            )
            for rule in policy["egress"]
        )

    # A cache in the machine's own network, and servers outside of the cluster. The other ports are OpenShift's and Gardener's.
    for address in ("169.254.20.10", "10.96.0.10", "fd00::a"):
        assert all(lets_out(address, port, protocol) for port in (53, 5353, 8053) for protocol in ("UDP", "TCP"))
    assert not lets_out("10.96.0.10", 80, "TCP")
    peers = [peer for rule in policy["ingress"] if rule["ports"][0]["port"] == 8080 for peer in rule["from"]]
    assert {"matchLabels": {"kubernetes.io/metadata.name": "monitoring"}} in [
        peer.get("namespaceSelector") for peer in peers
    ]


def test_the_overlay_of_the_document_works(build, base):
    example = re.search(r"```yaml\n(.*?)```", (DEPLOY / "README.md").read_text(), re.S)[1]
    overlay, built = yaml.safe_load(example), build(example)
    assert {one["metadata"]["namespace"] for one in built.values()} == {overlay["namespace"]}
    assert built.container["image"] == base.container["image"].replace("unum", overlay["images"][0]["newName"])
    assert built.set["replicas"] == overlay["replicas"][0]["count"]
    # The patch adds a variable, keeps the size true, and takes none away.
    assert built.variables == base.variables | {
        "LOG_FORMAT": "json",
        "CLUSTER_NAME": "shop",
        "CLUSTER_SIZE": str(built.set["replicas"]),
    }
    # The service's names follow the namespace, whatever the cluster is called.
    assert "unum.a-namespace.svc" in environment(built, "unum-0", "10.0.0.1")["ALLOWED_HOSTS"].split(",")


def environment(objects, pod, address):
    """A pod's variables, as the kubelet fills them in. A value may name only the variables before it."""
    fields, filled = {"metadata.name": pod, "metadata.namespace": "a-namespace", "status.podIP": address}, {}
    for name, value in objects.variables.items():
        filled[name] = re.sub(r"\$\((\w+)\)", lambda match: filled[match[1]], fields.get(value, value))
    return filled


def start_pod(host, address, objects):
    """Does what the kubelet does: mounts the disk and the secrets, fills in the variables, and starts the program."""
    root = host.sandbox.directory / host.name
    for volume in objects.pod.get("volumes", []):
        (place := root / objects.mounts[volume["name"]]["mountPath"][1:] / "..data").mkdir(parents=True)
        for name, content in objects["Secret", volume["secret"]["secretName"]]["data"].items():
            (place / name).write_bytes(base64.b64decode(content))
            (place / name).chmod(volume["secret"]["defaultMode"])
            (place.parent / name).symlink_to(f"..data/{name}")
    (root / objects.mounts["data"]["mountPath"][1:]).mkdir(parents=True)
    own = {
        name: f"{root}{value}" if value[0] == "/" else value
        for name, value in environment(objects, host.name, address).items()
    }
    # As in an overlay with two replicas: two of five would never be ready.
    return host.start(**own | {"CLUSTER_SIZE": "2"})


def test_two_pods_with_a_key_meet_over_ipv6(network, build):
    objects = build(ENCRYPTED, run([PROGRAM, "keygen"]))
    hosts = {f"fd77::{number}": network.host(f"fd77::{number}/64") for number in (1, 2)}
    for host in hosts.values():
        host.set_names({objects.variables["CLUSTER_ADDR"]: list(hosts)})
    one, _ = pods = [start_pod(host, address, objects) for address, host in hosts.items()]
    until(lambda: is_formed(pods))
    assert one.ask("POST /set/5?wait=2").status == 200
    assert all("key" in member for member in one.members())
    assert "cluster a-namespace," in one.log()
    run([*one.host.nsenter, PROGRAM, "health"], env=one.variables | {"PATH": "/usr/bin"})


@pytest.fixture
def services():
    return yaml.safe_load((DEPLOY / "compose/compose.yaml").read_text())["services"]


def test_each_node_of_compose_knows_the_size_gets_the_keys_and_has_a_volume_of_its_own_or_none(services):
    nodes = {name: service for name, service in services.items() if service["image"] == "unum"}
    size = sum(node.get("scale", 1) for node in nodes.values())
    for node in nodes.values():
        assert node["environment"]["CLUSTER_SIZE"] == f"${{CLUSTER_SIZE:-{size}}}" and "depends_on" not in node
        # All containers of a service share its volumes, so one that may have several has none.
        directory = node["environment"]["DATA_DIR"]
        assert bool(directory) == ("scale" not in node)
        assert [volume.split(":")[1] for volume in node.get("volumes", [])] == [directory] * bool(directory)
    volumes = [volume for node in nodes.values() for volume in node.get("volumes", [])]
    assert len(set(volumes)) == len(volumes)
    assert yaml.safe_load((DEPLOY / "compose/compose.encrypted.yaml").read_text())["services"].keys() == nodes.keys()


@pytest.fixture
def with_voters():
    """The services of both files, as Compose merges them. This needs no engine."""
    files = "--file compose.yaml --file compose.voters.yaml"
    return yaml.safe_load(
        run(f"{require_tool('docker')} compose {files} --profile monitoring config", cwd=DEPLOY / "compose")
    )["services"]


def test_voters_start_with_a_free_lock(build, with_voters):
    assert build(VOTERS).variables["INITIAL_VALUE"] == "0"
    assert {
        service["environment"]["INITIAL_VALUE"] for service in with_voters.values() if service["image"] == "unum"
    } == {"0"}


def test_the_voters_of_compose_have_local_ports_of_their_own(services, with_voters):
    taken = {port.split(":")[1] for service in services.values() for port in service.get("ports", [])}
    ports = [port for service in with_voters.values() for port in service.get("ports", [])]
    assert len({port["published"] for port in ports} - taken) == len(ports) == len(taken)
    assert {port["host_ip"] for port in ports} == {"127.0.0.1"}


def test_each_node_of_compose_gets_the_same_voters_and_those_have_volumes(services, with_voters):
    (voters,) = {service["environment"]["VOTERS"] for service in with_voters.values() if service["image"] == "unum"}
    assert set(voters.split(",")) <= {
        service.get("hostname") for service in services.values() if service.get("volumes")
    }


def test_only_this_machine_reaches_the_ports_of_compose_and_every_service_has_limits(services):
    for service in services.values():
        assert all(port.startswith("127.0.0.1:") for port in service.get("ports", []))
        assert all(service.get(limit) for limit in ("pids_limit", "mem_limit", "logging", "read_only", "cap_drop"))


@pytest.mark.parametrize("path", ["deploy/compose/keys", "deploy/kubernetes/encrypted/keys"])
def test_keys_are_neither_committed_nor_sent_to_the_builder_of_images(path):
    assert (
        path in (ROOT / ".dockerignore").read_text().split() and f"/{path}" in (ROOT / ".gitignore").read_text().split()
    )
