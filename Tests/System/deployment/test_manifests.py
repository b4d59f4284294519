"""The Kubernetes manifests and the Compose files.

These tests cover what test_kubernetes.py cannot: its cluster has one machine, has only IPv4, and does not enforce
NetworkPolicies.
"""

import base64
import ipaddress
import itertools
import re
import shutil

import pytest
import yaml

from unum_harness.client import Client
from unum_harness.cluster import is_formed
from unum_harness.commands import require_tool, run
from unum_harness.documents import code_samples
from unum_harness.project import PROGRAM, ROOT
from unum_harness.waiting import until

DEPLOY = ROOT / "deploy"
# The kustomization.yaml of each overlay.
UNCHANGED = "resources: [../base]"
ENCRYPTED = (DEPLOY / "kubernetes/encrypted/kustomization.yaml").read_text()
VOTERS = (DEPLOY / "kubernetes/voters/kustomization.yaml").read_text()
TLS = (DEPLOY / "kubernetes/tls/kustomization.yaml").read_text()
# Where the image keeps the value, unless a manifest says otherwise.
(IMAGE_DATA_DIRECTORY,) = re.findall(r"(?m)^ENV DATA_DIR=(.*)", (ROOT / "Dockerfile").read_text())
# How long a node takes to leave once it has drained.
LEAVING_SECONDS = 5
# A cache in the machine's own network, and servers outside the cluster.
NAME_SERVERS = ["169.254.20.10", "10.96.0.10", "fd00::a"]
# The standard port, OpenShift's and Gardener's.
DNS_PORTS = [53, 5353, 8053]

# Kubernetes


class Manifests:
    """The objects that `kubectl apply -k` would send."""

    def __init__(self, text):
        self.text = text
        self.objects = list(yaml.safe_load_all(text))
        self.stateful_set = self.find("StatefulSet")["spec"]
        self.network_policy = self.find("NetworkPolicy")["spec"]
        self.disruption_budget = self.find("PodDisruptionBudget")["spec"]
        self.pod = self.stateful_set["template"]["spec"]
        (self.container,) = self.pod["containers"]
        self.mount_paths = {mount["name"]: mount["mountPath"] for mount in self.container["volumeMounts"]}
        self.variables = {variable["name"]: value_or_field_path(variable) for variable in self.container["env"]}

    def find(self, kind, name="unum"):
        by_name = {item["metadata"]["name"]: item for item in self.objects if item["kind"] == kind}
        return by_name[name]

    def environment(self, pod_name, pod_ip):
        """A pod's variables as the kubelet adds them to the image's. `$(NAME)` may refer only to an earlier one."""
        fields = {"metadata.name": pod_name, "metadata.namespace": "a-namespace", "status.podIP": pod_ip}
        environment = {"DATA_DIR": IMAGE_DATA_DIRECTORY}
        for name, value in self.variables.items():
            if value in fields:
                environment[name] = fields[value]
            else:
                environment[name] = re.sub(r"\$\((?P<name>\w+)\)", lambda match: environment[match["name"]], value)
        return environment


def value_or_field_path(variable):
    """A variable's value, or a path such as "status.podIP" if only Kubernetes knows the value."""
    if "value" in variable:
        assert "valueFrom" not in variable, "Kubernetes rejects a variable with both, although its schema allows it"
        return variable["value"]
    return variable["valueFrom"]["fieldRef"]["fieldPath"]


@pytest.fixture
def build(tmp_path):
    """A function that builds an overlay beside a copy of the base."""
    shutil.copytree(DEPLOY / "kubernetes/base", tmp_path / "base")
    overlay = tmp_path / "overlay"
    overlay.mkdir()

    def build_overlay(kustomization, keys="a key\n"):
        (overlay / "kustomization.yaml").write_text(kustomization)
        (overlay / "keys").write_text(keys)
        return Manifests(run([require_tool("kubectl"), "kustomize", overlay]))

    return build_overlay


@pytest.fixture
def base(build):
    return build(UNCHANGED)


@pytest.mark.parametrize("version", ["1.27", "1.32"])
def test_the_manifests_are_valid_for_the_oldest_supported_kubernetes_and_a_later_one(build, tmp_path, version):
    texts = [build(overlay).text for overlay in (UNCHANGED, ENCRYPTED, VOTERS, TLS)]
    file = tmp_path / "all.yaml"
    file.write_text("\n---\n".join(texts))

    # Without --strict, a misspelt field passes.
    run([require_tool("kubernetes-validate"), "--strict", "--kubernetes-version", version, file])


def test_the_base_has_every_manifest_and_the_image_of_this_version(base):
    files = [file for file in DEPLOY.glob("kubernetes/base/*.yaml") if file.name != "kustomization.yaml"]
    version = run([PROGRAM, "--version"])

    assert len(base.objects) == len(files)
    assert base.container["image"] == f"unum:{version}"


def test_all_selectors_match_the_pods(base):
    pod_labels = base.stateful_set["template"]["metadata"]["labels"]
    selectors = [base.disruption_budget["selector"], base.network_policy["podSelector"]]
    selectors += [constraint["labelSelector"] for constraint in base.pod["topologySpreadConstraints"]]

    for selector in selectors:
        for name, value in selector["matchLabels"].items():
            assert pod_labels[name] == value


@pytest.mark.parametrize("overlay", [ENCRYPTED, TLS], ids=["encrypted", "TLS"])
def test_the_policy_opens_each_port_of_a_node_by_its_number(build, overlay):
    """Some network plugins do not support named ports in policies."""
    manifests = build(overlay)

    open_ports = set()
    for rule in manifests.network_policy["ingress"]:
        open_ports |= {f"{port['port']}/{port['protocol']}" for port in rule["ports"]}
    container_ports = {f"{port['containerPort']}/{port['protocol']}" for port in manifests.container["ports"]}
    assert open_ports == container_ports


def test_a_node_can_write_to_its_disk_and_nothing_else(base):
    assert base.mount_paths == {"data": base.environment("unum-0", "10.0.0.1")["DATA_DIR"]}
    assert base.container["securityContext"]["readOnlyRootFilesystem"] is True


def test_a_rollout_gives_each_pod_time_to_start_and_to_drain(base):
    drain_seconds = int(base.variables["DRAIN_SECONDS"])

    assert base.stateful_set["minReadySeconds"] > 0
    # The services need a moment to remove a stopping pod from their endpoints.
    assert drain_seconds >= 3
    assert drain_seconds + LEAVING_SECONDS < base.pod["terminationGracePeriodSeconds"]


def test_an_unhealthy_pod_does_not_block_the_drain_of_a_machine(base):
    assert base.disruption_budget["unhealthyPodEvictionPolicy"] == "AlwaysAllow"


def covers_address(egress_rule, address):
    """Whether the rule applies to an address that no pod has. Selectors of pods or namespaces never match that."""
    if "to" not in egress_rule:
        return True
    cidrs = [peer["ipBlock"]["cidr"] for peer in egress_rule["to"] if "ipBlock" in peer]
    return any(ipaddress.ip_address(address) in ipaddress.ip_network(cidr) for cidr in cidrs)


def rules_for_port(rules, port, protocol):
    wanted = {"port": port, "protocol": protocol}
    return [rule for rule in rules if wanted in rule["ports"]]


def allows_egress(policy, address, port, protocol):
    rules = rules_for_port(policy["egress"], port, protocol)
    return any(covers_address(rule, address) for rule in rules)


def test_the_policy_lets_pods_reach_any_name_server(base):
    for address, port in itertools.product(NAME_SERVERS, DNS_PORTS):
        assert allows_egress(base.network_policy, address, port, "UDP")
        assert allows_egress(base.network_policy, address, port, "TCP")
    assert not allows_egress(base.network_policy, "10.96.0.10", 80, "TCP")


def test_the_policy_lets_monitoring_reach_the_pods(base):
    (http_rule,) = rules_for_port(base.network_policy["ingress"], 8080, "TCP")
    selectors = [peer.get("namespaceSelector") for peer in http_rule["from"]]

    assert {"matchLabels": {"kubernetes.io/metadata.name": "monitoring"}} in selectors


def test_the_guides_example_overlay_works(build, base):
    example = code_samples(DEPLOY / "docs/Kubernetes.md", "yaml")[0]
    overlay = yaml.safe_load(example)
    image_name = overlay["images"][0]["newName"]
    replicas = overlay["replicas"][0]["count"]

    manifests = build(example)

    for item in manifests.objects:
        assert item["metadata"]["namespace"] == overlay["namespace"]
    assert manifests.container["image"] == base.container["image"].replace("unum", image_name)
    assert manifests.stateful_set["replicas"] == replicas
    patched_variables = {"LOG_FORMAT": "json", "CLUSTER_NAME": "shop", "CLUSTER_SIZE": str(replicas)}
    assert manifests.variables == base.variables | patched_variables
    # The service's names follow the namespace, whatever the cluster is called.
    environment = manifests.environment("unum-0", "10.0.0.1")
    assert "unum.a-namespace.svc" in environment["ALLOWED_HOSTS"].split(",")


def mount_secret(secret, directory, mode):
    """Lays a secret out as the kubelet does: the files are in `..data`, and symbolic links point to them."""
    (directory / "..data").mkdir()
    for name, content in secret["data"].items():
        file = directory / "..data" / name
        file.write_bytes(base64.b64decode(content))
        file.chmod(mode)
        (directory / name).symlink_to(f"..data/{name}")


def start_pod(host, address, manifests, cluster_size):
    """Acts as the kubelet. A directory stands in for the container's root, so absolute paths move below it."""
    root = host.sandbox.directory / host.name
    mounts = {name: root / path.lstrip("/") for name, path in manifests.mount_paths.items()}
    for directory in mounts.values():
        directory.mkdir(parents=True)
    for volume in manifests.pod.get("volumes", []):
        secret = manifests.find("Secret", volume["secret"]["secretName"])
        mount_secret(secret, mounts[volume["name"]], mode=volume["secret"]["defaultMode"])

    variables = manifests.environment(host.name, address)
    variables["CLUSTER_SIZE"] = str(cluster_size)
    for name, value in variables.items():
        if value.startswith("/"):
            variables[name] = f"{root}{value}"
    return host.start(**variables)


def test_two_pods_with_a_key_form_a_cluster_over_ipv6(network, build):
    manifests = build(ENCRYPTED, keys=run([PROGRAM, "keygen"]))
    seed_name = manifests.variables["CLUSTER_ADDR"]
    addresses = ["fd77::1", "fd77::2"]
    hosts = [network.host(f"{address}/64") for address in addresses]
    for host in hosts:
        host.set_names({seed_name: addresses})

    pods = [start_pod(host, address, manifests, cluster_size=2) for host, address in zip(hosts, addresses)]

    until(lambda: is_formed(pods))
    pod = pods[0]
    assert pod.ask("POST /set/5?wait=2").status == 200
    assert all("key" in member for member in pod.members())
    # The cluster is named after the namespace.
    assert "cluster a-namespace," in pod.log()
    # `unum health` finds the node with nothing but the pod's variables.
    run([*pod.host.nsenter, PROGRAM, "health"], env=pod.variables | {"PATH": "/usr/bin"})


def test_a_pod_without_secrets_serves_pods_of_any_address_range(network, base):
    # Many networks give each pod an address without a subnet. These two are public.
    host = network.host("198.51.100.1/32")
    client = network.host("203.0.113.1/32")
    for each in host, client:
        each.run("ip route add default dev eth0")
    host.set_names({base.variables["CLUSTER_ADDR"]: ["198.51.100.1"]})
    start_pod(host, "198.51.100.1", base, cluster_size=1)

    until(lambda: Client(("198.51.100.1", 8080), client.socket).try_ask("GET /get").successful_text == "42")


# Compose


def read_services(file):
    return yaml.safe_load((DEPLOY / "compose" / file).read_text())["services"]


def nodes_among(services):
    return {name: service for name, service in services.items() if service["image"] == "unum"}


def entries_of(services, field):
    """The entries of a list such as "ports", from all these services."""
    entries = []
    for service in services.values():
        entries += service.get(field, [])
    return entries


SERVICES = read_services("compose.yaml")
NODES = nodes_among(SERVICES)


@pytest.fixture(scope="module")
def services_with_voters():
    """The services of both files, as Compose merges them. This needs no engine."""
    require_tool("docker")
    command = "docker compose --file compose.yaml --file compose.voters.yaml --profile monitoring config"
    merged = run(command, cwd=DEPLOY / "compose")
    return yaml.safe_load(merged)["services"]


def test_each_compose_node_knows_the_cluster_size():
    size = sum(node.get("scale", 1) for node in NODES.values())
    for node in NODES.values():
        # The size is the default of a variable that the user may set.
        assert node["environment"]["CLUSTER_SIZE"] == "${CLUSTER_SIZE:-%d}" % size


def test_no_compose_node_pulls_the_image_that_is_built_here():
    for node in NODES.values():
        assert node["pull_policy"] == "never"


def test_no_compose_node_waits_for_another():
    for node in NODES.values():
        assert "depends_on" not in node


def test_each_single_compose_node_has_a_volume_for_its_data():
    single_nodes = [node for node in NODES.values() if "scale" not in node]
    for node in single_nodes:
        (volume,) = node["volumes"]
        _name, mount_path = volume.split(":")
        assert mount_path == IMAGE_DATA_DIRECTORY


def test_every_compose_node_stores_where_the_image_does():
    for node in NODES.values():
        assert "DATA_DIR" not in node["environment"]


def test_no_two_compose_nodes_share_a_volume():
    volumes = entries_of(NODES, "volumes")
    assert len(set(volumes)) == len(volumes)

    # All containers of a service would share its volumes.
    scaled_nodes = [node for node in NODES.values() if "scale" in node]
    for node in scaled_nodes:
        assert not node.get("volumes")


def test_the_encrypted_compose_file_covers_every_node():
    assert read_services("compose.encrypted.yaml").keys() == NODES.keys()


def test_compose_with_voters_publishes_different_local_ports(services_with_voters):
    usual_ports = set()
    for mapping in entries_of(SERVICES, "ports"):
        _host_ip, published, _target = mapping.split(":")
        usual_ports.add(published)
    mappings = entries_of(services_with_voters, "ports")
    voter_ports = {mapping["published"] for mapping in mappings}

    assert voter_ports.isdisjoint(usual_ports)
    assert len(voter_ports) == len(mappings), "a port is published twice"
    assert len(voter_ports) == len(usual_ports)
    assert {mapping["host_ip"] for mapping in mappings} == {"127.0.0.1"}


def distinct_values(services, variable):
    return {node["environment"][variable] for node in nodes_among(services).values()}


def test_all_compose_nodes_name_the_same_voters_and_those_have_volumes(services_with_voters):
    (voters,) = distinct_values(services_with_voters, "VOTERS")
    hosts_with_volumes = {service.get("hostname") for service in SERVICES.values() if service.get("volumes")}

    assert set(voters.split(",")) <= hosts_with_volumes


def test_compose_publishes_ports_only_on_loopback():
    for mapping in entries_of(SERVICES, "ports"):
        assert mapping.startswith("127.0.0.1:")


@pytest.mark.parametrize("limit", ["pids_limit", "mem_limit", "logging", "read_only", "cap_drop"])
def test_every_compose_service_has_limits(limit):
    for service in SERVICES.values():
        assert service.get(limit)


# Both


def test_voters_start_with_a_free_lock(build, services_with_voters):
    # For `unum lock`, the value 0 means that the lock is free.
    assert build(VOTERS).variables["INITIAL_VALUE"] == "0"
    assert distinct_values(services_with_voters, "INITIAL_VALUE") == {"0"}


@pytest.mark.parametrize("path", ["deploy/compose/keys", "deploy/kubernetes/encrypted/keys"])
def test_git_and_docker_ignore_the_keys(path):
    assert path in (ROOT / ".dockerignore").read_text().split()
    assert f"/{path}" in (ROOT / ".gitignore").read_text().split()
