#!/bin/bash
# libfaketime 0.9.10 moves the deadline of a timerfd on CLOCK_BOOTTIME, although FAKETIME_DONT_FAKE_MONOTONIC leaves that clock alone.
#
# Seen: with the wall clock an hour behind, a timer set to "now + 5 s" of CLOCK_BOOTTIME has 3,605 s to go; the same timer set
# to "5 s from now" has 5. Swift's Task.sleep on Linux sets the first kind, so under the library it is late by the whole offset.
set -euo pipefail
cd "$(mktemp -d)"
trap 'rm -rf "$PWD"' EXIT
apt-get download -qq libfaketime=0.9.10-2.1 2> /dev/null
dpkg -x libfaketime_*.deb .

LD_PRELOAD=$(echo "$PWD"/usr/lib/*/faketime/libfaketimeMT.so.1) FAKETIME=-3600s FAKETIME_DONT_FAKE_MONOTONIC=1 \
  FAKETIME_DISABLE_SHM=1 python3 - <<'END'
import ctypes, re, time

c = ctypes.CDLL(None)

def seconds_to_go(flags, seconds):
    timer = c.timerfd_create(time.CLOCK_BOOTTIME, 0)
    assert c.timerfd_settime(timer, flags, (ctypes.c_long * 4)(0, 0, int(seconds), int(seconds % 1 * 1e9)), None) == 0
    # Ask the kernel, not the library.
    whole, nanoseconds = re.search(r"it_value: \((\d+), (\d+)\)", open(f"/proc/self/fdinfo/{timer}").read()).groups()
    return round(int(whole) + int(nanoseconds) / 1e9)

seen = seconds_to_go(0, 5), seconds_to_go(1, time.clock_gettime(time.CLOCK_BOOTTIME) + 5)
print(seen)
assert seen == (5, 3605)
END
echo "as described"
