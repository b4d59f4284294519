"""How the scripts here wait: for a condition, not for a fixed time."""

import sys
import time

# In seconds. A node is ready after three at most; the rest is for a busy machine.
LIMIT = 30


def eventually(what, holds):
    """Waits until this holds, and ends the script if it never does."""
    deadline = time.monotonic() + LIMIT
    while not holds():
        if time.monotonic() > deadline:
            sys.exit(f"never happened: {what}")
        time.sleep(0.05)
