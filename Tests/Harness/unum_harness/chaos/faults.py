"""Performs the steps of a plan through the engine, and records their effects in the ground truth."""

import collections
import contextlib
import threading
import time
from collections.abc import Callable, Iterator, Sequence

from unum_harness.chaos.engines.base import Engine
from unum_harness.chaos.keys import Keys
from unum_harness.chaos.nodes import node_name
from unum_harness.chaos.observer import Observer
from unum_harness.chaos.plan import Action, Step
from unum_harness.chaos.report import Kind, Report
from unum_harness.chaos.truth import MAIN_SIDE, NEVER, Status, Truth
from unum_harness.stamp import Stamp
from unum_harness.tools import clock

# These actions stop a node gracefully, which takes a second or more. The faults of other nodes do not wait for that.
BACKGROUND_ACTIONS = {Action.STOP, Action.RESTART, Action.SKEW, Action.SYNC}


class Faults:
    """Has a method for each `Action`, with the same name."""

    def __init__(self, engine: Engine, truth: Truth, report: Report, keys: Keys, seed: int) -> None:
        self.engine = engine
        self.truth = truth
        self.report = report
        self.keys = keys
        self.seed = seed
        self._counts: collections.Counter[Action] = collections.Counter()
        self._background_threads: dict[int, threading.Thread] = {}  # By node.
        self._rotation_threads: list[threading.Thread] = []
        self._last_skewed: Sequence[int] = ()

    def perform(self, step: Step) -> None:
        self._await_background_actions(step.nodes)
        if step.action == Action.SKEW:
            # The process with the previous wrong clock may still be stopping.
            self._await_background_actions(self._last_skewed)
            self._last_skewed = step.nodes
        self._counts[step.action] += 1
        self.report.log(str(step))
        if step.action in BACKGROUND_ACTIONS:
            [node] = step.nodes
            self._background_threads[node] = self.report.start_thread(f"the thread of {step}", self._dispatch, step)
        else:
            self._dispatch(step)

    def await_all_actions(self) -> None:
        self._await_background_actions(self.truth.nodes)
        for thread in self._rotation_threads:
            thread.join()

    def summary(self) -> str:
        counts = ", ".join(f"{count} {action}" for action, count in sorted(self._counts.items()))
        return f"Faults: {counts or 'none'}."

    def _await_background_actions(self, nodes: Sequence[int]) -> None:
        for node in nodes:
            if node in self._background_threads:
                self._background_threads.pop(node).join()

    def _dispatch(self, step: Step) -> None:
        if step.action == Action.SHAPE:
            self.shape(step.nodes[0], step.loss_percent, step.delay_ms)
        elif step.action == Action.SKEW:
            self.skew(step.nodes[0], step.skew_seconds)
        else:
            method: Callable[..., None] = getattr(self, step.action)
            method(*step.nodes)

    @contextlib.contextmanager
    def _transition(
        self,
        nodes: Sequence[int],
        status: Status,
        *,
        side: int | None = None,
        is_mute: bool = False,
        new_process: bool = False,
    ) -> Iterator[None]:
        """Marks the nodes as changing during the block, and records their new state after it."""
        for node in nodes:
            self.truth.change(node, Status.CHANGING, time.monotonic())
        yield
        for node in nodes:
            if status == Status.DOWN:
                self.truth.record_exit(node)
            self.truth.change(node, status, time.monotonic(), side=side, is_mute=is_mute, new_process=new_process)

    # Processes.

    def start(self, node: int, side: int = MAIN_SIDE) -> None:
        with self._transition([node], Status.UP, side=side, new_process=True):
            self.engine.start(node)

    def kill(self, *nodes: int) -> None:
        with self._transition(nodes, Status.DOWN):
            self.engine.kill(*nodes)

    def stop(self, node: int) -> None:
        with self._transition([node], Status.DOWN):
            self.engine.stop(node)
        self._check_clean_exit(node)

    def _check_clean_exit(self, node: int) -> None:
        status = self.engine.exit_status(node)
        if status != 0:
            self.report.violation(Kind.ENDED, f"{node_name(node)} was asked to stop and ended with status {status}")

    def restart(self, node: int) -> None:
        self.stop(node)
        self.start(node)

    def replace(self, node: int) -> None:
        """Ends a disconnection with a new process, so the old one cannot pass on the writes that it took meanwhile."""
        self.kill(node)
        self.engine.connect(node)
        self.start(node)

    def blackout(self, *nodes: int) -> None:
        self.kill(*nodes)
        for node in nodes:
            self.start(node)

    def pause(self, node: int) -> None:
        with self._transition([node], Status.PAUSED):
            self.engine.pause(node)

    def resume(self, node: int) -> None:
        with self._transition([node], Status.UP):
            self.engine.resume(node)

    # The network.

    def disconnect(self, node: int) -> None:
        with self._transition([node], Status.UP, side=own_side(node)):
            self.engine.disconnect(node)

    def connect(self, node: int) -> None:
        with self._transition([node], Status.UP, side=MAIN_SIDE):
            self.engine.connect(node)

    def split(self, *nodes: int) -> None:
        with self._transition(nodes, Status.UP, side=own_side(*nodes)):
            self.engine.split(*nodes)

    def deafen(self, node: int) -> None:
        with self._transition([node], Status.UP, side=own_side(node)):
            self.engine.deafen(node)

    def mute(self, node: int) -> None:
        with self._transition([node], Status.UP, side=own_side(node), is_mute=True):
            self.engine.mute(node)

    def heal(self, *nodes: int) -> None:
        with self._transition(nodes, Status.UP, side=MAIN_SIDE):
            self.engine.heal(*nodes)

    def shape(self, node: int, loss_percent: int, delay_ms: int) -> None:
        """Drops and delays some packets. The node stays reachable, so the ground truth does not change."""
        self.engine.shape(node, loss_percent, delay_ms, self.seed)

    def clear(self, node: int) -> None:
        """Ends the loss and delay of `shape`."""
        self.engine.clear(node)

    # Clocks, disks and keys.

    def skew(self, node: int, seconds: int) -> None:
        self.engine.clock_skews[node] = seconds
        self.truth.record_skew(seconds, until=NEVER)
        self.restart(node)

    def sync(self, node: int) -> None:
        """Ends a skew: checks in the log that the clock was really wrong, and restarts with the right one."""
        seconds = self.engine.clock_skews.pop(node)
        self.stop(node)
        self.truth.record_skew(seconds, until=time.monotonic())
        if not clock.shows(self.engine.logs(node), seconds):
            self.report.failure(f"the clock of {node_name(node)} was not wrong by {seconds} s")
        self.start(node)

    def wipe(self, node: int) -> None:
        self.engine.wipe(node)

    def rotate(self) -> None:
        """Rotates the key in the background, while other faults go on."""
        thread = self.report.start_thread("the thread that changes the key", self.keys.rotate)
        self._rotation_threads.append(thread)


class GossipFaults(Faults):
    """The faults of a run without voters. Stops and blackouts control the writers, to expose lost writes."""

    def __init__(self, engine: Engine, observer: Observer, keys: Keys, seed: int) -> None:
        super().__init__(engine, observer.truth, observer.report, keys, seed)
        self.observer = observer

    def stop(self, node: int) -> None:
        self.stop_while_writing(node)

    def stop_while_writing(self, node: int) -> Stamp | None:
        """Writes to the node until it closes its port. Returns its last write, which it must have handed over."""
        recipients = self.truth.handover_recipients(node, time.monotonic())
        with self._transition([node], Status.DOWN):
            last_write = self.observer.write_while_stopping(node, self.engine.stop)
            if recipients:
                self.truth.record_handover(node, recipients, time.monotonic())
        self._check_clean_exit(node)
        return last_write

    def blackout(self, *nodes: int) -> None:
        """Kills all nodes, and starts them disconnected, so that each shows what its own disk has.

        Pauses the writers, because a later write would hide a loss. The caller must reconnect the nodes and resume the
        writers.
        """
        self.kill(*nodes)
        self.observer.pause_writers()
        for node in nodes:
            self.engine.disconnect(node)
            self.start(node, side=own_side(node))


def own_side(*nodes: int) -> int:
    """A side of the network on which only these nodes are. It is numbered after the lowest of them."""
    return MAIN_SIDE + 1 + min(nodes)
