"""Starts the program as the StatefulSet would, without Kubernetes: two pods with its variables, each in its own network and
with a directory in place of its disk, and the service's name leads to both. Once with IPv4 addresses, and once with IPv6
and the overlay that seals datagrams.

    .build-tools/bin/python -B Tests/Deploy/pods.py PROGRAM    with kubectl in the PATH

It restarts itself in namespaces of its own. So when it ends, for whatever reason, all that it started ends too.
"""

import base64
import contextlib
import os
import re
import subprocess
import sys
import tempfile
import time
import urllib.error
import urllib.request

import manifests
from waiting import eventually

INSIDE = "UNUM_PODS_INSIDE"
NAMESPACE = "a-namespace"
FAMILIES = {"IPv4": ["10.77.0.1", "10.77.0.2"], "IPv6": ["fd77::1", "fd77::2"]}


def command(*words, **options):
    subprocess.run(words, check=True, **options)


def network():
    """Two hosts joined by a cable: this one, and one whose namespace lasts as long as the process that is returned."""
    other = subprocess.Popen(["unshare", "--net", "cat"], stdin=subprocess.PIPE, stdout=subprocess.DEVNULL)
    eventually("a second network", lambda: os.readlink(f"/proc/{other.pid}/ns/net") != os.readlink("/proc/self/ns/net"))
    command("ip", "link", "add", "pod", "type", "veth", "peer", "name", "pod", "netns", str(other.pid))
    inside = ["nsenter", "--target", str(other.pid), "--net"]
    for host, prefix in enumerate(([], inside)):
        command(*prefix, "ip", "-batch", "-", text=True, input=f"""
            link set lo up
            addr add {FAMILIES["IPv4"][host]}/24 dev pod
            addr add {FAMILIES["IPv6"][host]}/64 dev pod nodad
            link set pod up
        """)
    return inside


def ask(address, path, method="GET"):
    """Status and text; 0 while nobody answers."""
    host = f"[{address}]" if ":" in address else address
    try:
        with urllib.request.urlopen(urllib.request.Request(f"http://{host}:8080{path}", method=method), timeout=5) as answer:
            return answer.status, answer.read().decode()
    except urllib.error.HTTPError as error:
        return error.code, error.read().decode()
    except OSError:
        return 0, ""


def environment(variables, host, address, disk):
    """The variables of a pod, with what Kubernetes fills in, and with the directory that is its disk here."""
    known = {"metadata.name": f"unum-{host}", "metadata.namespace": NAMESPACE, "status.podIP": address,
             variables["DATA_DIR"]: disk}
    own = {name: known.get(value, value) for name, value in variables.items()}
    # A value may name the variables before it.
    return {name: re.sub(r"\$\((\w+)\)", lambda match: own[match[1]], value) for name, value in own.items()}


def mount_secrets(objects, root):
    """Writes the pod's secrets below this directory as the kubelet does: behind links, with the volume's mode."""
    pod = objects["StatefulSet", "unum"]["spec"]["template"]["spec"]
    places = {mount["name"]: root + mount["mountPath"] for mount in pod["containers"][0]["volumeMounts"]}
    for volume in pod["volumes"]:
        place, secret = places[volume["name"]], volume["secret"]
        os.makedirs(f"{place}/..data")
        for name, content in objects["Secret", secret["secretName"]]["data"].items():
            with open(f"{place}/..data/{name}", "wb") as file:
                file.write(base64.b64decode(content))
            os.chmod(file.name, secret.get("defaultMode", 0o644))
            os.symlink(f"..data/{name}", f"{place}/{name}")


def sealed_variables(program, root):
    """The variables of the overlay with a new key, which is below this directory."""
    key = subprocess.check_output([program, "keygen"], text=True)
    objects = manifests.build_overlay(manifests.SEALED.read_text(), keys=key)
    mount_secrets(objects, root)
    variables = manifests.variables(objects)
    return variables | {"KEY_FILE": root + variables["KEY_FILE"]}


def end(pods):
    """Ends all of them at once."""
    for pod in pods:
        pod.kill()
    for pod in pods:
        pod.wait()


def check(family, program, inside, variables, grace):
    addresses = FAMILIES[family]
    # As in an overlay with two replicas: two of five would never be ready.
    variables = variables | {"CLUSTER_SIZE": str(len(addresses))}
    with open("/etc/hosts", "w", encoding="utf-8") as hosts:
        hosts.writelines(f"{address} {variables['CLUSTER_ADDR']}\n" for address in addresses)
    with contextlib.ExitStack() as stack:
        logs = [stack.enter_context(tempfile.NamedTemporaryFile("w+")) for _ in addresses]
        environments = [
            environment(variables, host, address, stack.enter_context(tempfile.TemporaryDirectory()))
            for host, address in enumerate(addresses)]
        start = lambda: [subprocess.Popen([*prefix, program], env=own, stderr=log)
                         for prefix, own, log in zip(([], inside), environments, logs)]
        pods = start()
        stack.callback(lambda: end(pods))
        try:
            meet(addresses)
            share(addresses)
            if ask(addresses[0], "/members?format=json")[1].count('"key":') != (2 if "KEY_FILE" in variables else 0):
                sys.exit(f"{family}: the pods do not seal as their manifests say")
            for prefix, own in zip(([], inside), environments):
                command(*prefix, program, "health", env=own, stdout=subprocess.DEVNULL)
            end(pods)
            pods = start()
            meet(addresses)
            if (values := [ask(address, "/get")[1].strip() for address in addresses]) != ["5", "5"]:
                sys.exit(f"{family}: after the end of all pods at once, their disks have {values}")
            stop(pods[1], addresses[1], int(variables["DRAIN_SECONDS"]), grace)
            for log in logs:
                if f"cluster {NAMESPACE}," not in open(log.name, encoding="utf-8").read():
                    sys.exit(f"{family}: the cluster's name is not the namespace's")
        except SystemExit:
            for log in logs:
                print(open(log.name, encoding="utf-8").read(), file=sys.stderr)
            raise


def meet(addresses):
    for address in addresses:
        eventually(f"{address} lists two", lambda: len(re.findall(r"\balive\b", ask(address, "/members")[1])) == 2)
        eventually(f"{address} is ready", lambda: ask(address, "/readyz")[0] == 200)


def share(addresses):
    if ask(addresses[0], "/set/5", "POST")[0] != 200:
        sys.exit(f"{addresses[0]} does not take a write")
    eventually("the other pod has the value", lambda: ask(addresses[1], "/get")[1].strip() == "5")


def stop(pod, address, draining, grace):
    """While the services forget a pod, it says that it is not ready, and still answers."""
    begun = time.monotonic()
    pod.terminate()
    eventually(f"{address} says that it stops", lambda: ask(address, "/readyz")[0] != 200)
    while time.monotonic() < begun + draining - 0.5:
        if (ask(address, "/readyz")[0], ask(address, "/get")[0]) != (503, 200):
            sys.exit(f"{address} does not drain for {draining} s")
        time.sleep(0.1)
    try:
        status = pod.wait(grace)
    except subprocess.TimeoutExpired:
        sys.exit(f"{address} runs {grace} s after SIGTERM: Kubernetes would kill it")
    if status != 0:
        sys.exit(f"{address} ended with status {status}")
    print(f"{address}: stopped {time.monotonic() - begun:.1f} of {grace} s after SIGTERM")


def main():
    program = os.path.abspath(sys.argv[1])
    if not os.environ.get(INSIDE):
        os.environ[INSIDE] = "1"
        user = [] if os.geteuid() == 0 else ["--user", "--map-root-user"]
        os.execvp("unshare", ["unshare", *user, "--net", "--pid", "--mount", "--fork", "--kill-child", "--mount-proc",
                              sys.executable, "-B", __file__, program])
    objects = manifests.build(manifests.BASE)
    grace = objects["StatefulSet", "unum"]["spec"]["template"]["spec"]["terminationGracePeriodSeconds"]
    with tempfile.NamedTemporaryFile() as hosts, tempfile.TemporaryDirectory() as root:
        command("mount", "--bind", hosts.name, "/etc/hosts")
        inside = network()
        for family, variables in zip(FAMILIES, (manifests.variables(objects), sealed_variables(program, root))):
            check(family, program, inside, variables, grace)
            print(f"{family}: two pods found each other and shared a value")


if __name__ == "__main__":
    main()
