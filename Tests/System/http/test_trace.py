"""/trace: what a node did lately, for its own machine only."""

import pytest

from unum_harness.client import ACCEPT_JSON, Client, Problem
from unum_harness.project import memory_limit_mib
from unum_harness.waiting import until


def test_a_trace_tells_what_the_node_did_as_text_and_as_json(start):
    node = start().await_writable()
    assert node.ask("GET /trace?last=60s").text.endswith("the replay ended in the node's own state.\n")
    trace = node.ask("GET /trace", ACCEPT_JSON).json
    assert trace.keys() == {"lines", "events", "exact", "took_ms"} and trace["exact"] and trace["events"] > 0
    assert all(line.keys() == {"time", "direction", "text"} for line in trace["lines"])
    assert any("42" in line["text"] for line in trace["lines"])
    assert node.ask("GET /trace?about=nobody", ACCEPT_JSON).json["lines"] == []


@pytest.mark.parametrize(
    "field",
    [
        "Forwarded: for=10.0.0.9",
        "X-Forwarded-For: 10.0.0.9",
        "x-forwarded-proto: https",
        "X-Real-IP: 10.0.0.9",
        "Via: 1.1 proxy",
    ],
)
def test_a_proxy_on_the_same_machine_does_not_open_the_trace(start, field):
    assert start().ask("GET /trace", field).status == 403
    assert start("--trace-from", "any").ask("GET /trace", field).status == 200


@pytest.mark.parametrize("options, status", [([], 403), (["--trace-from", "any"], 200)])
def test_another_machine_gets_a_trace_only_if_the_node_allows_it(network, options, status):
    node = network.host("10.0.0.1/24").start(*options)
    until(lambda: node.ask("GET /trace").status == 200)
    outsider = Client(("10.0.0.1", 8080), network.host("10.0.0.2/24").socket)
    assert outsider.ask("GET /trace", host="10.0.0.1:8080").status == status


def test_a_node_that_records_nothing_says_so(start):
    assert start("--trace-memory", "0").ask("GET /trace", ACCEPT_JSON).problem == Problem(503, "off")


def test_traces_of_a_busy_node_are_streamed_one_at_a_time_and_fit_the_manifests_memory_limit(start):
    node = start().await_writable()
    node.write_many(150_000)
    stuck = node.connect(receive_buffer=4096).send("GET /trace")
    assert stuck.head().headers.get("transfer-encoding") == "chunked"
    assert node.ask("GET /trace", ACCEPT_JSON).problem == Problem(429, "busy")
    assert node.ask("POST /set/5").status == 200
    assert b"".join(stuck.chunks()).endswith(b"the node's own state.\n")
    assert len(stuck.ask("GET /trace", ACCEPT_JSON).json["lines"]) > 10_000
    assert node.process.memory_mib() < memory_limit_mib()
