"""Measures single commands from their start to their end, and prints two tables.

- Failover: what a host that has vanished, or a node that hangs, costs a command that lists it first, beside etcdctl.
- Start: the processor time of a command, beside curl's for the same request.
"""

import os
import time
from statistics import median
from typing import NamedTuple

from peers import etcd
from scenarios import lan
from scenarios.consensus import Etcd
from scenarios.measuring import PROGRAM, milliseconds_since, print_header, print_row
from unum_harness.commands import require_tool, run
from unum_harness.hosts.namespaces import Host
from unum_harness.processes import Process

FAILOVER_ROUNDS = 21  # A write takes milliseconds, and single runs differ by a third.
START_ROUNDS = 40  # A start takes milliseconds, and single runs differ by a third.
HTTPS_PORT = 8443
# Without a proxy, and without variables of Unum.
ENVIRONMENT = {"PATH": os.environ["PATH"], "ETCDCTL_API": "3"}


class Cost(NamedTuple):
    milliseconds: float
    processor_milliseconds: float


def cost_of(command: list[str]) -> Cost:
    silence = [(os.POSIX_SPAWN_OPEN, descriptor, os.devnull, os.O_WRONLY, 0) for descriptor in (1, 2)]
    start = time.monotonic()
    pid = os.posix_spawn(command[0], command, ENVIRONMENT, file_actions=silence)
    _, status, usage = os.wait4(pid, 0)
    assert status == 0, f"{command} failed"
    return Cost(milliseconds_since(start), (usage.ru_utime + usage.ru_stime) * 1000)


def median_costs(commands: list[list[str]], rounds: int) -> list[Cost]:
    """Runs the commands in turns."""
    results = [[cost_of(command) for command in commands] for _ in range(rounds)]
    return [
        Cost(median(cost.milliseconds for cost in costs), median(cost.processor_milliseconds for cost in costs))
        for costs in zip(*results)
    ]


def start_servers(host: Host) -> list[Process]:
    """Starts a lone node with TLS, and a lone member of etcd."""
    directory = host.sandbox.directory
    subject = f"-subj /CN=unum -addext subjectAltName=IP:{host.address}"
    key = "-newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes"
    run(f"openssl req -x509 {key} {subject} -keyout {host.name}.key -out {host.name}.crt", cwd=directory)
    files = {"TLS_CERT_FILE": directory / f"{host.name}.crt", "TLS_KEY_FILE": directory / f"{host.name}.key"}
    nodes = lan.unum_nodes([host], disk=True, CLUSTER_NAME="shop", HTTPS_ADDR=f"0.0.0.0:{HTTPS_PORT}", **files)
    lan.start(nodes)
    return [nodes[0].process, Etcd([host]).nodes[0].process]


def compare_failover(sound: Host, hung: Host, vanished: list[Host]) -> None:
    situations = {"nothing": [], "a vanished host": vanished[:1], "two of them": vanished, "a node that hangs": [hung]}
    print_header("before the sound address", "`etcdctl put`", "`unum get`", "`unum set`")
    for title, bad_hosts in situations.items():
        addresses = [str(host.address) for host in [*bad_hosts, sound]]
        endpoints = ",".join(f"{address}:{etcd.CLIENT_PORT}" for address in addresses)
        commands = [[require_tool("etcdctl"), "--endpoints", endpoints, "put", "key", "1"]]
        for words in ("get", "set 1"):
            commands.append([PROGRAM, *words.split(), "--cluster", "shop", *addresses])
        costs = median_costs(commands, FAILOVER_ROUNDS)
        print_row(title, *(f"{cost.milliseconds:,.0f} ms" for cost in costs))


def time_write_without_cluster(vanished: Host, sound: list[Host]) -> None:
    """Two addresses that agree choose the cluster. etcdctl has no such step."""
    addresses = [str(host.address) for host in [vanished, *sound]]
    [cost] = median_costs([[PROGRAM, "set", "1", *addresses]], FAILOVER_ROUNDS)
    print_row("a vanished host, without `--cluster`", "", "", f"{cost.milliseconds:,.0f} ms")


def compare_starts(host: Host) -> None:
    plain = f"{host.address}:{lan.HTTP_PORT}"
    secure = f"https://{host.address}:{HTTPS_PORT}"
    certificate = host.sandbox.directory / f"{host.name}.crt"
    # Each request as curl's arguments, and as Unum's.
    requests = {
        "`get`": (f"{plain}/get", f"get {plain}"),
        "`set`": (f"--request POST {plain}/set/7", f"set 7 {plain}"),
        "`health --live`": (f"{plain}/livez", f"health --live --http={plain}"),
        "`get` over TLS": (f"--cacert {certificate} {secure}/get", f"get --ca-file={certificate} {secure}"),
    }
    print_header("processor time", "curl", "unum", "ratio")
    for title, (curl_arguments, unum_arguments) in requests.items():
        curl_command = [require_tool("curl"), "--disable", "--silent", "--fail", *curl_arguments.split()]
        costs = median_costs([curl_command, [PROGRAM, *unum_arguments.split()]], START_ROUNDS)
        curl_time, unum_time = (cost.processor_milliseconds for cost in costs)
        print_row(title, f"{curl_time:.1f} ms", f"{unum_time:.1f} ms", f"{unum_time / curl_time:.2f}")


def compare() -> None:
    with lan.hosts(5) as (sound, second_sound, hung, *vanished):
        start_servers(sound)
        start_servers(second_sound)
        for process in start_servers(hung):
            process.pause()
        for host in vanished:
            host.drop("meta l4proto tcp")
        compare_failover(sound, hung, vanished)
        time_write_without_cluster(vanished[0], [sound, second_sound])
        compare_starts(sound)
