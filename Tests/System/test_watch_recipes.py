"""The recipes of deploy/examples that act on a change: the maintenance switch with real nginx, and the sidecar's pod as processes."""

import contextlib
import os
import pathlib
import signal
import subprocess

import pytest
import yaml

from conftest import is_whole
from loopback import PATIENCE, PROGRAM, ROOT, run, tool, until
from test_documents import blocks
from test_proxy import MAIN

MAINTENANCE, SIDECAR = ROOT / "deploy/examples/nginx-maintenance", ROOT / "deploy/examples/kubernetes-sidecar"
MANIFEST = SIDECAR / "deployment.yaml"


def install(host):
    """Gives a host a /run of its own, with the program in /run/bin, where any user may run it."""
    host.run(f"mount -t tmpfs -o mode=755 tmpfs /run; mkdir /run/bin; touch /run/bin/unum; mount --bind {PROGRAM} /run/bin/unum")


def typed(line):
    return f"cd {ROOT}; PATH=/run/bin:$PATH; exec {line}"


def test_the_maintenance_switch_turns_two_servers_off_and_on(network, tmp_path):
    (copy, _, watch), session = blocks(MAINTENANCE / "README.md")
    hosts = [network.host(f"10.0.0.{number}/24") for number in (1, 2)]
    nodes = [host.start("--size", "2", "--join", "10.0.0.1,10.0.0.2") for host in hosts]
    until(lambda: is_whole(nodes))
    for host in hosts:
        install(host)
        host.names({"web1": ["10.0.0.1"], "web2": ["10.0.0.2"]})
        (prefix := tmp_path / host.name).mkdir()
        (prefix / "nginx.conf").write_text(MAIN.replace("unum.conf", "site.conf"))
        host.run(typed(copy.line.replace("/etc/nginx/conf.d", str(prefix))))
        # In a namespace for processes, so that its workers end with it.
        network.spawn([*host.enter, "unshare", "--pid", "--kill-child", tool("nginx"), "-e", "stderr", "-p", prefix, "-c", "nginx.conf"])
        until((prefix / "nginx.pid").exists)
        # As an earlier cluster may have left it.
        host.run("touch /run/maintenance")
        network.spawn([*host.enter, "sh", "-c", typed(watch.line)])

    def statuses():
        return [host.run(f"curl -s -o /dev/null -w '%{{http_code}} %header{{retry-after}}' http://web{number}/a").strip()
                for number, host in enumerate(hosts, 1)]

    until(lambda: statuses() == ["200"] * 2)
    for command in session:
        until(lambda: command.fits(hosts[0].run(typed(command.line))))

    # A server whose node is gone stays as it is, and catches up later.
    nodes[1].kill()
    nodes[0].write(1)
    until(lambda: statuses() == ["503 120", "200"])
    nodes[1].start()
    until(lambda: statuses() == ["503 120"] * 2)

    # Nobody has to open the site again.
    hosts[0].run(typed(session[0].line.replace("30m", "1s")))
    until(lambda: statuses() == ["200"] * 2)


@pytest.mark.parametrize("version", ["1.29", "1.32"])
def test_the_sidecars_manifest_is_valid(version):
    run([tool("kubernetes-validate"), "--strict", "--kubernetes-version", version, MANIFEST])


def test_the_sidecars_pod_waits_for_the_value_follows_it_and_stops(network, tmp_path):
    pod = yaml.safe_load(MANIFEST.read_text())["spec"]["template"]["spec"]
    (sidecar, waiter), (application,) = pod["initContainers"], pod["containers"]
    service = yaml.safe_load((ROOT / "deploy/kubernetes/service.yaml").read_text())
    port = service["spec"]["ports"][0]["port"]
    assert sidecar["image"] == f"unum:{run([PROGRAM, '--version'])}" and sidecar["restartPolicy"] == "Always"
    (directory,) = {mount["mountPath"] for one in (sidecar, waiter, application) for mount in one["volumeMounts"]}
    node, host = network.host("10.0.0.1/24").start("--http", f":{port}", port=port), network.host("10.0.0.2/24")
    host.names({service["metadata"]["name"]: ["10.0.0.1"]})
    install(host)
    host.run(f"mkdir -m 777 {directory}")

    def contain(command, **streams):
        """As in a container, it is process 1, and not root."""
        user = ["setpriv", f"--reuid={pod['securityContext']['runAsUser']}", "--pdeathsig", "KILL"]
        return network.spawn([*host.enter, "unshare", "--pid", "--kill-child", "--mount-proc", *user, *command], **streams)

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
    assert waiting.wait(PATIENCE) == 0
    shop = contain(application["command"], stdout=subprocess.PIPE, text=True)
    with shop.stdout as log:
        assert log.readline() == "The limit is 42\n"
        ((*_, write, read),) = blocks(SIDECAR / "README.md")
        install(node.host)
        node.host.run(typed(f"env UNUM_ADDR=127.0.0.1:{port} {write.line.partition(' -- ')[2]}"))
        until(lambda: read.fits(log.readline()))
        assert stop(shop) == 0
    assert stop(keeping) == 0
