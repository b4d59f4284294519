"""A namespace in a real Kubernetes cluster, where a test runs the documents' commands and sends requests from a pod.

UNUM_TEST_KUBECONFIG names the cluster, and UNUM_TEST_IMAGE (NAME:TAG) an image that both the cluster and Docker have.
The user's own context is never used. Clients enter the network namespace of a pod, so the cluster must run on this
machine, as it does with `.ci/kubernetes` or kind. Rejected: `kubectl port-forward`, which sticks to one pod, and so
bypasses the service, its endpoints and the NetworkPolicy.
"""

import concurrent.futures
import json
import os
import re
import secrets
import shutil
from collections.abc import Callable, Iterable
from pathlib import Path
from typing import Any, Protocol, TypeVar

import yaml

from unum_harness.client import Json
from unum_harness.commands import run
from unum_harness.hosts.namespaces import enter_network_namespace
from unum_harness.processes import Sandbox
from unum_harness.project import ROOT
from unum_harness.waiting import until

T = TypeVar("T")

KUBECONFIG = os.environ.get("UNUM_TEST_KUBECONFIG", "")
IMAGE = os.environ.get("UNUM_TEST_IMAGE", "")
NODE_SELECTOR = "--selector app.kubernetes.io/name=unum"
# In seconds. A rollout of five pods takes one minute on an idle machine, and two on a busy one.
KUBERNETES_TIMEOUT = 480


class DocumentedCommand(Protocol):
    """A `documents.Command`, which belongs to a higher layer of the harness."""

    line: str


class Namespace:
    """Commands run in `directory`, which has a copy of `deploy`, with this namespace as kubectl's default."""

    def __init__(self, directory: Path) -> None:
        self.name = f"unum-test-{secrets.token_hex(4)}"
        self.directory = directory
        self.variables = {
            "PATH": f"{directory}:{os.environ['PATH']}",
            "KUBECONFIG": str(directory / "kubeconfig"),
            "KUBECACHEDIR": str(directory / "cache"),
        }
        self._sandbox = Sandbox(directory)
        self._client_thread = concurrent.futures.ThreadPoolExecutor(max_workers=1)
        self._copy_manifests()
        self._install_program()

    def _copy_manifests(self) -> None:
        """Copies `deploy`, and sets the image where the documents tell the reader to set it."""
        deploy = self.directory / "deploy"
        shutil.copytree(ROOT / "deploy", deploy, ignore=shutil.ignore_patterns("keys", ".build*"))
        name, _, tag = IMAGE.rpartition(":")
        image = {"name": "unum", "newName": name, "newTag": tag}
        self.edit("deploy/kubernetes/base/kustomization.yaml", images=[image])
        for example in deploy.glob("examples/*/deployment.yaml"):
            text = re.sub(r"image: unum:\S+", f"image: {IMAGE}", example.read_text())
            example.write_text(text)

    def _install_program(self) -> None:
        """Provides a `unum` command that runs the image under test."""
        program = self.directory / "unum"
        program.write_text(f'#!/bin/sh\nexec docker run --rm --network none {IMAGE} "$@"\n')
        program.chmod(0o755)

    def create(self) -> None:
        assert KUBECONFIG, "UNUM_TEST_KUBECONFIG is not set"
        (self.directory / "kubeconfig").touch(mode=0o600)
        self.run(f"kubectl --kubeconfig '{Path(KUBECONFIG).absolute()}' config view --flatten --minify > kubeconfig")
        self.run(f"kubectl config set-context --current --namespace {self.name}")
        self.run(f"kubectl create namespace {self.name}")
        # No pod can be created before its namespace has a service account.
        until(lambda: self.run("kubectl get serviceaccount default --ignore-not-found"), KUBERNETES_TIMEOUT)
        self._start_client_pod()

    def _start_client_pod(self) -> None:
        """Starts an idle pod, and moves the client thread into its network namespace."""
        # The pod sleeps for years. The random duration lets pgrep find its process on this machine.
        unique_seconds = 10**8 + secrets.randbelow(10**9)
        command = f"sleep {unique_seconds}"
        self.run(f"kubectl run client --image busybox:1.37 -- {command}")
        self.run("kubectl wait pod/client --for condition=Ready --timeout 5m")
        pid = run(["pgrep", "--full", "--exact", command])
        with open(f"/proc/{pid}/ns/net") as network:
            self.as_client(enter_network_namespace, network)

    def delete(self) -> None:
        """Prints diagnostics, which pytest shows if the test has failed, and deletes the namespace."""
        self._sandbox.close()
        self._client_thread.shutdown()
        print(self.run("kubectl get pods,pvc -o wide"))
        print(self.run("kubectl events --types Warning"))
        print(self.run(f"kubectl logs {NODE_SELECTOR} --prefix --tail 30 || true"))
        self.run(f"kubectl delete namespace {self.name} --wait=false")

    def edit(self, kustomization: str, **fields: Json) -> None:
        """Sets top-level fields in a kustomization file."""
        file = self.directory / kustomization
        content = yaml.safe_load(file.read_text())
        file.write_text(yaml.safe_dump(content | fields))

    def run(self, line: str, **options: Any) -> str:
        __tracebackhide__ = True
        return run(line, KUBERNETES_TIMEOUT, cwd=self.directory, env=os.environ | self.variables, **options)

    def follow(self, commands: Iterable[DocumentedCommand]) -> None:
        """Runs a document's commands, without pauses or retries. All must succeed."""
        __tracebackhide__ = True
        for command in commands:
            print("$", command.line, flush=True)
            print(self.run(command.line), flush=True)

    def start(self, line: str) -> Callable[[], str]:
        """Runs a command until the test ends, and returns a function that gives its output so far."""
        log = self.directory / f"output{len(self._sandbox.processes)}"
        process = self._sandbox.spawn(["bash", "-c", f"exec {line}"], self.variables, log=log)
        return process.output

    def as_client(self, function: Callable[..., T], *arguments: object) -> T:
        """Calls the function in the network namespace of the client pod. Threads that it starts stay there."""
        return self._client_thread.submit(function, *arguments).result()

    def get(self, resource: str) -> Json:
        return json.loads(self.run(f"kubectl get {resource} -o json"))

    def address(self, service: str) -> str:
        return str(self.get(f"service/{service}")["spec"]["clusterIP"])

    def pods(self) -> dict[str, str]:
        """The IP addresses of Unum's pods, by name. Pods without an address are left out."""
        pods = self.get(f"pods {NODE_SELECTOR}")["items"]
        return {pod["metadata"]["name"]: pod["status"]["podIP"] for pod in pods if "podIP" in pod["status"]}

    def uids(self, kind: str) -> set[str]:
        """The UIDs of Unum's pods or volume claims. A replaced object keeps its name, but gets a new UID."""
        items = self.get(f"{kind} {NODE_SELECTOR}")["items"]
        return {item["metadata"]["uid"] for item in items}
