"""A clock on which only waiting takes time, so that neither a pause nor a busy machine changes what a test sees.

Its threads take turns: one runs until it waits, and then the clock jumps to the thread that is due first. So they run
in the same order every time. They must block only on the primitives of this file, because no other passes the turn.

Rejected: longer bounds in real time. A faulty node must miss its bound, and a run must observe enough in its time.
"""

import math
import queue
import sys
import threading
from collections.abc import Callable
from dataclasses import dataclass, field
from functools import partial
from types import SimpleNamespace


@dataclass
class Waiter:
    """A blocked thread."""

    condition: Callable[[], bool]
    deadline: float
    # Receives an item when it is the thread's turn.
    turn: queue.SimpleQueue = field(default_factory=queue.SimpleQueue)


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
        # Not 0, which the chaos script treats as the distant past.
        self.now = 1000.0
        self.waiters = []

    def monotonic(self):
        return self.now

    def sleep(self, seconds):
        self.wait(condition=lambda: False, seconds=seconds)

    def wait(self, condition, seconds=math.inf):
        """Lets other threads run until the condition holds or the time is over. Returns whether it holds."""
        if condition():
            return True
        waiter = self.enqueue(condition, seconds)
        self.pass_turn()
        self.await_turn(waiter)
        return condition()

    def enqueue(self, condition, seconds=math.inf):
        waiter = Waiter(condition, self.now + seconds)
        self.waiters.append(waiter)
        return waiter

    def await_turn(self, waiter):
        try:
            waiter.turn.get()
        finally:
            self.waiters.remove(waiter)

    def pass_turn(self):
        waiter = min(self.waiters, key=self._due_time)
        self.now = self._due_time(waiter)
        assert self.now < math.inf, "all threads wait for each other"
        waiter.turn.put("go on")

    def _due_time(self, waiter):
        return self.now if waiter.condition() else waiter.deadline


class Thread:
    def __init__(self, clock, target, **options):
        self.clock = clock
        self.target = target
        self.options = options
        self.is_running = False

    def start(self):
        self.is_running = True
        # The new thread is due at once, but runs only when it gets the turn.
        waiter = self.clock.enqueue(condition=lambda: True)
        threading.Thread(target=self._run, args=[waiter], **self.options).start()

    def _run(self, waiter):
        self.clock.await_turn(waiter)
        try:
            self.target()
        finally:
            self.is_running = False
            self.clock.pass_turn()

    def join(self):
        self.clock.wait(lambda: not self.is_running)


class Event:
    def __init__(self, clock):
        self.clock = clock
        self.has_happened = False

    def set(self):
        self.has_happened = True

    def is_set(self):
        return self.has_happened

    def wait(self, seconds):
        return self.clock.wait(self.is_set, seconds)


class Lock:
    def __init__(self, clock):
        self.clock = clock
        self.is_free = True

    def __enter__(self):
        self.clock.wait(lambda: self.is_free)
        self.is_free = False

    def __exit__(self, *_):
        self.is_free = True
