"""What membership costs while nothing happens, how soon a node is ready, and how soon all detect its crash."""

import datetime
import random
import re
import time

from scenarios import lan
from scenarios.measuring import sent
from unum_harness.waiting import until

KILLS = 8  # The simulation shows the tail; this checks that real processes agree with it.
STARTS = 5  # The median survives two starts that something else disturbed.
SETTLE_SECONDS = 10  # News of the joins still travels for a few seconds.
IDLE_SECONDS = 30  # Each monitored connection gets a post in this time, and Serf exchanges its whole state once.


def idle(nodes):
    """What a node sends and computes in an idle second: Ethernet bytes, packets, and processor seconds."""

    def totals():
        each = [(*sent("eth0", node.process.pid), node.process.cpu_seconds()) for node in nodes]
        return [sum(column) for column in zip(*each)]

    start, before = time.monotonic(), totals()
    time.sleep(IDLE_SECONDS)
    node_seconds = (time.monotonic() - start) * len(nodes)
    return [(last - first) / node_seconds for first, last in zip(before, totals())]


def logged_death(node, name):
    """When a node last declared this member dead; 0 if it never has."""
    times = re.findall(rf"(?m)^(\S+) \S+ Member: {name} \S+ is dead ", node.log())
    return datetime.datetime.fromisoformat(times[-1]).timestamp() if times else 0


def set_link(host, state):
    """Sets the switch's end of the cable "up" or "down"."""
    host.sandbox.switch.run(f"ip link set {host.name}-eth0 {state}")


def detect(nodes, death=logged_death, vanish=False):
    """Seconds from kill -9 to when the last other node lists the victim as dead. If it vanishes, nothing of its machine responds."""
    # The time for a vanished machine varies more, because it depends on whose turn it is to be probed.
    for victim in random.choices(nodes, k=3 * KILLS if vanish else KILLS):
        deaths = lambda: [death(node, victim.name) for node in nodes if node is not victim]
        if vanish:
            set_link(victim.host, "down")
        start = time.time()
        victim.kill()
        # The logs give the times. Polling more often would take processor time that the nodes need.
        time.sleep(1)
        until(lambda: min(deaths()) > start, timeout=60, description=f"all log that {victim.name} is dead", interval=1)
        seconds = max(deaths()) - start
        set_link(victim.host, "up")
        lan.start([victim], among=nodes)
        # A restart is news. The next crash must meet a cluster at rest, at a random moment of the period.
        time.sleep(random.uniform(2, 3))
        yield seconds


def restarts(nodes):
    """Milliseconds from the start of the last node's process to the first 200 of /readyz, including `setpriv` and `nsenter`."""
    *others, node = nodes
    for _ in range(STARTS):
        node.kill()
        until(lambda: not others or others[0].statuses()[node.name] == "dead", description=f"{node.name} is dead")
        start = time.monotonic()
        until(node.start(wait=False).is_ready, description=f"{node.name} is ready", interval=0.001)
        yield (time.monotonic() - start) * 1000
