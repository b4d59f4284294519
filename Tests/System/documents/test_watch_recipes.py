"""A recipe that acts on a change: the sidecar's pod as processes. The maintenance switch is in test_package.py."""

import contextlib
import os
import pathlib
import signal
import subprocess

import pytest
import yaml

from unum_harness.commands import require_tool, run
from unum_harness.documents import blocks
from unum_harness.project import PROGRAM, ROOT
from unum_harness.waiting import DEFAULT_TIMEOUT, until

SIDECAR = ROOT / "deploy/examples/kubernetes-sidecar"
MANIFEST = SIDECAR / "deployment.yaml"


def install(host):
    """Gives a host a /run of its own, with the program in /run/bin, where any user may run it."""
    host.run(
        f"mount -t tmpfs -o mode=755 tmpfs /run; mkdir /run/bin; touch /run/bin/unum; mount --bind {PROGRAM} /run/bin/unum"
    )


def typed(line):
    return f"cd {ROOT}; PATH=/run/bin:$PATH; exec {line}"


@pytest.mark.parametrize("version", ["1.29", "1.32"])
def test_the_recipes_manifests_are_valid(version):
    run(
        [
            require_tool("kubernetes-validate"),
            "--strict",
            "--kubernetes-version",
            version,
            *SIDECAR.parent.glob("*/deployment.yaml"),
        ]
    )


def test_the_sidecars_pod_waits_for_the_value_follows_it_and_stops(network, tmp_path):
    pod = yaml.safe_load(MANIFEST.read_text())["spec"]["template"]["spec"]
    (sidecar, waiter), (application,) = pod["initContainers"], pod["containers"]
    service = yaml.safe_load((ROOT / "deploy/kubernetes/base/service.yaml").read_text())
    port = service["spec"]["ports"][0]["port"]
    assert sidecar["image"] == f"unum:{run([PROGRAM, '--version'])}" and sidecar["restartPolicy"] == "Always"
    (directory,) = {mount["mountPath"] for one in (sidecar, waiter, application) for mount in one["volumeMounts"]}
    node, host = network.host("10.0.0.1/24").start("--http", f":{port}", port=port), network.host("10.0.0.2/24")
    host.set_names({service["metadata"]["name"]: ["10.0.0.1"]})
    install(host)
    host.run(f"mkdir -m 777 {directory}")

    def contain(command, **streams):
        """As in a container, it is process 1, and not root."""
        user = ["setpriv", f"--reuid={pod['securityContext']['runAsUser']}", "--pdeathsig", "KILL"]
        return host.spawn(["unshare", "--pid", "--kill-child", "--mount-proc", *user, *command], **streams)

    def stop(container):
        """Sends SIGTERM until it ends, because process 1 ignores a signal that comes before its handler."""
        children = pathlib.Path(f"/proc/{container.pid}/task/{container.pid}/children")

        def has_ended():
            with contextlib.suppress(ValueError, OSError):
                os.kill(int(children.read_text()), signal.SIGTERM)
            return container.poll() is not None

        until(has_ended)
        return container.returncode

    assert stop(contain(waiter["command"])) == 1
    waiting = contain(waiter["command"])
    keeping = contain(["/run/bin/unum", *sidecar["args"]])
    assert waiting.wait(DEFAULT_TIMEOUT) == 0
    shop = contain(application["command"], stdout=subprocess.PIPE, text=True)
    with shop.stdout as log:
        assert log.readline() == "The limit is 42\n"
        ((*_, write, read),) = blocks(SIDECAR / "README.md")
        install(node.host)
        node.host.run(typed(f"env UNUM_ADDR=127.0.0.1:{port} {write.line.partition(' -- ')[2]}"))
        until(lambda: read.matches(log.readline()))
        assert stop(shop) == 0
    assert stop(keeping) == 0
