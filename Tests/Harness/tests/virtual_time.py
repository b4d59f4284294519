"""A clock on which only waiting takes time, so that neither a pause nor a busy machine changes what a test sees.

Its threads take turns: one runs until it waits, and then the clock jumps to the one that is due first. So they run in the same
order every time. They must wait only with what is in this file, because any other wait keeps the turn.

Rejected: longer bounds in real time. A liar must miss its bound, and a run must see enough within its seconds.
"""

import collections
import math
import queue
import sys
import threading
from functools import partial
from types import SimpleNamespace

Waiter = collections.namedtuple("Waiter", "condition deadline turn")


def install(monkeypatch):
    """Returns a new clock, which replaces `time` and `threading` in the modules of the chaos script."""
    clock = Clock()
    threads = SimpleNamespace(Thread=partial(Thread, clock), Event=partial(Event, clock), Lock=partial(Lock, clock))
    modules = [module for name, module in sys.modules.items() if name.startswith("unum_harness.chaos.")]
    for module in modules:
        if hasattr(module, "time"):
            monkeypatch.setattr(module, "time", clock)
        if hasattr(module, "threading"):
            monkeypatch.setattr(module, "threading", threads)
    return clock


class Clock:
    def __init__(self):
        # The script takes the time 0 for long ago.
        self.now = 1000.0
        self.waiters = []

    def monotonic(self):
        return self.now

    def sleep(self, seconds):
        self.wait(lambda: False, seconds)

    def wait(self, condition, seconds=math.inf):
        """Lets other threads run until the condition holds or the time is over. Returns whether it holds."""
        if condition():
            return True
        waiter = self.enqueue(condition, seconds)
        self.pass_turn()
        self.await_turn(waiter)
        return condition()

    def enqueue(self, condition, seconds=math.inf):
        waiter = Waiter(condition, self.now + seconds, queue.SimpleQueue())
        self.waiters.append(waiter)
        return waiter

    def await_turn(self, waiter):
        try:
            waiter.turn.get()
        finally:
            self.waiters.remove(waiter)

    def pass_turn(self):
        waiter = min(self.waiters, key=self._due)
        self.now = self._due(waiter)
        assert self.now < math.inf, "all threads wait for each other"
        waiter.turn.put("go on")

    def _due(self, waiter):
        return self.now if waiter.condition() else waiter.deadline


class Thread:
    def __init__(self, clock, target, **options):
        self.clock, self.target, self.options = clock, target, options
        self.runs = False

    def start(self):
        self.runs = True
        waiter = self.clock.enqueue(lambda: True)
        threading.Thread(target=self._run, args=[waiter], **self.options).start()

    def _run(self, waiter):
        self.clock.await_turn(waiter)
        try:
            self.target()
        finally:
            self.runs = False
            self.clock.pass_turn()

    def is_alive(self):
        return self.runs

    def join(self):
        self.clock.wait(lambda: not self.runs)


class Event:
    def __init__(self, clock):
        self.clock, self.has_happened = clock, False

    def set(self):
        self.has_happened = True

    def is_set(self):
        return self.has_happened

    def wait(self, seconds):
        return self.clock.wait(self.is_set, seconds)


class Lock:
    def __init__(self, clock):
        self.clock, self.is_free = clock, True

    def __enter__(self):
        self.clock.wait(lambda: self.is_free)
        self.is_free = False

    def __exit__(self, *_):
        self.is_free = True
