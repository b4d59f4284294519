"""Real proxies crossed with faults, and six rules that hold for every pair.

Pools, balancing and HTTP/2 change what a connection means, so a client that survives a fault when it asks the nodes may
not survive it behind a proxy. Here the clients know only the proxy's address. As in `test_fault_table.py`, a row says
nothing about the outcome. The faulty machine is the one that serves the clients' watch, and the other two are *sound*.

Each pair runs with three *workloads*, because a cluster has only one value: a switch, a counter, and a lock.
A fourth, one holder of the lock, has a rule that only our HAProxy recipe keeps.
The tests at the end need more than a fault, such as a full pool.
"""

import contextlib
import functools
import itertools
import re
import shlex
import signal
import ssl
import time

import pytest

from unum_harness.certificates import client_context
from unum_harness.client import ACCEPT_JSON, Connection
from unum_harness.commands import ExitStatus, unum_command
from unum_harness.hosts.production import PROXY_NAME, Production
from unum_harness.project import HAPROXY_RECIPE
from unum_harness.rules import Judge, require
from unum_harness.tools.proxies import Caddy, HAProxy, Nginx
from unum_harness.waiting import DEFAULT_TIMEOUT, repeating, until

pytestmark = pytest.mark.slow

# All times are in seconds. A watch must have a new value within this time, or warn.
WATCH_TIME = 30
# A watch gives up on a silent stream after 9 s. A proxy without health checks may send the next one to the same node,
# and Caddy does that for a third of them. Ten in a row are too rare to matter.
RECOVERY_TIME = 10 * 9
# After a pause of more than 5 s, a node refuses the next write on each old connection.
LONG_PAUSE_TIME = 6
LEASE_TIME = 5
# A holder keeps the lock for longer than a lease, so it needs renewals.
HOLD_TIME = LEASE_TIME + 1
# A fault lasts until the recipe's checks have noticed it, which takes 6 s, and a lease has ended after that.
FAULT_TIME = 6 + LEASE_TIME + 1
# More frequent writes would only cost processor time.
WRITE_INTERVAL = 1
# Each add has its own digit of the sum in this base, so the digit tells how often it has counted.
BASE = 4
# A value has 63 bits besides its sign.
MAXIMUM_ADDS = 31


# The proxies


def recipe():
    return HAPROXY_RECIPE.read_text()


def haproxy(cluster):
    return HAProxy(cluster, recipe())


def newest_haproxy(cluster):
    """The step `newest_haproxy` of the checks brings this program."""
    return HAProxy(cluster, recipe(), program="haproxy-newest")


def nginx(cluster):
    """Two nodes take turns, which is the worst case: every other request returns to the faulty one."""
    return Nginx(cluster, "server node1:8443; server node2:8443; server node3:8443 backup;")


def caddy(cluster):
    return Caddy(cluster)


PROXIES = [haproxy, newest_haproxy, nginx, caddy]


# What the clients see


def stream_count(cluster, machine):
    return machine.node.metrics(cluster.authorization)["unum_http_watchers"]


class Site:
    """A cluster behind a proxy, and a watch on the operator's host that knows only the proxy."""

    def __init__(self, network, start_proxy, has_voters=False):
        self.cluster = Production(network, has_voters, ALLOWED_HOSTS=PROXY_NAME, CONNECTIONS_PER_CLIENT=1000)
        self.cluster.await_success("set 0 --wait all", self.cluster.machines)
        self.cluster.await_success("status", self.cluster.machines)
        self.proxy = start_proxy(self.cluster)
        self.cluster.await_success("get", [self.proxy])

        self._watched_file = network.directory / "watched"
        self._watched_file.touch()
        watch = unum_command(f"watch --cluster shop --file {self._watched_file} {self.proxy.url}")
        self.watch = self.cluster.spawn(watch, name="watch")
        self.await_watched("0")

        self.faulty = max(self.cluster.machines, key=functools.partial(stream_count, self.cluster))
        self.sound = [machine for machine in self.cluster.machines if machine is not self.faulty]

    def unum(self, arguments):
        return self.cluster.unum(arguments, [self.proxy])

    def watched_value(self):
        return self._watched_file.read_text().strip()

    def await_watched(self, value):
        until(lambda: self.watched_value() == value, RECOVERY_TIME, description=f"the watch gets {value}")

    def is_warning(self):
        """Whether the watch has warned, and has not taken that back."""
        output = self.watch.output()
        return output != "" and not output.endswith("the watch follows the cluster again\n")

    def written_stamps(self):
        """The generation and the value of each entry in the nodes' histories."""
        stamps = set()
        for machine in self.cluster.machines:
            history = machine.node.ask("GET /history", ACCEPT_JSON, self.cluster.authorization).json
            stamps |= {(entry["stamp"]["generation"], entry["stamp"]["text"]) for entry in history["entries"]}
        return stamps


class Holders:
    """Two loops of `unum lock` through the proxy. Their commands keep appending to one log."""

    def __init__(self, site):
        self._log = site.cluster.network.directory / "holders"
        self._log.touch()
        for name in ("first", "second"):
            append = f"while echo $UNUM_FENCING_TOKEN {name} >> {self._log}; do sleep 0.1; done"
            command = ["timeout", HOLD_TIME, "sh", "-c", append]
            lock = unum_command(
                ["lock", "--for", f"{LEASE_TIME}s", "--cluster", "shop", site.proxy.url, "--", *command]
            )
            # `--pdeathsig` kills `unum lock` when the test kills this shell.
            loop = f"while true; do setpriv --pdeathsig KILL {shlex.join(lock)}; sleep 0.5; done"
            site.cluster.spawn(["sh", "-c", loop], name=f"{name}-holder")
        until(self.tokens, description="somebody holds the lock")

    def tokens(self):
        """The fencing token of each run of lines that one command has written."""
        *complete_lines, _partial_line = self._log.read_text().split("\n")
        return [int(line.split()[0]) for line, _repeats in itertools.groupby(complete_lines)]


# The rules

# How often a write with this exit status may have been applied.
TIMES_APPLIED = {
    ExitStatus.SUCCESS: [1],
    ExitStatus.NOT_AS_ASKED: [1],
    ExitStatus.FAILURE: [0],
    ExitStatus.NO_RESPONSE: [0],
    ExitStatus.UNKNOWN_OUTCOME: [0, 1],
}


def exit_statuses_are_true(times_applied):
    """1. A write's exit status is true, and no write is applied twice."""
    for write, count in times_applied:
        require(count in TIMES_APPLIED.get(write.status, []), f"This write was applied {count} times:", write)


def the_watch_follows_or_warns(site, value):
    """2. A watch has a new value within 30 s, or warns."""
    until(lambda: site.watched_value() == value or site.is_warning(), WATCH_TIME, "the watch follows or warns")


def the_watch_finds_a_sound_node(site, value):
    """3. A watch gets the value while the fault lasts, because the proxy can reach a sound node."""
    site.await_watched(value)


def holders_never_overlap(holders):
    """4. No two commands hold the lock at once."""
    for earlier, later in itertools.pairwise(holders.tokens()):
        require(earlier < later, f"The holder with the token {later} has run after that with {earlier}.")


def the_lock_changes_hands(holders):
    """5. After the repair, the lock is taken again."""
    count = len(holders.tokens())
    until(lambda: len(holders.tokens()) > count, RECOVERY_TIME, description="there is a new holder")


def writes_work_again(site):
    """6. After the repair, a write through the proxy succeeds, and reaches the watch."""
    value = site.cluster.new_value()
    site.cluster.await_success(f"set {value}", [site.proxy], RECOVERY_TIME)
    site.await_watched(value)


def the_holder_keeps_its_lock(holder):
    """7. Behind our recipe, a holder keeps its lock when one node fails."""
    holder.terminate()
    status = holder.wait(DEFAULT_TIMEOUT)
    require(status == 128 + signal.SIGTERM, f"The holder has ended with status {status}:", holder.output())


# The faults. Each is a generator that causes the fault, yields, and repairs it.


def open_connections(client, port):
    """The client's own port of each connection that it has open to this port."""
    sockets = client.run(f"ss --no-header --tcp --numeric state established dport = :{port}")
    return set(re.findall(rf"{client.address}:(\d+)", sockets))


def drop_open_connections(client, servers, port):
    """Drops all packets of these hosts' open connections, as a firewall does that has forgotten them."""
    client_ports = ", ".join(open_connections(client, port))
    assert client_ports, "there is no open connection"
    client.drop(f"tcp sport {port} tcp dport {{ {client_ports} }}")
    for host in servers:
        host.drop(f"ip saddr {client.address} tcp sport {{ {client_ports} }}")


def node_killed(site):
    site.faulty.node.kill()
    yield
    site.faulty.start_node()


def node_paused(site):
    site.faulty.node.process.pause()
    yield
    site.faulty.node.process.resume()


def node_cut_off(site):
    site.cluster.network.partition([site.faulty.node], [machine.node for machine in site.sound])
    yield
    site.cluster.network.heal()


def host_vanishes(site):
    site.faulty.lose_power()
    yield
    site.faulty.connect()
    site.faulty.boot()


def connections_to_the_proxy_dropped(site):
    drop_open_connections(site.cluster.operator, [site.proxy.host], port=443)
    # There is no repair, because a firewall never remembers a connection again.
    yield


def connections_to_the_nodes_dropped(site):
    drop_open_connections(site.proxy.host, [machine.host for machine in site.cluster.machines], port=8443)
    yield


def proxy_reloaded_and_node_cut_off(site):
    site.proxy.reload()
    yield from node_cut_off(site)


NODE_FAULTS = [node_killed, node_paused, node_cut_off, host_vanishes]
FAULTS = [
    *NODE_FAULTS,
    connections_to_the_proxy_dropped,
    connections_to_the_nodes_dropped,
    proxy_reloaded_and_node_cut_off,
]


# The workloads. Each gets the fault as a context, and checks the rules that its clients can judge.


def let_the_fault_stand():
    # The time is part of the fault, so there is no condition to wait for.
    time.sleep(FAULT_TIME)


def switch(site, fault, judge):
    writes = {}

    with fault:
        # The watch comes first, because other requests would change whose turn it is in a round robin.
        value = site.cluster.new_value()
        site.cluster.await_success(f"set {value} --wait majority", site.sound)
        judge.check(the_watch_follows_or_warns, site, value)
        judge.check(the_watch_finds_a_sound_node, site, value)
        # Three writes in a row meet each node of a round robin.
        for _ in site.cluster.machines:
            value = site.cluster.new_value()
            writes[value] = site.unum(f"set {value}")
    judge.check(writes_work_again, site)

    values = [value for _generation, value in site.written_stamps()]
    judge.check(exit_statuses_are_true, [(write, values.count(value)) for value, write in writes.items()])


def counter(site, fault, judge):
    adds = {}
    amounts = iter([BASE**digit for digit in range(MAXIMUM_ADDS)])

    def add():
        if amount := next(amounts, None):
            adds[amount] = site.unum(f"add {amount}")

    # With two clients, one can go on while the other waits for a silent node.
    with repeating(add, add, interval=WRITE_INTERVAL):
        until(lambda: adds)
        with fault:
            let_the_fault_stand()
    site.cluster.await_success("status", site.cluster.machines, RECOVERY_TIME)

    total = int(site.faulty.node.linearizable_read(site.cluster.authorization).json["text"])
    judge.check(exit_statuses_are_true, [(add, total // amount % BASE) for amount, add in adds.items()])
    judge.check(writes_work_again, site)


def lock(site, fault, judge):
    holders = Holders(site)

    with fault:
        let_the_fault_stand()

    judge.check(the_lock_changes_hands, holders)
    judge.check(holders_never_overlap, holders)


def one_holder(site, fault, judge):
    """It has the default lease, which ends its command before the recipe's checks notice a fault."""
    script = "echo started; exec sleep infinity"
    command = unum_command(["lock", "--cluster", "shop", site.proxy.url, "--", "sh", "-c", script])
    holder = site.cluster.spawn(command, name="holder")
    until(lambda: "started\n" in holder.output(), description="the holder has the lock")

    with fault:
        let_the_fault_stand()
        judge.check(the_holder_keeps_its_lock, holder)


WORKLOADS = [switch, counter, lock]


# The table

# The other rows run in `nightly`.
DEFAULT_ROWS = [
    (nginx, connections_to_the_proxy_dropped, switch),
    (nginx, node_cut_off, switch),
    (haproxy, node_paused, counter),
    (haproxy, node_cut_off, one_holder),
    (caddy, node_killed, lock),
]


def rows():
    recipe_rows = itertools.product([haproxy, newest_haproxy], NODE_FAULTS, [one_holder])
    for row in [*itertools.product(PROXIES, FAULTS, WORKLOADS), *recipe_rows]:
        marks = [] if row in DEFAULT_ROWS else [pytest.mark.nightly]
        yield pytest.param(*row, marks=marks, id="-".join(part.__name__ for part in row))


@pytest.mark.parametrize("proxy, fault, workload", list(rows()))
def test_the_rules_hold(network, proxy, fault, workload):
    site = Site(network, proxy, has_voters=workload is not switch)
    judge = Judge()

    workload(site, contextlib.contextmanager(fault)(site), judge)

    if judge.failures:
        pytest.fail("\n\n".join(judge.failures), pytrace=False)


# Beside the table


def connect_to_the_proxy(site):
    """Opens a connection as a client does that is not one of Unum's, and so repeats nothing."""
    return Connection((site.proxy.address, 443), tls=client_context(), make_socket=site.cluster.operator.socket)


def state_of(site, machine):
    return machine.node.ask("GET /get", site.cluster.authorization).headers["unum-state"]


def is_connecting(host):
    return host.run("ss --no-header --tcp state syn-sent") != ""


def with_imitated_sni(config):
    """From 3.3 on, HAProxy sends the request's host as SNI, unless it gets `no-sni-auto`."""
    if "no-sni-auto" in config:
        return config
    return config.replace("default-server", "default-server sni req.hdr(host),field(1,:)", 1)


def test_the_recipe_works_with_the_default_sni_of_newer_haproxies(network):
    site = Site(network, lambda cluster: HAProxy(cluster, with_imitated_sni(recipe())))

    assert site.unum("set 1").has_succeeded


def test_a_reload_of_the_recipe_ends_the_streams_that_no_check_guards_any_more(network):
    impatient_recipe = re.sub(r"hard-stop-after \w+", "hard-stop-after 1s", recipe())
    site = Site(network, lambda cluster: HAProxy(cluster, impatient_recipe))
    with contextlib.closing(connect_to_the_proxy(site)) as stream:
        assert stream.send("GET /watch", site.cluster.authorization).head().status == 200

        site.proxy.reload()

        # Each try reads a chunk, such as a heartbeat.
        chunks = stream.chunks()
        with pytest.raises((ConnectionError, ssl.SSLError)):
            until(lambda: next(chunks, None) is None, description="the stream ends")


def test_a_pool_that_was_filled_during_a_pause_takes_the_next_write(network):
    site = Site(network, lambda cluster: Nginx(cluster, "server node1:8443;"))
    with contextlib.ExitStack() as stack:
        clients = [stack.enter_context(contextlib.closing(connect_to_the_proxy(site))) for _ in range(Nginx.POOL_SIZE)]
        site.faulty.node.process.pause()
        for client in clients:
            client.send("GET /get", site.cluster.authorization)
        # The time is the fault itself.
        time.sleep(LONG_PAUSE_TIME)
        site.faulty.node.process.resume()
        for client in clients:
            assert client.response().status == 200

        response = clients[0].ask("POST /set/1", site.cluster.authorization)

    assert response.status == 200, response.text


def test_a_watch_keeps_its_stream_on_the_last_node_while_it_looks_for_a_better_one(network):
    site = Site(network, lambda cluster: Nginx(cluster, "server node1:8443; server node2:8443; server node3:8443;"))
    survivor = site.faulty
    [stream] = open_connections(site.cluster.operator, port=443)
    for machine in site.sound:
        machine.host.drop("iif eth0")
        machine.node.kill()
    until(lambda: state_of(site, survivor) == "cut_off")
    until(lambda: is_connecting(site.proxy.host), description="the watch tries a vanished host")

    write = site.cluster.unum("set 1", [survivor])

    assert write.has_succeeded
    site.await_watched("1")
    # A new stream would wait 9 s at each vanished host.
    assert stream in open_connections(site.cluster.operator, port=443)
