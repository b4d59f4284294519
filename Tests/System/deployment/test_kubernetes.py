"""The procedures of deploy/README.md, as they are written, on a real Kubernetes, while clients use the service and judge it.

    .ci/kubernetes up unum:test
    .ci/kubernetes run .build-system/bin/pytest Tests/System/deployment/test_kubernetes.py -k restart
    .ci/kubernetes down

Pytest collects this file only if it is named. Each test has a namespace of its own.
"""

import contextlib
import dataclasses
import os
import re
import secrets
import ssl

import dns.exception
import dns.message
import dns.query
import pytest
import yaml

from unum_harness.chaos import keys
from unum_harness.chaos.nodes import INITIAL_STAMP
from unum_harness.chaos.service_clients import CounterClients, ValueClients
from unum_harness.client import Client, Connection
from unum_harness.documents import blocks
from unum_harness.hosts.kubernetes import IMAGE, KUBECONFIG, KUBERNETES_TIMEOUT, NODE_SELECTOR, Namespace
from unum_harness.project import ROOT
from unum_harness.waiting import repeating, until

# Every block of the document that has a `kubectl`, in its order. A new block needs a name here, and a test.
(
    (*DEPLOY, PORT_FORWARD),
    RESTART,
    DELETE_ALL,
    SCALE_UP,
    SCALE_DOWN,
    REPLACE_DISK,
    START_OVER,
    DEPLOY_ENCRYPTED,
    ADD_KEY,
    REPAIR_KEY,
    CHANGE_KEY,
    DEPLOY_TLS,
    RENEW,
    (_, DEPLOY_VOTERS),
    CHECK_VOTER,
) = (block for block in blocks(ROOT / "deploy/README.md") if any("kubectl" in command.line for command in block))
AWAIT_ROLLOUT = DEPLOY[-1]
# Longer than the usual 30 s, so that even on a busy machine the new pods start while the cache has the old addresses.
CACHE_SECONDS = 45

# The longest procedures have four rollouts.
pytestmark = pytest.mark.timeout(4 * KUBERNETES_TIMEOUT)
nightly = pytest.mark.nightly


@pytest.fixture
def namespace(tmp_path):
    if not KUBECONFIG:
        pytest.skip("UNUM_TEST_KUBECONFIG names no cluster; .ci/kubernetes brings one")
    assert ":" in (IMAGE or ""), (
        f"UNUM_TEST_IMAGE must name an image that the cluster has, as NAME:TAG, but it is {IMAGE}"
    )
    assert os.geteuid() == 0, "only root can enter the network of a pod"
    made = Namespace(tmp_path)
    try:
        made.create()
        yield made
    finally:
        made.delete()


@pytest.fixture
def deployed(namespace):
    namespace.follow(DEPLOY)
    return namespace


@contextlib.contextmanager
def replacing(namespace, kind, count):
    """Makes sure that a procedure replaces just so many of the nodes' pods or claims."""
    before = namespace.uids(kind)
    yield
    after = namespace.uids(kind)
    assert (len(before - after), len(after - before)) == (count, count)


def patch_pods(namespace, **fields):
    patch = {
        "apiVersion": "apps/v1",
        "kind": "StatefulSet",
        "metadata": {"name": "unum"},
        "spec": {"template": {"spec": fields}},
    }
    namespace.edit("deploy/kubernetes/base/kustomization.yaml", patches=[{"patch": yaml.safe_dump(patch)}])


def sizes(namespace):
    """How many pods there are, and the sizes that their nodes were given."""
    pods = [pod["spec"]["containers"][0] for pod in namespace.get(f"pods {NODE_SELECTOR}")["items"]]
    return len(pods), {int(one["value"]) for pod in pods for one in pod["env"] if one["name"] == "CLUSTER_SIZE"}


def test_five_pods_are_deployed_and_a_forwarded_port_reaches_them(deployed):
    with ValueClients(deployed) as clients:
        assert sizes(deployed) == (5, {5})
        output = deployed.start(PORT_FORWARD.line)
        port = until(lambda: re.search(r"Forwarding from 127.0.0.1:(\d+)", output()), timeout=KUBERNETES_TIMEOUT)[1]
        assert clients.judge.written.is_possible(Client(("127.0.0.1", int(port))).stamp())


def test_the_service_takes_every_write_during_a_restart(deployed):
    with ValueClients(deployed), replacing(deployed, "pods", 5), replacing(deployed, "pvc", 0):
        deployed.follow(RESTART)


def test_voters_keep_their_counter_while_each_volume_is_replaced(namespace):
    namespace.follow([DEPLOY_VOTERS, AWAIT_ROLLOUT])
    with CounterClients(namespace) as clients, replacing(namespace, "pvc", 3):
        for pod in namespace.pods():
            namespace.follow(
                dataclasses.replace(one, line=one.line.replace("unum-2", pod)) for one in REPLACE_DISK + CHECK_VOTER
            )
            clients.await_writes()


def key_of_all(namespace):
    """The one key that is left in the file, which all members must use."""
    (key,) = (namespace.directory / "deploy/kubernetes/encrypted/keys").read_text().split()
    until(
        lambda: f"5 active members use {keys.key_id(key)}" in namespace.run("kubectl exec unum-0 -- unum members || true")
    )
    return key


@nightly
def test_a_running_cluster_gets_its_first_key(deployed):
    with ValueClients(deployed):
        deployed.follow(ADD_KEY)
    assert key_of_all(deployed)


@nightly
def test_a_cluster_changes_its_key(namespace):
    namespace.follow([*DEPLOY_ENCRYPTED, AWAIT_ROLLOUT])
    with ValueClients(namespace):
        old = key_of_all(namespace)
        namespace.follow(CHANGE_KEY)
    assert key_of_all(namespace) != old


@nightly
def test_a_first_key_without_the_three_steps_stops_the_rollout_until_that_is_repaired(deployed):
    with ValueClients(deployed):
        with replacing(deployed, "pods", 1):
            deployed.follow(DEPLOY_ENCRYPTED)
            # A node that merely hears nobody is ready after a minute.
            assert "timed out" in deployed.run(f"! {AWAIT_ROLLOUT.line} --timeout 100s 2>&1")
        with replacing(deployed, "pods", 5):
            deployed.follow(REPAIR_KEY)


@nightly
def test_a_cluster_scales_up_and_down(deployed):
    with ValueClients(deployed) as clients:
        deployed.follow(SCALE_UP)
        assert sizes(deployed) == (7, {7})
        clients.await_members()
        deployed.follow(SCALE_DOWN)
        assert sizes(deployed) == (5, {5})


@nightly
def test_a_pod_gets_the_value_onto_a_new_disk(deployed):
    with ValueClients(deployed), replacing(deployed, "pvc", 1):
        deployed.follow(REPLACE_DISK)


@nightly
def test_a_cluster_that_starts_over_has_forgotten_its_value(deployed):
    with ValueClients(deployed) as clients:
        pass
    deployed.follow(START_OVER + DEPLOY)
    assert until(lambda: clients.stamp(clients.service.address)) == INITIAL_STAMP


def start_caching_name_server(namespace):
    """It forwards to the cluster's own, and keeps responses, also negative ones. Returns its address."""
    times = f"1000 {CACHE_SECONDS} {CACHE_SECONDS}"
    corefile = f". {{\n forward . /etc/resolv.conf\n cache {{\n success {times}\n denial {times}\n }}\n}}\n"
    namespace.run("kubectl create configmap cache --from-file Corefile=/dev/stdin", input=corefile)
    namespace.run(
        "kubectl create -f -; kubectl wait pod/cache --for condition=Ready --timeout 5m",
        input="""
        apiVersion: v1
        kind: Pod
        metadata: {name: cache}
        spec:
          volumes: [{name: cache, configMap: {name: cache}}]
          containers:
            - name: cache
              image: coredns/coredns:1.8.4
              args: [-conf, /cache/Corefile]
              volumeMounts: [{name: cache, mountPath: /cache}]
    """,
    )
    return namespace.get("pod/cache")["status"]["podIP"]


@nightly
def test_no_write_is_lost_when_all_pods_are_deleted_behind_a_name_server_that_caches(namespace):
    server, domain = start_caching_name_server(namespace), f"{namespace.name}.svc.cluster.local"
    patch_pods(namespace, dnsPolicy="None", dnsConfig={"nameservers": [server], "searches": [domain]})
    namespace.follow(DEPLOY)

    def cached():
        """The seeds' addresses in the cache, and for how many seconds they stay there."""
        with contextlib.suppress(dns.exception.Timeout):
            question = dns.message.make_query(f"unum-peers.{domain}", "A")
            for records in namespace.as_client(dns.query.udp, question, server, 2).answer:
                return {record.address for record in records}, records.ttl
        return set(), 0

    with ValueClients(namespace) as clients:
        old = set(namespace.pods().values())
        until(lambda: (entry := cached())[0] == old and entry[1] > CACHE_SECONDS - 3, timeout=KUBERNETES_TIMEOUT)
        with clients.outage():
            namespace.follow(DELETE_ALL[:1])
            until(lambda: set(namespace.pods().values()) - old, timeout=KUBERNETES_TIMEOUT)
            assert cached()[0] == old
            namespace.follow(DELETE_ALL[1:])


@nightly
def test_the_judge_finds_that_pods_without_disks_lose_the_value(namespace):
    patch_pods(namespace, containers=[{"name": "unum", "env": [{"name": "DATA_DIR", "value": ""}]}])
    namespace.follow(DEPLOY)
    with pytest.raises(AssertionError, match="violations"), ValueClients(namespace) as clients, clients.outage():
        namespace.follow(DELETE_ALL)
    assert "lost" in clients.report.kinds


@nightly
def test_pods_serve_a_renewed_certificate_without_a_restart(namespace):
    trust = ssl.create_default_context()

    def issue():
        """Each has a subject of its own, by which the client finds it among those that it trusts."""
        name = f"-subj /CN={secrets.token_hex(4)} -addext subjectAltName=DNS:unum,DNS:localhost"
        namespace.run(f"openssl req -x509 -newkey rsa:2048 -nodes {name} -keyout tls.key -out tls.crt")
        trust.load_verify_locations(file := namespace.directory / "tls.crt")
        return ssl.PEM_cert_to_DER_cert(file.read_text())

    def served(address, port):
        """The certificate of a connection that has served a read."""
        with contextlib.closing(Connection((address, port), tls=trust)) as connection:
            assert connection.ask("GET /get", host="unum").status == 200
            return connection.socket.getpeercert(binary_form=True)

    old = issue()
    namespace.follow(DEPLOY_TLS)
    with ValueClients(namespace), replacing(namespace, "pods", 0):
        service, pods = namespace.address("unum"), namespace.pods().values()
        certificates = lambda: {namespace.as_client(served, pod, 8443) for pod in pods}
        assert certificates() == {old}
        new = issue()
        with repeating(lambda: namespace.as_client(served, service, 443), interval=0.2):
            namespace.follow(RENEW)
            until(lambda: certificates() == {new}, timeout=KUBERNETES_TIMEOUT)


def test_one_write_drains_a_fleet_and_another_brings_it_back(namespace):
    namespace.follow(*blocks(ROOT / "deploy/examples/kubernetes-drain/README.md"))


@nightly
def test_the_sidecar_follows_the_value_through_a_restart_of_the_nodes(deployed):
    ((*deploy, write, read),) = blocks(ROOT / "deploy/examples/kubernetes-sidecar/README.md")

    def limits():
        """The last line of each pod of the application."""
        return deployed.run(
            "kubectl logs --selector app.kubernetes.io/name=shop --container shop --tail 1"
        ).splitlines()

    with ValueClients(deployed) as clients:
        deployed.follow(deploy + RESTART)
    value = clients.stamp(clients.service.address).value
    until(lambda: limits() == [f"The limit is {value}"] * 2, timeout=60)
    deployed.follow([write])
    until(lambda: read.matches(deployed.run(read.line)), timeout=60)
    assert deployed.run("kubectl get pods -o jsonpath={..restartCount}").strip("0 ") == ""
