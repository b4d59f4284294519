"""Waiting for a condition, so that nothing sleeps and hopes."""

import concurrent.futures
import contextlib
import threading
import time

# Seconds to wait for what must come. It is generous, because it only costs time when a test fails.
PATIENCE = 20


def until(condition, within=PATIENCE, what="the condition", pause=0.05):
    """Returns the condition's first true result. `what` names the condition in the failure."""
    __tracebackhide__ = True
    deadline = time.monotonic() + within
    while not (result := condition()):
        assert time.monotonic() < deadline, f"not within {within} s: {what}"
        time.sleep(pause)
    return result


@contextlib.contextmanager
def meanwhile(*actions, pause=0):
    """Repeats each action in a thread of its own for as long as the context lasts, and fails if one of them does."""
    ends = threading.Event()

    def repeat(action):
        while not ends.wait(pause):
            action()

    with concurrent.futures.ThreadPoolExecutor(len(actions)) as pool:
        threads = [pool.submit(repeat, action) for action in actions]
        try:
            yield
        finally:
            ends.set()
    for thread in threads:
        thread.result()
