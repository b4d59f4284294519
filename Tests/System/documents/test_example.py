"""The example application in deploy/examples, and the Swift code that the documents show."""

import re

import pytest

from unum_harness.commands import require_tool, run
from unum_harness.project import ROOT
from unum_harness.waiting import DEFAULT_TIMEOUT, until


def swift_lines(markdown):
    samples = re.findall(r"```swift\n(.*?)```", markdown, re.DOTALL)
    return "".join(samples).splitlines()


def test_the_recipes_for_embedding_come_from_the_swift_tests():
    article = (ROOT / "Sources/Unum/Unum.docc/Embedding.md").read_text()
    # The recipes start at this heading.
    _, _, recipes = article.partition("## Guard requests")
    shown = swift_lines(recipes)
    tests = (ROOT / "Tests/UnumHTTPTests/EmbeddingArticleTests.swift").read_text()
    tests += (ROOT / "Tests/UnumClientTests/ValueStoreTests.swift").read_text()

    assert shown
    untested = [line for line in shown if line.strip() not in tests]
    assert untested == []


@pytest.mark.builds
def test_the_example_and_the_program_see_each_others_writes(loopback, tmp_path):
    require_tool("swift")
    run("swift build --package-path deploy/examples --scratch-path .build-example", timeout=None)
    node = loopback.start(without_size=True).await_writable()
    node.ask("POST /set/7")

    # The example joins, prints the value, writes 5, and then prints each change.
    command = [ROOT / ".build-example/debug/example", tmp_path / "example", node.address]
    example = loopback.spawn(command, log=tmp_path / "example.log")
    until(lambda: "The value is 7\n" in example.output() and "2 of 2 members hold 5\n" in example.output())
    assert node.value() == "5"

    node.ask("POST /set/6")
    until(lambda: "Now it is 6\n" in example.output())

    example.terminate()
    assert example.wait(DEFAULT_TIMEOUT) == 0
    until(lambda: re.search(r"Member: \S+ \S+ left\b", node.log()))
