"""One table of faults on real hosts, and five rules that hold for every fault.

A test of a single fault checks only what its author expected. Here a row says nothing about the outcome: it breaks one
machine of Production.md's cluster, and repairs it. The rules judge all rows alike, by what an operator can see and do.

The faulty machine is node1, and the other two are *sound*. Each row runs with and without voters, on a *fresh* cluster
and on an *aged* one, in which node3 was replaced and all machines were rebooted.
"""

import concurrent.futures
import contextlib
import dataclasses
import enum
import itertools
import re
import time
from collections.abc import Callable

import pytest

from unum_harness.certificates import AUTHORITY, Certificate
from unum_harness.client import ACCEPT_JSON
from unum_harness.hosts.production import NAMES, Command, MemberList, Production, Secrets
from unum_harness.rules import Judge, require
from unum_harness.tools.strace import FOREVER, attached, strace, syncs_take
from unum_harness.waiting import until

# All times are in seconds. A fault becomes an alarm after five, and the alarm may take two more to show.
ALARM_TIME = 5 + 2
# Members notice a silent machine after a second or two, and a node that starts waits three for its seeds.
DETECTION_TIME = 2 + 3 + ALARM_TIME
# A node moves once the routes to its seeds have used another interface for 10 s. It looks every two.
REROUTE_TIME = 10 + 2 + DETECTION_TIME
# A node probes its disk every 30 s, and a probe counts as hung after 10 s.
DISK_PROBE_TIME = 30 + 10 + ALARM_TIME
# A slow sync outlasts a write's timeout of 2 s. The alarm needs two such probes, and a node looks every 5 s whether a
# probe is due.
SLOW_SYNC_TIME = 3
SLOW_DISK_TIME = 30 + 2 * (5 + SLOW_SYNC_TIME) + ALARM_TIME
# A watch's last heartbeat counts for 45 s.
LAST_HEARTBEAT_TIME = 45 + ALARM_TIME
# A watch looks at its output every 15 s, and stops its heartbeats if that has lain unread for 15 s.
HEARTBEAT_TIME = 15 + 15 + LAST_HEARTBEAT_TIME
# The slowest alarm to end is a disk's, which needs the next probe.
RECOVERY_TIME = DISK_PROBE_TIME
MAXIMUM_STATUS_TIME = 15
# An observation is long enough for a new alarm to show. More frequent samples would only cost processor time, because
# nodes count the deaths in between.
OBSERVATION_TIME = ALARM_TIME + 1
SAMPLE_INTERVAL = 2


class Variant(enum.Enum):
    """The cluster that a row runs on."""

    FRESH_GOSSIP = enum.auto()
    FRESH_VOTERS = enum.auto()
    AGED_GOSSIP = enum.auto()
    AGED_VOTERS = enum.auto()


WITH_VOTERS = (Variant.FRESH_VOTERS, Variant.AGED_VOTERS)
AGED = (Variant.AGED_GOSSIP, Variant.AGED_VOTERS)


# What the operator sees


@dataclasses.dataclass
class Observation:
    """Several runs of `unum status`, and for each sample the member lists of the sound nodes."""

    statuses: list[Command]
    member_lists: list[dict[str, MemberList]]


def faulty_machine(cluster):
    return cluster.machines[0]


def sound_machines(cluster):
    return cluster.machines[1:]


def faulty_first_and_last(cluster):
    """All machines in two orders, because a command prefers its first address."""
    return [cluster.machines, cluster.machines[::-1]]


def as_member(machine):
    return (machine.name, f"{machine.address}:7946")


def lists_all_machines(cluster, observer):
    """Whether a member list is that of a new cluster. A node that stays outside its tunnel fails no other check."""
    listed = cluster.member_list(observer)
    addresses = [as_member(machine) for machine in cluster.machines]
    return listed.addresses == addresses and len(listed.keys) == 1


def observe(cluster):
    """Takes samples for `OBSERVATION_TIME`. Commands run in the background, so that a slow one delays no sample."""
    sample_count = OBSERVATION_TIME // SAMPLE_INTERVAL + 1
    orders = itertools.cycle(faulty_first_and_last(cluster))
    statuses = []
    member_lists = []
    with concurrent.futures.ThreadPoolExecutor(sample_count) as pool:
        for sample in range(sample_count):
            if sample > 0:
                time.sleep(SAMPLE_INTERVAL)
            statuses.append(pool.submit(cluster.unum, "status", next(orders)))
            member_lists.append({machine.name: cluster.member_list(machine) for machine in sound_machines(cluster)})
    return Observation([status.result() for status in statuses], member_lists)


def complaints(status):
    """A status's report, without the lines that name machines which have no fault."""
    return re.sub(r"(?m)^(The voters are|Keys:) .*", "", status.stdout)


def require_write(cluster, *options, through, reaching):
    """Writes a new value once, with the addresses of some machines, and waits until the watches of others have it."""
    value = cluster.new_value()
    write = cluster.unum(" ".join(["set", value, *options]), through)
    require(write.has_succeeded, "A write has failed:", write)
    for machine in reaching:
        until(lambda: machine.watched_value() == value, description=f"the watch on {machine.name} gets this:\n{write}")


# The rules


def never_falsely_green(cluster, observation):
    """1. The status is healthy only if a write through each address succeeds, and reaches each watch."""
    if any(status.has_succeeded for status in observation.statuses):
        for machine in cluster.machines:
            require_write(cluster, through=[machine], reaching=cluster.machines)


def names_the_faulty_host(cluster, observation):
    """2. The status ends within 15 s. If unhealthy, it names the faulty host, and asks for no retired one."""
    for status in observation.statuses:
        require(status.seconds <= MAXIMUM_STATUS_TIME, "The status is too slow:", status)
        if status.has_succeeded:
            continue
        report = complaints(status)
        for retired in cluster.retired:
            # The retired machine's name is now that of a sound one, which the report may mention for other reasons.
            mention = rf"{re.escape(retired.address)}\b|{retired.name}[\w, ]* (is|are) down"
            require(not re.search(mention, report), "The status asks for the retired machine:", status)
        require(faulty_machine(cluster).name in report, "The status does not name the faulty host:", status)


def is_steady(cluster, observation):
    """3. The verdict and the member list stop changing, and the sound hosts stay members at their addresses."""
    for earlier, later in itertools.pairwise(observation.statuses):
        require(earlier.has_succeeded == later.has_succeeded, "The verdict has changed:", earlier, later)
    for earlier, later in itertools.pairwise(observation.member_lists):
        require(earlier == later, "A member list has changed:", earlier, later)
    for listed in observation.member_lists[-1].values():
        for machine in sound_machines(cluster):
            require(as_member(machine) in listed.addresses, f"A sound node does not list {machine.name}:", listed)


def the_switch_works(cluster):
    """4. A write with all addresses reaches the sound hosts, forced or not, also if the faulty one is first."""
    for machines in faulty_first_and_last(cluster):
        require_write(cluster, through=machines, reaching=sound_machines(cluster))
        require_write(cluster, "--force", through=machines, reaching=sound_machines(cluster))


def ends_by_itself(cluster, sound_processes, last_value):
    """5. After the repair the status becomes healthy and stays so, with the last value and no sound node's restart."""
    for machine in cluster.machines:
        description = f"{machine.name} lists each machine at its address, and all with one key"
        until(lambda: lists_all_machines(cluster, machine), RECOVERY_TIME, description, interval=1)
    for machines in faulty_first_and_last(cluster):
        cluster.await_success("status", machines, RECOVERY_TIME)

    observation = observe(cluster)
    for status in observation.statuses:
        require(status.has_succeeded, "The status has become unhealthy again:", status)
    for machine in sound_machines(cluster):
        value = machine.watched_value()
        require(value == last_value, f"The repair has changed {machine.name}'s value from {last_value} to {value}.")
    never_falsely_green(cluster, observation)
    for process in sound_processes:
        require(not process.has_exited(), "A sound node has ended.")


# The table


@dataclasses.dataclass(frozen=True)
class Row:
    fault: Callable
    stands_for: float
    by_default: Variant | None


TABLE = []


def row(stands_for=DETECTION_TIME, by_default=None):
    """Adds a generator to the table. It causes a fault, yields a check that the fault is in force, and repairs it.

    - `stands_for` is the documented time that the cluster may take to notice the fault.
    - `by_default` is a variant that runs in the default list of checks. The others run in `nightly`.
    """

    def add(fault):
        TABLE.append(Row(contextlib.contextmanager(fault), stands_for, by_default))

    return add


# Rows: the network

# A TLS handshake and a status need larger packets than this. Gossip and the responses to probes and writes do not.
LARGE_PACKETS = "iif eth0 meta length > 1000"


def is_unreachable(cluster, machine):
    return re.search("Failed to connect|timed out", cluster.curl(machine))


@row()
def host_off(cluster, machine):
    machine.lose_power()
    yield lambda: is_unreachable(cluster, machine)
    machine.connect()
    machine.boot()


@row(by_default=Variant.AGED_VOTERS)
def host_stays_off_while_the_others_reboot(cluster, machine):
    machine.shut_down()
    machine.disconnect()
    reboot(sound_machines(cluster))
    yield lambda: is_unreachable(cluster, machine)
    machine.connect()
    machine.boot()


@row()
def cut_off(cluster, machine):
    machine.host.drop("iif eth0")
    for sound in sound_machines(cluster):
        sound.host.drop(f"ip saddr {machine.address}")
    yield lambda: is_unreachable(cluster, machine)
    cluster.network.heal()


@row()
def one_member_dropped(cluster, machine):
    machine.host.drop(f"ip saddr {sound_machines(cluster)[0].address}")
    yield machine.host.has_blocked_packets
    machine.host.clear_firewall()


@row(by_default=Variant.FRESH_GOSSIP)
def udp_port_dropped(cluster, machine):
    machine.host.drop("udp dport 7946")
    yield machine.host.has_blocked_packets
    machine.host.clear_firewall()


@row()
def udp_port_rejected(cluster, machine):
    machine.host.reject("udp dport 7946")
    yield machine.host.has_blocked_packets
    machine.host.clear_firewall()


@row()
def all_udp_dropped(cluster, machine):
    machine.host.drop("meta l4proto udp")
    yield machine.host.has_blocked_packets
    machine.host.clear_firewall()


@row(stands_for=ALARM_TIME)
def client_port_dropped(cluster, machine):
    machine.host.drop("tcp dport 8443")
    yield machine.host.has_blocked_packets
    machine.host.clear_firewall()


@row()
def large_packets_lost(cluster, machine):
    machine.host.drop(LARGE_PACKETS)
    yield machine.host.has_blocked_packets
    machine.host.clear_firewall()


@row()
def large_packets_lost_after_the_handshake(cluster, machine):
    # The first byte after TCP's header of 256 bits is the type of a TLS record.
    application_data = "tcp sport 8443 @th,256,8 23"
    cluster.operator.drop(f"{LARGE_PACKETS} ip saddr {machine.address} {application_data}")
    yield cluster.operator.has_blocked_packets
    cluster.operator.clear_firewall()


@row()
def new_address(cluster, machine):
    machine.move_to("10.0.0.50")
    yield lambda: is_unreachable(cluster, machine)
    cluster.publish_names()


def add_outer_network(cluster):
    """Gives the machines a second network with their default route, so that the first one stands for a tunnel."""
    for number, machine in enumerate(cluster.machines, start=1):
        machine.host.add_interface(f"192.168.0.{number}/24", interface="outer", bridge="outside")
        machine.host.run("ip route add default via 192.168.0.254")


@row()
def tunnel_restarts(cluster, machine):
    add_outer_network(cluster)
    machine.disconnect()
    yield lambda: is_unreachable(cluster, machine)
    machine.connect()


@row()
def tunnel_comes_late(cluster, machine):
    add_outer_network(cluster)
    machine.shut_down()
    machine.disconnect()
    machine.boot()
    yield lambda: is_unreachable(cluster, machine)
    machine.connect()


@row(stands_for=REROUTE_TIME, by_default=Variant.FRESH_GOSSIP)
def seed_off_and_its_route_withdrawn(cluster, machine):
    add_outer_network(cluster)
    for sound in sound_machines(cluster):
        sound.host.drop("iif outer")
        # As in the README there are two seeds, so the faulty machine is node2's only seed on another machine.
        sound.restart_node(CLUSTER_ADDR="node1,node2")
    await_working(cluster)

    machine.lose_power()
    # On a routed network, the default route takes over for a host that is gone.
    default_route = f"{machine.address} via 192.168.0.254"
    for sound in sound_machines(cluster):
        sound.host.run(f"ip route add {default_route}")
    yield lambda: is_unreachable(cluster, machine)
    for sound in sound_machines(cluster):
        sound.host.run(f"ip route delete {default_route}")
    machine.connect()
    machine.boot()


# Rows: the settings


def own_report(cluster, machine):
    """How the machine's node describes itself and its cluster."""
    return machine.node.ask("GET /members", ACCEPT_JSON, cluster.authorization).json


@row()
def wrong_key(cluster, machine):
    machine.restart_node(dataclasses.replace(cluster.secrets, keys=Secrets.generate().keys))
    yield lambda: machine.node.metrics(cluster.authorization)['unum_messages_dropped_total{reason="encrypted"}'] > 0
    machine.restart_node()


@row()
def wrong_tokens(cluster, machine):
    machine.restart_node(dataclasses.replace(cluster.secrets, tokens=Secrets.generate().tokens))
    yield lambda: "error: 401" in cluster.curl(machine)
    machine.restart_node()


@row()
def wrong_cluster_name(cluster, machine):
    # The node would refuse to start on the data of another cluster.
    machine.restart_node(CLUSTER_NAME="shpo", DATA_DIR=machine.disk / "empty")
    yield lambda: own_report(cluster, machine)["cluster"] == "shpo"
    machine.restart_node()


@row()
def wrong_size(cluster, machine):
    machine.restart_node(CLUSTER_SIZE=30)
    yield lambda: own_report(cluster, machine)["size"] == 30
    machine.restart_node()


@row()
def old_size_after_a_shrink(cluster, machine):
    machine.restart_node(CLUSTER_SIZE=5)
    # The runbook's last check asks only one host.
    yield lambda: f"5 on {machine.name}" in cluster.unum("status", sound_machines(cluster)[:1]).stdout
    machine.restart_node()


@row()
def wrong_advertised_address(cluster, machine):
    machine.restart_node(ADVERTISE_ADDR="10.0.0.99")
    yield lambda: (machine.name, "10.0.0.99:7946") in cluster.member_list(machine).addresses
    machine.restart_node()


@row()
def no_variables(cluster, machine):
    machine.node.stop()
    machine.start_node_with_only(DATA_DIR=machine.disk / "empty")
    yield lambda: machine.node.value() == "42"
    machine.restart_node()


@row(stands_for=ALARM_TIME)
def expired_certificate(cluster, machine):
    expired = Certificate(*NAMES, issuer=AUTHORITY, days=(-365, -1))
    machine.restart_node(dataclasses.replace(cluster.secrets, certificate=expired))
    yield lambda: "certificate has expired" in cluster.curl(machine)
    machine.restart_node()


@row(stands_for=ALARM_TIME, by_default=Variant.FRESH_GOSSIP)
def certificate_of_another_ca(cluster, machine):
    untrusted = Certificate(*NAMES, issuer=Certificate())
    machine.restart_node(dataclasses.replace(cluster.secrets, certificate=untrusted))
    yield lambda: "certificate in certificate chain" in cluster.curl(machine)
    machine.restart_node()


# Rows: the machine


@row()
def paused_node(cluster, machine):
    machine.node.process.pause()
    yield lambda: "timed out" in cluster.curl(machine)
    machine.node.process.resume()


@row()
def paused_machine_with_an_abandoned_write(cluster, machine):
    connection = machine.node.connect()
    assert connection.ask("GET /get", cluster.authorization).status == 200
    abandoned_write = f"POST /set/{cluster.new_value()}"
    machine.node.process.pause()
    machine.watch.pause()
    machine.host.drop("iif eth0")
    yield lambda: "timed out" in cluster.curl(machine)
    machine.host.clear_firewall()
    machine.node.process.resume()
    machine.watch.resume()
    # TCP repeats a lost request at growing intervals, so it arrives at some time after the machine has woken.
    cluster.await_success("status", cluster.machines, RECOVERY_TIME)
    connection.ask(abandoned_write, cluster.authorization)


@row(stands_for=DISK_PROBE_TIME)
def full_disk(cluster, machine):
    machine.host.run(f"cat /dev/zero > {machine.disk}/filler || true")
    yield lambda: machine.host.run(f"stat --file-system --format %a {machine.disk}") == "0"
    machine.host.run(f"rm {machine.disk}/filler")


@row(stands_for=ALARM_TIME, by_default=Variant.FRESH_VOTERS)
def read_only_disk(cluster, machine):
    # The kernel does not remount a file system whose files are open for writing.
    with attached(strace("pwrite64", "error=EROFS"), [machine.node]):
        yield lambda: "read-only file system" in machine.node.log().lower()
    # A failed write is final, so the guide's repair includes a restart.
    machine.restart_node()


@row(stands_for=DISK_PROBE_TIME)
def hung_disk(cluster, machine):
    with syncs_take(FOREVER, [machine.node]):
        yield lambda: re.search("disk_failed|disk_degraded", machine.node.log())


@row(stands_for=SLOW_DISK_TIME)
def slow_disk(cluster, machine):
    with syncs_take(SLOW_SYNC_TIME, [machine.node]):
        yield lambda: "to sync a file" in machine.node.log()


def lacks_the_value(cluster, machine):
    return machine.watched_value() != machine.node.value(cluster.authorization)


@row(stands_for=ALARM_TIME)
def stopped_watch(cluster, machine):
    machine.stop_watch()
    yield lambda: lacks_the_value(cluster, machine)
    machine.start_watch()


@row(stands_for=ALARM_TIME)
def stopped_watch_beside_watches_of_all_hosts(cluster, machine):
    for sound in sound_machines(cluster):
        other_urls = [other.url for other in cluster.machines if other is not sound]
        sound.restart_watch_with_addresses([sound.url, *other_urls])
    await_working(cluster)

    machine.stop_watch()
    yield lambda: lacks_the_value(cluster, machine)
    machine.start_watch()


@row(stands_for=LAST_HEARTBEAT_TIME)
def watch_dies_in_each_run(cluster, machine):
    machine.restart_watch_for_ever("sleep 1; kill -9 $PPID")
    yield lambda: lacks_the_value(cluster, machine)
    machine.stop_watch()
    machine.start_watch()


@row(stands_for=HEARTBEAT_TIME)
def hung_reader_of_a_watch(cluster, machine):
    reader = machine.pipe_watch_into_reader()
    reader.pause()
    yield lambda: lacks_the_value(cluster, machine)
    reader.resume()


# The test


def reboot(machines):
    for machine in machines:
        machine.shut_down()
    for machine in machines:
        machine.boot()


def await_working(cluster):
    cluster.await_success("status", cluster.machines, RECOVERY_TIME)
    require_write(cluster, through=cluster.machines, reaching=cluster.machines)


@pytest.fixture
def cluster(network, variant):
    cluster = Production(network, has_voters=variant in WITH_VOTERS)
    await_working(cluster)
    if variant in AGED:
        cluster.replace(cluster.machines[-1])
        await_working(cluster)
        reboot(cluster.machines)
        await_working(cluster)
    return cluster


def combinations():
    # The longest rows come first, so that the workers finish together.
    rows = sorted(TABLE, key=lambda row: row.stands_for, reverse=True)
    for row, variant in itertools.product(rows, Variant):
        marks = [] if variant == row.by_default else [pytest.mark.nightly]
        yield pytest.param(row, variant, marks=marks, id=f"{row.fault.__name__}-{variant.name.lower()}")


@pytest.mark.slow
@pytest.mark.parametrize("row, variant", list(combinations()))
def test_the_rules_hold(cluster, row, variant):
    judge = Judge()

    with row.fault(cluster, faulty_machine(cluster)) as is_in_force:
        sound_processes = [machine.node.process for machine in sound_machines(cluster)]
        cluster.await_success(f"set {cluster.new_value()}", sound_machines(cluster))
        # The promise under test is that this time is enough, so there is no condition to wait for.
        time.sleep(row.stands_for)
        observation = observe(cluster)
        until(is_in_force, description="the fault is in force")

        judge.check(never_falsely_green, cluster, observation)
        judge.check(names_the_faulty_host, cluster, observation)
        judge.check(is_steady, cluster, observation)
        judge.check(the_switch_works, cluster)
        last_value = sound_machines(cluster)[0].watched_value()
    judge.check(ends_by_itself, cluster, sound_processes, last_value)

    if judge.failures:
        pytest.fail("\n\n".join(judge.failures), pytrace=False)
