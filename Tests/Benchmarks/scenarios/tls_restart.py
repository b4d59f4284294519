"""How soon streams with TLS are back after their node restarts. The clients are `unum watch`, whose deadlines and pauses decide that."""

import time

from cryptography.hazmat.primitives.asymmetric import rsa

from scenarios.measuring import PROGRAM
from unum_harness.certificates import AUTHORITY, Certificate, tls_options
from unum_harness.client import parse_metrics
from unum_harness.waiting import until

# A watch has a stream to each address, so a hundred processes stand for 4,000.
ADDRESSES = [f"127.0.0.{number}" for number in range(1, 41)]
# The clients share the node's cores. With a key of this size the node does most of the work, and is the bottleneck.
KEY_BITS = 4096
# Seconds: several times what 4,000 handshakes take.
PATIENCE = 300


def await_streams(node, count):
    def streams():
        assert all(process.poll() in (None, 0) for process in node.host.sandbox.processes), (
            "a watch or the node has failed"
        )
        response = node.try_ask("GET /metrics")
        return parse_metrics(response.text)["unum_http_watchers"] if response.status == 200 else 0

    until(lambda: streams() >= count, timeout=PATIENCE, description=f"the node has {count} streams", interval=0.2)


def open_streams(node, count):
    """Returns the node's processor seconds. One watch starts after the other, so that no handshake is made in vain."""
    before = node.process.cpu_seconds()
    for opened in range(0, count, len(ADDRESSES)):
        urls = [f"https://{address}:8443" for address in ADDRESSES[: count - opened]]
        # The watches stand for other machines. At the node's own priority, they would leave it a hundredth of the cores.
        command = ["chrt", "--idle", 0, PROGRAM, "watch", "--ca-file", node.host.sandbox.directory / "root.pem", *urls]
        node.host.spawn(command, log=node.directory / "watches.log")
        await_streams(node, opened + len(urls))
    return node.process.cpu_seconds() - before


def measure(host, count):
    certificate = Certificate(*ADDRESSES, issuer=AUTHORITY, key=rsa.generate_private_key(65537, KEY_BITS))
    tls = tls_options(host.sandbox.directory, certificate.chain, certificate.key_text())
    limits = "--watchers", 2 * count, "--connections-per-client", 2 * count
    node = host.start("--initial", 0, "--https", ":8443", *tls, *limits, program=PROGRAM).await_writable()
    handshakes = open_streams(node, count)
    assert node.stop() == 0, node.log()
    began = time.monotonic()
    await_streams(node.start(wait=False), count)
    return {
        "processor s for the handshakes": handshakes,
        "s until all are back": time.monotonic() - began,
        "processor s until then": node.process.cpu_seconds(),
    }
