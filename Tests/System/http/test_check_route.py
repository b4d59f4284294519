"""`/check`: directly, and behind real nginx and Caddy with the configuration from the guide.

`/check/<condition>` responds with 200 if the value meets the condition. Otherwise it responds with 503, or with the 4xx
status that `?else=` names.
"""

import re
import shlex

import pytest

from unum_harness.client import ACCEPT_JSON, Problem
from unum_harness.commands import require_tool
from unum_harness.project import ROOT
from unum_harness.tools.nginx import start_nginx
from unum_harness.waiting import until

READ_TOKEN = "r" * 24
# A browser sends these to the proxy's site. They are not meant for the node.
BROWSER_HEADERS = [
    "Host: shop.example",
    "User-Agent: Mozilla/5.0",
    "Accept: text/html",
    "Accept-Language: en",
    "Origin: https://other.example",
    "Sec-Fetch-Mode: navigate",
    "Sec-Fetch-Site: cross-site",
]


@pytest.mark.parametrize(
    "condition, status",
    [
        # The value is -3, which has every bit set except bit 1.
        ("-3", 200),
        ("0xfffffffffffffffd", 200),
        ("3", 503),
        ("bit-0/on", 200),
        ("bit-1/on", 503),
        ("bit-1/off", 200),
        ("bit-63/off", 503),
        ("-3?else=403", 200),
        ("3?else=403", 403),
        ("3?else=499", 499),
        ("3?else=200", 400),
        ("3?else=500", 400),
        ("", 400),
        ("bit-64/on", 400),
    ],
)
def test_the_status_says_whether_the_value_meets_the_condition(node, condition, status):
    node.write(-3)

    for method in "GET", "HEAD", "OPTIONS":
        # A conditional header must not turn the status into 304.
        response = node.ask(f"{method} /check/{condition}", "If-None-Match: *")
        assert response.status == status, method
    assert node.value() == "-3"


def test_a_failed_check_is_not_cached_and_does_not_reveal_the_value(node):
    node.write(-3)

    response = node.ask("GET /check/4", ACCEPT_JSON)

    assert response.problem == Problem(503, "check_failed")
    assert response.headers["cache-control"] == "no-store"
    assert "-3" not in response.text


def test_a_post_is_refused_and_writes_nothing(node):
    node.write(-3)

    response = node.ask("POST /check/4")

    assert response.status == 405
    assert node.value() == "-3"


def test_readyz_of_an_unready_node_fails_with_every_method(start):
    # Nothing listens at the seed's address, so the node stays unready.
    node = start("--size", "3", "--join", "127.0.0.1:9")

    statuses = {method: node.ask(f"{method} /readyz").status for method in ("GET", "HEAD", "OPTIONS", "POST")}
    preflight = node.ask("OPTIONS /readyz", "Origin: http://localhost", "Access-Control-Request-Method: GET")

    assert statuses == {"GET": 503, "HEAD": 503, "OPTIONS": 503, "POST": 405}
    assert preflight.status == 503


def test_a_check_needs_the_read_token(start):
    node = start(tokens=f"read {READ_TOKEN}")

    for method in "GET", "OPTIONS":
        line = f"{method} /check/42?else=403"
        assert node.ask(line).status == 401
        assert node.ask(line, f"Authorization: Bearer {READ_TOKEN}").status == 200


def start_proxy(proxy, host, site):
    """Serves the directory `site` on port 80, with the guide's snippet for this proxy."""
    guide = (ROOT / "deploy/docs/Proxies.md").read_text()
    snippet = re.search(rf"```{proxy}\n(?P<code>.*?)```", guide, re.DOTALL)["code"]
    # Operators replace the address with a host name, which the node does not know as its own.
    host.set_names({"unum.internal": [host.address]})
    snippet = snippet.replace("127.0.0.1:8080", "unum.internal:8080")

    if proxy == "nginx":
        start_nginx(host, site, f"root {site};\n{snippet}")
    else:
        global_options = ["{", "admin off", "}"]
        site_block = [":80 {", f"root * {site}", snippet, "file_server", "}"]
        (site / "Caddyfile").write_text("\n".join(global_options + site_block))
        host.spawn([require_tool("caddy"), "run", "--config", site / "Caddyfile"], {"HOME": site})


def status_at_proxy(host, path):
    """The status that a browser gets for this path, or 0 while the proxy does not listen."""
    curl = ["curl", "--silent", "--output", "/dev/null", "--write-out", "%{http_code}", "--user", "user:password"]
    for header in BROWSER_HEADERS:
        curl += ["--header", header]
    curl.append(f"127.0.0.1{path}")
    return int(host.run(f"{shlex.join(curl)} || true"))


@pytest.mark.parametrize("proxy, status_when_closed", [("nginx", 403), ("caddy", 503)])
def test_a_proxy_serves_its_site_only_while_the_value_is_0(network, tmp_path, proxy, status_when_closed):
    host = network.host("10.0.0.1/24")
    node = host.start("--initial", "0")
    (tmp_path / "index.html").write_text("Home.")
    (tmp_path / "page").write_text("Welcome.")
    # The node would refuse this query if the proxy passed it on.
    page = "/page?for=me"

    start_proxy(proxy, host, site=tmp_path)
    until(lambda: status_at_proxy(host, page) == 200)

    # The proxy exposes none of the node's routes.
    assert host.run("curl --silent 127.0.0.1/") == "Home."
    routes = set(node.ask("GET /openapi.json").json["paths"])
    for route in routes - {"/"}:
        path = re.sub(r"\{\w+\}", "1", route)
        assert status_at_proxy(host, path) == 404, route

    until(lambda: node.write(1))
    assert status_at_proxy(host, page) == status_when_closed

    until(lambda: node.write(0))
    assert status_at_proxy(host, page) == 200
