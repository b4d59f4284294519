"""Tests how `deploy/chaos` gives a process a wrong clock with libfaketime."""

import subprocess
import sys
import time
from unittest import mock

import pytest

from unum_harness.chaos.engines import docker
from unum_harness.chaos.plan import Fault
from unum_harness.tools import clock

HOUR = 3600
# What a container may print. The engine passes an invalid setting, so that a program that runs exits with this error.
PROGRAM_RAN = "unum: HTTP_ADDR=none: this is not an address"
WRONG_LIBC = "unum: /lib/x86_64-linux-gnu/libc.so.6: version `GLIBC_2.38' not found (required by /clock/libfaketime.so)"
LIBRARY_IGNORED = "ERROR: ld.so: object '/clock/libfaketime.so' cannot be preloaded: ignored."

# Prints the wall clock, and whether a timer fires whose deadline is long past.
TIMER_PROGRAM = """
import ctypes, select, time

TFD_TIMER_ABSTIME = 1
TIMEOUT = 10
itimerspec = ctypes.c_long * 4
one_second_after_boot = itimerspec(0, 0, 1, 0)

libc = ctypes.CDLL(None)
timer = libc.timerfd_create(time.CLOCK_BOOTTIME, 0)
libc.timerfd_settime(timer, TFD_TIMER_ABSTIME, one_second_after_boot, None)
readable, _, _ = select.select([timer], [], [], TIMEOUT)
print(time.time(), bool(readable))
"""


@pytest.mark.parametrize(
    "container_output, is_skipped",
    [
        pytest.param(PROGRAM_RAN, False, id="the library works"),
        pytest.param("", True, id="no output"),
        pytest.param(WRONG_LIBC, True, id="the program does not start"),
        pytest.param(f"{LIBRARY_IGNORED}\n{PROGRAM_RAN}", True, id="the program runs without the library"),
    ],
)
def test_skew_is_skipped_unless_the_image_runs_with_libfaketime(tmp_path, monkeypatch, container_output, is_skipped):
    # Any file can stand in for the library.
    monkeypatch.setattr(clock, "library", mock.Mock(return_value=__file__))
    monkeypatch.setattr(docker, "output_of", mock.Mock(return_value=container_output))
    engine = docker.DockerEngine(node_count=1, image="unum", directory=tmp_path)

    is_unsupported = Fault.SKEW in engine.unsupported_faults()

    assert is_unsupported == is_skipped


@pytest.mark.skipif(not clock.library(), reason="libfaketime is not installed")
def test_only_the_wall_clock_is_wrong_and_timers_still_fire(tmp_path):
    library = clock.copy_library(tmp_path / "library.so")
    environment = clock.variables(LD_PRELOAD=library, FAKETIME=f"-{HOUR}s")

    output = subprocess.check_output([sys.executable, "-c", TIMER_PROGRAM], env=environment, text=True)

    wall_clock, has_fired = output.split()
    hours_behind = (time.time() - float(wall_clock)) / HOUR
    assert round(hours_behind) == 1
    assert has_fired == "True"
