"""A node's web page in a real browser, and what pages of other sites can do to a node.

The tests save screenshots of the page's states in their temporary directories, for people to look at.

A stamp is written as "generation.value". A new node holds 0.42. In a script for `evaluate_all`, `it` is each element
that the selector finds.
"""

import contextlib
import dataclasses
import functools
import http.server
import re
import sys
import time

import pytest
from selenium.webdriver.common.by import By
from selenium.webdriver.common.keys import Keys

from unum_harness.certificates import tls_options
from unum_harness.commands import require_tool, run
from unum_harness.project import PROGRAM
from unum_harness.stamp import Timer, generation_at
from unum_harness.tools.browser import Browser, colour_name
from unum_harness.waiting import repeating, until

TOKEN = "0123456789abcdefghijkl"
BEARER = f"Authorization: Bearer {TOKEN}"
INT64_MIN = -(2**63)
SMALL_PHONE = {"width": 360, "height": 740, "deviceScaleFactor": 1, "mobile": True}
LARGE_PHONE = {"width": 390, "height": 844, "deviceScaleFactor": 2, "mobile": True}
DARK_MODE = {"features": [{"name": "prefers-color-scheme", "value": "dark"}]}
# A table cell that is this high, in pixels, has more than one line of text.
TWO_LINES_HEIGHT = 30
# How many connections a browser opens to one host.
BROWSER_CONNECTIONS = 6


@dataclasses.dataclass
class MemberRow:
    name: str
    status: str
    value: str
    copy: str


def element(element_id):
    """A property that finds the element with this ID."""
    return property(lambda page: page[element_id])


class Page(Browser):
    """A browser that shows a node's page. `colours()` gives the members' colours in the order of their names."""

    banner = element("verdict")  # "Healthy", or what is wrong.
    alarms = element("alarms")
    token_form = element("access")
    token_input = element("token")
    value_section = element("value")
    value = element("number")
    value_origin = element("origin")
    countdown = element("countdown")
    value_input = element("new")
    receipt = element("receipt")  # The result of the last write.
    copies = element("copies")
    voters = element("voters")
    member_table = element("rows")
    node_log = element("tape")
    history_section = element("past")
    history = element("entries")

    def __init__(self, screenshot_directory):
        super().__init__()
        self.screenshot_directory = screenshot_directory

    def write(self, value):
        self.value_input.send_keys(str(value), Keys.ENTER)

    def typed_value(self):
        return self.value_input.get_attribute("value")

    def enter_token(self, token):
        self.token_input.send_keys(token, Keys.ENTER)

    def press_keys(self, *keys):
        """Types into the element that has the focus."""
        self.switch_to.active_element.send_keys(*keys)

    def open_history(self):
        self.find_element(By.CSS_SELECTOR, "#history summary").click()

    def member_rows(self):
        cell_texts = "[...it.querySelectorAll('td:not(.more)')].map(cell => cell.innerText)"
        return [MemberRow(*cells) for cells in self.evaluate_all("#rows tr", cell_texts)]

    def member_column(self, heading):
        index = self.evaluate_all("#members th", "it.textContent").index(heading)
        return self.evaluate_all("#rows tr", f"it.cells[{index}].textContent")

    def history_headings(self):
        return [heading.text for heading in self.select_all("#history th") if heading.is_displayed()]

    def content_width(self):
        return self.execute_script("return document.documentElement.scrollWidth")

    def maximum_height(self, selector):
        return max(self.evaluate_all(selector, "it.offsetHeight"))

    def is_healthy(self):
        return self.banner.text == "Healthy"

    def is_stale(self):
        return bool(self.select_all("body.stale"))

    def await_writable(self):
        until(lambda: self.is_healthy() and self.value_input.is_displayed())

    def await_value(self, value):
        until(lambda: self.value.text == str(value))

    def await_colours(self, *colours):
        until(lambda: self.colours() == list(colours))

    def await_healthy(self, screenshot):
        until(self.is_healthy)
        assert self.banner.get_attribute("class") == "healthy"
        assert "⚠" not in self.title
        self.save_screenshot(self.screenshot_directory / screenshot)

    def await_warning(self, prefix, screenshot):
        until(lambda: self.banner.text.startswith(prefix))
        assert self.banner.get_attribute("class") == "warning"
        assert self.title.startswith("⚠ ")
        self.save_screenshot(self.screenshot_directory / screenshot)


def shows_error(paragraph):
    return paragraph.get_attribute("class") == "bad"


def served_html(node, before):
    """The page as the node sends it, up to this tag."""
    html = node.ask("GET /", "Accept: text/html").text
    beginning, _, _ = html.partition(before)
    return beginning


@pytest.fixture
def browse(tmp_path):
    """A function that opens a URL in a new browser. Each keyword is an `Emulation` command of Chrome's DevTools."""
    with contextlib.ExitStack() as browsers:

        def open_page(url, **emulation):
            page = browsers.enter_context(Page(screenshot_directory=tmp_path))
            for command, arguments in emulation.items():
                page.execute_cdp_cmd(f"Emulation.{command}", arguments)
            page.get(url)
            return page

        yield open_page


@dataclasses.dataclass
class LocalNode:
    url: str
    gossip_address: str


@pytest.fixture
def local_nodes(spawn):
    """The five nodes of `unum local`."""
    process = spawn("local --http 127.0.0.1:0")

    def listed_nodes():
        rows = re.findall(r"node\d+ +(http://\S+) +gossip on (\S+)\s", process.output())
        return [LocalNode(url, gossip_address) for url, gossip_address in rows]

    until(lambda: len(listed_nodes()) == 5)
    return listed_nodes()


# Writes and the history


def test_a_write_that_a_dead_member_misses_is_shown_as_written(start, browse):
    node = start("--size", "3")
    _, victim = [start("--size", "3", "--join", node.address) for _ in range(2)]
    page = browse(node.url)
    page.await_colours("green", "green", "green")
    victim.kill()
    page.await_colours("green", "green", "red")

    page.write(7)

    until(lambda: page.receipt.text == "Written, on 2 of 3 nodes.")


def test_the_page_says_when_the_value_was_written(start, browse, tmp_path):
    node = start(name="a", without_size=True)
    start("--join", node.address, name="b")
    page = browse(node.url)
    page.await_colours("green", "green")
    assert page.value_origin.text.startswith("Generation 0")
    assert page.member_column("Written") == ["–", "–"]

    page.write(1)

    page.await_value(1)
    stamp = node.stamp()
    until(lambda: page.value_origin.text == f"Written {stamp.written}, written here")
    until(lambda: page.copies.text == f"Value 1, written {stamp.written}: on 2 of 2 nodes.")
    until(lambda: page.member_column("Written") == [stamp.written] * 2)
    page.open_history()
    until(lambda: "written by 127.0.0.1" in page.history.text)
    assert page.history_headings() == ["Time", "Value", "Origin", "Outcome"]
    page.save_screenshot(tmp_path / "written.png")


def test_the_history_has_the_time_of_a_write_and_not_of_its_arrival(start, browse):
    node = start()
    an_hour_ago = generation_at(time.time() - 3600)
    node.ask(f"POST /notify/1/{an_hour_ago}")
    page = browse(node.url)

    page.open_history()

    local_time = page.execute_script(f"return new Date({an_hour_ago // 1000}).toLocaleString()")
    until(lambda: page.evaluate_all("#entries td", "it.textContent")[:2] == [local_time, "1"])


def test_the_page_escapes_each_name_once(start, browse):
    node = start("--cluster", "c\\d", name="a\\b").await_writable()
    node.ask(f"POST /notify/1/{node.stamp().generation + 1}?notifier=%C2%9B%E2%80%AEjob")
    page = browse(node.url)

    page.open_history()

    until(lambda: r"brought by \u{9B}\u{202E}job via 127.0.0.1" in page.history.text)
    until(lambda: page.title.endswith(r"c\\d: 1 · Unum"))
    assert page.member_column("Name") == [r"a\\b"]


def test_spaces_around_what_is_typed_are_ignored(start, browse):
    node = start(tokens=f"read {TOKEN[::-1]}\nwrite {TOKEN}\n").await_writable(BEARER)
    page = browse(node.url)
    until(page.token_input.is_displayed)
    page.enter_token(f" {TOKEN} ")
    page.await_writable()

    page["for"].send_keys(" 1h ")
    page["then"].send_keys(" -2 ")
    page.write(" 1 ")

    page.await_value(1)
    assert node.stamp(BEARER).timer == Timer(milliseconds=3_600_000, then=-2)


def test_with_voters_the_page_shows_a_generation_even_if_it_could_be_a_time(start, browse, tmp_path):
    generation = generation_at(time.time())
    node = start("--voters", "a", "--initial", f"{generation - 1}.0", name="a", disk=True).await_writable()
    assert f"Generation {generation}<" in served_html(node, before="<script")

    page = browse(node.url)

    until(lambda: page.value_origin.text == f"Generation {generation}, written here")
    until(lambda: page.copies.text == f"Value 42, generation {generation}: on 1 of 1 nodes.")
    until(lambda: page.member_column("Generation") == [str(generation)])
    page.open_history()
    until(lambda: f" {generation} 42 written by " in page.history.text)
    assert page.history_headings() == ["Time", "Generation", "Value", "Origin", "Outcome"]
    page.save_screenshot(tmp_path / "generation.png")


def test_two_pages_follow_a_write_and_a_crash_without_console_errors(local_nodes, start, browse):
    victim = start("--cluster", "local", "--size", "5", "--join", local_nodes[0].gossip_address, name="victim")
    writer = browse(local_nodes[0].url)
    observer = browse(local_nodes[-1].url)
    until(lambda: "on 6 of 6 nodes" in observer.copies.text)
    until(writer.value_input.is_displayed)

    # A write needs only the keyboard, and shows on both pages.
    writer.press_keys(Keys.TAB)
    writer.press_keys("-12", Keys.ENTER)
    writer.await_value(-12)
    observer.await_value(-12)
    until(lambda: re.search(r"on 6 of 6 nodes after [\d.]+ ms\.$", writer.receipt.text))
    until(lambda: observer.colours() == ["green"] * 6)

    # A crash shows in the table, the log and the summary.
    victim.kill()
    until(lambda: observer.select_all("td.dead"))
    until(lambda: "its port refuses connections" in observer.node_log.text)
    until(lambda: "on 5 of 5 nodes; down or unreachable: victim" in observer.copies.text)

    writer.write("99999999999999999999")
    until(lambda: "invalid value" in writer.receipt.text)

    # The browser itself logs the status of that invalid write. Nothing else may be in a console.
    for entry in writer.get_log("browser") + observer.get_log("browser"):
        assert "status of 400" in entry["message"]


def test_the_page_counts_down_by_itself_and_shows_the_end_of_a_timed_write(start, browse):
    node = start().await_writable()
    assert node.ask("POST /set/1?for=2h&then=-7").status == 200
    assert re.search(r"Timer: (2h|1h 59m) .*left, then -7\.", served_html(node, before="<script"))
    page = browse(node.url)
    until(lambda: page.value_origin.text == f"Written {node.stamp().written}, written here")

    # Disable the page's `show` function, so that no status from the node updates the countdown.
    page.execute_script("window.realShow = show; show = () => {}")
    initial_countdown = page.countdown.text
    until(lambda: page.countdown.text != initial_countdown)
    assert re.fullmatch(r"Timer: 1h 5\dm \d+s left, then -7\.", page.countdown.text)

    # This write replaces the timer with a short one, which also ends in -7.
    assert node.ask("POST /set/2?for=1s").status == 200
    until(lambda: page.value.text == "-7" and page.countdown.text == "")

    page.execute_script("show = realShow")
    until(lambda: page.value_origin.text == f"Written {node.stamp().written}, the end of a timed write")
    page.open_history()
    until(lambda: "1 (for 2h, then -7)" in page.history.text)
    until(lambda: "the end of a timed write" in page.history.text)


def test_the_history_names_a_changed_bit_and_counts_repetitions(start, browse):
    node = start().await_writable()
    with_bit_63 = INT64_MIN + 42
    for value in with_bit_63, 42, 42, 42:
        node.write(value)
    page = browse(node.url)

    page.open_history()

    until(lambda: "repeated 2 times until" in page.history.text)
    assert f"{with_bit_63} (bit 63 on)" in page.history.text
    assert "42 (bit 63 off)" in page.history.text


def submit_and_get_timer_warning(page):
    page.value_input.send_keys(Keys.ENTER)
    dialog = page.switch_to.alert
    assert "cancels that timer" in dialog.text
    return dialog


def test_a_timed_write_can_be_made_and_cancelled_on_a_phone(start, browse, tmp_path):
    node = start("--cluster", "shop").await_writable()
    page = browse(node.url, setDeviceMetricsOverride=SMALL_PHONE)
    until(page.value_input.is_displayed)

    page["for"].send_keys("1h30m")
    page["then"].send_keys("-2")
    page.write(1)
    until(lambda: page.title == "shop: 1 · Unum" and page.typed_value() == "")

    # A plain write cancels the timer only if the user confirms.
    page.value_input.send_keys("5")
    submit_and_get_timer_warning(page).dismiss()
    assert node.stamp().value == 1
    assert node.stamp().timer == Timer(milliseconds=90 * 60_000, then=-2)
    submit_and_get_timer_warning(page).accept()
    until(lambda: node.value() == "5")
    assert node.stamp().timer is None

    # The history fits the screen.
    page.open_history()
    until(lambda: "1 (for 1h 30m, then -2)" in page.history.text)
    assert page.maximum_height("#entries td") < TWO_LINES_HEIGHT
    assert page.content_width() == SMALL_PHONE["width"]
    page.history_section.screenshot(str(tmp_path / "history.png"))
    page.value_section.screenshot(str(tmp_path / "value.png"))


def test_with_voters_the_page_offers_add_compare_and_swap_and_linearizable_reads(start, browse):
    node = start("--voters", "a", name="a", disk=True)
    page = browse(node.url)
    until(page["add"].is_displayed)
    until(lambda: "a proposes" in page.voters.text)

    # Add 3 to the initial 42.
    page.value_input.send_keys("3")
    page["add"].click()
    until(lambda: "Written: 45 " in page.receipt.text)
    page.await_value(45)

    # The swap fails, because another client writes after the user has begun to type.
    page.value_input.send_keys("7")
    assert node.ask("POST /set/9").status == 200
    page.await_value(9)
    page["swap"].click()
    until(lambda: shows_error(page.receipt))

    page["read"].click()
    until(lambda: "The voters hold 9, in generation 2." in page.receipt.text)
    page["swap"].click()
    until(lambda: "Written: 7 " in page.receipt.text)


# Health


@pytest.mark.parametrize(
    "options, advice, crashes_until_cut_off",
    [
        # With a size, a node is cut off once it lacks a majority. Without one, it is cut off once it is alone.
        pytest.param(["--size", "4"], "Start it, or", ["web"], id="with a size"),
        pytest.param([], "Start it. If gone", ["web", "node2"], id="without a size"),
    ],
)
def test_the_page_is_healthy_only_while_all_members_hold_the_value(
    start, browse, options, advice, crashes_until_cut_off
):
    node = start(*options, name="node10", without_size=True)
    others = {name: start(*options, "--join", node.address, name=name) for name in ("Node9", "web", "node2")}
    page = browse(node.await_writable().url)

    natural_order = ["node2", "Node9", "node10", "web"]
    until(lambda: page.evaluate_all("#rows td:first-child", "it.textContent") == natural_order)
    until(lambda: page.evaluate_all("#ring text", "it.textContent") == natural_order)

    for value in 1, 2, 3:
        until(lambda: node.ask(f"POST /set/{value}?wait=4").status == 200)
        page.await_value(value)
        page.await_colours("green", "green", "green", "green")
    page.await_healthy(screenshot="healthy.png")

    # A dead member keeps its place in the ring, but moves to the top of the table.
    others["Node9"].kill()
    page.await_colours("green", "red", "green", "green")
    page.await_warning(f"Not healthy. Node9 is down or unreachable. {advice}", screenshot="dead.png")
    assert page.member_rows()[0] == MemberRow("Node9", "dead", value="–", copy="–")

    for name in crashes_until_cut_off:
        others[name].kill()
    until(lambda: "Alarm cut_off on" in page.alarms.text and "Node9" in page.alarms.text)
    page.await_warning("Not healthy", screenshot="cut-off.png")
    assert "Alarm cut_off" in served_html(node, before="<main>")


def colours_of_log_lines(page, suffix):
    lines = page.evaluate_all("#tape li", "({ text: it.textContent, colour: getComputedStyle(it).color })")
    return [colour_name(line["colour"]) for line in lines if line["text"].endswith(suffix)]


def test_a_phone_shows_another_members_alarm_at_the_top_until_it_ends(start, browse):
    new_key = run([PROGRAM, "keygen"])
    old_key = run([PROGRAM, "keygen"])
    node = start(name="a", keys=new_key, without_size=True)
    # This member still has two keys, which raises the alarm. Its name is long, and contains markup.
    long_name = "web<i>.frankfurt.example.com"
    other = start("--join", node.address, name=long_name, keys=f"{new_key}\n{old_key}\n", wrapper=["setsid"])
    page = browse(node.await_writable().url, setDeviceMetricsOverride=SMALL_PHONE)

    alarm = f"Alarm key_change_unfinished on {long_name}\nWhen all members use the new key"
    until(lambda: page.alarms.text.startswith(alarm))
    page.await_colours("green", "red")
    page.await_warning("Not healthy", screenshot="alarm.png")
    assert page.alarms.location["y"] < page.value_section.location["y"]

    # The member's row fits the screen, even with the longest value.
    node.write(INT64_MIN)
    expected_row = MemberRow(f"{long_name}\nkey_change_unfinished", "alive", value=str(INT64_MIN), copy="current")
    until(lambda: page.member_rows()[0] == expected_row)
    assert page.maximum_height("#rows td.copy") < TWO_LINES_HEIGHT
    overflows = page.evaluate_all("html, #members .wide", "it.scrollWidth - it.clientWidth")
    assert overflows == [0, 0]

    # Removing the old key ends the alarm.
    other.reload("keys", new_key)
    page.await_healthy(screenshot="alarm-ended.png")
    assert not page.alarms.is_displayed()

    # In the member's own log, the end of the alarm does not look like an error.
    page.get(other.url)
    colours = until(lambda: colours_of_log_lines(page, suffix="has ended"))
    assert "red" not in colours


def test_a_suspect_is_amber_and_a_node_that_hangs_is_not_healthy(start, browse, tmp_path):
    node = start(name="a", without_size=True)
    other = start("--join", node.address, name="b")
    page = browse(node.await_writable().url)
    page.await_colours("green", "green")
    # A suspicion is brief, so stop the page's updates as soon as it shows a suspect.
    page.execute_script("""
      const realShow = show;
      show = status => {
        if (!document.querySelector("td.suspect")) realShow(status);
      };
    """)

    other.process.pause()
    page.await_colours("green", "amber")
    page.save_screenshot(tmp_path / "suspect.png")

    node.process.pause()
    page.await_warning("No connection since", screenshot="unreachable.png")
    until(lambda: "green" not in page.colours())


def test_the_page_says_why_its_node_is_not_ready_or_cannot_write(loopback, start, browse):
    # This node cannot reach its cluster.
    unready = start("--size", "3", "--join", "127.0.0.1:9")
    page = browse(unready.url)
    page.await_warning("Not healthy", screenshot="unready.png")
    until(lambda: "Alarm cut_off" in page.alarms.text and page.banner.text == "Not healthy: see the alarms")
    until(lambda: page.copies.text == "n1 does not know the value yet." and page.title == "⚠ unum: ? · Unum")

    # This cluster loses one voter, and then its quorum.
    voters = loopback.voters("abc")
    page.get(voters["a"].await_writable().url)
    page.await_healthy(screenshot="voters.png")

    voters["b"].kill()
    until(lambda: shows_error(page.voters))
    page.await_warning("Not healthy", screenshot="voter-down.png")

    voters["c"].kill()
    until(lambda: "Alarm no_quorum on a" in page.alarms.text)
    page.await_warning("Not healthy", screenshot="no-quorum.png")


# The page's connections


# Holds back each request for /status in the array `held`, until the test lets it pass or fail.
HOLD_STATUS_REQUESTS = """
  window.held = [];
  const realFetch = fetch;
  fetch = async (path, options) => {
    if (path === "/status") await new Promise((pass, fail) => held.push({ pass, fail }));
    // Without its signal, a held request cannot time out.
    return realFetch(path, { ...options, signal: null });
  };
"""


def held_request_count(page):
    return page.execute_script("return held.length")


def test_the_page_asks_for_one_status_at_a_time_and_shows_only_confirmed_copies(start, browse):
    node = start(name="a", without_size=True)
    start("--join", node.address, name="b")
    page = browse(node.await_writable().url)
    page.await_colours("green", "green")

    # Values still arrive on the event stream. Without a status, the members' copies are unknown, and so grey.
    page.execute_script(HOLD_STATUS_REQUESTS)
    for value in 1, 2, 3:
        node.write(value)
        page.await_value(value)
        page.await_colours("grey", "grey")
    assert page.member_rows()[1] == MemberRow("b", "alive", value="", copy="")
    until(lambda: held_request_count(page) > 0)
    assert held_request_count(page) == 1

    page.execute_script("held.pop().pass()")
    until(lambda: page.member_rows()[1] == MemberRow("b", "alive", value="3", copy="current"))
    until(lambda: held_request_count(page) > 0)

    page.execute_script("held.pop().fail()")
    page.await_warning("No status", screenshot="no-status.png")
    page.await_colours("grey", "grey")


def test_hidden_tabs_hold_no_connection_and_catch_up_when_they_are_shown(start, browse):
    node = start().await_writable()
    page = browse(node.url)
    first_tab = page.current_window_handle

    # If every tab kept its stream, no connection would be left for the write.
    for _ in range(BROWSER_CONNECTIONS - 1):
        page.switch_to.new_window("tab")
        page.get(node.url)
        page.await_writable()
    page.write(7)
    until(lambda: node.value() == "7")

    page.switch_to.window(first_tab)
    until(lambda: page.title == "unum: 7 · Unum" and page.is_healthy())

    # A hidden page drops the value from its title.
    page.minimize_window()
    until(lambda: page.title == "unum · Unum")

    # It still polls, though rarely, so its title warns of trouble.
    assert page.execute_script("return idleInterval()") == 60_000
    node.kill()
    page.execute_script("pollStatus()")
    until(lambda: page.title == "⚠ unum · Unum")


def test_a_write_that_gets_no_connection_times_out_and_is_never_sent(start, browse):
    node = start().await_writable()
    before = node.stamp()
    page = browse(node.url)
    page.await_writable()
    # Together with the page's own stream, these streams use all of the browser's connections.
    paths = [f"/watch?after=0.{number}" for number in range(1, BROWSER_CONNECTIONS)]
    page.execute_script(f"window.streams = await Promise.all({paths}.map(path => fetch(path)))")

    page.write(1)
    until(lambda: "may or may not be written" in page.receipt.text)

    # Free one connection. If the write were still queued, the browser would send it before this read.
    page.execute_script("await streams[0].body.cancel(); await fetch('/get')")
    assert node.stamp() == before


# Stands for a node to which each write with a sending time looks late. `sendingTimes` has null for the other writes.
REFUSE_WRITES_WITH_A_TIME = """
  window.sendingTimes = [];
  const realFetch = fetch;
  fetch = async (path, options) => {
    const sentAt = new Headers(options.headers).get("Unum-Sent");
    if (options.method === "POST") sendingTimes.push(sentAt);
    return sentAt ? Response.json({ reason: "stalled" }, { status: 503 }) : realFetch(path, options);
  };
"""


def test_a_write_says_when_it_was_sent_and_is_repeated_without_that_if_it_looks_late(start, browse):
    node = start().await_writable()
    page = browse(node.url)
    page.await_writable()
    page.execute_script(REFUSE_WRITES_WITH_A_TIME)
    before = time.time()

    page.write(1)
    until(lambda: page.receipt.text.startswith("Written"))

    first, second = page.execute_script("return sendingTimes")
    assert int(before) <= int(first) / 1e6 <= time.time()
    assert second is None
    assert node.value() == "1"


def test_the_page_says_when_its_node_is_gone_and_is_healthy_again_when_it_returns(network, browse):
    node = network.join("10.0.0.1/24").start()
    page = browse(node.url)

    for _ in range(2):
        page.await_value(42)
        until(lambda: page.is_healthy() and not page.is_stale())

        node.stop()
        until(lambda: "this page is out of date" in page.banner.text and page.is_stale())
        page.await_colours("grey")
        node.start()


def test_the_page_says_why_a_node_refuses_its_address_and_asks_for_no_token(network, browse):
    # Public addresses from the ranges for documentation. The hosts have routes to each other, but share no subnet.
    server = network.host("203.0.113.10/32")
    laptop = network.join("198.51.100.7/32")
    server.run("ip route add 198.51.100.7 dev eth0")
    laptop.run("ip route add 203.0.113.10 dev eth0")
    node = server.start("--size", "1", TRUSTED_NETWORKS="any")
    page = browse("http://203.0.113.10:8080")
    page.await_writable()

    node.start(TRUSTED_NETWORKS="none")

    until(lambda: "198.51.100.7 is not one" in page.banner.text)
    assert "--trust" in page.banner.text
    assert page.is_stale()
    assert not page.token_input.is_displayed()


@pytest.mark.parametrize(
    "new_cluster, remaining_input", [("staging", "5"), ("production", "")], ids=["started over", "another cluster"]
)
def test_the_page_resets_when_another_node_takes_over_its_address(network, browse, new_cluster, remaining_input):
    host = network.join("10.0.0.1/24")
    old = host.start("--cluster", "staging", name="old").await_writable()
    stamp = old.write(7)
    page = browse(old.url)
    until(lambda: page.value_origin.text.startswith(f"Written {stamp.written}") and page.value_input.is_displayed())
    page.value_input.send_keys("5")

    old.kill()
    new = host.start("--cluster", new_cluster, name="new")

    until(lambda: page.evaluate_all("h1", "it.innerText") == [f"{new_cluster} new"])
    until(lambda: page.value_origin.text.startswith("Generation 0"))
    until(lambda: "NewVal: 7" not in page.node_log.text)
    # What the user has typed is kept only if the cluster is the same.
    assert page.typed_value() == remaining_input

    page.value_input.clear()
    page.write(1)
    until(lambda: new.value() == "1")


# Fails all reads, and keeps the response to the last write in `writeResponse`.
BLOCK_READS = """
  const realFetch = fetch;
  fetch = async (path, options) => {
    const isRead = options.method === undefined;
    if (isRead) return Promise.reject();
    window.writeResponse = await realFetch(path, options);
    return writeResponse;
  };
"""


@pytest.mark.parametrize(
    "new_cluster, status", [("a b+c", 503), ("production", 409)], ids=["started over", "another cluster"]
)
def test_a_write_is_refused_if_the_page_has_not_noticed_that_its_node_was_replaced(
    network, browse, new_cluster, status
):
    host = network.join("10.0.0.1/24")
    # The page must encode this name in its query.
    old = host.start("--cluster", "a b+c").await_writable()
    old.write(7)
    page = browse(old.url)
    page.await_writable()
    page.execute_script(BLOCK_READS)
    old.kill()
    new = host.start("--cluster", new_cluster)

    page.write(1)

    until(lambda: shows_error(page.receipt))
    # The write names the page's stamp and cluster. The new node is behind (503), or in another cluster (409).
    assert page.execute_script("return writeResponse.status") == status
    assert new.etag() == "0.42"


# Appearance


def test_the_script_for_the_readmes_picture_makes_a_png(tmp_path):
    require_tool("chromedriver")
    picture = tmp_path / "page.png"

    run([sys.executable, "Tests/System/documents/readme_picture", picture])

    assert picture.read_bytes().startswith(b"\x89PNG")


def test_the_page_fits_a_phone_and_follows_dark_mode(local_nodes, browse):
    page = browse(local_nodes[0].url, setDeviceMetricsOverride=LARGE_PHONE, setEmulatedMedia=DARK_MODE)
    until(lambda: "on 5 of 5 nodes" in page.copies.text)

    assert page.content_width() <= LARGE_PHONE["width"]
    left_edges = page.evaluate_all("#write input, #buttons", "it.offsetLeft")
    assert len(set(left_edges)) == 1
    assert page.banner.size["width"] == page.value_section.size["width"]
    assert page.execute_script("return getComputedStyle(document.body).backgroundColor") == "rgb(20, 25, 30)"


def test_without_javascript_the_page_has_the_value_and_the_members(start, browse):
    node = start(name="lonely").await_writable()

    page = browse(node.url, setScriptExecutionDisabled={"value": True})

    assert page.value.text == "42"
    assert page.value_origin.text == f"Written {node.stamp().written}"
    assert "lonely" in page.member_table.text
    assert page.member_column("Written") == [node.stamp().written]


# Tokens


def test_the_page_asks_for_the_token_that_it_needs(start, browse):
    read_token = "0123456789abcdefghijkl"
    write_token = "zyxwvutsrqponmlkjihgfe"
    node = start(tokens=f"read {read_token}\nwrite {write_token}\n")
    node.await_writable(f"Authorization: Bearer {write_token}")

    # Without a token, the page shows no data.
    page = browse(node.url)
    until(page.token_input.is_displayed)
    assert page.value.text == "?"
    assert page.member_table.text == ""

    wrong_token = read_token.upper()
    page.press_keys(Keys.TAB)
    page.press_keys(wrong_token, Keys.ENTER)
    until(lambda: "refused the token" in page.token_form.text)

    # With the read token, the page shows the value, and asks for another token at the first write.
    page.enter_token(read_token)
    page.await_value(42)
    page.await_writable()
    page.write(7)
    until(lambda: "needs a token with the scope write" in page.receipt.text)
    controls = page.evaluate_all("input, #write button:not([hidden])", "it.id || it.textContent")
    assert controls == ["token", "new", "for", "then", "Write"]

    page.enter_token(write_token)
    page.value_input.clear()
    page.write(8)
    page.await_value(8)
    until(lambda: not page.token_input.is_displayed())


def test_the_history_shows_an_admin_who_has_written(start, browse):
    node = start(tokens=f"admin {TOKEN} alice\n").await_writable(BEARER)
    page = browse(node.url)
    page.open_history()
    until(lambda: "scope admin" in page["history-note"].text)

    page.enter_token(TOKEN)
    until(lambda: "written by 127.0.0.1 as alice" in page.history.text)

    # The notifier's name, "<b>x", must show as text.
    node.ask(f"POST /notify/43/{generation_at(time.time())}?notifier=%3Cb%3Ex", BEARER)
    notify_entry = r"43 brought by <b>x.*\n"
    write_entry = r".* 42 written by .* unknown\n"
    until(lambda: re.search(notify_entry + write_entry, page.history.text))


def test_the_history_names_the_earlier_write_to_which_a_write_has_lost(start, browse):
    # Nodes that were written apart merge only if they have been given the same cluster name.
    named = ["--cluster", "shop"]
    # Only a generation that is ahead of the clock lets an earlier write win.
    ahead = start(*named, without_size=True)
    ahead.ask(f"POST /notify/1/{generation_at(time.time() + 3600)}")
    earlier = until(lambda: ahead.write(0))
    node = start(*named, without_size=True)
    until(lambda: node.write(1))
    start(*named, "--join", f"{ahead.address},{node.address}")
    page = browse(node.url)

    page.open_history()

    local_time = page.execute_script(f"return new Date({earlier.generation // 1000}).toLocaleString()")
    outcome = f"overwritten by 0, written {local_time}"
    until(lambda: page.evaluate_all("#entries td.overwritten", "it.textContent") == [outcome])


@pytest.fixture
def page_on_plain_port(network, browse, tmp_path):
    """The page of a node that takes tokens only over TLS, opened from another machine without TLS."""
    network.host("10.0.0.1/24").start("--https", "0.0.0.0", *tls_options(tmp_path), tokens=f"read {TOKEN}")
    network.join("10.0.0.2/24")
    page = browse("http://10.0.0.1:8080")
    until(lambda: "https://" in page.token_form.text)
    return page


def test_where_a_token_needs_tls_the_page_says_so_and_asks_for_none(page_on_plain_port):
    page = page_on_plain_port
    # The page has its verdict once its stream has been refused.
    until(lambda: page.execute_script("return disconnectedAt"))

    assert not page.token_input.is_displayed()
    assert page["verdict"].text == ""


def test_the_page_forgets_a_token_that_needs_tls_and_says_so(page_on_plain_port):
    page = page_on_plain_port

    # A tab has a token if it was open before the node got TLS.
    page.execute_script("sessionStorage.setItem('token', arguments[0])", TOKEN)

    until(lambda: "was not encrypted" in page.token_form.text)
    assert page.execute_script("return sessionStorage.length") == 0


# Pages of other sites. The tests replace NODE, TOKEN and LATER, a generation, in them. They set `window.result`.


@pytest.fixture
def site(tmp_path):
    """The origin of another site, which serves the test's directory."""
    handler = functools.partial(http.server.SimpleHTTPRequestHandler, directory=tmp_path)
    with http.server.ThreadingHTTPServer(("127.0.0.1", 0), handler) as server:
        server.timeout = 0.1
        with repeating(server.handle_request):
            yield f"http://localhost:{server.server_port}"


def await_result(page):
    return until(lambda: page.execute_script("return window.result"))


HOSTILE_PAGE = """<!doctype html>
<img src="NODE/set/666">
<iframe src="NODE/set/667"></iframe>
<form method="post" action="NODE/set/668" target="frame"></form>
<iframe name="frame"></iframe>
<script type="module">
  const readablePaths = [];

  async function attempt(path, options) {
    const response = await fetch("NODE" + path, options);
    if (response.type !== "opaque") readablePaths.push(path);
  }

  const attempts = [attempt("/get")];
  for (const path of ["/set/669", "/notify/670/LATER", "/get?seen=LATER.671", "/history"]) {
    for (const method of ["GET", "HEAD", "POST", "PUT", "PATCH", "DELETE", "OPTIONS"]) {
      attempts.push(attempt(path, { method, mode: "cors" }));
      attempts.push(attempt(path, { method, mode: "no-cors" }));
    }
  }
  document.querySelector("form").submit();
  await Promise.allSettled(attempts);
  window.result = { readablePaths };
</script>"""


def test_a_page_of_another_site_can_neither_read_nor_write(start, site, browse, tmp_path):
    node = start().await_writable()
    before = node.stamp()
    html = HOSTILE_PAGE.replace("NODE", node.url).replace("LATER", str(before.generation + 1))
    (tmp_path / "index.html").write_text(html)

    page = browse(site)

    assert await_result(page) == {"readablePaths": []}
    assert node.stamp() == before


ALLOWED_PAGE = """<!doctype html>
<script type="module">
  // The node's response to the preflight must allow all of these.
  const headers = {
    "Authorization": "Bearer TOKEN",
    "Content-Type": "application/json",
    "traceparent": "00",
    "baggage": "a=b",
    "X-Any": "1",
  };

  function ask(method, path, extraHeaders) {
    return fetch("NODE" + path, { method, headers: { ...headers, ...extraHeaders } });
  }

  const stream = new EventSource("NODE/watch?flags");
  const event = await new Promise(resolve => stream.addEventListener("message", resolve));
  const read = await ask("GET", "/get");
  const flags = await ask("POST", "/ofrep/v1/evaluate/flags");
  const revalidation = await ask("POST", "/ofrep/v1/evaluate/flags", { "If-None-Match": flags.headers.get("ETag") });
  const write = await ask("POST", "/set/666").catch(() => "refused");
  const futureRead = await ask("GET", "/get?seen=LATER.666");

  window.result = {
    event: JSON.parse(event.data).type,
    value: await read.text(),
    revalidation: revalidation.status,
    write,
    futureRead: futureRead.status,
  };
</script>"""


def test_a_page_of_an_allowed_site_can_read_but_cannot_write_even_with_a_token(start, site, browse, tmp_path):
    node = start("--allowed-origin", site, tokens=f"write {TOKEN}").await_writable(BEARER)
    before = node.stamp()
    html = ALLOWED_PAGE.replace("NODE", node.url).replace("TOKEN", TOKEN).replace("LATER", str(before.generation + 1))
    (tmp_path / "index.html").write_text(html)

    page = browse(site)

    assert await_result(page) == {
        "event": "refetchEvaluation",
        "value": "42",
        "revalidation": 304,
        "write": "refused",
        "futureRead": 503,
    }
    assert node.stamp() == before
