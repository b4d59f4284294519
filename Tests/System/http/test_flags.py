"""The value as feature flags: through OpenFeature's SDK, through the requests of its browser provider, and in the
example of a rollout.

The flag `on` is true unless the value is 0. The flag `rollout` reads the value as a percentage of users. A stamp is
written as "generation.value". A new node holds 0.42.
"""

import hashlib
import itertools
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
# value, text, on, rollout, and one flag for each bit.
FLAG_COUNT = 4 + 64
REFETCH_EVENT = {"data": {"type": "refetchEvaluation"}}
READ_TOKEN = "r" * 24
SITE = "https://shop.example"
INT64_MIN = -(2**63)
INT64_MAX = 2**63 - 1


@pytest.fixture
def sdk(monkeypatch):
    """A function that creates an OpenFeature client for a node."""
    monkeypatch.setenv("no_proxy", "*")

    def create_client(node, **options):
        provider = OFREPProvider(node.url, timeout=20, **options)
        api.set_provider_and_wait(provider, domain=node.url)
        return api.get_client(domain=node.url)

    yield create_client
    api.clear_providers()


def await_ready(node):
    until(node.is_ready)
    return node


def bucket(user):
    """The user's rollout bucket, from 0 to 99, as the guide defines it."""
    digest = hashlib.sha256(user.encode()).digest()
    return int.from_bytes(digest[:4]) % 100


def user_in_bucket(wanted):
    users = (f"u{number}" for number in itertools.count())
    return next(user for user in users if bucket(user) == wanted)


def context(user):
    """The body of an evaluation request for this user."""
    return json.dumps({"context": {"targetingKey": user, "plan": {"seats": [1, None]}}})


def value_of(details):
    """The value of an evaluation. Fails if the SDK has fallen back to the default."""
    assert details.error_code is None, details
    return details.value


def is_on(client, flag, evaluation_context=None):
    return value_of(client.get_boolean_details(flag, default_value=False, evaluation_context=evaluation_context))


def assert_flags_match(client, value):
    assert value_of(client.get_integer_details("value", default_value=1)) == value
    assert value_of(client.get_string_details("text", default_value="")) == str(value)
    assert is_on(client, "on") == bool(value)
    for bit in range(64):
        is_set = bool(value & (1 << bit))
        assert is_on(client, f"bit-{bit}") == is_set, bit
    includes_alice = bucket("alice") < value
    assert is_on(client, "rollout", EvaluationContext("alice")) == includes_alice


def test_the_sdk_evaluates_every_flag_across_writes_and_a_killed_node(start, sdk):
    first = start("--initial", "0", without_size=True)
    second = start("--initial", "0", "--join", first.address)
    third = start("--initial", "0", "--join", first.address)
    clients = {node: sdk(await_ready(node)) for node in (first, second, third)}
    assert_flags_match(clients[second], 0)

    until(lambda: first.ask("POST /set/99?wait=3").status == 200)
    for client in clients.values():
        assert_flags_match(client, 99)

    first.kill()
    assert clients[first].get_integer_value("value", default_value=-1) == -1
    for value in INT64_MAX, INT64_MIN + 6:
        response = second.ask(f"POST /set/{value}?wait=2&timeout=15s")
        assert response.status == 200
        assert_flags_match(clients[third], value)


@pytest.mark.parametrize("user", ["alice", "bob", "Zoë 🙂", "0", user_in_bucket(0), user_in_bucket(99)])
def test_a_rollout_includes_a_user_if_the_value_is_above_their_bucket(node, user):
    is_included_by_value = {-1: False, bucket(user): False, bucket(user) + 1: True, 100: True, INT64_MAX: True}

    for value, is_included in is_included_by_value.items():
        node.write(value)
        response = node.ask(f"POST {FLAGS}/rollout", body=context(user))
        assert response.json["value"] is is_included, value


@pytest.mark.parametrize(
    "flag, error_code",
    [
        ("rollout", ErrorCode.TARGETING_KEY_MISSING),
        ("value", ErrorCode.TYPE_MISMATCH),
        ("nothing", ErrorCode.FLAG_NOT_FOUND),
        ("bit-64", ErrorCode.FLAG_NOT_FOUND),
        ("bit-01", ErrorCode.FLAG_NOT_FOUND),
        ("bit--1", ErrorCode.FLAG_NOT_FOUND),
        ("on/off", ErrorCode.FLAG_NOT_FOUND),
    ],
)
def test_a_failed_evaluation_returns_the_default_and_an_error_code(node, sdk, flag, error_code):
    node.write(50)

    details = sdk(node).get_boolean_details(flag, default_value=True)

    assert details.value is True
    assert details.error_code == error_code


@pytest.mark.parametrize(
    "body, error_code, message",
    [
        ("on", "PARSE_ERROR", "must be JSON"),
        ("[]", "INVALID_CONTEXT", "targetingKey a string"),
        ('{"context":5}', "INVALID_CONTEXT", "targetingKey a string"),
        (context(user=5), "INVALID_CONTEXT", "targetingKey a string"),
    ],
)
def test_a_rollout_refuses_an_invalid_context(node, body, error_code, message):
    node.write(50)

    response = node.ask(f"POST {FLAGS}/rollout", body=body)

    assert response.status == 400
    assert response.json["key"] == "rollout"
    assert response.json["errorCode"] == error_code
    assert message in response.json["errorDetails"]


@pytest.mark.parametrize("value, expected", [(-1, False), (0, False), (100, True), (101, True)])
def test_a_rollout_to_nobody_or_everybody_needs_no_targeting_key(node, sdk, value, expected):
    node.write(value)
    client = sdk(node)
    invalid_context = EvaluationContext(attributes={"targetingKey": 5})

    assert is_on(client, "rollout") is expected
    assert is_on(client, "rollout", invalid_context) is expected


@pytest.mark.parametrize(
    "body",
    [
        "no JSON",
        "[]",
        '{"context":5}',
        context(user=5),
        context(user={}),
        pytest.param("[" * 60_000, id="deeply nested"),
    ],
)
def test_an_invalid_context_fails_only_the_rollout_flag(node, body):
    node.write(50)

    single = node.ask(f"POST {FLAGS}/on", body=body)
    bulk = node.ask(f"POST {FLAGS}", body=body)

    assert single.json["value"] is True
    failed_flags = [flag["key"] for flag in bulk.json["flags"] if "value" not in flag]
    assert failed_flags == ["rollout"]


def test_a_rollout_ignores_all_attributes_but_the_targeting_key(node, sdk):
    node.write(50)
    lone_surrogate = "\ud83d"
    attributes = {
        "groups": ["x" * 60] * 1000,
        "cut": lone_surrogate,
        "nul": "\0",
        "": None,
        "huge": 10**400,
        "deep": [[{lone_surrogate: 1e308}]],
    }

    # Alice's bucket is below 50.
    assert is_on(sdk(node), "rollout", EvaluationContext("alice", attributes)) is True


@pytest.mark.parametrize("size, status", [(65_536, 200), (65_537, 413)])
def test_a_context_may_have_up_to_64_kib(node, size, status):
    node.write(50)
    line = f"POST {FLAGS}/rollout"
    body = context("alice").ljust(size)
    chunked_body = f"{size:x}\r\n{body}\r\n0\r\n\r\n".encode()

    with_length = node.connect().send(line, body=body)
    chunked = node.connect().write(request(line, "Transfer-Encoding: chunked") + chunked_body)

    assert with_length.response().status == status
    assert chunked.response().status == status


def test_providers_learn_that_their_node_is_cut_off(start, sdk):
    other = start(without_size=True).await_writable()
    node = await_ready(start("--join", other.address))
    client = sdk(node)
    ready = {"state": "ready", "generation": other.stamp().generation}
    assert client.get_boolean_details("on", default_value=False).flag_metadata == ready
    old_etag = node.ask(f"POST {FLAGS}").headers["etag"]
    events = node.watch("?flags")
    assert_initial_events(events)

    other.kill()

    assert next(events)["data"] == {"state": "cut_off"}
    assert next(events) == REFETCH_EVENT
    cut_off = ready | {"state": "cut_off"}
    assert client.get_boolean_details("on", default_value=False).flag_metadata == cut_off
    bulk = node.ask(f"POST {FLAGS}", f"If-None-Match: {old_etag}")
    assert bulk.status == 200
    assert bulk.json["metadata"] == cut_off
    assert all(flag["metadata"] == cut_off for flag in bulk.json["flags"])


def assert_initial_events(events):
    """Reads the events with which every stream of `/watch?flags` begins."""
    assert next(events)["event"] == "state"
    assert next(events)["event"] == "value"
    assert next(events) == REFETCH_EVENT


def begin_drain(node):
    node.process.terminate()
    until(lambda: "Leaving" in node.log())


def test_a_node_without_a_value_serves_no_flags_before_or_during_a_drain(start, sdk):
    # Nothing listens at the seed's address, so the node stays unready.
    node = start("--size", "2", "--join", "127.0.0.1:9", "--drain", "60")
    client = sdk(node)

    details = client.get_integer_details("value", default_value=7)
    assert details.value == 7
    assert "not ready" in details.error_message
    assert node.ask(f"POST {FLAGS}").status == 503

    begin_drain(node)
    assert client.get_integer_value("value", default_value=7) == 7


def test_a_draining_node_still_serves_flags(start, sdk):
    node = await_ready(start("--drain", "60"))

    begin_drain(node)

    assert sdk(node).get_integer_value("value", default_value=7) == 42


def test_flags_need_the_read_token(start, sdk):
    node = await_ready(start(tokens=f"read {READ_TOKEN}"))

    anonymous = sdk(node)
    assert anonymous.get_integer_details("value", default_value=7).error_message == "unauthorized"
    assert node.ask(f"POST {FLAGS}").status == 401

    authorized = sdk(node, headers_factory=lambda: {"Authorization": f"Bearer {READ_TOKEN}"})
    assert authorized.get_integer_value("value", default_value=7) == 42
    bulk = node.ask(f"POST {FLAGS}", f"Authorization: Bearer {READ_TOKEN}")
    # No stream is advertised, because a browser's EventSource cannot send a token.
    assert "eventStreams" not in bulk.json


@pytest.mark.parametrize("body", [context("alice"), "{}"], ids=["with a user", "without a user"])
def test_a_bulk_evaluation_equals_the_single_evaluations(node, body):
    node.write(50)

    flags = node.ask(f"POST {FLAGS}", body=body).json["flags"]

    assert len(flags) == FLAG_COUNT
    for flag in flags:
        single = node.ask(f"POST {FLAGS}/{flag['key']}", body=body)
        assert single.json == flag


def test_the_etag_of_a_bulk_evaluation_depends_on_the_user_and_the_value(node):
    included_user, excluded_user = sorted(["alice", "bob"], key=bucket)
    # A rollout includes only the buckets below the value.
    node.write(bucket(excluded_user))
    etag = node.ask(f"POST {FLAGS}", body=context(included_user)).headers["etag"]

    def revalidate(body):
        return node.ask(f"POST {FLAGS}", f"If-None-Match: {etag}", body=body)

    assert revalidate(context(included_user)).status == 304
    assert revalidate(context(excluded_user)).status == 200
    assert revalidate("{}").status == 200

    node.write(100)
    assert revalidate(context(included_user)).status == 200


@pytest.mark.parametrize(
    "header", [None, f"Last-Event-ID: {3 * 10**15}.5"], ids=["a new client", "the cluster has started over"]
)
def test_the_advertised_stream_asks_for_a_refetch_after_each_write(node, header):
    [stream] = node.ask(f"POST {FLAGS}").json["eventStreams"]
    assert stream["type"] == "sse"
    # Hidden tabs would otherwise keep all of a browser's connections to the node.
    assert stream["inactivityDelaySec"] == 1
    query = stream["endpoint"]["requestUri"].removeprefix("/watch")
    events = node.watch(query, header)
    assert_initial_events(events)

    node.write(5)

    assert next(events)["data"]["value"] == 5
    assert next(events) == REFETCH_EVENT


def test_a_refetch_may_carry_what_its_event_has_said(node):
    response = node.ask(f"POST {FLAGS}?flagConfigEtag=abc&flagConfigLastModified=2026-02-20T21:28:18Z")

    assert len(response.json["flags"]) == FLAG_COUNT


def test_cors_permits_only_the_allowed_origins_and_only_reads_of_the_value(start):
    # Neither upper case nor the default port makes a different origin.
    node = await_ready(start("--allowed-origin", f"{SITE.upper()}:443,http://localhost:3000"))
    other_origins = ["http://shop.example", f"{SITE}:8443", f"{SITE}.evil.example", "http://localhost", "null"]

    def cors_header(line, origin):
        return node.ask(line, f"Origin: {origin}").headers.get("access-control-allow-origin")

    # Only the allowed site may read the value.
    for line in "GET /get", "HEAD /watch", f"POST {FLAGS}", f"POST {FLAGS}/nothing", f"OPTIONS {FLAGS}/on":
        assert cors_header(line, SITE) == SITE, line
        for origin in other_origins:
            assert cors_header(line, origin) is None, (line, origin)

    # The site may see no other response.
    for line in "GET /members", "GET /history", "GET /metrics", "GET /", "OPTIONS /set/5", "POST /set/5":
        assert cors_header(line, SITE) is None, line

    # The site may change nothing, and may not report a failing watch.
    for line in "POST /set/5", "POST /notify/5/9", "GET /watch?failing=x":
        assert node.ask(line, f"Origin: {SITE}").status == 403, line
    assert node.etag() == "0.42"


def test_the_rollout_example_works_as_its_readme_says(network, tmp_path):
    node_commands, service_commands, steps = blocks(ROOT / "deploy/examples/python-rollout/README.md")
    install, run_service = service_commands

    # Nothing is installed here: the service runs on the tests' Python, which must have the same packages.
    _pip, _install, *packages = install.line.split()
    requirements = (ROOT / "Tests/pyproject.toml").read_text()
    for package in packages:
        assert f'"{package}==' in requirements

    reader = Reader(network, tmp_path)
    reader.follow(node_commands)
    python_directory = os.path.dirname(sys.executable)
    network.spawn(reader.shell(f"PATH={python_directory}:$PATH exec {ROOT}/{run_service.line}"))
    for step in steps:
        reader.run(step)

    # Without a node, the service falls back to what it served before the rollout.
    reader.stop_nodes()
    last_request = steps[-1].line
    output_before_rollout = steps[0].expected_output
    reader.run(Command(last_request, output_before_rollout))
