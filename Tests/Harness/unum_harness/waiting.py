"""Polls for conditions, so that no test needs a fixed sleep, and repeats actions in the background."""

import collections
import concurrent.futures
import contextlib
import inspect
import sys
import threading
import time
from collections.abc import Callable, Iterator
from types import FrameType
from typing import TypeVar

T = TypeVar("T")

# In seconds. It is generous, because it only costs time when a test fails.
DEFAULT_TIMEOUT = 20
# A timeout shows this many of the condition's last calls, and this many characters from the end of each result.
REPORTED_CALLS = 10
RESULT_TAIL = 1000


def until(
    condition: Callable[[], T | None],
    timeout: float = DEFAULT_TIMEOUT,
    description: str = "the condition",
    interval: float = 0.05,
) -> T:
    """Polls the condition, and returns its first truthy result.

    After the timeout it tries once more. If that fails too, the error shows what the condition's calls returned:
    the value for `lambda: node.value() == "7"`, and the end of the log for `lambda: "Ready" in node.log()`.
    """
    __tracebackhide__ = True
    deadline = time.monotonic() + timeout
    while time.monotonic() < deadline:
        result = condition()
        if result:
            return result
        time.sleep(interval)

    with _recording_calls(condition) as calls:
        result = condition()
    if result:
        return result
    lines = [f"not within {timeout} s: {description}"]
    lines += [f"{name}() gave {repr(value)[-RESULT_TAIL:]}" for name, value in calls]
    lines.append(f"the condition gave {result!r}")
    raise AssertionError("\n".join(lines))


@contextlib.contextmanager
def _recording_calls(condition: Callable[[], object]) -> Iterator[collections.deque[tuple[str, object]]]:
    """Records the name and the result of each Python function that is called from the condition's source file."""
    condition_file = inspect.getfile(condition) if hasattr(condition, "__code__") else None
    calls: collections.deque[tuple[str, object]] = collections.deque(maxlen=REPORTED_CALLS)

    def record(frame: FrameType, event: str, value: object) -> None:
        caller = frame.f_back
        if event != "return" or caller is None:
            return
        name = frame.f_code.co_name
        is_named = name.isidentifier()  # Unlike "<lambda>" and "<genexpr>".
        if is_named and caller.f_code.co_filename == condition_file:
            calls.append((name, value))

    previous_profiler = sys.getprofile()
    sys.setprofile(record)
    try:
        yield calls
    finally:
        sys.setprofile(previous_profiler)


@contextlib.contextmanager
def repeating(*actions: Callable[[], object], interval: float = 0) -> Iterator[None]:
    """Repeats each action in its own thread while the context lasts. An action's exception is raised at the end."""
    stopped = threading.Event()

    def repeat(action: Callable[[], object]) -> None:
        while not stopped.wait(interval):
            action()

    with concurrent.futures.ThreadPoolExecutor(len(actions)) as pool:
        futures = [pool.submit(repeat, action) for action in actions]
        try:
            yield
        finally:
            stopped.set()
    for future in futures:
        future.result()
