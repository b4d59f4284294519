"""Node.js 26 as a client, with its own `fetch` and `EventSource`.

It runs on a host of its own and uses a host name, because it sends other header fields to loopback.
"""

import pytest

from unum_harness.commands import require_tool, run
from unum_harness.waiting import until

pytestmark = pytest.mark.release

HOST_NAME = "flags.internal"
URL = f"http://{HOST_NAME}:8080"
# Its arguments are a method and a URL. It prints the body of a successful response.
FETCH = """
    const [, method, url] = process.argv;
    const response = await fetch(url, { method });
    const body = await response.text();
    if (!response.ok) throw new Error(body);
    console.log(body);
"""
# It prints each value of the stream whose URL is its argument.
FOLLOW = """
    const stream = new EventSource(process.argv[1]);
    stream.addEventListener("value", (event) => console.log(JSON.parse(event.data).value));
    // Stay alive while the stream reconnects, as a server would.
    setInterval(() => {}, 1000);
"""


@pytest.fixture
def nodejs():
    """The command that runs the script in its next argument."""
    program = require_tool("node")
    if not run([program, "--version"]).startswith("v26."):
        pytest.skip("Node.js 26 is not installed; `.ci/run nodejs` brings it")
    return [program, "--experimental-eventsource", "--no-warnings", "--input-type=module", "--eval"]


def test_nodejs_reads_writes_and_follows_a_cluster_that_starts_over(nodejs, network, tmp_path):
    cluster = network.cluster(3, "--size", 3)
    client = network.host("10.0.0.9/24")
    client.set_names({HOST_NAME: [node.address for node in cluster]})
    follower = client.spawn([*nodejs, FOLLOW, f"{URL}/watch"], log=tmp_path / "values")

    def fetch(method, target):
        return run([*client.nsenter, *nodejs, FETCH, method, URL + target]).strip()

    def await_followed(*values):
        until(lambda: tuple(follower.output().split()) == values)

    await_followed("42")
    fetch("POST", "/set/7?wait=all")
    assert fetch("GET", "/get") == "7"
    await_followed("42", "7")

    # The nodes have no disks, so they lose the value.
    cluster.kill()
    for node in cluster:
        node.start()
    cluster.await_formed()
    await_followed("42", "7", "42")

    fetch("POST", "/set/8?wait=all")
    assert fetch("GET", "/get") == "8"
    await_followed("42", "7", "42", "8")
