"""Rules that the manifests and the compose file must obey together, which no schema can check. The manifests are built as
`kubectl apply -k` builds them.

    .build-tools/bin/python -B Tests/Deploy/manifests.py    with kubectl in the PATH
"""

import base64
import ipaddress
import pathlib
import re
import subprocess
import tempfile
import unittest

import yaml

ROOT = pathlib.Path(__file__).resolve().parents[2]
BASE = ROOT / "deploy/kubernetes"
SEALED = ROOT / "deploy/kubernetes-sealed/kustomization.yaml"
# How long a node takes to leave once it has drained: what deploy/README.md promises.
LEAVING_SECONDS = 5


def build(directory):
    """The objects that `kubectl apply -k` would send, by kind and name."""
    built = subprocess.run(["kubectl", "kustomize", directory], capture_output=True, text=True, check=False)
    if built.returncode != 0:
        raise AssertionError(built.stderr)
    return {(one["kind"], one["metadata"]["name"]): one for one in yaml.safe_load_all(built.stdout)}


def build_overlay(text, **files):
    """The same of an overlay that has these files. The base is a copy, because an overlay may name only directories beside its
    own."""
    with tempfile.TemporaryDirectory() as directory:
        directory = pathlib.Path(directory)
        (directory / "overlay").mkdir()
        (directory / "overlay/kustomization.yaml").write_text(text)
        for name, content in files.items():
            (directory / "overlay" / name).write_text(content)
        (directory / "kubernetes").symlink_to(BASE)
        return build(directory / "overlay")


def version():
    return re.search(r'version = "(.+)"', (ROOT / "Sources/Unum/UnumNode+Version.swift").read_text()).group(1)


def variables(objects):
    """The node's environment: each variable's text, or the path of the field if only Kubernetes knows the value."""
    container = objects["StatefulSet", "unum"]["spec"]["template"]["spec"]["containers"][0]
    return {one["name"]: one.get("value") or one["valueFrom"]["fieldRef"]["fieldPath"] for one in container["env"]}


def lets_out(policy, address, port, protocol):
    """Whether pods may send there. No pod has the address, so a rule that names pods or namespaces does not help."""
    for rule in policy["spec"]["egress"]:
        blocks = [peer["ipBlock"]["cidr"] for peer in rule.get("to", []) if "ipBlock" in peer]
        anywhere = "to" not in rule or any(
            ipaddress.ip_address(address) in ipaddress.ip_network(block) for block in blocks)
        if anywhere and {"port": port, "protocol": protocol} in rule["ports"]:
            return True
    return False


class ManifestsTest(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.objects = build(BASE)
        cls.set = cls.objects["StatefulSet", "unum"]["spec"]
        cls.pod = cls.set["template"]["spec"]
        cls.policy = cls.objects["NetworkPolicy", "unum"]

    def test_every_manifest_is_built(self):
        listed = yaml.safe_load((BASE / "kustomization.yaml").read_text())["resources"]
        present = [path.name for path in BASE.glob("*.yaml") if path.name != "kustomization.yaml"]
        self.assertEqual(sorted(listed), sorted(present))

    def test_the_image_is_of_this_version(self):
        self.assertEqual(self.pod["containers"][0]["image"], f"unum:{version()}")
        self.assertIn(f"\nARG VERSION={version()}\n", (ROOT / "Dockerfile").read_text())

    def test_two_installations_are_two_clusters(self):
        names = [variables(build_overlay(f"namespace: {name}\nresources: [../kubernetes]"))["CLUSTER_NAME"]
                 for name in ("one", "two")]
        # Either the text differs, or Kubernetes fills in what does.
        self.assertTrue(names[0] != names[1] or names[0] == "metadata.namespace", names)

    def test_what_is_selected_by_labels_and_ports_exists(self):
        labels = self.set["template"]["metadata"]["labels"]
        ports = {port["name"]: port["protocol"] for port in self.pod["containers"][0]["ports"]}
        budget = self.objects["PodDisruptionBudget", "unum"]["spec"]
        services = [self.objects["Service", name]["spec"] for name in ("unum", "unum-peers")]
        selectors = [self.set["selector"]["matchLabels"], budget["selector"]["matchLabels"],
                     self.policy["spec"]["podSelector"]["matchLabels"], *[one["selector"] for one in services]]
        selectors += [one["labelSelector"]["matchLabels"] for one in self.pod["topologySpreadConstraints"]]
        for selector in selectors:
            self.assertLessEqual(selector.items(), labels.items())
        for port in [port for service in services for port in service["ports"]]:
            self.assertEqual(ports[port["targetPort"]], port["protocol"])
        # Not every network that enforces policies knows the names of ports.
        numbers = {port["containerPort"]: port["protocol"] for port in self.pod["containers"][0]["ports"]}
        for port in [port for rule in self.policy["spec"]["ingress"] for port in rule["ports"]]:
            self.assertEqual(numbers[port["port"]], port["protocol"])
        self.assertIn(("Service", variables(self.objects)["CLUSTER_ADDR"]), self.objects)

    def test_copies_are_spread_over_machines_and_zones(self):
        keys = [one["topologyKey"] for one in self.pod["topologySpreadConstraints"]]
        self.assertEqual(sorted(keys), ["kubernetes.io/hostname", "topology.kubernetes.io/zone"])

    def test_each_node_has_a_disk_to_which_it_can_write_and_nothing_else(self):
        container, security = self.pod["containers"][0], self.pod["securityContext"]
        claims = {claim["metadata"]["name"]: claim["spec"] for claim in self.set["volumeClaimTemplates"]}
        mounts = {mount["mountPath"]: mount["name"] for mount in container["volumeMounts"]}
        self.assertEqual(list(mounts), [variables(self.objects)["DATA_DIR"]])
        # A volume of the pod itself would end with it.
        self.assertEqual((list(mounts.values()), self.pod.get("volumes")), (list(claims), None))
        self.assertEqual([claim["accessModes"] for claim in claims.values()], [["ReadWriteOnce"]])
        self.assertEqual(security["fsGroup"], security["runAsGroup"])
        self.assertTrue(container["securityContext"]["readOnlyRootFilesystem"])

    def test_an_update_looks_at_each_new_pod_for_a_while(self):
        self.assertGreater(self.set["minReadySeconds"], 0)

    def test_there_is_time_to_drain_and_to_leave(self):
        draining = int(variables(self.objects)["DRAIN_SECONDS"])
        # The services need a moment to forget a pod that stops.
        self.assertGreaterEqual(draining, 3)
        self.assertGreater(self.pod["terminationGracePeriodSeconds"], draining + LEAVING_SECONDS)

    def test_names_are_looked_up_wherever_the_name_server_is(self):
        # A cache on each machine, in the machine's own network; a name server outside of the cluster.
        for address in ("169.254.20.10", "10.96.0.10", "fd00::a"):
            for protocol in ("UDP", "TCP"):
                # The service's port, and those of the name servers of OpenShift and Gardener.
                for port in (53, 5353, 8053):
                    self.assertTrue(lets_out(self.policy, address, port, protocol), f"{address} {port} {protocol}")
        self.assertFalse(lets_out(self.policy, "10.96.0.10", 80, "TCP"))

    def test_a_pod_that_is_not_ready_does_not_keep_a_machine_from_being_drained(self):
        self.assertEqual(
            self.objects["PodDisruptionBudget", "unum"]["spec"]["unhealthyPodEvictionPolicy"], "AlwaysAllow")

    def test_metrics_can_be_fetched_from_the_namespace_for_monitoring(self):
        rules = [rule for rule in self.policy["spec"]["ingress"] if rule["ports"][0]["port"] == 8080]
        peers = [peer.get("namespaceSelector", {}).get("matchLabels") for rule in rules for peer in rule["from"]]
        self.assertIn({"kubernetes.io/metadata.name": "monitoring"}, peers)

    def test_sealed_pods_get_the_keys_and_restart_for_new_ones(self):
        secrets = []
        for keys in ("one\n", "one\nother\n"):
            objects = build_overlay(SEALED.read_text(), keys=keys)
            pod = objects["StatefulSet", "unum"]["spec"]["template"]["spec"]
            (volume,), security = pod["volumes"], pod["securityContext"]
            secrets.append(volume["secret"]["secretName"])
            self.assertEqual(base64.b64decode(objects["Secret", secrets[-1]]["data"]["keys"]).decode(), keys)
            # The file belongs to root and this group. The node refuses it if everybody may read it.
            self.assertEqual((volume["secret"]["defaultMode"], security["fsGroup"]), (0o440, security["runAsGroup"]))
            mounts = {mount["name"]: mount for mount in pod["containers"][0]["volumeMounts"]}
            self.assertTrue(mounts["keys"]["readOnly"])
            self.assertEqual(variables(objects), {**variables(self.objects), "KEY_FILE": f"{mounts['keys']['mountPath']}/keys"})
            self.assertIn("data", mounts)
        self.assertNotEqual(*secrets)

    def test_the_overlay_of_the_documents_works(self):
        page = (ROOT / "deploy/README.md").read_text()
        example = re.search(r"```yaml\n(.*?)```", page, re.DOTALL).group(1)
        overlay = yaml.safe_load(example)
        objects = build_overlay(example)
        workload = objects["StatefulSet", "unum"]
        self.assertEqual({one["metadata"]["namespace"] for one in objects.values()}, {overlay["namespace"]})
        self.assertEqual(workload["spec"]["replicas"], overlay["replicas"][0]["count"])
        image = workload["spec"]["template"]["spec"]["containers"][0]["image"]
        self.assertEqual(image, f"{overlay['images'][0]['newName']}:{version()}")
        # The patch adds a variable, keeps the size true, and takes none away.
        size = str(workload["spec"]["replicas"])
        self.assertEqual(variables(objects), {**variables(self.objects), "LOG_FORMAT": "json", "CLUSTER_SIZE": size})

    def test_the_size_is_true_and_a_new_cluster_can_meet_its_majority(self):
        workload = self.objects["StatefulSet", "unum"]["spec"]
        self.assertEqual(variables(self.objects)["CLUSTER_SIZE"], str(workload["replicas"]))
        self.assertEqual(workload["podManagementPolicy"], "Parallel")
        self.assertTrue(self.objects["Service", workload["serviceName"]]["spec"]["publishNotReadyAddresses"])


class ComposeTest(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.file = yaml.safe_load((ROOT / "deploy/compose.yaml").read_text())

    def test_each_node_has_a_volume_of_its_own_or_none(self):
        volumes = []
        nodes = {name: service for name, service in self.file["services"].items() if service["image"] == "unum"}
        for name, service in nodes.items():
            directory = service["environment"]["DATA_DIR"]
            # All containers of a service share its volumes, so one that may have several has none.
            self.assertEqual(bool(directory), "scale" not in service, name)
            mounted = dict(reversed(one.split(":")) for one in service.get("volumes", []))
            self.assertEqual(list(mounted), [directory] if directory else [], name)
            volumes += mounted.values()
        self.assertEqual(sorted(volumes), sorted(set(self.file["volumes"]) - {"prometheus"}))

    def test_the_size_is_true_and_no_node_waits_for_another(self):
        nodes = [service for service in self.file["services"].values() if service["image"] == "unum"]
        size = sum(service.get("scale", 1) for service in nodes)
        for service in nodes:
            self.assertEqual(service["environment"]["CLUSTER_SIZE"], f"${{CLUSTER_SIZE:-{size}}}")
            self.assertNotIn("depends_on", service)

    def test_only_this_machine_reaches_the_ports_and_every_service_has_limits(self):
        for name, service in self.file["services"].items():
            for port in service.get("ports", []):
                self.assertTrue(port.startswith("127.0.0.1:"), f"{name}: {port}")
            for limit in ["pids_limit", "mem_limit", "logging", "read_only", "cap_drop"]:
                self.assertTrue(service.get(limit), f"{name} has no {limit}")

    def test_every_node_gets_the_keys(self):
        sealed = yaml.safe_load((ROOT / "deploy/compose.sealed.yaml").read_text())["services"]
        self.assertEqual(set(sealed), {name for name, service in self.file["services"].items() if service["image"] == "unum"})
        for name, service in sealed.items():
            (volume,) = service["volumes"]
            self.assertEqual(service["environment"], {"KEY_FILE": f"{volume['target']}/keys"}, name)
            self.assertTrue(volume["read_only"], name)

    def test_the_image_has_the_directory_for_its_user(self):
        image = (ROOT / "Dockerfile").read_text()
        user, group = re.search(r"^USER (\d+):(\d+)$", image, re.MULTILINE).groups()
        directory = self.file["services"]["node1"]["environment"]["DATA_DIR"]
        self.assertIn(f"install -d -o {user} -g {group} /image{directory}\n", image)


class KeysTest(unittest.TestCase):
    def test_keys_are_neither_committed_nor_sent_to_the_builder_of_images(self):
        ignored = (ROOT / ".dockerignore").read_text().split()
        for path in ("deploy/keys", "deploy/kubernetes-sealed/keys"):
            self.assertIn(path, ignored)
            self.assertIn(f"/{path}", (ROOT / ".gitignore").read_text().split())


if __name__ == "__main__":
    unittest.main()
