"""The application of deploy/examples, which depends on the library as any other package would."""

import re

import pytest

from unum_harness.commands import require_tool, run
from unum_harness.project import ROOT
from unum_harness.waiting import DEFAULT_TIMEOUT, until


def test_the_first_page_shows_lines_of_the_example():
    shown = "".join(re.findall(r"```swift\n(.*?)```", (ROOT / "README.md").read_text(), re.S)).splitlines()
    # `test_dependent.py` tests the line of the manifest.
    shown = [line for line in shown if not line.startswith(".package(")]
    assert shown and set(shown) <= set((ROOT / "deploy/examples/Sources/main.swift").read_text().splitlines())


def test_each_embedded_node_with_seeds_has_a_size():
    """Without a size, a node that reaches no seed becomes ready with the initial value."""
    patterns = "*.md", "Sources/**/*.md", "deploy/docs/*.md", "deploy/examples/Sources/*.swift"
    text = "".join(path.read_text() for pattern in patterns for path in ROOT.glob(pattern))
    calls = re.findall(r"\(\s*seeds: [^)]*\)", text)
    assert calls and [call for call in calls if "size: " not in call] == []


def test_the_recipes_of_the_article_are_lines_of_the_swift_tests():
    recipes = (ROOT / "Sources/Unum/Unum.docc/Embedding.md").read_text().partition("## Guard requests")[2]
    shown = "".join(re.findall(r"```swift\n(.*?)```", recipes, re.S)).splitlines()
    files = "UnumHTTPTests/EmbeddingArticleTests.swift", "UnumClientTests/ValueStoreTests.swift"
    tested = "".join((ROOT / "Tests" / file).read_text() for file in files)
    assert shown and [line for line in shown if line.strip() not in tested] == []


@pytest.mark.builds
def test_the_example_and_the_program_see_each_others_writes(loopback, tmp_path):
    require_tool("swift")
    run("swift build --package-path deploy/examples --scratch-path .build-example", timeout=None)
    node = loopback.start("--cluster", "demo").await_writable()
    node.ask("POST /set/7")
    example = loopback.spawn([ROOT / ".build-example/debug/example", "2", node.address], log=tmp_path / "example.log")
    until(lambda: "The value is 7\n" in example.output() and "2 of 2 members hold 5\n" in example.output())
    assert node.value() == "5"
    node.ask("POST /set/6")
    until(lambda: "Now it is 6\n" in example.output())
    example.terminate()
    assert example.wait(DEFAULT_TIMEOUT) == 0
    until(lambda: re.search(r"Member: \S+ \S+ left\b", node.log()))
