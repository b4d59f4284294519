"""The judge of a soak: whether what a process uses keeps growing.

The samples are cut into quarters, and the first is left out as the warm-up. A resource grows if its median rises from the second
quarter to the third, and again to the fourth. So a spike does not count, and neither does one step, as when a buffer doubles.
The least rise is the same for any length, so a longer soak finds a slower leak.
"""

import statistics

MEMORY, DESCRIPTORS, WAKEUPS = "KiB of own memory", "descriptors", "idle wake-ups a second"
# The rise from one quarter to the next that counts as growth. Less would find slower leaks, but a sound process also touches new
# pages now and then, and has a connection more or less. An idle node wakes up 13 to 27 times a second, depending on the machine's load.
MINIMUM_RISE = {MEMORY: 256, DESCRIPTORS: 2, WAKEUPS: 10}
# With three in each quarter, the median ignores a spike.
MINIMUM_SAMPLES = 12


def medians(samples):
    """The median of each quarter."""
    count = len(samples)
    assert count >= MINIMUM_SAMPLES, f"{count} samples prove nothing"
    return [statistics.median(samples[count * quarter // 4 : count * (quarter + 1) // 4]) for quarter in range(4)]


def keeps_growing(resource, samples, allowance=0):
    """`allowance` is what the process may gain in all, because a bounded buffer fills."""
    _, second, third, fourth = medians(samples)
    return min(third - second, fourth - third) >= MINIMUM_RISE[resource] and fourth - second > allowance
