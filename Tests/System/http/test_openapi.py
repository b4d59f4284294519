"""Compares the OpenAPI document with a node's responses, and runs third-party clients against a node.

A stamp is written as "generation.value". A new node holds 0.42. `await_writable` writes 42.
"""

import dataclasses
import importlib
import itertools
import re
import sys
import urllib.parse

import httpx
import httpx_sse
import jsonschema
import pytest

from unum_harness.client import ACCEPT_JSON
from unum_harness.commands import run
from unum_harness.stamp import Stamp
from unum_harness.waiting import until

METHODS = {"get", "post", "put"}
INT64_MAX = 2**63 - 1


@dataclasses.dataclass
class Operation:
    """One method of one path in the document, with its references resolved."""

    method: str
    path: str
    parameters: list[dict]
    responses: dict[str, dict]  # By status, or "default".

    def parameter(self, name):
        [match] = [parameter for parameter in self.parameters if parameter["name"] == name]
        return match

    def line(self, query=""):
        """A request such as "POST /set/1", with valid values in the path's placeholders."""
        path = self.path.replace("{key}", "on").replace("{state}", "on")
        return f"{self.method} {fill_placeholders(path)}{query}"

    @property
    def content_type(self):
        """The header that an encrypted notify needs; None for other operations."""
        return "Content-Type: application/octet-stream" if self.path == "/notify" else None


def fill_placeholders(path):
    return re.sub(r"{\w+}", "1", path)


def resolve(document, item):
    """Follows the item's `$ref`, if it has one."""
    if "$ref" not in item:
        return item
    kind, name = item["$ref"].removeprefix("#/components/").split("/")
    return document["components"][kind][name]


@pytest.fixture(scope="module")
def document(node):
    return node.ask("GET /openapi.json").json


@pytest.fixture(scope="module")
def operations(document):
    found = []
    for path, path_item in document["paths"].items():
        for method in METHODS & path_item.keys():
            definition = path_item[method]
            parameters = path_item.get("parameters", []) + definition.get("parameters", [])
            parameters = [resolve(document, parameter) for parameter in parameters]
            responses = {status: resolve(document, response) for status, response in definition["responses"].items()}
            found.append(Operation(method.upper(), path, parameters, responses))
    return found


def test_the_document_lists_the_methods_that_each_path_allows(node, document):
    for path, path_item in document["paths"].items():
        response = node.ask(f"OPTIONS {fill_placeholders(path)}")

        allowed = set(response.headers["allow"].lower().split(", "))
        documented = METHODS & path_item.keys()
        assert documented == allowed - {"head", "options"}, path


def test_the_document_has_the_version_of_the_node(node, document):
    [member] = node.members()

    assert document["info"]["version"] == member["version"]


def test_the_document_lists_json_before_other_media_types(operations):
    for operation in operations:
        for response in operation.responses.values():
            media_types = list(response.get("content", {}))
            json_types = [name for name in media_types if "json" in name]
            other_types = [name for name in media_types if "json" not in name]
            assert media_types == json_types + other_types, operation.path


def statuses_of_valid_request(path):
    if path.startswith("/check"):
        return {200, 503}  # The value need not meet the condition.
    if path == "/notify":
        return {200, 409}  # Without a body, an encrypted notify names no cluster.
    return {200}


def test_each_operation_accepts_the_format_parameter_that_generated_clients_send(start, operations):
    node = start("--voters", "a", name="a", disk=True).await_writable()

    for operation in operations:
        assert operation.parameter("format")["schema"]["default"] == "json", operation.path
        line = operation.line("?format=json")
        body = "5" if operation.path in ("/set", "/add") else ""
        head = node.connect().send(line, operation.content_type, body=body).head()
        assert head.status in statuses_of_valid_request(operation.path), line


def assert_response_is_documented(document, operation, node, query="", header=None):
    """Sends a request, and compares the response's status, headers and JSON with the document."""
    if operation.path == "/watch":
        return  # A stream never ends.
    line = operation.line(query)
    body = "5" if operation.path == "/set" else ""
    response = node.ask(line, ACCEPT_JSON, operation.content_type, header, body=body)

    status = str(response.status)
    documented = operation.responses.get(status, operation.responses["default"])
    if status not in operation.responses:
        # The default response lists its statuses in its description.
        assert status in documented["description"], (line, response)

    # The document describes these two once, not for each response.
    known_headers = document["components"]["headers"].keys() - {"Unum-State", "Unum-Cluster"}
    sent_headers = {name for name in known_headers if name.lower() in response.headers}
    documented_headers = set(documented.get("headers", {}))
    assert sent_headers <= documented_headers, (line, response)

    media_type, _, _charset = response.headers.get("content-type", "").partition(";")
    if "json" in media_type and response.text:
        schema = documented["content"][media_type]["schema"]
        # The references in the schema need the components beside it.
        validator = jsonschema.Draft202012Validator(schema | {"components": document["components"]})
        validator.validate(response.json)


@pytest.mark.parametrize(
    "query, header",
    [
        ("", None),
        ("?x=1", None),
        ("?cluster=other", None),
        ("?wait=1", None),
        ("?wait=2&timeout=1ms", None),
        (f"?after={3 * 10**15}.1&wait=1ms", None),
        ("", "If-None-Match: *"),
        ("", "Sec-Fetch-Site: cross-site"),
    ],
)
def test_each_response_is_documented(node, document, operations, query, header):
    for operation in operations:
        assert_response_is_documented(document, operation, node, query, header)


def test_each_response_of_a_node_with_tokens_is_documented(start, document, operations):
    with_tokens = start(tokens="read " + "r" * 24)

    for operation in operations:
        assert_response_is_documented(document, operation, with_tokens)


@pytest.mark.parametrize("options", [[], ["--voters", "n1"]], ids=["without voters", "with voters"])
def test_each_response_is_documented_while_a_timer_runs(start, document, operations, options):
    node = start(*options, disk=True).await_writable()
    timed_write = node.ask("POST /set/1?for=1h")
    assert timed_write.status == 200

    for operation in operations:
        if operation.path in ("/set", "/set/{value}"):
            # These writes are timed too, so that the later operations still meet a timer.
            for query in "?for=1h&then=0", "?for=1h&wait=1", "?for=1h&wait=2&timeout=1ms":
                assert_response_is_documented(document, operation, node, query)
        else:
            assert_response_is_documented(document, operation, node)


@pytest.mark.parametrize(
    "route, other_parameters, name, values",
    [
        ("GET /get", {}, "seen", ["0.-9223372036854775808", "1.9223372036854775807", "01.+5"]),
        ("GET /get", {}, "seen", ['"1.5"', 'W/"1.5"', '"1.-5-gzip"']),
        ("GET /get", {}, "after", ["1.5.1000.-7", 'W/"1.5.2592000000.0"']),
        ("GET /get", {"after": "0.1"}, "wait", ["0", "300", "300s", "5m", "300000ms", "007s"]),
        ("POST /set/{value}", {"wait": "1"}, "timeout", ["120s", "2m", "1500ms", "3"]),
        ("POST /set/{value}", {"timeout": "1ms"}, "wait", ["all", "01", "100000"]),
    ],
)
def test_a_parameters_pattern_matches_what_the_node_accepts(
    node, document, operations, route, other_parameters, name, values
):
    by_route = {f"{operation.method} {operation.path}": operation for operation in operations}
    operation = by_route[route]
    schema = resolve(document, operation.parameter(name)["schema"])

    for value in values:
        query = urllib.parse.urlencode({**other_parameters, name: value}, safe="/")
        response = node.ask(operation.line(f"?{query}"))
        assert response.status != 400, value
        assert re.search(schema["pattern"], value), value


def test_no_read_changes_the_stamp_whatever_its_parameters(start, operations):
    node = start().await_writable()
    query_names = set()
    for operation in operations:
        query_names |= {parameter["name"] for parameter in operation.parameters if parameter["in"] == "query"}
    # A sample, to show that the parameters were found.
    assert {"seen", "after", "force", "failing"} <= query_names
    reads = [operation for operation in operations if not operation.path.startswith(("/set", "/add", "/notify"))]
    before = node.stamp()
    newer_stamp = Stamp(before.generation + 1, value=666)
    headers = [f'If-None-Match: "{newer_stamp}"', f"Last-Event-ID: {newer_stamp}"]

    for read in reads:
        for name, value in itertools.product(query_names, [newer_stamp, ""]):
            node.connect().send(read.line(f"?{name}={value}"), *headers).head()
            node.disconnect()
        assert node.stamp() == before, read.path


def test_httpx_sse_follows_a_stream_that_is_idle_for_longer_than_its_timeout(start):
    node = start()
    # The poll delays the pipelined write by six seconds. httpx times out after five.
    node.connect().send("GET /get?after=0.42&wait=6s").send("POST /set/5")

    with httpx.Client(trust_env=False) as client, httpx_sse.connect_sse(client, "GET", f"{node.url}/watch") as source:
        events = list(itertools.islice(source.iter_sse(), 2))

    assert [event.event for event in events] == ["value", "value"]
    assert [event.id for event in events] == ["0.42", node.etag()]
    assert [event.json()["value"] for event in events] == [42, 5]


def test_a_generated_python_client_reads_writes_and_polls(start, tmp_path, monkeypatch):
    node = start(without_size=True)
    (tmp_path / "openapi.json").write_text(node.ask("GET /openapi.json").text)
    run("openapi-python-client generate --path openapi.json --meta none --output-path generated", cwd=tmp_path)
    monkeypatch.syspath_prepend(tmp_path)
    client = importlib.import_module("generated").Client(node.url, httpx_args={"trust_env": False})

    def call(operation, *arguments, **parameters):
        module = importlib.import_module(f"generated.api.default.{operation}")
        return module.sync_detailed(*arguments, client=client, **parameters)

    until(lambda: call("readyz").parsed.ready)
    assert call("set_", INT64_MAX).parsed.value == INT64_MAX
    assert call("get").parsed.value == INT64_MAX
    assert call("set_", 5, wait="1").parsed.copies == 1
    etag = call("get").headers["etag"]
    assert call("get", after=etag, wait="10ms").status_code == 204
    # The node has neither a peer nor a --size.
    assert call("set_", 6, wait="2", timeout="10ms").parsed.reason == "too_few_copies"
    assert call("set_", 7, wait="majority").parsed.reason == "no_size"
    assert [member.name for member in call("members").parsed.members] == ["n1"]


# Fixes the parameters whose constraints OpenAPI cannot express: some are valid only together with another, `cluster`
# has one valid value, and stamps and durations have upper limits.
SCHEMATHESIS_CONFIG = """
[parameters]
"query.cluster" = "local"
"query.seen" = "0.42"
"query.timeout" = "2s"
"query.last" = "1s"

# 503 and 504 are correct if there are too many clients, or too few copies.
[checks]
not_a_server_error.expected-statuses = ["2xx", "3xx", "4xx", 503, 504]

[[operations]]
include-path-regex = "^/add"
parameters = { "query.wait" = "majority", "header.If-Match" = "*" }

[[operations]]
include-path-regex = "^/check"
parameters = { "query.else" = "403" }

[[operations]]
include-path = "/get"
parameters = { "query.after" = "0.42", "query.wait" = "10ms", "query.linearizable" = "" }

# Other programs send notifies too, so a node ignores parameters that it does not need there.
[[operations]]
include-path-regex = "^/notify"
parameters = { "query.format" = "json", "query.alone" = "false" }

[[operations]]
include-path-regex = "^/set"
parameters = { "query.wait" = "majority", "header.If-Match" = "*", "query.for" = "1s" }
"""


def run_schemathesis(node, selection, config=SCHEMATHESIS_CONFIG):
    """Sends requests that are generated from the document. Fails if a response contradicts the document."""
    (node.directory / "schemathesis.toml").write_text(config)
    schemathesis = [sys.executable, "-m", "schemathesis.cli", "--config-file", "schemathesis.toml"]
    options = f"--url {node.url} --checks all --max-examples 40 --seed 1 --no-color {selection}".split()
    run([*schemathesis, "run", f"{node.url}/openapi.json", *options], cwd=node.directory)


@pytest.fixture
def voter(start):
    """The only voter of its cluster. Some requests that the document allows need voters."""
    return start("--cluster", "local", "--size", "1", "--voters", "n1", disk=True).await_writable()


def test_fuzzed_valid_writes_get_the_documented_responses(voter):
    run_schemathesis(voter, "--mode positive --include-path-regex ^/set")


def test_fuzzed_invalid_writes_get_the_documented_responses(voter):
    # A fixed parameter would replace the invalid one that the node should refuse.
    run_schemathesis(voter, "--mode negative --include-path-regex ^/set", config="")


def test_fuzzed_notifies_get_the_documented_responses(start):
    # A notify is valid only without voters.
    node = start("--cluster", "local", "--size", "1").await_writable()

    # The highest valid generation depends on the clock, so the node may refuse a request that the document allows.
    run_schemathesis(node, "--include-path /notify/{value}/{generation} --exclude-checks positive_data_acceptance")


def test_fuzzed_requests_to_the_other_routes_get_the_documented_responses(voter):
    # A stream never ends, so `/watch` is left to test_waiting.py.
    run_schemathesis(voter, "--exclude-path-regex ^/(watch|notify|set)")
