"""Applies the plan's faults to the nodes, and records their true state from then on.

An action of the plan, for one node or for several at once, is in `PLAIN` or is a method. Only this file knows which nodes
still reach each other during a fault.
"""

import functools
import time

from unum_harness.chaos.truth import CHANGING, DOWN, PAUSED, TOGETHER, UP
from unum_harness.tools import clock

# The actions that ask a node to stop. Stopping takes a second or more, and the faults of other nodes do not wait for it.
SLOW = {"stop", "restart", "skew", "sync"}
# The actions that the engine does by itself, under the same name: the state that each leaves its nodes in, and their side of the
# network, which may stay as it is (None) or be one of their own (APART).
APART = object()
PLAIN = {
    "kill": (DOWN, None),
    "start": (UP, TOGETHER),
    "pause": (PAUSED, None),
    "resume": (UP, None),
    "disconnect": (UP, APART),
    "connect": (UP, TOGETHER),
    "split": (UP, APART),
    "deafen": (UP, APART),
    "mute": (UP, APART),
    "heal": (UP, TOGETHER),
}


class Faults:
    def __init__(self, engine, truth, report, watch, keys, seed):
        self.engine, self.truth, self.report, self.watch, self.seed = engine, truth, report, watch, seed
        self.keys, self.rotations = keys, []
        self.counts = {}
        # For each node, the thread that runs a slow action on it.
        self.slow = {}

    def do(self, step):
        self.finish(step.nodes)
        self.counts[step.action] = self.counts.get(step.action, 0) + 1
        self.report.say(str(step))
        act = functools.partial(self.apply, step.action) if step.action in PLAIN else getattr(self, step.action)
        if step.action in SLOW:
            self.slow[step.nodes[0]] = thread = self.report.thread(f"of {step}", act, step.nodes, *step.parameters)
            thread.start()
        else:
            act(step.nodes, *step.parameters)

    def finish(self, nodes):
        """Waits until all slow actions on these nodes have finished."""
        for node in nodes:
            if thread := self.slow.pop(node, None):
                thread.join()

    def finish_all(self):
        self.finish(range(self.engine.count))
        for thread in self.rotations:
            thread.join()

    def _change(self, nodes, act, name, side=None, **what):
        """While a fault begins or ends, nobody can say what is true of the nodes."""
        for node in nodes:
            self.truth.change(node, CHANGING, time.monotonic())
        result = act()
        for node in nodes:
            if name == DOWN:
                self.truth.ended(node)
            self.truth.change(node, name, time.monotonic(), side, **what)
        return result

    def apply(self, action, nodes):
        name, side = PLAIN[action]
        self._change(
            nodes,
            lambda: getattr(self.engine, action)(*nodes),
            name,
            _side(nodes) if side is APART else side,
            new_process=action == "start",
            is_mute=action == "mute",
        )

    def stop(self, nodes):
        """Returns the last stamp that a client was given."""
        last = self._change(nodes, self._departure(*nodes), DOWN)
        if (status := self.engine.ended(*nodes)) != 0:
            self.report.violation("ended", f"n{nodes[0] + 1} was asked to stop and ended with status {status}")
        return last

    def _departure(self, node):
        """A node that is asked to stop has time to pass on what it holds. A client writes to it until it closes its port."""
        handover = self.truth.stops(node, time.monotonic())

        def leave():
            last = self.watch.write_during(lambda: self.engine.stop(node), node)
            if handover:
                self.truth.left(node, handover, time.monotonic())
            return last

        return leave

    def restart(self, nodes):
        self.stop(nodes)
        self.apply("start", nodes)

    def replace(self, nodes):
        """Kills a node that is cut off, and starts it within reach of the others."""
        self.apply("kill", nodes)
        self.engine.connect(*nodes)
        self.apply("start", nodes)

    def blackout(self, nodes):
        """All processes end at the same moment, as in a power cut. They start again before their network is back, so each is
        alone and shows what its own disk has.

        `connect` brings the network back. Until then nobody writes, because a later write would hide a loss.
        """
        self.apply("kill", nodes)
        self.watch.pause_writers()
        for node in nodes:
            self.engine.disconnect(node)
            self._change((node,), lambda: self.engine.start(node), UP, _side((node,)), new_process=True)

    def rotate(self, _nodes):
        """Other faults go on meanwhile, and those of single nodes may last for longer than this."""
        self.rotations.append(self.report.thread("that changes the key", self.keys.rotate))
        self.rotations[-1].start()

    def wipe(self, nodes):
        self.engine.wipe(*nodes)

    def shape(self, nodes, loss, delay):
        """Loss and delay do not change who is reachable."""
        self.engine.shape(*nodes, int(loss.rstrip("%")), int(delay.rstrip("ms")), self.seed)

    def clear(self, nodes):
        self.engine.clear(*nodes)

    def skew(self, nodes, seconds):
        self.engine.skews[nodes[0]] = int(seconds.rstrip("s"))
        self.restart(nodes)

    def sync(self, nodes):
        seconds = self.engine.skews.pop(nodes[0])
        self.stop(nodes)
        if not clock.shows(self.engine.logs(*nodes), seconds):
            self.report.failure(f"the clock of n{nodes[0] + 1} was not wrong by {seconds} s")
        self.apply("start", nodes)


def _side(nodes):
    """A number that only these nodes have while they are cut off."""
    return 1 + min(nodes)
