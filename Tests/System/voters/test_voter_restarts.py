"""Restarts of all voters: clients lose no response, and see no value that was already replaced.

Each node has a host of its own, so it keeps its address, and the network between the voters can be slow. The voters are
h1, h2 and h3. A *follower* is a member that does not vote, and forwards its writes.
"""

import concurrent.futures
import contextlib
import functools
import itertools
import re

import pytest

from unum_harness.commands import ExitStatus
from unum_harness.waiting import repeating, until

VOTERS = "h1,h2,h3"
# In each direction, as across a continent. A stopping voter waits long enough for that distance.
FAR_MILLISECONDS = 50
# With two, one client's write is in flight while the other's is being answered.
CLIENTS_PER_NODE = 2
# In seconds. Without a pause, the clients of a stopped voter would take a core from the nodes.
CLIENT_PAUSE = 0.01
# A stopping voter gives forwarded writes 250 ms, and an overloaded machine can stall them for longer. So one restart
# without an unknown outcome is enough. With more attempts, a voter that does not wait would often pass by chance.
RESTART_ATTEMPTS = 3
# The statuses which say that nothing was written, and that the write may or may not take effect.
REFUSED = 503
UNKNOWN = 504


# One voter at a time


@contextlib.contextmanager
def adding_at(nodes):
    """Runs clients that add 1, and yields each node's growing list of responses. A lost response fails the test."""
    responses = {node: [] for node in nodes}

    def add(node):
        # A node that refuses the connection has not got the request.
        with contextlib.suppress(ConnectionRefusedError):
            responses[node].append(node.add())

    clients = [functools.partial(add, node) for node in nodes]
    with repeating(*clients * CLIENTS_PER_NODE, interval=CLIENT_PAUSE):
        yield responses


def sums_in(responses):
    return [response.json["value"] for response in responses if response.status == 200]


def await_another_add(responses):
    count_before = len(sums_in(responses))
    until(lambda: len(sums_in(responses)) > count_before, description="another add succeeds")


def adds_during_a_rolling_restart(cluster):
    """Restarts each voter while clients add at every node. Returns each node's responses."""
    *voters, _follower = cluster
    with adding_at(cluster) as responses:
        for voter in voters:
            await_another_add(responses[voter])
            assert voter.stop() == ExitStatus.SUCCESS
            voter.start(keep_log=True)
            cluster.await_voters()
    return responses


def count_unknown_outcomes(cluster):
    """Makes one rolling restart, and asserts what must hold however slow the machine is."""
    *_, follower = cluster
    before = follower.linearizable_read().json["value"]

    responses_by_node = adds_during_a_rolling_restart(cluster)

    responses = list(itertools.chain(*responses_by_node.values()))
    statuses = [response.status for response in responses]
    # Only a voter may refuse an add, while it stops or starts.
    assert set(statuses) <= {200, REFUSED, UNKNOWN}
    assert REFUSED not in [response.status for response in responses_by_node[follower]]

    sums = sums_in(responses)
    unknown_count = statuses.count(UNKNOWN)
    added = follower.linearizable_read().json["value"] - before
    assert len(set(sums)) == len(sums)
    assert len(sums) <= added <= len(sums) + unknown_count
    return unknown_count


@pytest.mark.slow
@pytest.mark.parametrize(
    "options, delay_milliseconds",
    [
        pytest.param([], 0, id="plain"),
        pytest.param(["--drain", "1"], 0, id="with a drain"),
        pytest.param([], FAR_MILLISECONDS, id="far apart"),
    ],
)
def test_a_rolling_restart_leaves_the_outcome_of_no_add_unknown(network, options, delay_milliseconds):
    cluster = network.cluster(4, "--voters", VOTERS, *options, disks=True).await_voters()
    *voters, _follower = cluster
    if delay_milliseconds:
        network.move_apart(voters, delay_milliseconds)

    assert any(count_unknown_outcomes(cluster) == 0 for _ in range(RESTART_ATTEMPTS))


# All voters at once


def kill_all_after_a_write(cluster, value):
    """Writes at the proposer, and returns it. It learns the result first, so no disk has had more time to store it."""
    proposer = cluster[until(cluster.proposer)]
    assert proposer.write(value)
    for node in cluster:
        node.process.kill()
    cluster.kill()
    return proposer


def value_on_disk(node):
    """The value that the node has found at its start."""
    match = until(lambda: re.search(r"Data: \S+ has (?P<value>\d+) of generation", node.log()))
    return int(match["value"])


def reads_until_ready(cluster):
    """Reads at every node until all are ready. Returns each state and value that it has seen: ("ready", "42")."""
    reads = set()

    def is_ready(node):
        response = node.try_ask("GET /get")
        state = response.headers.get("unum-state")
        reads.add((state, response.successful_text))
        return state == "ready"

    def await_ready(node):
        until(lambda: is_ready(node), description=f"{node.name} is ready", interval=CLIENT_PAUSE)

    # Each node has a reader of its own, because a read waits while its node has no value.
    with concurrent.futures.ThreadPoolExecutor(len(cluster)) as pool:
        list(pool.map(await_ready, cluster))
    return reads


@pytest.mark.slow
def test_voters_that_were_all_killed_after_a_write_are_never_ready_with_the_value_before(network):
    """A disk stores a vote at once, and the agreed value only a little later.

    So all voters can start with the value before, and hearing each other does not correct it. Only their next poll or
    round does. Until then, an application would turn its switch back. The voter that starts first is most at risk,
    because its own wait is over when it meets a majority.
    """
    cluster = network.cluster(3, "--size", 3, "--voters", VOTERS, disks=True).await_voters()
    # A disk that holds no write yet would show no value at all.
    assert cluster[0].ask("POST /set/0?wait=all&timeout=10s").status == 200
    # The distance makes the poll last long enough for a client to see what comes before it.
    network.move_apart(cluster, FAR_MILLISECONDS)

    def restarts_with_the_value_before():
        before = cluster[0].linearizable_read().json["value"]
        agreed = 1 - before
        first = kill_all_after_a_write(cluster, agreed)

        first.start()
        until(lambda: "has met 1 of the 2 nodes" in first.ask("GET /readyz").text)
        for node in cluster:
            if node is not first:
                node.start(wait=False)
        reads = reads_until_ready(cluster)

        assert {value for state, value in reads if state == "ready"} == {str(agreed)}
        return all(value_on_disk(node) == before for node in cluster)

    # Retry, because on a busy machine a disk may store the agreed value before the kill.
    until(restarts_with_the_value_before, timeout=60, description="all voters start with the value before")
