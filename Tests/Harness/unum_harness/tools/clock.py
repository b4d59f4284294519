"""Gives one process a wrong clock.

The kernel has a single wall clock for all processes; time namespaces only offset the clocks that count from boot. So
libfaketime sits between the program and the C library, which the program loads dynamically like any other program, and
returns a different time. Only the wall clock is wrong: intervals must stay right, as they do when a machine's time is set
wrong.
"""

import glob
import pathlib
import re
import time
from datetime import datetime, timezone

# A wrong clock is off by an hour. The lines that a process logged in the last minutes show which clock it has.
TOLERANCE = 600
STAMP = re.compile(r"\d{4}-\d\d-\d\dT\d\d:\d\d:\d\d")


def library():
    """Where Debian, Ubuntu and Fedora put the library; None if it is not installed."""
    return next(
        iter(glob.glob("/usr/lib*/faketime/libfaketimeMT.so.1") + glob.glob("/usr/lib/*/faketime/libfaketimeMT.so.1")),
        None,
    )


def copy_library(path):
    """Writes the library to `path`, without two behaviours that no variable of version 0.9.10 turns off.

    It takes every deadline of a timer for a time of the wall clock, and moves it. Swift's `Task.sleep` gives times since boot, so
    with a clock that is an hour behind, each sleep would last an hour. We rename its `timerfd_settime`, so the C library's is used.

    It makes a semaphore for child processes, and adds its name to the environment. That moves the environment off the stack, where
    Swift looks for the arguments next to it, so the program finds none. We give it a name that no semaphore may have.
    """
    if not path.exists():
        code = pathlib.Path(library()).read_bytes()
        path.write_bytes(
            code.replace(b"timerfd_settime\0", b"timerfd_unused_\0").replace(b"/faketime_sem_", b"/faketime/sem_")
        )
    return str(path)


def variables(**how):
    """The environment of a process whose time is wrong."""
    return {"FAKETIME_DONT_FAKE_MONOTONIC": "1", "FAKETIME_DISABLE_SHM": "1", **how}


def shows(log, seconds):
    """Whether a log has lines from a clock that is now wrong by `seconds`."""
    expected = time.time() + seconds
    times = (datetime.fromisoformat(text).replace(tzinfo=timezone.utc).timestamp() for text in STAMP.findall(log))
    return any(abs(it - expected) < TOLERANCE for it in times)
