"""`/check`, by itself and behind real nginx and Caddy, with the lines that the guide shows."""

import re

import pytest

from unum_harness.client import ACCEPT_JSON, Problem
from unum_harness.commands import require_tool
from unum_harness.project import ROOT
from unum_harness.tools.nginx import start_nginx
from unum_harness.waiting import until


def test_the_status_says_whether_the_value_is_so(node):
    node.ask("POST /set/-3")
    expected = {
        "-3": 200,
        "0xfffffffffffffffd": 200,
        "3": 503,
        "bit-0/on": 200,
        "bit-1/on": 503,
        "bit-1/off": 200,
        "bit-63/off": 503,
        "-3?else=403": 200,
        "3?else=403": 403,
        "3?else=499": 499,
        "3?else=200": 400,
        "3?else=500": 400,
        "": 400,
        "bit-64/on": 400,
    }
    for method in "GET", "HEAD", "OPTIONS":
        assert {path: node.ask(f"{method} /check/{path}", "If-None-Match: *").status for path in expected} == expected
    response = node.ask("GET /check/4", ACCEPT_JSON)
    assert (
        response.problem == Problem(503, "check_failed")
        and response.headers["cache-control"] == "no-store"
        and "-3" not in response.text
    )
    assert node.ask("POST /check/4").status == 405 and node.ask("GET /get").text == "-3"


def test_no_method_finds_an_unready_node_ready(start):
    node = start("--size", "3", "--join", "127.0.0.1:9")
    statuses = {method: node.ask(f"{method} /readyz").status for method in ("GET", "HEAD", "OPTIONS", "POST")}
    assert statuses == {"GET": 503, "HEAD": 503, "OPTIONS": 503, "POST": 405}
    assert node.ask("OPTIONS /readyz", "Origin: http://localhost", "Access-Control-Request-Method: GET").status == 503


def test_it_needs_the_right_to_read(start):
    node = start(tokens=f"read {'r' * 24}")
    for method in "GET", "OPTIONS":
        fields = None, f"Authorization: Bearer {'r' * 24}"
        assert [node.ask(f"{method} /check/42?else=403", token).status for token in fields] == [401, 200]


@pytest.mark.parametrize("server, closed", [("nginx", "403"), ("caddy", "503")])
def test_a_proxy_serves_its_site_only_while_the_value_is_0_and_opens_no_route(network, tmp_path, server, closed):
    lines = re.search(rf"(?s)```{server}\n(.*?)```", (ROOT / "deploy/docs/HTTP.md").read_text())[1]
    node = network.host("10.0.0.1/24").start("--initial", "0")
    # Operators put in a name, which the node does not know as its own.
    node.host.set_names({"unum.internal": ["10.0.0.1"]})
    lines = lines.replace("127.0.0.1:8080", "unum.internal:8080")
    (tmp_path / "page").write_text("Welcome.")
    if server == "nginx":
        start_nginx(node.host, tmp_path, f"root {tmp_path};\n{lines}")
    else:
        (tmp_path / "Caddyfile").write_text(f"{{\nadmin off\n}}\n:80 {{\nroot * {tmp_path}\n{lines}file_server\n}}\n")
        node.host.spawn([require_tool("caddy"), "run", "--config", tmp_path / "Caddyfile"], {"HOME": tmp_path})

    def status(path="/page?for=me"):
        """A browser's request, with a query and fields that are not meant for the node."""
        fields = "-H 'Host: shop.example' -A Mozilla/5.0 -H 'Sec-Fetch-Site: cross-site' -u user:password"
        fields += " -H 'Accept: text/html' -H 'Accept-Language: en' -H 'Sec-Fetch-Mode: navigate' -H 'Origin: https://other.example'"
        return node.host.run(f"curl -s -o /dev/null -w '%{{http_code}}' {fields} '127.0.0.1{path}' || true")

    until(lambda: status() == "200")
    (tmp_path / "index.html").write_text("Home.")
    assert node.host.run("curl -s 127.0.0.1/") == "Home."
    for route in node.ask("GET /openapi.json").json["paths"].keys() - {"/"}:
        assert status(re.sub(r"\{\w+\}", "1", route)) == "404", route
    for value, expected in (1, closed), (0, "200"):
        until(lambda: node.write(value))
        assert status() == expected
