"""The OpenAPI document against the node's responses, and clients that other people wrote."""

import importlib
import itertools
import re

import httpx
import httpx_sse
import jsonschema
import pytest

from unum_harness.client import ACCEPT_JSON
from unum_harness.commands import run
from unum_harness.waiting import until

METHODS = {"get", "post", "put"}


@pytest.fixture(scope="module")
def document(node):
    return node.ask("GET /openapi.json").json


def resolved(document, item):
    """The item itself, or what it refers to."""
    if "$ref" not in item:
        return item
    _, _, kind, name = item["$ref"].split("/")
    return document["components"][kind][name]


def filled(path):
    return re.sub(r"{\w+}", "1", path.replace("{key}", "on").replace("{state}", "on"))


def content_type(path):
    """An encrypted notify needs its type. Without a body it names no cluster, and gets 409."""
    return "Content-Type: application/octet-stream" if path == "/notify" else None


def operations(document):
    for path, item in document["paths"].items():
        for method in METHODS & item.keys():
            parameters = [
                resolved(document, one) for one in item.get("parameters", []) + item[method].get("parameters", [])
            ]
            yield method.upper(), path, parameters, item[method]["responses"]


def test_the_document_has_the_methods_of_each_path_and_lists_json_first(node, document):
    for path, item in document["paths"].items():
        allowed = node.ask("OPTIONS " + re.sub(r"{\w+}", "1", path)).headers["allow"].lower().split(", ")
        assert METHODS & item.keys() == set(allowed) - {"head", "options"}, path
    for _, path, _, responses in operations(document):
        for response in responses.values():
            kinds = list(resolved(document, response).get("content", []))
            assert kinds == sorted(kinds, key=lambda kind: "json" not in kind), path


def test_each_operation_takes_the_format_that_generated_clients_send(start, document):
    node = start("--voters", "a", name="a", disk=True).await_writable()
    for method, path, parameters, _ in operations(document):
        assert [one["schema"].get("default") for one in parameters if one["name"] == "format"] == ["json"], path
        line = f"{method} {filled(path)}?format=json"
        status = node.connect().send(line, content_type(path), body="5" * (path in ("/set", "/add"))).head().status
        assert status == 200 or (status, path[:6]) == (503, "/check") or (status, path) == (409, "/notify"), line


def test_the_document_describes_the_status_the_fields_and_the_json_of_each_response(node, start, document):
    timed = start().await_writable()
    assert timed.ask("POST /set/1?for=1h").status == 200
    circumstances = [
        (timed, "?for=1h&then=0", []),
        (timed, "?for=1h&wait=1", []),
        (timed, "?for=1h&wait=2&timeout=1ms", []),
        (node, "", []),
        (node, "?x=1", []),
        (node, "?cluster=other", []),
        (node, "?wait=1", []),
        (node, "?wait=2&timeout=1ms", []),
        (node, "?after=99999999.1&wait=1ms", []),
        (node, "", ["If-None-Match: *"]),
        (node, "", ["Sec-Fetch-Site: cross-site"]),
        (node, "?last=1s", ["Via: 1.1 proxy"]),
        (start(tokens="read " + "r" * 24), "", []),
        (start("--trace-memory", "0"), "", []),
    ]
    for method, path, _, responses in operations(document):
        for server, query, fields in circumstances if path != "/watch" else []:
            # The writes on that node keep its timer running, and the other requests meet it.
            line = f"{method} {filled(path)}" + (
                "" if server is timed and path not in ("/set", "/set/{value}") else query
            )
            response = server.ask(line, ACCEPT_JSON, content_type(path), *fields, body="5" * (path == "/set"))
            documented = resolved(document, responses.get(str(response.status), responses["default"]))
            assert str(response.status) in responses or str(response.status) in documented["description"], (
                line,
                response,
            )
            # The document says once which responses have Unum-State.
            telling = {name for name in document["components"]["headers"] if name.lower() in response.headers} - {
                "Unum-State"
            }
            assert telling <= documented.get("headers", {}).keys(), (line, response)
            if "json" in (kind := response.headers.get("content-type", "")) and response.text:
                schema = documented["content"][kind.split(";")[0]]["schema"]
                jsonschema.Draft202012Validator(schema | {"components": document["components"]}).validate(response.json)


@pytest.mark.parametrize(
    "line, name, texts",
    [
        (
            "GET /get?",
            "seen",
            ["0.-9223372036854775808", "1.9223372036854775807", "01.+5", '"1.5"', 'W/"1.5"', '"1.-5-gzip"'],
        ),
        ("GET /get?", "after", ["1.5.1000.-7", 'W/"1.5.2592000000.0"']),
        ("GET /get?after=0.1&", "wait", ["0", "300", "300s", "5m", "300000ms", "007s"]),
        ("POST /set/{value}?wait=1&", "timeout", ["120s", "2m", "1500ms", "3"]),
        ("POST /set/{value}?timeout=1ms&", "wait", ["all", "01", "100000"]),
        ("GET /trace?about=nobody&", "last", ["600", "600s", "10m", "1500ms"]),
    ],
)
def test_the_documents_patterns_allow_what_the_node_takes(node, document, line, name, texts):
    [parameter] = [
        one
        for method, path, parameters, _ in operations(document)
        if line.startswith(f"{method} {path}?")
        for one in parameters
        if one["name"] == name
    ]
    for text in texts:
        assert (
            node.ask(f"{line.format(value=5)}{name}=" + text.replace("+", "%2B").replace('"', "%22")).status != 400
        ), text
        assert re.search(resolved(document, parameter["schema"])["pattern"], text), text


def test_no_reading_route_changes_the_stamp_whatever_its_parameters(start, document):
    node = start().await_writable()
    names = {
        parameter["name"]
        for _, _, parameters, _ in operations(document)
        for parameter in parameters
        if parameter["in"] == "query"
    }
    assert {"seen", "after", "force", "failing"} <= names
    for method, path, _, _ in operations(document):
        if path.startswith(("/set", "/add", "/notify")):
            continue
        for name, text in itertools.product(names, ["9.666", ""]):
            node.connect().send(
                f"{method} {filled(path)}?{name}={text}", 'If-None-Match: "9.666"', "Last-Event-ID: 9.666"
            ).head()
            node.disconnect()
        assert node.etag() == "1.42", path


def test_httpx_sse_follows_a_stream_through_a_silence_longer_than_its_timeout(start):
    node = start()
    # The node takes this write only after the poll before it has ended, and httpx gives up after five seconds.
    node.connect().send("GET /get?after=0.42&wait=6s").send("POST /set/5")
    with httpx.Client(trust_env=False) as client, httpx_sse.connect_sse(client, "GET", f"{node.url}/watch") as source:
        events = source.iter_sse()
        for stamp, value in ("0.42", 42), ("1.5", 5):
            event = next(events)
            assert (event.event, event.id) == ("value", stamp) and event.json()["value"] == value


def test_a_client_that_openapi_python_client_generates_reads_writes_and_polls(start, tmp_path, monkeypatch):
    node = start()
    (tmp_path / "openapi.json").write_text(node.ask("GET /openapi.json").text)
    run("openapi-python-client generate --path openapi.json --meta none --output-path generated", cwd=tmp_path)
    monkeypatch.syspath_prepend(tmp_path)
    client = importlib.import_module("generated").Client(node.url, httpx_args={"trust_env": False})

    def call(operation, *arguments, **parameters):
        return importlib.import_module(f"generated.api.default.{operation}").sync_detailed(
            *arguments, client=client, **parameters
        )

    until(lambda: call("readyz").parsed.ready)
    assert call("set_", 2**63 - 1).parsed.value == call("get").parsed.value == 2**63 - 1
    assert call("set_", 5, wait="1").parsed.copies == 1
    assert call("get", after=call("get").headers["etag"], wait="10ms").status_code == 204
    assert call("set_", 6, wait="2", timeout="10ms").parsed.reason == "too_few_copies"
    assert call("set_", 7, wait="majority").parsed.reason == "no_size"
    assert [member.name for member in call("members").parsed.members] == ["n1"]
