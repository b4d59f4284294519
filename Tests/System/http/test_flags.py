"""The value as feature flags: through OpenFeature's own SDK, as a browser's provider asks, and in the recipe."""

import hashlib
import json
import os
import sys

import pytest
from openfeature import api
from openfeature.contrib.provider.ofrep import OFREPProvider
from openfeature.evaluation_context import EvaluationContext
from openfeature.exception import ErrorCode

from unum_harness.client import request
from unum_harness.documents import Command, Reader, blocks
from unum_harness.project import ROOT
from unum_harness.waiting import until

FLAGS = "/ofrep/v1/evaluate/flags"
READ = "r" * 24
SITE = "https://shop.example"


@pytest.fixture
def sdk(monkeypatch):
    """Makes a client of the SDK that asks a node."""
    monkeypatch.setenv("no_proxy", "*")

    def client(node, **options):
        api.set_provider_and_wait(OFREPProvider(node.url, timeout=20, **options), node.url)
        return api.get_client(node.url)

    yield client
    api.clear_providers()


def ready(node):
    until(node.is_ready)
    return node


def number(user):
    """As the guide defines it."""
    return int.from_bytes(hashlib.sha256(user.encode()).digest()[:4]) % 100


def value_of(details):
    assert details.error_code is None, details
    return details.value


def assert_views(client, value):
    assert value_of(client.get_integer_details("value", 1)) == value
    assert value_of(client.get_string_details("text", "")) == str(value)
    assert value_of(client.get_boolean_details("on", False)) == (value != 0)
    assert sum(value_of(client.get_boolean_details(f"bit-{bit}", False)) << bit for bit in range(64)) == value % 2**64
    assert value_of(client.get_boolean_details("rollout", False, EvaluationContext("alice"))) == (
        number("alice") < value
    )


def context(user):
    return json.dumps({"context": {"targetingKey": user, "plan": {"seats": [1, None]}}})


def test_the_sdk_evaluates_every_view_across_writes_and_a_killed_node(start, sdk):
    first = start("--initial", "0")
    nodes = [ready(node) for node in (first, *(start("--initial", "0", "--join", first.address) for _ in range(2)))]
    clients = [sdk(node) for node in nodes]
    assert_views(clients[1], 0)
    until(lambda: first.ask("POST /set/99?wait=3").status == 200)
    for client in clients:
        assert_views(client, 99)
    first.kill()
    assert clients[0].get_integer_value("value", -1) == -1
    for value in 2**63 - 1, -(2**63) + 6:
        assert nodes[1].ask(f"POST /set/{value}?wait=2&timeout=15s").status == 200
        assert_views(clients[2], value)


def test_a_user_is_in_a_rollout_from_the_value_above_their_number_on(node):
    for user in [
        "alice",
        "bob",
        "Zoë 🙂",
        "0",
        *(next(f"u{n}" for n in range(9999) if number(f"u{n}") == edge) for edge in (0, 99)),
    ]:
        for value, is_in in (
            (-1, False),
            (number(user), False),
            (number(user) + 1, True),
            (100, True),
            (2**63 - 1, True),
        ):
            node.ask(f"POST /set/{value}")
            assert node.ask(f"POST {FLAGS}/rollout", body=context(user)).json["value"] is is_in, (user, value)


def test_the_sdk_gets_its_default_and_the_reason_for_it(node, sdk):
    client = sdk(node)
    node.ask("POST /set/50")
    for key, code in (
        ("rollout", "TARGETING_KEY_MISSING"),
        ("value", "TYPE_MISMATCH"),
        *((key, "FLAG_NOT_FOUND") for key in ("nothing", "bit-64", "bit-01", "bit--1", "on/off")),
    ):
        details = client.get_boolean_details(key, True)
        assert (details.value, details.error_code) == (True, ErrorCode(code)), key
    for body, code, words in (
        ("on", "PARSE_ERROR", "must be JSON"),
        *((body, "INVALID_CONTEXT", "targetingKey a string") for body in ("[]", '{"context":5}', context(5))),
    ):
        response = node.ask(f"POST {FLAGS}/rollout", body=body)
        assert (response.status, response.json["key"], response.json["errorCode"]) == (400, "rollout", code), body
        assert words in response.json["errorDetails"]


@pytest.mark.parametrize("value", [-1, 0, 100, 101])
def test_a_rollout_to_nobody_or_everybody_needs_no_key(node, sdk, value):
    node.ask(f"POST /set/{value}")
    for who in None, EvaluationContext(attributes={"targetingKey": 5}):
        assert value_of(sdk(node).get_boolean_details("rollout", value <= 0, who)) is (value > 0)


def test_nothing_that_a_flag_does_not_read_can_fail_it(node, sdk):
    node.ask("POST /set/50")
    for body in "no JSON", "[]", '{"context":5}', context(5), context({}), "[" * 60_000:
        assert node.ask(f"POST {FLAGS}/on", body=body).json["value"] is True, body[:50]
        flags = node.ask(f"POST {FLAGS}", body=body).json["flags"]
        assert [flag["key"] for flag in flags if "value" not in flag] == ["rollout"], body[:50]
    odd = {
        "groups": ["x" * 60] * 1000,
        "cut": "\ud83d",
        "nul": "\0",
        "": None,
        "huge": 10**400,
        "deep": [[{"\ud83d": 1e308}]],
    }
    assert value_of(sdk(node).get_boolean_details("rollout", False, EvaluationContext("alice", odd))) is True
    for size, status in (65_536, 200), (65_537, 413):
        body = context("alice").ljust(size)
        chunks = (
            request(f"POST {FLAGS}/rollout", "Transfer-Encoding: chunked") + f"{size:x}\r\n{body}\r\n0\r\n\r\n".encode()
        )
        assert (
            node.ask(f"POST {FLAGS}/rollout", body=body).status
            == node.connect().write(chunks).response().status
            == status
        )


def test_providers_learn_that_their_node_is_cut_off(start, sdk):
    other = start().await_writable()
    node = ready(start("--join", other.address))
    client = sdk(node)
    assert client.get_boolean_details("on", False).flag_metadata == {"state": "ready", "generation": 1}
    known = "If-None-Match: " + node.ask(f"POST {FLAGS}").headers["etag"]
    events = node.watch("?flags")
    assert [next(events).get("event") for _ in range(3)] == ["state", "value", None]
    other.kill()
    assert [next(events)["data"] for _ in range(2)] == [{"state": "alone"}, {"type": "refetchEvaluation"}]
    alone = {"state": "alone", "generation": 1}
    assert client.get_boolean_details("on", False).flag_metadata == alone
    response = node.ask(f"POST {FLAGS}", known)
    assert response.status == 200 and all(
        part["metadata"] == alone for part in [response.json, *response.json["flags"]]
    )


def test_a_node_without_a_value_gives_no_flags_and_one_that_drains_still_does(start, sdk):
    waiting = start("--size", "2", "--join", "127.0.0.1:9", "--drain", "60")
    client = sdk(waiting)
    details = client.get_integer_details("value", 7)
    assert details.value == 7 and "not ready" in details.error_message
    assert waiting.ask(f"POST {FLAGS}").status == 503
    draining = ready(start("--drain", "60"))
    for node in waiting, draining:
        node.process.terminate()
        until(lambda: "Leaving" in node.log())
    assert (client.get_integer_value("value", 7), sdk(draining).get_integer_value("value", 7)) == (7, 42)


def test_flags_need_the_token_for_reading(start, sdk):
    node = ready(start(tokens=f"read {READ}"))
    assert sdk(node).get_integer_details("value", 7).error_message == "unauthorized"
    assert sdk(node, headers_factory=lambda: {"Authorization": f"Bearer {READ}"}).get_integer_value("value", 7) == 42
    assert node.ask(f"POST {FLAGS}").status == 401
    assert "eventStreams" not in node.ask(f"POST {FLAGS}", f"Authorization: Bearer {READ}").json


def test_all_flags_at_once_are_the_single_ones_and_their_tag_covers_the_user(node):
    early, late = sorted(["alice", "bob"], key=number)
    node.ask(f"POST /set/{number(late)}")
    for body in context(early), "{}":
        flags = node.ask(f"POST {FLAGS}", body=body).json["flags"]
        assert len(flags) == 68 and flags == [node.ask(f"POST {FLAGS}/{flag['key']}", body=body).json for flag in flags]
    known = "If-None-Match: " + node.ask(f"POST {FLAGS}", body=context(early)).headers["etag"]
    assert [node.ask(f"POST {FLAGS}", known, body=body).status for body in (context(early), context(late), "{}")] == [
        304,
        200,
        200,
    ]
    node.ask("POST /set/100")
    assert node.ask(f"POST {FLAGS}", known, body=context(early)).status == 200


@pytest.mark.parametrize(
    "field", [None, "Last-Event-ID: 999999.5"], ids=["new", "from a cluster that has started over"]
)
def test_the_stream_that_the_flags_name_asks_for_a_refetch_after_each_write(node, field):
    [stream] = node.ask(f"POST {FLAGS}").json["eventStreams"]
    assert stream["type"] == "sse"
    events = node.watch(stream["endpoint"]["requestUri"].removeprefix("/watch"), field)
    refetch = {"data": {"type": "refetchEvaluation"}}
    assert [next(events).get("event"), next(events).get("event")] == ["state", "value"] and next(events) == refetch
    node.ask("POST /set/5")
    assert next(events)["data"]["value"] == 5 and next(events) == refetch


def test_only_a_named_site_may_see_responses_and_only_those_of_reads(start):
    node = ready(start("--allowed-origin", f"{SITE.upper()}:443,http://localhost:3000"))

    def grant(line, origin):
        return node.ask(line, f"Origin: {origin}").headers.get("access-control-allow-origin")

    for line in "GET /get", "HEAD /watch", f"POST {FLAGS}", f"POST {FLAGS}/nothing", f"OPTIONS {FLAGS}/on":
        assert grant(line, SITE) == SITE, line
        for other in "http://shop.example", f"{SITE}:8443", f"{SITE}.evil.example", "http://localhost", "null":
            assert grant(line, other) is None, (line, other)
    for line in "GET /members", "GET /history", "GET /metrics", "GET /", "OPTIONS /set/5", "POST /set/5":
        assert grant(line, SITE) is None, line
    for line in "POST /set/5", "POST /notify/5/9", "GET /watch?failing=x":
        assert node.ask(line, f"Origin: {SITE}").status == 403, line
    assert node.etag() == "0.42"


def test_the_recipe_for_a_rollout(network, tmp_path):
    reader = Reader(network, tmp_path)
    [node], [install, service], steps = blocks(ROOT / "deploy/examples/python-rollout/README.md")
    assert all(f'"{name}==' in (ROOT / "Tests/pyproject.toml").read_text() for name in install.line.split()[2:])
    reader.follow([node])
    network.spawn(reader.shell(f"PATH={os.path.dirname(sys.executable)}:$PATH exec {ROOT}/{service.line}"))
    for step in steps:
        reader.run(step)
    reader.stop_nodes()
    reader.run(Command(steps[-1].line, steps[0].expected_output))
