"""Users' builds: the checks type the README's commands as they stand, and a warning fails the checks but no build."""

import re

import pytest

from unum_harness.commands import attempt, run, tool
from unum_harness.project import ROOT


def write_files(directory, files):
    for name, text in files.items():
        (directory / name).parent.mkdir(parents=True, exist_ok=True)
        (directory / name).write_text(text)


@pytest.mark.builds
def test_a_warning_is_found_in_our_sources_until_it_is_fixed_but_not_in_a_dependency(tmp_path):
    manifest = "// swift-tools-version: 6.2\nimport PackageDescription\nlet package = Package({})"
    write_files(tmp_path, {
        "Package.swift": manifest.format(
            'name: "Ours", dependencies: [.package(path: ".build/Theirs")], targets: [.target(name: "Ours", dependencies: ["Theirs"])]'),
        "Sources/Ours/A.swift": "",
        "Sources/Ours/B.swift": "func f() { let ours = 1 }",
        ".build/Theirs/Package.swift": manifest.format(
            'name: "Theirs", products: [.library(name: "Theirs", targets: ["Theirs"])], targets: [.target(name: "Theirs")]'),
        ".build/Theirs/Sources/Theirs/C.swift": "func f() { let theirs = 1 }",
    })

    def check():
        run([tool("swift"), "build"], cwd=tmp_path)
        return attempt(ROOT / ".ci/warnings", cwd=tmp_path)

    # The second build compiles nothing, and prints no warning.
    for done in check(), check():
        assert done.returncode == 1 and re.fullmatch(r".*/B.swift:1:16: warning: .*'ours'.*\n", done.stdout), done
    (tmp_path / "Sources/Ours/B.swift").unlink()
    assert check().returncode == 0


@pytest.mark.builds
def test_the_shipped_build_checks_our_exclusive_access_and_allows_warnings(tmp_path):
    tool("swift")
    log = run(f"deploy/build --scratch-path {tmp_path} --target UnumText --verbose 2>&1", within=None)
    (command,) = re.findall(r".*swift-frontend -frontend -c .* -module-name UnumText .*", log)
    # The last of these options counts.
    assert re.findall(r"-enforce-exclusivity=(\w+)", command)[-1] == "checked" and "-warnings-as-errors" not in command
