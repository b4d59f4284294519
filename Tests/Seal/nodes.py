"""Three real nodes with keys, and what they say about themselves."""

import base64
import http.client
import json
import pathlib
import re
import signal
import sys

# Modules that import this one may import the scripts there, too.
sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1] / "Deploy"))

import proxy  # noqa: E402
from proxy import NODES  # noqa: E402
from waiting import eventually  # noqa: E402


class Nodes(proxy.Cluster):
    """The nodes share one file of keys."""

    def __init__(self, program, directory, key):
        super().__init__(program, directory)
        self.keys = directory / "keys"
        self.keys.touch(mode=0o600)
        self.write_keys([key])
        for address in NODES:
            self.start(address, "--key-file", self.keys)
        self.await_ready()

    def write_keys(self, keys):
        self.keys.write_text("".join(f"{base64.b64encode(key.secret).decode()}\n" for key in keys), encoding="utf-8")

    def await_ready(self):
        """Waits until each node is ready and lists all others as alive."""
        for address in NODES:
            eventually(f"{address} is ready among all", lambda: proxy.plainly(address, "/readyz") == 200 and
                       statuses(address) == ["alive"] * len(NODES))

    def runs(self, address):
        return self.processes[address].poll() is None

    def restart(self, address):
        self.kill(address)
        self.start(address, "--key-file", self.keys)
        eventually(f"{address} is ready again", lambda: proxy.plainly(address, "/readyz") == 200)

    def use(self, *keys):
        """Gives all nodes these keys, and waits until each seals with the first one."""
        self.write_keys(keys)
        for address in NODES:
            self.processes[address].send_signal(signal.SIGHUP)
        for address in NODES:
            eventually(f"{address} hears the key {keys[0].name.hex()} from all", lambda: {
                member["key"] for member in members(address)} == {keys[0].name.hex()})

    def write(self, value):
        """Writes to the first node, and returns the stamp once all have it."""
        stamp = json.loads(ask(NODES[0], f"/set/{value}?format=json", "POST"))["generation"], value
        for address in NODES:
            eventually(f"{address} has {value}", lambda: state(address)["stamp"] == stamp)
        return stamp


def ask(address, path, method="GET"):
    connection = http.client.HTTPConnection(address, 8080, timeout=proxy.TIMEOUT)
    try:
        connection.request(method, path, headers={"Authorization": f"Bearer {proxy.TOKENS['write']}"})
        return connection.getresponse().read().decode()
    finally:
        connection.close()


def members(address):
    return json.loads(ask(address, "/members?format=json"))["members"]


def statuses(address):
    return [member["status"] for member in members(address)]


def state(address):
    """What no attacker may change."""
    stamp = json.loads(ask(address, "/get?format=json"))
    return {"stamp": (stamp["generation"], stamp["value"]), "ready": proxy.plainly(address, "/readyz"), "members": [
        tuple(member[field] for field in ("name", "address", "status", "incarnation"))
        for member in members(address)]}


def refused(address):
    """How much input the node has dropped, by reason."""
    found = re.findall(r'^unum_refused_total\{reason="(\w+)"\} (\d+)$', ask(address, "/metrics"), re.MULTILINE)
    return {reason: int(count) for reason, count in found}
