"""The page in a real browser, and the HTTP interface as a program uses it that knows nothing but `/openapi.json`.

Tests of the page's states leave a screenshot of each in their temporary directories. `readme_picture` makes that of the README.
"""

import contextlib
import functools
import http.server
import re
import sys

import pytest
from selenium.webdriver.common.keys import Keys

from unum_harness.certificates import tls_options
from unum_harness.commands import require_tool, run
from unum_harness.project import PROGRAM
from unum_harness.tools.browser import Browser, colour_name
from unum_harness.waiting import repeating, until

TOKEN = "0123456789abcdefghijkl"
BEARER = f"Authorization: Bearer {TOKEN}"
PHONE = {"width": 360, "height": 740, "deviceScaleFactor": 1, "mobile": True}


@pytest.fixture
def local(spawn):
    """The pages and the gossip addresses of `unum local`: five nodes in one process."""
    process, row = spawn("local --http-port 0"), re.compile(r"node\d+ +(http://\S+) +gossip on (\S+)\s")
    until(lambda: len(row.findall(process.output())) == 5)
    return list(zip(*row.findall(process.output())))


@pytest.fixture
def site(tmp_path):
    """The origin of another site, which serves the test's directory."""
    handler = functools.partial(http.server.SimpleHTTPRequestHandler, directory=tmp_path)
    with http.server.ThreadingHTTPServer(("127.0.0.1", 0), handler) as server:
        server.timeout = 0.1
        with repeating(server.handle_request):
            yield f"http://localhost:{server.server_port}"


@pytest.fixture
def browse():
    """Opens an address in a new browser, after these commands of Chrome's protocol for emulation."""
    with contextlib.ExitStack() as browsers:

        def open_page(address, **emulation):
            browser = browsers.enter_context(Browser())
            for command, arguments in emulation.items():
                browser.execute_cdp_cmd(f"Emulation.{command}", arguments)
            browser.get(address)
            return browser

        yield open_page


def test_the_page_can_force_a_write(start, browse):
    node = start().await_writable()
    page = browse(node.url)
    until(lambda: page["force"].is_displayed())
    assert page["force"].size["width"] < 30, "the box is far from its label"
    page["force"].click()
    page["new"].send_keys("7", Keys.ENTER)
    until(lambda: page["number"].text == "7")
    # The generation is the clock in milliseconds.
    assert re.fullmatch(r"\d{13}\.7", node.etag())


def test_a_write_on_one_page_shows_on_another_and_so_does_a_death(local, start, browse):
    pages, addresses = local
    victim = start("--cluster", "local", "--size", "5", "--join", addresses[0], name="victim")
    first, last = browse(pages[0]), browse(pages[4])
    until(lambda: "on 6 of 6 nodes" in last["copies"].text and first["new"].is_displayed())
    # By keyboard alone: the first stop is the field.
    first.switch_to.active_element.send_keys(Keys.TAB)
    first.switch_to.active_element.send_keys("-12", Keys.ENTER)
    until(lambda: first["number"].text == last["number"].text == "-12")
    until(lambda: re.search(r"on 6 of 6 nodes after [\d.]+ ms\.$", first["receipt"].text))
    until(lambda: last.colours() == ["green"] * 6)

    victim.kill()
    until(lambda: last.select_all("td.dead") and "its port refuses connections" in last["tape"].text)
    until(lambda: "on 5 of 5 nodes; down or unreachable: victim" in last["copies"].text)
    until(lambda: "–" not in last["datagrams"].text + last["unanswered"].text)
    first["new"].send_keys("99999999999999999999", Keys.ENTER)
    until(lambda: "invalid value" in first["receipt"].text)
    # The browser itself notes that a request got a 400 response.
    console = first.get_log("browser") + last.get_log("browser")
    assert [entry for entry in console if "status of 400" not in entry["message"]] == []


def test_the_page_counts_down_by_itself_and_shows_the_end_of_a_timed_write(start, browse):
    node = start().await_writable()
    assert node.ask("POST /set/1?for=2h&then=-7").status == 200
    assert re.search(
        r"Timer: (2h|1h 59m) .*left, then -7\.", node.ask("GET /", "Accept: text/html").text.partition("<script")[0]
    )
    page = browse(node.url)
    until(lambda: page["origin"].text == "Generation 2, written here")
    # From now on no response from the node corrects the count.
    page.execute_script("window.realShow = show; show = () => {}")
    first = page["countdown"].text
    until(lambda: page["countdown"].text != first)
    assert re.fullmatch(r"Timer: 1h 5\dm \d+s left, then -7\.", page["countdown"].text)
    assert node.ask("POST /set/2?for=1s").status == 200
    until(lambda: (page["number"].text, page["countdown"].text) == ("-7", ""))
    page.execute_script("show = realShow")
    until(lambda: page["origin"].text == "Generation 5, the end of a timed write")
    page.select_all("#history summary")[0].click()
    until(lambda: "1 (for 2h, then -7)" in page["entries"].text and "the end of a timed write" in page["entries"].text)


def test_the_history_names_a_changed_bit_and_counts_repetitions(start, browse):
    node = start().await_writable()
    for value in 42 - 2**63, 42, 42, 42:
        node.ask(f"POST /set/{value}")
    page = browse(node.url)
    page.select_all("#history summary")[0].click()
    until(
        lambda: all(
            words in page["entries"].text for words in ("766 (bit 63 on)", "42 (bit 63 off)", "repeated 2 times until")
        )
    )


def test_on_a_phone_the_page_makes_a_timed_write_asks_before_it_cancels_one_and_has_a_readable_history(
    start, browse, tmp_path
):
    node = start("--cluster", "shop").await_writable()
    page = browse(node.url, setDeviceMetricsOverride=PHONE)
    until(page["new"].is_displayed)
    for name, text in ("for", "1h30m"), ("then", "-2"), ("new", "1" + Keys.ENTER):
        page[name].send_keys(text)
    until(lambda: page.title == "shop: 1 · Unum" and page["new"].get_attribute("value") == "")
    page["new"].send_keys("5")
    for reaction, stamp in ("dismiss", "2.1.5400000.-2"), ("accept", "4.5"):
        page["new"].send_keys(Keys.ENTER)
        assert "cancels that timer" in page.switch_to.alert.text
        getattr(page.switch_to.alert, reaction)()
        until(lambda: node.etag() == stamp)
    page.select_all("#history summary")[0].click()
    until(lambda: "1 (for 1h 30m, then -2)" in page["entries"].text)
    assert max(page.evaluate_all("#entries td", "it.offsetHeight")) < 30 and page.evaluate_all(
        "html", "it.scrollWidth"
    ) == [360]
    page.select_all("#past")[0].screenshot(str(tmp_path / "history.png"))
    page.select_all("#value")[0].screenshot(str(tmp_path / "value.png"))


def rows(page):
    """The name, status, value and copy that the user sees of each member."""
    return page.evaluate_all("#rows tr", "[...it.querySelectorAll('td:not(.more)')].map(cell => cell.innerText)")


def see(page, words, picture):
    """Waits until the page's state begins with these words. Only "Live" may look well."""
    until(lambda: page["link"].text.startswith(words))
    assert page["link"].get_attribute("class") == ("live" if words == "Live" else "warning")
    page.save_screenshot(picture)


@pytest.mark.parametrize("size", [["--size", "4"], []], ids=["with a size", "without"])
def test_the_page_is_live_only_while_all_hold_the_value_and_lists_the_dead_first(start, browse, tmp_path, size):
    node = start(*size, name="node10")
    others = [start(*size, "--join", node.address, name=name) for name in ("Node9", "web", "node2")]
    page = browse(node.await_writable().url)
    names = ["node2", "Node9", "node10", "web"]
    until(
        lambda: (
            page.evaluate_all("#rows td:first-child", "it.textContent")
            == page.evaluate_all("#ring text", "it.textContent")
            == names
        )
    )
    for value in 1, 2, 3:
        until(lambda: node.ask(f"POST /set/{value}?wait=4").status == 200)
        until(lambda: page["number"].text == str(value) and page.colours() == ["green"] * 4)
    see(page, "Live", tmp_path / "healthy.png")
    others[0].kill()
    until(lambda: page.colours() == ["green", "red", "green", "green"])
    see(
        page,
        "Not healthy. Node9 is down or unreachable. Start it" + (", or" if size else ". If gone"),
        tmp_path / "dead.png",
    )
    assert rows(page)[0] == ["Node9", "dead", "–", "–"]
    others[1].kill()
    if not size:
        others[2].kill()
    until(lambda: "Alarm cut_off on" in page["alarms"].text and "Node9" in page["alarms"].text)
    see(page, "Not healthy", tmp_path / "cut-off.png")
    assert "Alarm cut_off" in node.ask("GET /", "Accept: text/html").text.partition("<main>")[0]


def test_another_members_alarm_is_at_the_top_of_a_phone_until_it_ends(start, browse, tmp_path):
    new, old = (run([PROGRAM, "keygen"]).strip() for _ in range(2))
    node = start(name="a", keys=new)
    other = start(
        "--join", node.address, name="web<i>.frankfurt.example.com", keys=f"{new}\n{old}\n", wrapper=["setsid"]
    )
    page = browse(node.await_writable().url, setDeviceMetricsOverride=PHONE)
    until(
        lambda: page["alarms"].text.startswith(
            f"Alarm key_change_unfinished on {other.name}\nWhen all members use the new key"
        )
    )
    until(lambda: page.colours() == ["green", "red"])
    see(page, "Not healthy", tmp_path / "alarm.png")
    assert page["alarms"].location["y"] < page["value"].location["y"]
    node.ask(f"POST /set/{-(2**63)}")
    until(lambda: rows(page)[0] == [f"{other.name}\nkey_change_unfinished", "alive", str(-(2**63)), "current"])
    assert max(page.evaluate_all("#rows td.copy", "it.offsetHeight")) < 30, "a value is broken across lines"
    assert page.evaluate_all("html, #members .wide", "it.scrollWidth - it.clientWidth") == [0, 0]
    other.reload("keys", new)
    see(page, "Live", tmp_path / "mended.png")
    assert not page["alarms"].is_displayed()
    page.get(other.url)
    ended = "it.textContent.endsWith('has ended') ? getComputedStyle(it).color : ''"
    assert colour_name(until(lambda: "".join(page.evaluate_all("#tape li", ended)))) != "red"


# Holds back each request for /status in `held`, until the test lets it pass or fail.
HOLD_STATUS = """
  window.held = [];
  const send = fetch;
  fetch = async (path, options) => {
    if (path === "/status") await new Promise((pass, fail) => held.push({ pass, fail }));
    return send(path, { ...options, signal: null });
  };"""


def test_the_page_asks_for_one_status_at_a_time_and_shows_no_copy_that_it_has_not_confirmed(start, browse, tmp_path):
    node = start(name="a")
    start("--join", node.address, name="b")
    page = browse(node.await_writable().url)
    until(lambda: page.colours() == ["green"] * 2)
    page.execute_script(HOLD_STATUS)
    for value in "1", "2", "3":
        node.ask(f"POST /set/{value}")
        until(lambda: page["number"].text == value and page.colours() == ["grey"] * 2)
    assert rows(page)[1] == ["b", "alive", "", ""] and until(lambda: page.execute_script("return held.length")) == 1
    page.execute_script("held.pop().pass()")
    until(lambda: rows(page)[1] == ["b", "alive", "3", "current"] and page.execute_script("return held.length"))
    page.execute_script("held.pop().fail()")
    see(page, "No status", tmp_path / "no-status.png")
    until(lambda: page.colours() == ["grey"] * 2)


def test_hidden_tabs_hold_no_connection_and_catch_up_when_they_are_shown(start, browse):
    node = start().await_writable()
    page = browse(node.url)
    first = page.current_window_handle
    for _ in range(5):
        page.switch_to.new_window("tab")
        page.get(node.url)
        until(lambda: page["link"].text == "Live" and page["new"].is_displayed())
    page["new"].send_keys("7", Keys.ENTER)
    until(lambda: node.value() == "7")
    page.switch_to.window(first)
    until(lambda: page.title == "unum: 7 · Unum" and page["link"].text == "Live")
    page.minimize_window()
    until(lambda: page.title == "unum · Unum")
    page.execute_script(HOLD_STATUS + "refresh()")
    assert page.execute_script("return held.length") == 0


def test_a_write_that_gets_no_connection_is_given_up_and_never_sent(start, browse):
    node = start().await_writable()
    page = browse(node.url)
    until(lambda: page["link"].text == "Live" and page["new"].is_displayed())
    # With the page's own stream, these take all six connections.
    page.execute_script("window.streams = await Promise.all([1, 2, 3, 4, 5].map(n => fetch(`/watch?after=0.${n}`)))")
    page["new"].send_keys("1", Keys.ENTER)
    until(lambda: "may or may not be written" in page["receipt"].text)
    # One free connection serves the queue in order.
    page.execute_script("await streams[0].body.cancel(); await fetch('/get')")
    assert node.etag() == "1.42"


def test_a_suspect_is_amber_and_a_node_that_hangs_is_not_live(start, browse, tmp_path):
    node = start(name="a")
    other = start("--join", node.address, name="b")
    page = browse(node.await_writable().url)
    until(lambda: page.colours() == ["green", "green"])
    # A suspicion is soon over, so the page keeps the first one that it shows.
    page.execute_script(
        "const showAny = show; show = answer => document.querySelector('td.suspect') || showAny(answer)"
    )
    other.process.pause()
    until(lambda: page.colours() == ["green", "amber"])
    page.save_screenshot(tmp_path / "suspect.png")
    node.process.pause()
    see(page, "No connection since", tmp_path / "unreachable.png")
    until(lambda: "green" not in page.colours())


def test_the_page_says_why_its_node_is_not_ready_or_cannot_write(loopback, start, browse, tmp_path):
    page = browse(start("--size", "3", "--join", "127.0.0.1:9").url)
    see(page, "Not healthy", tmp_path / "unready.png")
    until(lambda: "Alarm cut_off" in page["alarms"].text and page["link"].text == "Not healthy: see the alarms")
    until(lambda: page["copies"].text == "n1 does not know the value yet." and page.title == "unum: ? · Unum")
    first, *others = loopback.voters("abc")
    page.get(first.await_writable().url)
    see(page, "Live", tmp_path / "voters.png")
    others[0].kill()
    until(lambda: page["voters"].get_attribute("class") == "bad")
    see(page, "Not healthy", tmp_path / "voter-away.png")
    others[1].kill()
    until(lambda: "Alarm no_quorum on a" in page["alarms"].text)
    see(page, "Not healthy", tmp_path / "no-quorum.png")


def test_the_script_makes_the_picture_of_the_readme(tmp_path):
    require_tool("chromedriver")
    run([sys.executable, "Tests/System/documents/readme_picture", tmp_path / "page.png"])
    assert (tmp_path / "page.png").read_bytes().startswith(b"\x89PNG")


def test_with_voters_the_page_adds_compares_and_asks_them(start, browse, tmp_path):
    node = start("--voters", "a", "--data", tmp_path / "a", name="a")
    page = browse(node.url)
    until(page["add"].is_displayed)

    def press(button, said):
        page[button].click()
        until(lambda: said in page["receipt"].text)

    until(lambda: "a proposes" in page["voters"].text)
    page["new"].send_keys("3")
    press("add", "Written: 45 ")
    until(lambda: page["number"].text == "45")
    page["new"].send_keys("7")
    assert node.ask("POST /set/9").status == 200
    until(lambda: page["number"].text == "9")
    page["swap"].click()
    until(lambda: page["receipt"].get_attribute("class") == "bad")
    press("read", "The voters hold 9, in generation 2.")
    press("swap", "Written: 7 ")


def test_the_page_fits_a_phone_and_is_dark_in_the_dark(local, browse):
    phone = browse(
        local[0][0],
        setDeviceMetricsOverride={"width": 390, "height": 844, "deviceScaleFactor": 2, "mobile": True},
        setEmulatedMedia={"features": [{"name": "prefers-color-scheme", "value": "dark"}]},
    )
    until(lambda: "on 5 of 5 nodes" in phone["copies"].text)
    assert phone.execute_script("return document.documentElement.scrollWidth") <= 390
    assert phone.execute_script("return getComputedStyle(document.body).backgroundColor") == "rgb(20, 25, 30)"


def test_without_javascript_the_page_has_the_value_and_the_members(start, browse):
    page = browse(start(name="lonely").await_writable().url, setScriptExecutionDisabled={"value": True})
    assert page["number"].text == "42" and "lonely" in page["rows"].text


def test_the_page_says_when_its_node_is_gone_and_is_live_again_when_it_returns(network, browse):
    node = network.join("10.0.0.1/24").start()
    page = browse("http://127.0.0.1:8080")
    for _ in range(2):
        until(lambda: page["link"].text == "Live" and page["number"].text == "42" and not page.select_all("body.stale"))
        node.stop()
        until(
            lambda: (
                "this page is out of date" in page["link"].text
                and page.select_all("body.stale")
                and page.colours() == ["grey"]
            )
        )
        node.start()


@pytest.mark.parametrize(
    "cluster, typed", [("staging", "5"), ("production", "")], ids=["started over", "another cluster"]
)
def test_the_page_carries_nothing_over_to_the_next_node_at_its_address(network, browse, cluster, typed):
    host = network.join("10.0.0.1/24")
    old = host.start("--cluster", "staging", name="old").await_writable()
    old.ask("POST /set/7")
    page = browse("http://127.0.0.1:8080")
    until(lambda: page["origin"].text == "Generation 2, written here" and page["new"].is_displayed())
    page["new"].send_keys("5")
    old.kill()
    new = host.start("--cluster", cluster, name="new").await_writable()
    until(
        lambda: (page.select_all("h1")[0].text, page["origin"].text) == (f"{cluster} new", "Generation 1, written here")
    )
    until(lambda: "NewVal: 7" not in page["tape"].text)
    assert page["new"].get_attribute("value") == typed
    page["new"].clear()
    page["new"].send_keys("1", Keys.ENTER)
    until(lambda: new.etag() == "2.1")


@pytest.mark.parametrize(
    "cluster, status", [("a b+c", 503), ("production", 409)], ids=["started over", "another cluster"]
)
def test_a_write_is_refused_by_a_node_that_lacks_what_the_page_shows(network, browse, cluster, status):
    host = network.join("10.0.0.1/24")
    old = host.start("--cluster", "a b+c").await_writable()
    old.ask("POST /set/7")
    page = browse("http://127.0.0.1:8080")
    until(lambda: page["link"].text == "Live" and page["new"].is_displayed())
    # Only writes get through, so the page cannot learn of the change.
    page.execute_script("""
      const send = fetch;
      fetch = async (path, options) => options.method ? window.answer = await send(path, options) : Promise.reject();""")
    old.kill()
    new = host.start("--cluster", cluster).await_writable()
    page["new"].send_keys("1", Keys.ENTER)
    until(lambda: page["receipt"].get_attribute("class") == "bad")
    assert (page.execute_script("return answer.status"), new.etag()) == (status, "1.42")


def test_the_page_asks_for_the_token_that_it_needs(start, browse):
    read, write = "0123456789abcdefghijkl", "zyxwvutsrqponmlkjihgfe"
    page = browse(start(tokens=f"read {read}\nwrite {write}\n").await_writable(f"Authorization: Bearer {write}").url)
    until(page["token"].is_displayed)
    assert (page["number"].text, page["rows"].text) == ("?", "")
    page.switch_to.active_element.send_keys(Keys.TAB)
    page.switch_to.active_element.send_keys(read.upper(), Keys.ENTER)
    until(lambda: "refused the token" in page["access"].text)
    page["token"].send_keys(read, Keys.ENTER)
    until(lambda: page["number"].text == "42" and page["link"].text == "Live" and page["new"].is_displayed())
    page["new"].send_keys("7", Keys.ENTER)
    until(lambda: "needs a token with the scope write" in page["receipt"].text)
    assert page.evaluate_all("input, #write button:not([hidden])", "it.id || it.textContent") == [
        "token",
        "new",
        "force",
        "for",
        "then",
        "Write",
    ]
    page["token"].send_keys(write, Keys.ENTER)
    page["new"].clear()
    page["new"].send_keys("8", Keys.ENTER)
    until(lambda: page["number"].text == "8" and not page["token"].is_displayed())


def test_the_page_shows_who_wrote_to_an_admin(start, browse):
    node = start(tokens=f"admin {TOKEN} alice\n").await_writable(BEARER)
    page = browse(node.url)
    page.select_all("summary")[0].click()
    until(lambda: "scope admin" in page["history-note"].text)
    page["token"].send_keys(TOKEN, Keys.ENTER)
    until(lambda: "written by 127.0.0.1 as alice" in page["entries"].text)
    node.ask("POST /notify/43/1?notifier=%3Cb%3Ex", BEARER)
    until(lambda: re.search(r"43 brought by <b>x.*\n.* 42 written by .* overwritten by 1.43\n", page["entries"].text))


def test_the_page_forgets_a_token_that_needs_tls_and_says_so(network, browse, tmp_path):
    network.host("10.0.0.1/24").start("--https", "0.0.0.0", *tls_options(tmp_path), tokens=f"read {TOKEN}")
    network.join("10.0.0.2/24")
    page = browse("http://10.0.0.1:8080")
    until(page["token"].is_displayed)
    until(lambda: "https://" in page["access"].text)
    page["token"].send_keys(TOKEN, Keys.ENTER)
    until(lambda: "was not encrypted" in page["access"].text)
    assert page["token"].is_displayed() and page.execute_script("return sessionStorage.length") == 0


HOSTILE_PAGE = """<!doctype html><title>evil</title><img src="NODE/set/666"><iframe src="NODE/set/667"></iframe>
<form id=f method=post action="NODE/set/668" target=frame></form><iframe name=frame></iframe>
<script>
  const tries = [];
  for (const path of ["/set/669", "/notify/670/99", "/get?seen=99.671", "/trace"])
    for (const method of ["GET", "HEAD", "POST", "PUT", "PATCH", "DELETE", "OPTIONS"])
      for (const mode of ["cors", "no-cors"])
        tries.push(fetch("NODE" + path, { method, mode }).then(a => a.type === "opaque" ? "" : "read", () => ""));
  tries.push(fetch("NODE/get").then(a => a.text(), () => ""));
  document.getElementById("f").submit();
  Promise.all(tries).then(all => document.title = "tried " + all.join(""));
</script>"""


def test_a_page_of_another_site_neither_reads_nor_writes(start, site, browse, tmp_path):
    node = start().await_writable()
    (tmp_path / "index.html").write_text(HOSTILE_PAGE.replace("NODE", node.url))
    page = browse(site)
    until(lambda: page.title.startswith("tried"))
    assert (page.title, node.etag()) == ("tried", "1.42")


FRIEND = """<!doctype html><script type=module>
  const headers = { Authorization: "Bearer TOKEN", "Content-Type": "application/json", traceparent: "00", baggage: "a=b", "X-Any": "1" };
  const ask = (path, method, more) => fetch("NODE" + path, { method, headers: { ...headers, ...more } });
  const flags = more => ask("/ofrep/v1/evaluate/flags", "POST", more);
  const event = new Promise(done => new EventSource("NODE/watch?flags").onmessage = done);
  document.title = [
    "read", await (await ask("/get")).text(), (await flags({ "If-None-Match": (await flags()).headers.get("ETag") })).status,
    JSON.parse((await event).data).type, await ask("/set/666", "POST").catch(() => "refused"), (await ask("/get?seen=9.666")).status,
  ].join(" ");
</script>"""


def test_a_page_of_an_allowed_site_reads_and_does_not_write_even_with_a_token(start, site, browse, tmp_path):
    node = start("--allowed-origin", site, tokens=f"write {TOKEN}").await_writable(BEARER)
    (tmp_path / "index.html").write_text(FRIEND.replace("NODE", node.url).replace("TOKEN", TOKEN))
    page = browse(site)
    until(lambda: page.title.startswith("read"))
    assert (page.title, node.etag()) == ("read 42 304 refetchEvaluation refused 503", "1.42")


# What a description cannot say: some parameters only make sense with another one, `cluster` has one right value, and stamps and
# times have upper limits. And 503 and 504 say that a node does what it should: there are too many clients, or too few copies.
SCHEMATHESIS = """
[parameters]
"query.cluster" = "local"
"query.seen" = "0.42"
"query.timeout" = "2s"
"query.last" = "1s"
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
# Other programs send notifies too, so a node overlooks parameters that it does not need there.
[[operations]]
include-path-regex = "^/notify"
parameters = { "query.format" = "json" }
[[operations]]
include-path-regex = "^/set"
parameters = { "query.wait" = "majority", "header.If-Match" = "*", "query.for" = "1s" }
"""


@pytest.mark.parametrize(
    "choice",
    [
        # A stream has no end; test_waiting.py reads it.
        "--exclude-path-regex ^/(watch|notify|set)",
        # How high a generation may be depends on the clock, which no description can say.
        "--include-path /notify/{value}/{generation} --exclude-checks positive_data_acceptance",
        "--mode positive --include-path-regex ^/set",
        "--mode negative --include-path-regex ^/set",
    ],
    ids=["most", "notify", "valid writes", "invalid writes"],
)
def test_responses_to_valid_and_invalid_requests_are_what_the_description_says(start, tmp_path, choice):
    # Only with voters is all valid that the description allows, and only without them is a notify.
    voters = ["--voters", "n1", "--data", str(tmp_path / "a")] if not choice.startswith("--include") else []
    url = start("--cluster", "local", "--size", "1", *voters).await_writable().url
    # A fixed parameter would replace the invalid one that should be refused.
    (tmp_path / "schemathesis.toml").write_text("" if "negative" in choice else SCHEMATHESIS)
    run(
        [
            sys.executable,
            "-m",
            "schemathesis.cli",
            "--config-file",
            "schemathesis.toml",
            "run",
            f"{url}/openapi.json",
            "--url",
            url,
            *f"--checks all --max-examples 40 --seed 1 --no-color {choice}".split(),
        ],
        cwd=tmp_path,
    )
