"""The judge of a soak test: whether a process uses more and more of a resource.

The samples are cut into quarters, and the first is left out as the warm-up. A resource grows if its median rises from
the second quarter to the third, and again to the fourth. So a spike does not count, and neither does a single step, as
when a buffer doubles. The minimum rise does not depend on the duration, so a longer soak finds a slower leak.
"""

import enum
import itertools
import statistics
from collections.abc import Sequence


class Resource(enum.StrEnum):
    MEMORY = "KiB of own memory"
    DESCRIPTORS = "descriptors"
    WAKEUPS = "idle wake-ups a second"


# The rise from one quarter to the next that counts as growth. Less would find slower leaks, but a healthy process also
# touches new pages or opens a connection now and then. An idle node wakes up 13 to 27 times a second, depending on the
# machine's load.
MINIMUM_RISE = {Resource.MEMORY: 256, Resource.DESCRIPTORS: 2, Resource.WAKEUPS: 10}
# With three samples in each quarter, the median ignores a spike.
MINIMUM_SAMPLES = 12


def medians(samples: Sequence[float]) -> list[float]:
    """The median of each quarter."""
    count = len(samples)
    assert count >= MINIMUM_SAMPLES, f"{count} samples prove nothing"
    boundaries = [0, count // 4, count // 2, count * 3 // 4, count]
    return [statistics.median(samples[start:end]) for start, end in itertools.pairwise(boundaries)]


def keeps_growing(resource: Resource, samples: Sequence[float]) -> bool:
    _warm_up, second, third, fourth = medians(samples)
    smaller_rise = min(third - second, fourth - third)
    return smaller_rise >= MINIMUM_RISE[resource]
