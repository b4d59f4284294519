"""A namespace of a real Kubernetes, in which a test types the documents' commands, and has a pod's view of the network.

UNUM_TEST_KUBECONFIG names the cluster, and UNUM_TEST_IMAGE (NAME:TAG) an image that both the cluster and Docker have. The
user's own context is never used. The cluster's nodes must run on this machine, as those of `.ci/kubernetes` and of kind do,
because clients enter the network namespace of a pod. Rejected: `kubectl port-forward`, which stays with one pod, and so goes
around the service, its endpoints and the NetworkPolicy.
"""

import concurrent.futures
import json
import os
import pathlib
import re
import secrets
import shutil

import yaml

from unum_harness.commands import run
from unum_harness.hosts.namespaces import enter
from unum_harness.processes import Sandbox
from unum_harness.project import ROOT
from unum_harness.waiting import until

KUBECONFIG, IMAGE = os.environ.get("UNUM_TEST_KUBECONFIG"), os.environ.get("UNUM_TEST_IMAGE")
NODES = "--selector app.kubernetes.io/name=unum"
# Seconds to wait for Kubernetes. A rollout of five pods takes one minute on an idle machine, and two on a busy one.
PATIENCE = 480


class Namespace:
    """Commands run in `directory`, which has a copy of `deploy`, with this namespace as kubectl's default."""

    def __init__(self, directory):
        self.name, self.directory = f"unum-test-{secrets.token_hex(4)}", directory
        self.background, self.client = Sandbox(directory), None
        self.variables = {
            "PATH": f"{directory}:{os.environ['PATH']}",
            "KUBECONFIG": str(directory / "kubeconfig"),
            "KUBECACHEDIR": str(directory / "cache"),
        }
        self._copy_files()

    def _copy_files(self):
        """Puts the image's name where the documents say, and gives the reader a `unum` that comes from the same image."""
        shutil.copytree(
            ROOT / "deploy", deploy := self.directory / "deploy", ignore=shutil.ignore_patterns("keys", ".build*")
        )
        name, _, tag = IMAGE.rpartition(":")
        self.edit(
            "deploy/kubernetes/base/kustomization.yaml", images=[{"name": "unum", "newName": name, "newTag": tag}]
        )
        for recipe in deploy.glob("examples/*/deployment.yaml"):
            recipe.write_text(re.sub(r"image: unum:\S+", f"image: {IMAGE}", recipe.read_text()))
        (program := self.directory / "unum").write_text(
            f'#!/bin/sh\nexec docker run --rm --network none {IMAGE} "$@"\n'
        )
        program.chmod(0o755)

    def create(self):
        (self.directory / "kubeconfig").touch(0o600)
        self.run(
            f"kubectl --kubeconfig '{pathlib.Path(KUBECONFIG).absolute()}' config view --flatten --minify > kubeconfig"
        )
        self.run(f"kubectl config set-context --current --namespace {self.name}; kubectl create namespace {self.name}")
        until(lambda: self.run("kubectl get serviceaccount default --ignore-not-found"), PATIENCE)
        # The number finds the pod's process among those of this machine.
        command = f"sleep {10**8 + secrets.randbelow(10**9)}"
        self.run(
            f"kubectl run client --image busybox:1.37 -- {command}; kubectl wait pod/client --for condition=Ready --timeout 5m"
        )
        network = open(f"/proc/{run(['pgrep', '--full', '--exact', command])}/ns/net")
        with network:
            self.client = concurrent.futures.ThreadPoolExecutor(1)
            self.as_client(enter, network)

    def delete(self):
        """Prints what explains a failure first."""
        self.background.__exit__()
        if self.client:
            self.client.shutdown()
        print(
            self.run(
                f"kubectl get pods,pvc -o wide; kubectl events --types Warning; kubectl logs {NODES} --prefix --tail 30 || true"
            )
        )
        self.run(f"kubectl delete namespace {self.name} --wait=false")

    def edit(self, kustomization, **fields):
        file = self.directory / kustomization
        file.write_text(yaml.safe_dump(yaml.safe_load(file.read_text()) | fields))

    def run(self, line, **options):
        __tracebackhide__ = True
        return run(line, PATIENCE, cwd=self.directory, env=os.environ | self.variables, **options)

    def follow(self, commands):
        """Types each command once, without a pause between them. All must succeed."""
        __tracebackhide__ = True
        for command in commands:
            print("$", command.line, flush=True)
            print(self.run(command.line), flush=True)

    def start(self, line):
        """Runs a command until the test ends, and returns a function that gives its output so far."""
        file = self.directory / f"output{len(self.background.processes)}"
        return self.background.spawn(["bash", "-c", f"exec {line}"], self.variables, log=file).output

    def as_client(self, function, *arguments):
        """Calls the function in the network of the pod `client`. Threads that it starts stay there."""
        return self.client.submit(function, *arguments).result()

    def get(self, what):
        return json.loads(self.run(f"kubectl get {what} -o json"))

    def address(self, service):
        return self.get(f"service/{service}")["spec"]["clusterIP"]

    def pods(self):
        """The address of each node's pod that has one, by name."""
        pods = self.get(f"pods {NODES}")["items"]
        return {pod["metadata"]["name"]: pod["status"]["podIP"] for pod in pods if "podIP" in pod["status"]}

    def identities(self, kind):
        """Of the nodes' pods or claims. One that is replaced keeps its name, but gets another identity."""
        return {one["metadata"]["uid"] for one in self.get(f"{kind} {NODES}")["items"]}
