"""`/trace` shows what a node has done recently. By default, only clients on the node's machine may see it.

A node makes a trace by replaying its recorded events. The trace is "exact" if the replay ends in the node's own state.
"""

import pytest

from unum_harness.client import ACCEPT_JSON, Client, Problem
from unum_harness.project import memory_limit_mib
from unum_harness.waiting import until


def test_a_trace_shows_a_write_as_text_and_as_json(start):
    node = start().await_writable()

    text = node.ask("GET /trace?last=60s").text
    trace = node.ask("GET /trace", ACCEPT_JSON).json
    filtered_trace = node.ask("GET /trace?about=nobody", ACCEPT_JSON).json

    assert text.endswith("the replay ended in the node's own state.\n")
    assert trace.keys() == {"lines", "events", "exact", "took_ms"}
    assert trace["exact"]
    assert trace["events"] > 0
    assert all(line.keys() == {"time", "direction", "text"} for line in trace["lines"])
    # `await_writable` has written 42.
    assert any("42" in line["text"] for line in trace["lines"])
    assert filtered_trace["lines"] == []


def test_a_trace_says_nothing_about_replay_protection_after_an_ack(start):
    node = start("--size", "2")
    start("--size", "2", "--join", node.address)
    until(lambda: node.ask("POST /set/5?wait=all").status == 200)

    texts = [line["text"] for line in node.ask("GET /trace", ACCEPT_JSON).json["lines"]]

    assert any(text.startswith("ack") for text in texts)
    assert [text for text in texts if not text or "no replay" in text] == []


PROXY_HEADERS = [
    "Forwarded: for=10.0.0.9",
    "X-Forwarded-For: 10.0.0.9",
    "x-forwarded-proto: https",
    "X-Real-IP: 10.0.0.9",
    "Via: 1.1 proxy",
]


@pytest.mark.parametrize("options, status", [([], 403), (["--trace-from", "any"], 200)])
def test_a_request_through_a_local_proxy_gets_a_trace_only_if_the_node_allows_it(start, options, status):
    node = start(*options)

    for header in PROXY_HEADERS:
        assert node.ask("GET /trace", header).status == status, header


@pytest.mark.parametrize("options, status", [([], 403), (["--trace-from", "any"], 200)])
def test_another_machine_gets_a_trace_only_if_the_node_allows_it(network, options, status):
    node = network.host("10.0.0.1/24").start(*options)
    until(lambda: node.ask("GET /trace").status == 200)
    other_host = network.host("10.0.0.2/24")
    remote_client = Client(("10.0.0.1", 8080), make_socket=other_host.socket)

    response = remote_client.ask("GET /trace", host="10.0.0.1:8080")

    assert response.status == status


def test_a_node_without_trace_memory_says_that_tracing_is_off(start):
    node = start("--trace-memory", "0")

    assert node.ask("GET /trace", ACCEPT_JSON).problem == Problem(503, "off")


def test_large_traces_are_streamed_one_at_a_time_within_the_manifests_memory_limit(start):
    node = start().await_writable()
    node.write_many(150_000)

    # A client that does not read its trace blocks other traces, but not writes.
    slow_client = node.connect(receive_buffer=4096).send("GET /trace")
    assert slow_client.head().headers["transfer-encoding"] == "chunked"
    assert node.ask("GET /trace", ACCEPT_JSON).problem == Problem(429, "busy")
    assert node.ask("POST /set/5").status == 200

    # Once the client has read its trace, the node serves the next one.
    first_trace = b"".join(slow_client.chunks())
    assert first_trace.endswith(b"the node's own state.\n")
    second_trace = slow_client.ask("GET /trace", ACCEPT_JSON).json
    assert len(second_trace["lines"]) > 10_000

    assert node.process.memory_mib() < memory_limit_mib()
