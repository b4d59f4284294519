"""Runs the procedures of Kubernetes.md on a real Kubernetes, while clients check the service's responses.

    .ci/kubernetes up unum:test
    .ci/kubernetes run .build-system/bin/pytest Tests/System/deployment/test_kubernetes.py -k restart
    .ci/kubernetes down

Pytest collects this file only if it is named. Each test has a namespace of its own.

`ValueClients` and `CounterClients` read and write through the service for as long as their context lasts. At its end
they fail the test if a guarantee was broken, so some tests need no assertion of their own.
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
from unum_harness.chaos.report import Kind
from unum_harness.chaos.service_clients import CounterClients, ValueClients
from unum_harness.client import Client, Connection
from unum_harness.documents import GUIDE, Command, blocks
from unum_harness.hosts.kubernetes import IMAGE, KUBECONFIG, KUBERNETES_TIMEOUT, NODE_SELECTOR, Namespace
from unum_harness.project import ROOT
from unum_harness.waiting import repeating, until

# Every block of the document, in order. A new block needs a name here, and a test.
(
    QUICK_START,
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
    (DEPLOY_VOTERS,),
    CHECK_VOTER,
) = blocks(GUIDE / "Kubernetes.md")
*DEPLOY, PORT_FORWARD = QUICK_START
AWAIT_ROLLOUT = DEPLOY[-1]

# How long the name server caches a response. It is more than the usual 30 s, so that even on a busy machine the new
# pods start while the cache still has the old addresses.
CACHE_SECONDS = 45
# The three numbers are the cache's capacity, its maximum TTL and its minimum TTL.
COREFILE = f"""
. {{
  forward . /etc/resolv.conf
  cache {{
    success 1000 {CACHE_SECONDS} {CACHE_SECONDS}
    denial 1000 {CACHE_SECONDS} {CACHE_SECONDS}
  }}
}}
"""
NAME_SERVER_POD = """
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
"""

# The longest procedures have four rollouts.
pytestmark = pytest.mark.timeout(4 * KUBERNETES_TIMEOUT)
nightly = pytest.mark.nightly


@pytest.fixture
def namespace(tmp_path):
    if not KUBECONFIG:
        pytest.skip("UNUM_TEST_KUBECONFIG names no cluster; .ci/kubernetes brings one")
    assert ":" in IMAGE, f"UNUM_TEST_IMAGE must name an image that the cluster has, as NAME:TAG, but it is {IMAGE}"
    assert os.geteuid() == 0, "only root can enter the network of a pod"
    namespace = Namespace(tmp_path)
    try:
        namespace.create()
        yield namespace
    finally:
        namespace.delete()


@pytest.fixture
def deployed(namespace):
    namespace.follow(DEPLOY)
    return namespace


@contextlib.contextmanager
def assert_replaces(namespace, kind, count):
    """Asserts that exactly `count` of Unum's pods or volume claims are replaced within the context."""
    before = namespace.uids(kind)
    yield
    after = namespace.uids(kind)
    assert len(before - after) == count
    assert len(after - before) == count


def patch_pods(namespace, **fields):
    patch = {
        "apiVersion": "apps/v1",
        "kind": "StatefulSet",
        "metadata": {"name": "unum"},
        "spec": {"template": {"spec": fields}},
    }
    namespace.edit("deploy/kubernetes/base/kustomization.yaml", patches=[{"patch": yaml.safe_dump(patch)}])


def assert_cluster_size(namespace, size):
    """Asserts that there are this many pods, and that each is configured with that size."""
    pods = namespace.get(f"pods {NODE_SELECTOR}")["items"]
    assert len(pods) == size
    for pod in pods:
        container = pod["spec"]["containers"][0]
        variables = {variable["name"]: variable.get("value") for variable in container["env"]}
        assert variables["CLUSTER_SIZE"] == str(size)


def forward_port(namespace):
    """Starts the document's port forwarding, and returns a client of the local port."""
    read_output = namespace.start(PORT_FORWARD.line)
    pattern = r"Forwarding from 127.0.0.1:(?P<port>\d+)"
    match = until(lambda: re.search(pattern, read_output()), timeout=KUBERNETES_TIMEOUT)
    return Client(("127.0.0.1", int(match["port"])))


def for_pod(pod, commands):
    """Adapts commands in which the document uses unum-2 as its example."""
    return [Command(command.line.replace("unum-2", pod)) for command in commands]


def test_five_pods_are_deployed_and_a_forwarded_port_reaches_them(deployed):
    with ValueClients(deployed) as clients:
        assert_cluster_size(deployed, 5)
        local_client = forward_port(deployed)
        # The value keeps changing, so accept any stamp that the clients may have written.
        assert clients.judge.written.is_possible(local_client.stamp())


def test_the_service_takes_every_write_during_a_restart(deployed):
    with ValueClients(deployed), assert_replaces(deployed, "pods", count=5), assert_replaces(deployed, "pvc", count=0):
        deployed.follow(RESTART)


def test_voters_keep_their_counter_while_each_volume_is_replaced(namespace):
    namespace.follow([DEPLOY_VOTERS, AWAIT_ROLLOUT])
    with CounterClients(namespace) as clients, assert_replaces(namespace, "pvc", count=3):
        for pod in namespace.pods():
            namespace.follow(for_pod(pod, REPLACE_DISK))
            (status,) = for_pod(pod, CHECK_VOTER)
            until(lambda: "is healthy" in namespace.run(f"{status.line} || true"), timeout=KUBERNETES_TIMEOUT)
            clients.await_writes()


def await_common_key(namespace):
    """Waits until all members use the only key in the key file, and returns that key."""
    (key,) = (namespace.directory / "deploy/kubernetes/encrypted/keys").read_text().split()
    expected = f"5 active members use {keys.key_id(key)}"
    until(lambda: expected in namespace.run("kubectl exec unum-0 -- unum members || true"))
    return key


@nightly
def test_a_running_cluster_gets_its_first_key(deployed):
    with ValueClients(deployed):
        deployed.follow(ADD_KEY)
    await_common_key(deployed)


@nightly
def test_a_cluster_changes_its_key(namespace):
    namespace.follow([*DEPLOY_ENCRYPTED, AWAIT_ROLLOUT])
    with ValueClients(namespace):
        old_key = await_common_key(namespace)
        namespace.follow(CHANGE_KEY)
    assert await_common_key(namespace) != old_key


@nightly
def test_adding_a_key_in_one_step_stalls_the_rollout_until_it_is_repaired(deployed):
    with ValueClients(deployed):
        with assert_replaces(deployed, "pods", count=1):
            deployed.follow(DEPLOY_ENCRYPTED)
            # The one pod with the key must stay unready. Wait 100 s, because a node that is merely cut off would
            # become ready after a minute.
            assert "timed out" in deployed.run(f"! {AWAIT_ROLLOUT.line} --timeout 100s 2>&1")
        with assert_replaces(deployed, "pods", count=5):
            deployed.follow(REPAIR_KEY)


@nightly
def test_a_cluster_scales_up_and_down(deployed):
    with ValueClients(deployed) as clients:
        deployed.follow(SCALE_UP)
        assert_cluster_size(deployed, 7)
        clients.await_members()
        deployed.follow(SCALE_DOWN)
        assert_cluster_size(deployed, 5)


@nightly
def test_a_pod_gets_the_value_onto_a_new_disk(deployed):
    with ValueClients(deployed), assert_replaces(deployed, "pvc", count=1):
        deployed.follow(REPLACE_DISK)


@nightly
def test_a_cluster_that_starts_over_has_forgotten_its_value(deployed):
    with ValueClients(deployed) as clients:
        pass  # Entering the context is enough to write some values.

    deployed.follow(START_OVER + DEPLOY)

    stamp = until(lambda: clients.stamp(clients.service.address))
    assert stamp == INITIAL_STAMP


@dataclasses.dataclass
class CacheEntry:
    addresses: set[str]
    seconds_left: int


class CachingNameServer:
    """A pod that forwards queries to the cluster's name server, and caches all responses, also negative ones."""

    def __init__(self, namespace):
        namespace.run("kubectl create configmap cache --from-file Corefile=/dev/stdin", input=COREFILE)
        namespace.run("kubectl create -f -", input=NAME_SERVER_POD)
        namespace.run("kubectl wait pod/cache --for condition=Ready --timeout 5m")
        self.namespace = namespace
        self.address = namespace.get("pod/cache")["status"]["podIP"]
        self.domain = f"{namespace.name}.svc.cluster.local"

    def cached_seeds(self):
        query = dns.message.make_query(f"unum-peers.{self.domain}", "A")
        with contextlib.suppress(dns.exception.Timeout):
            response = self.namespace.as_client(lambda: dns.query.udp(query, self.address, timeout=2))
            if response.answer:
                records = response.answer[0]
                return CacheEntry({record.address for record in records}, records.ttl)
        return CacheEntry(addresses=set(), seconds_left=0)

    def has_just_cached(self, addresses):
        entry = self.cached_seeds()
        age_seconds = CACHE_SECONDS - entry.seconds_left
        return entry.addresses == addresses and age_seconds < 3


def pod_addresses(namespace):
    return set(namespace.pods().values())


@nightly
def test_no_write_is_lost_when_all_pods_are_deleted_behind_a_name_server_that_caches(namespace):
    delete_pods, await_rollout = DELETE_ALL
    server = CachingNameServer(namespace)
    patch_pods(namespace, dnsPolicy="None", dnsConfig={"nameservers": [server.address], "searches": [server.domain]})
    namespace.follow(DEPLOY)

    with ValueClients(namespace) as clients:
        old_addresses = pod_addresses(namespace)
        until(lambda: server.has_just_cached(old_addresses), timeout=KUBERNETES_TIMEOUT)

        with clients.outage():
            namespace.follow([delete_pods])
            # Wait until some pod has a new address. The cache must then still have the old ones.
            until(lambda: pod_addresses(namespace) - old_addresses, timeout=KUBERNETES_TIMEOUT)
            assert server.cached_seeds().addresses == old_addresses
            namespace.follow([await_rollout])


@nightly
def test_the_clients_notice_that_pods_without_disks_lose_the_value(namespace):
    patch_pods(namespace, containers=[{"name": "unum", "env": [{"name": "DATA_DIR", "value": "none"}]}])
    namespace.follow(DEPLOY)

    # This shows that the clients of the other tests would notice a lost value.
    with pytest.raises(AssertionError, match="violations"):
        with ValueClients(namespace) as clients, clients.outage():
            namespace.follow(DELETE_ALL)

    assert Kind.LOST in clients.report.kinds


def issue_certificate(namespace, tls):
    """Writes a self-signed tls.crt and its tls.key, makes `tls` trust the certificate, and returns it as DER."""
    # The subject is unique, because a client looks up trusted certificates by their subject.
    names = f"-subj /CN={secrets.token_hex(4)} -addext subjectAltName=DNS:unum,DNS:localhost"
    namespace.run(f"openssl req -x509 -newkey rsa:2048 -nodes {names} -keyout tls.key -out tls.crt")
    file = namespace.directory / "tls.crt"
    tls.load_verify_locations(file)
    return ssl.PEM_cert_to_DER_cert(file.read_text())


def read_over_tls(endpoint, tls):
    """Asserts that a read succeeds, and returns the server's certificate as DER."""
    with contextlib.closing(Connection(endpoint, tls=tls)) as connection:
        assert connection.ask("GET /get", host="unum").status == 200
        return connection.socket.getpeercert(binary_form=True)


def served_certificates(namespace, addresses, tls):
    return {namespace.as_client(read_over_tls, (address, 8443), tls) for address in addresses}


@nightly
def test_pods_serve_a_renewed_certificate_without_a_restart(namespace):
    tls = ssl.create_default_context()
    old_certificate = issue_certificate(namespace, tls)
    namespace.follow(DEPLOY_TLS)

    with ValueClients(namespace), assert_replaces(namespace, "pods", count=0):
        service = (namespace.address("unum"), 443)
        pods = pod_addresses(namespace)
        assert served_certificates(namespace, pods, tls) == {old_certificate}

        new_certificate = issue_certificate(namespace, tls)
        with repeating(lambda: namespace.as_client(read_over_tls, service, tls), interval=0.2):
            namespace.follow(RENEW)
            until(lambda: served_certificates(namespace, pods, tls) == {new_certificate}, timeout=KUBERNETES_TIMEOUT)


def test_one_write_drains_a_fleet_and_another_brings_it_back(namespace):
    (commands,) = blocks(ROOT / "deploy/examples/kubernetes-drain/README.md")
    # The example's own commands fail if the fleet does not follow.
    namespace.follow(commands)


def last_line_of_each_application_pod(namespace):
    return namespace.run("kubectl logs --selector app.kubernetes.io/name=shop --container shop --tail 1").splitlines()


@nightly
def test_the_sidecar_follows_the_value_through_a_restart_of_the_nodes(deployed):
    (commands,) = blocks(ROOT / "deploy/examples/kubernetes-sidecar/README.md")
    *deploy_application, write_value, read_log = commands

    with ValueClients(deployed) as clients:
        deployed.follow(deploy_application + RESTART)
    final_stamp = clients.stamp(clients.service.address)
    assert final_stamp
    expected_line = f"The limit is {final_stamp.value}"
    # The application has two pods.
    until(lambda: last_line_of_each_application_pod(deployed) == [expected_line, expected_line], timeout=60)

    deployed.follow([write_value])
    until(lambda: read_log.matches(deployed.run(read_log.line)), timeout=60)

    restart_counts = deployed.run("kubectl get pods -o jsonpath={..restartCount}").split()
    assert set(restart_counts) == {"0"}
