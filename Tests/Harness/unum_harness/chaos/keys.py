"""Rotates the cluster's key while faults go on, as an operator does.

First every node gets the new key beside the old one, then it encrypts with the new one, and then the old one is
removed. Each step waits until all running nodes have applied it, so every node can always decrypt its peers' datagrams.
"""

import base64
import hmac
import os
import re
import threading
import time

from unum_harness.chaos import queries
from unum_harness.chaos.engines.base import Engine
from unum_harness.chaos.nodes import node_name
from unum_harness.chaos.report import Kind, Report
from unum_harness.chaos.truth import State, Status, Truth

# How often to check whether the nodes have loaded their keys.
POLL_INTERVAL = 0.1
# What a node logs whenever it loads keys: the ID of its primary key, and how many other keys it accepts.
KEYS_LOADED = re.compile(r"Keys: ([0-9a-f]{16}) encrypts all datagrams[^;\n]*(?:; (\d+) more)?")


def new_key() -> str:
    """A key as `unum keygen` prints it."""
    return base64.b64encode(os.urandom(32)).decode()


def key_id(key: str) -> str:
    """The public ID of a key: HKDF with SHA-256 (RFC 5869), cut to 8 bytes."""
    salt = bytes(32)
    extracted = hmac.digest(salt, base64.b64decode(key), "sha256")
    expanded = hmac.digest(extracted, b"unum key id\x01", "sha256")
    return expanded[:8].hex()


class Keys:
    def __init__(self, engine: Engine, truth: Truth, report: Report, bound: float) -> None:
        self.engine = engine
        self.truth = truth
        self.report = report
        # How long a running node may take to load new keys.
        self.bound = bound
        self.key = new_key()
        self._rotation_lock = threading.Lock()
        # The epoch in which each node was told to reload its keys, during the current step. A fault, such as a
        # restart, begins a new epoch, and then the node is told again.
        self._signalled_epochs: dict[int, int] = {}

    def install_first_key(self) -> None:
        self._write_files([self.key])

    def rotate(self) -> None:
        with self._rotation_lock:
            old_key = self.key
            self.key = new_key()
            self._roll_out([old_key, self.key], f"{key_id(self.key)} is added")
            self._roll_out([self.key, old_key], f"{key_id(self.key)} encrypts")
            self._roll_out([self.key], f"{key_id(old_key)} is removed", wait_for_paused=True)

    def _roll_out(self, keys: list[str], description: str, wait_for_paused: bool = False) -> None:
        """Returns when all running nodes use these keys.

        A node that is down reads its file when it starts. A paused node is signalled once it resumes, perhaps during a
        later step, so only the last step has to wait for it.
        """
        started_at = time.monotonic()
        self._signalled_epochs.clear()
        self._write_files(keys)
        pending = set(self.truth.nodes)
        while True:
            states = self.truth.states()
            pending = {node for node in pending if states[node].status != Status.DOWN and not self._uses(node, keys)}
            # Nodes that missed an earlier step have caught up once they are no longer pending.
            self.truth.set_nodes_with_old_keys(self.truth.nodes_with_old_keys & pending, time.monotonic())
            paused = {node for node in pending if states[node].status == Status.PAUSED}
            awaited = pending if wait_for_paused else pending - paused
            if not awaited:
                break
            for node in sorted(pending):
                if self._is_overdue(states[node], started_at):
                    pending.remove(node)
                    text = f"not within {self.bound:g} s: {node_name(node)} uses its new keys"
                    self.report.violation(Kind.LATE, text)
                elif states[node].is_up:
                    self._signal_once(node, states[node].epoch)
            time.sleep(POLL_INTERVAL)
        # Only paused nodes can still be pending. They have missed this step.
        self.truth.set_nodes_with_old_keys(pending, time.monotonic())
        self.report.log(f"the key {description}: after {time.monotonic() - started_at:.2f} s")

    def _write_files(self, keys: list[str]) -> None:
        for node in self.truth.nodes:
            self.engine.write_keys(node, keys)

    def _is_overdue(self, state: State, step_started_at: float) -> bool:
        waited = time.monotonic() - max(step_started_at, state.since)
        return state.is_up and waited > self.bound

    def _signal_once(self, node: int, epoch: int) -> None:
        # SIGHUP would kill a process that has only just started, so the node must be listening.
        if self._signalled_epochs.get(node) != epoch and self._is_listening(node):
            self._signalled_epochs[node] = epoch
            self.engine.reload_keys(node)

    def _uses(self, node: int, keys: list[str]) -> bool:
        loads = KEYS_LOADED.findall(self.engine.logs(node))
        if not loads:
            return False
        primary_id, other_count = loads[-1]
        key_count = 1 + int(other_count) if other_count else 1
        return primary_id == key_id(keys[0]) and key_count == len(keys)

    def _is_listening(self, node: int) -> bool:
        try:
            return queries.ask(self.engine.client_address(node), "GET /livez").status == 200
        except queries.QueryError:
            return False
