"""The Kubernetes recipes in deploy/examples, without Kubernetes: the sidecar's containers run as plain processes."""

import contextlib
import os
import signal
import subprocess

import pytest
import yaml

from unum_harness.commands import require_tool, run
from unum_harness.documents import blocks
from unum_harness.processes import children_of
from unum_harness.project import PROGRAM, ROOT
from unum_harness.waiting import DEFAULT_TIMEOUT, until

RECIPE = ROOT / "deploy/examples/kubernetes-sidecar"
DEPLOYMENT = yaml.safe_load((RECIPE / "deployment.yaml").read_text())
SERVICE = yaml.safe_load((ROOT / "deploy/kubernetes/base/service.yaml").read_text())
POD = DEPLOYMENT["spec"]["template"]["spec"]
SIDECAR, WAIT_FOR_VALUE = POD["initContainers"]
(APPLICATION,) = POD["containers"]


def install_program(host):
    """Gives a host its own /run, with the program in /run/bin, where any user may run it."""
    host.run(f"""
        mount -t tmpfs -o mode=755 tmpfs /run
        mkdir /run/bin
        touch /run/bin/unum
        mount --bind {PROGRAM} /run/bin/unum
    """)


def shared_mount_path():
    paths = set()
    for container in SIDECAR, WAIT_FOR_VALUE, APPLICATION:
        paths |= {mount["mountPath"] for mount in container["volumeMounts"]}
    assert len(paths) == 1
    return paths.pop()


@pytest.fixture
def service_node(network):
    """A node that listens on the service's port."""
    port = SERVICE["spec"]["ports"][0]["port"]
    host = network.host("10.0.0.1/24")
    install_program(host)
    return host.start("--http", f":{port}", port=port)


@pytest.fixture
def pod(network, service_node):
    """A host that has the pod's volume, and resolves the service's name."""
    host = network.host("10.0.0.2/24")
    host.set_names({SERVICE["metadata"]["name"]: [service_node.address]})
    install_program(host)
    host.run(f"mkdir -m 777 {shared_mount_path()}")
    return host


def start_container(pod, command, **options):
    """Runs a command as a container would: with PID 1, and as the pod's user."""
    user = POD["securityContext"]["runAsUser"]
    as_pid_1 = ["unshare", "--pid", "--kill-child", "--mount-proc"]
    as_user = ["setpriv", f"--reuid={user}", "--pdeathsig", "KILL"]
    return pod.spawn([*as_pid_1, *as_user, *command], **options)


def stop_container(container):
    """Returns the exit status. SIGTERM is repeated, because PID 1 ignores it until it has installed a handler."""

    def try_to_stop():
        with contextlib.suppress(OSError):
            for child in children_of(container.pid):
                os.kill(child, signal.SIGTERM)
        return container.has_exited()

    until(try_to_stop)
    return container.returncode


def emulate_kubectl_exec(node, line):
    """Runs the command of `kubectl exec POD -- COMMAND` on the node's host."""
    _kubectl, _, command = line.partition(" -- ")
    node.host.run(f"PATH=/run/bin:$PATH UNUM_ADDR=127.0.0.1:{node.port} {command}")


@pytest.mark.parametrize("version", ["1.29", "1.32"])
def test_the_recipes_manifests_are_valid(version):
    manifests = ROOT.glob("deploy/examples/*/deployment.yaml")
    run([require_tool("kubernetes-validate"), "--strict", "--kubernetes-version", version, *manifests])


def test_the_sidecar_has_the_current_image_and_keeps_running():
    version = run([PROGRAM, "--version"])
    assert SIDECAR["image"] == f"unum:{version}"
    # This policy is what makes an init container a sidecar.
    assert SIDECAR["restartPolicy"] == "Always"


def test_the_sidecars_pod_waits_for_the_value_follows_it_and_stops(pod, service_node):
    (commands,) = blocks(RECIPE / "README.md")
    *_, write_value, read_log = commands

    # Without the sidecar, the init container waits until it is stopped.
    init_container = start_container(pod, WAIT_FOR_VALUE["command"])
    assert stop_container(init_container) == 1

    # With the sidecar, it succeeds.
    init_container = start_container(pod, WAIT_FOR_VALUE["command"])
    sidecar = start_container(pod, ["/run/bin/unum", *SIDECAR["args"]])
    assert init_container.wait(DEFAULT_TIMEOUT) == 0

    application = start_container(pod, APPLICATION["command"], stdout=subprocess.PIPE, text=True)
    with application.stdout as log:
        assert log.readline() == "The limit is 42\n"
        emulate_kubectl_exec(service_node, write_value.line)
        until(lambda: read_log.matches(log.readline()))
        assert stop_container(application) == 0
    assert stop_container(sidecar) == 0
