"""Waiting for a condition, so that nothing sleeps and hopes."""

import collections
import concurrent.futures
import contextlib
import inspect
import sys
import threading
import time

# Seconds to wait for what must come. It is generous, because it only costs time when a test fails.
PATIENCE = 20


def until(condition, within=PATIENCE, what="the condition", pause=0.05):
    """Returns the condition's first true result. A failure names the condition as `what`, and shows what its last try saw."""
    __tracebackhide__ = True
    deadline = time.monotonic() + within
    while time.monotonic() < deadline:
        if result := condition():
            return result
        time.sleep(pause)
    result, seen = _call_and_record(condition)
    assert result, f"not within {within} s: {what}\n" + "\n".join([*seen, f"the condition gave {result!r}"])
    return result


def _call_and_record(condition):
    """The condition's result, and a line for each of the last Python functions that it has called, with the end of what that returned.

    So `lambda: node.value() == "7"` shows the value, and `lambda: "Ready" in node.log()` the end of the log.
    """
    source = inspect.getfile(condition) if hasattr(condition, "__code__") else None
    calls = collections.deque(maxlen=10)

    def record(frame, event, value):
        if event == "return" and frame.f_back.f_code.co_filename == source and frame.f_code.co_name.isidentifier():
            calls.append((frame.f_code.co_name, value))

    before = sys.getprofile()
    sys.setprofile(record)
    try:
        result = condition()
    finally:
        sys.setprofile(before)
    return result, [f"{name}() gave {repr(value)[-1000:]}" for name, value in calls]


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
