"""How soon streams with TLS are back after their node restarts.

The clients are real processes of `unum watch`, because the result depends on their timeouts and their backoff.
"""

import time

from cryptography.hazmat.primitives.asymmetric import rsa

from scenarios.measuring import PROGRAM
from unum_harness.certificates import AUTHORITY, Certificate, tls_options
from unum_harness.client import parse_metrics
from unum_harness.commands import ExitStatus
from unum_harness.hosts.namespaces import Host
from unum_harness.node import Node
from unum_harness.waiting import until

# `unum watch` opens a stream to each address, so a hundred processes hold 4,000 streams.
ADDRESSES = [f"127.0.0.{number}" for number in range(1, 41)]
HTTPS_PORT = 8443
# The clients share the node's cores. With a key of this size the node does most of the work, and is the bottleneck.
KEY_BITS = 4096
# Seconds: several times what 4,000 handshakes take.
TIMEOUT = 300
# The clients stand for other machines. At the node's own priority, they would leave it a hundredth of the cores.
LOWEST_PRIORITY = ["chrt", "--idle", "0"]


def await_streams(node: Node, count: int) -> None:
    def stream_count() -> float:
        for process in node.host.sandbox.processes:
            if process.has_exited():
                assert process.returncode == ExitStatus.SUCCESS, "a watch or the node has failed"
        response = node.try_ask("GET /metrics")
        if response.status != 200:
            return 0
        return parse_metrics(response.text)["unum_http_watchers"]

    until(lambda: stream_count() >= count, TIMEOUT, description=f"the node has {count} streams", interval=0.2)


def open_streams(node: Node, count: int) -> None:
    """Starts one client at a time, so that no handshake has to be repeated."""
    ca_file = node.host.sandbox.directory / "root.pem"
    opened = 0
    while opened < count:
        missing = count - opened
        urls = [f"https://{address}:{HTTPS_PORT}" for address in ADDRESSES[:missing]]
        command = [*LOWEST_PRIORITY, PROGRAM, "watch", "--ca-file", str(ca_file), *urls]
        node.host.spawn(command, log=node.directory / "watches.log")
        opened += len(urls)
        await_streams(node, opened)


def start_node(host: Host, stream_limit: int) -> Node:
    key = rsa.generate_private_key(public_exponent=65537, key_size=KEY_BITS)
    certificate = Certificate(*ADDRESSES, issuer=AUTHORITY, key=key)
    tls = tls_options(host.sandbox.directory, certificate.chain, certificate.key_text())
    limits = [f"--watchers={stream_limit}", f"--connections-per-client={stream_limit}"]
    node = host.start("--size", 1, "--initial", 0, "--https", f":{HTTPS_PORT}", *tls, *limits, program=PROGRAM)
    return node.await_writable()


def measure(host: Host, count: int) -> dict[str, float]:
    node = start_node(host, stream_limit=2 * count)
    cpu_before = node.process.cpu_seconds()
    open_streams(node, count)
    handshake_cpu_seconds = node.process.cpu_seconds() - cpu_before

    status = node.stop()
    assert status == ExitStatus.SUCCESS, node.log()
    restarted_at = time.monotonic()
    node.start(wait=False)
    await_streams(node, count)
    return {
        "processor s for the handshakes": handshake_cpu_seconds,
        "s until all are back": time.monotonic() - restarted_at,
        "processor s until then": node.process.cpu_seconds(),
    }
