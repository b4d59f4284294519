"""The application of deploy/examples, which depends on the library as any other package would."""

import re
import subprocess

import pytest

from unum_harness.hosts.loopback import ROOT, run, tool, until


def test_the_first_page_shows_lines_of_the_example():
    shown = "".join(re.findall(r"```swift\n(.*?)```", (ROOT / "README.md").read_text(), re.S)).splitlines()
    # `test_dependent.py` tests the line of the manifest.
    shown = [line for line in shown if not line.startswith(".package(")]
    assert shown and set(shown) <= set((ROOT / "deploy/examples/Sources/main.swift").read_text().splitlines())


@pytest.mark.builds
def test_the_example_and_the_program_see_each_others_writes(start, tmp_path):
    tool("swift")
    run("swift build --package-path deploy/examples --scratch-path .build-example $UNUM_BUILD_FLAGS", within=None)
    node, log = start("--cluster", "demo").writable(), tmp_path / "example.log"
    node.ask("POST /set/7")
    with log.open("w") as file:
        example = subprocess.Popen([ROOT / ".build-example/debug/example", node.address], stdout=file, stderr=file)
    try:
        until(lambda: "The value is 7\n" in log.read_text() and "2 of 2 members hold 5\n" in log.read_text())
        assert node.ask("GET /get").text.strip() == "5"
        node.ask("POST /set/6")
        until(lambda: "Now it is 6\n" in log.read_text())
        example.terminate()
        assert example.wait(20) == 0
        until(lambda: " is left (was " in node.log())
    finally:
        example.kill()
        print(log.read_text())
