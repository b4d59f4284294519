"""Changes the cluster's key while faults go on, as an operator does.

First every node gets the new key beside the old one, then it encrypts with the new one, and then the old one is removed. Each
step waits until all running nodes have applied the previous one. So the others can decrypt whatever one of them encrypts.
"""

import base64
import hmac
import os
import re
import threading
import time

from unum_harness.chaos import queries
from unum_harness.chaos.truth import DOWN, PAUSED, UP

# How often we check whether the nodes have loaded their keys.
POLL_INTERVAL = 0.1
# What a node logs at its start and after each change: the ID of the key that it encrypts with, and how many others it accepts.
KEYS_LOADED = re.compile(r"Keys: ([0-9a-f]{16}) encrypts all datagrams[^;\n]*(?:; (\d+) more)?")


def new():
    """A key as `unum keygen` prints it."""
    return base64.b64encode(os.urandom(32)).decode()


def name(key):
    """The public name of a key: HKDF with SHA-256 (RFC 5869), cut to 8 bytes."""
    return hmac.digest(hmac.digest(bytes(32), base64.b64decode(key), "sha256"), b"unum key id\x01", "sha256")[:8].hex()


class Keys:
    def __init__(self, engine, truth, report, bound, pace=1.0):
        """`bound` is how long a running node may take to start using new keys."""
        self.engine, self.truth, self.report, self.bound, self.pace = engine, truth, report, bound, pace
        self.key, self.turn = new(), threading.Lock()

    def hand_out(self):
        """Gives all nodes the first key, before they start."""
        for node in range(self.engine.count):
            self.engine.give_keys(node, [self.key])

    def rotate(self):
        """Gives the cluster a new key. A change that comes during another one waits."""
        with self.turn:
            old, self.key = self.key, new()
            self._step(f"{name(self.key)} is added", [old, self.key])
            self._step(f"{name(self.key)} encrypts", [self.key, old])
            self._step(f"{name(old)} is removed", [self.key], is_last=True)

    def _step(self, what, keys, is_last=False):
        """Returns when all running nodes use these keys.

        A node that is down reads the file when it starts. A paused node gets the signal once it resumes, in this step or in
        the next one, so the last step waits for it.
        """
        begun, asked = time.monotonic(), {}
        behind = set(range(self.engine.count))
        for node in behind:
            self.engine.give_keys(node, keys)
        while True:
            states = self.truth.view()
            behind = {node for node in behind if states[node].name != DOWN and not self._uses(node, keys)}
            self.truth.set_old_keys(self.truth.with_old_keys & behind, time.monotonic())
            if not any(is_last or states[node].name != PAUSED for node in behind):
                self.truth.set_old_keys(behind, time.monotonic())
                return self.report.say(f"the key {what}: after {time.monotonic() - begun:.2f} s")
            for node in [node for node in behind if states[node].name == UP]:
                if time.monotonic() - max(begun, states[node].since) > self.bound:
                    behind.remove(node)
                    self.report.violation("late", f"not within {self.bound:g} s: n{node + 1} uses its new keys")
                elif asked.get(node) != states[node].epoch and self._listens(node):
                    asked[node] = states[node].epoch
                    self.engine.hang_up(node)
            time.sleep(POLL_INTERVAL / self.pace)

    def _uses(self, node, keys):
        loaded = KEYS_LOADED.findall(self.engine.logs(node))
        return bool(loaded) and loaded[-1] == (name(keys[0]), str(len(keys) - 1) if len(keys) > 1 else "")

    def _listens(self, node):
        """Whether the node is ready for SIGHUP, which would end a process that has only just started."""
        try:
            return queries.ask(self.engine.client_address(node), "GET /livez").status == 200
        except queries.NoResponse:
            return False
