"""Users' builds: the checks type the README's commands as they stand, and a warning fails the checks but no build.

`.ci/readme PART` runs the commands of one part of the README: "run", "test" or "install".
"""

import os
import re

import pytest

from unum_harness.commands import bash_wrapper, require_tool, run, try_run
from unum_harness.project import ROOT

# What `swift run unum local` does, as far as `.ci/readme` can see.
SERVE_UNTIL_CTRL_C = "trap 'exit 0' INT; echo 5 nodes; while true; do sleep 0.1; done"
FAIL_TO_BUILD = "echo error: no >&2; exit 1"


def write_file(path, text):
    path.parent.mkdir(parents=True, exist_ok=True)
    path.write_text(text)


class FakeCheckout:
    """A folder with the README, in which shell scripts stand in for the programs that the README calls."""

    def __init__(self, folder):
        self.folder = folder
        self.readme = folder / "README.md"
        self.readme.write_text((ROOT / "README.md").read_text())
        self.stub("swift", f'if [ "$1" = run ]; then {SERVE_UNTIL_CTRL_C}; fi')
        self.stub("curl", "echo 5")
        self.stub(".build/release/unum", "true")

    def stub(self, program, script):
        """The stub first records its command line, preceded by the names of any UNUM_ variables."""
        record_call = f'echo "${{!UNUM_@}}" {program} "$@" >> commands'
        path = self.folder / program
        write_file(path, f"#!/bin/bash\n{record_call}\n{script}")
        path.chmod(0o755)

    def edit_readme(self, old, new):
        self.readme.write_text(self.readme.read_text().replace(old, new))

    def run_readme_script(self, part):
        # Ignore SIGINT, as a background step of `.ci/run` does. The script must still be able to send Ctrl-C.
        ignoring_sigint = bash_wrapper('trap "" INT; exec "$@"')
        # UNUM_FUZZ must not reach the README's commands.
        variables = {"PATH": f"{self.folder}:{os.defpath}", "UNUM_FUZZ": "1"}
        return try_run(*ignoring_sigint, ROOT / ".ci/readme", part, cwd=self.folder, env=variables, timeout=60)

    def recorded_commands(self):
        return (self.folder / "commands").read_text().splitlines()


@pytest.fixture
def checkout(tmp_path):
    return FakeCheckout(tmp_path)


@pytest.mark.parametrize(
    "part, commands",
    [
        ("run", ["swift run unum local", "curl http://127.0.0.1:8080/set/5", "curl http://127.0.0.1:8084/get"]),
        ("test", ["swift test"]),
        ("install", ["swift build -c release --product unum", ".build/release/unum --version"]),
    ],
)
def test_the_commands_run_without_an_extra_flag_or_variable(checkout, part, commands):
    result = checkout.run_readme_script(part)

    assert result.returncode == 0, result
    assert checkout.recorded_commands() == commands


@pytest.mark.parametrize("part", ["run", "test", "install"])
def test_the_commands_come_from_the_readme(checkout, part):
    checkout.edit_readme("\nswift ", "\nswift changed ")

    checkout.run_readme_script(part)

    assert checkout.recorded_commands()[0].startswith("swift changed ")


@pytest.mark.parametrize(
    "part, program, script, message",
    [
        ("run", "swift", FAIL_TO_BUILD, "error: no"),
        ("test", "swift", FAIL_TO_BUILD, "error: no"),
        ("install", "swift", FAIL_TO_BUILD, "error: no"),
        ("run", "swift", "exit 0", "has ended by itself"),
        ("run", "swift", SERVE_UNTIL_CTRL_C.replace("exit 0", "exit 3"), "status 3"),
        ("run", "curl", "if [[ $1 = */get ]]; then echo 42; else echo 5; fi", "/get prints '42', and not 5"),
    ],
)
def test_a_command_that_does_not_work_fails_the_check(checkout, part, program, script, message):
    checkout.stub(program, script)

    result = checkout.run_readme_script(part)

    assert result.returncode == 1, result
    assert message in result.stdout


@pytest.mark.parametrize(
    "part, old, new, message",
    [
        ("run", "  curl", "  wget", "must show curl lines"),
        ("test", "```sh", "```bash", "has no sh block"),
    ],
)
def test_a_readme_without_its_commands_fails_the_check(checkout, part, old, new, message):
    checkout.edit_readme(old, new)

    result = checkout.run_readme_script(part)

    assert result.returncode == 1, result
    assert message in result.stdout


def test_a_build_for_a_mac_fails_with_one_error_that_names_docker():
    sources = ROOT.glob("Sources/UnumPlatformCheck/*.swift")
    # This machine lacks the Mac's standard library.
    for_mac = ["-parse-stdlib", "-target", "arm64-apple-macos26"]

    result = try_run(require_tool("swiftc"), "-frontend", "-typecheck", *for_mac, *sources)

    (error,) = re.findall(r"\.swift:\d+:\d+: error: .*", result.stdout)
    assert "Docker" in error


# B.swift, C.swift and the dependency's D.swift each have an unused variable.
PACKAGE_WITH_WARNINGS = {
    "Package.swift": """// swift-tools-version: 6.2
        import PackageDescription
        let package = Package(
          name: "Ours",
          dependencies: [.package(path: ".build/Theirs")],
          targets: [.target(name: "Ours", dependencies: ["Theirs"], path: ".", sources: ["Sources", "Tests"])])
    """,
    "Sources/Ours/A.swift": "",
    "Sources/Ours/B.swift": "func f() { let ours = 1 }",
    "Tests/C.swift": "func g() { let ours = 1 }",
    ".build/Theirs/Package.swift": """// swift-tools-version: 6.2
        import PackageDescription
        let package = Package(
          name: "Theirs",
          products: [.library(name: "Theirs", targets: ["Theirs"])],
          targets: [.target(name: "Theirs")])
    """,
    ".build/Theirs/Sources/Theirs/D.swift": "func f() { let theirs = 1 }",
}


def build_and_check_warnings(package):
    run([require_tool("swift"), "build"], cwd=package)
    return try_run(ROOT / ".ci/warnings", cwd=package)


def assert_reports_our_two_warnings(result):
    warnings = result.stdout.splitlines()
    assert result.returncode == 1, result
    assert len(warnings) == 2
    for warning in warnings:
        assert re.search(r"/[BC].swift:1:16: warning: .*'ours'", warning)


@pytest.mark.builds
def test_a_warning_is_found_in_our_sources_until_it_is_fixed_but_not_in_a_dependency(tmp_path):
    for name, text in PACKAGE_WITH_WARNINGS.items():
        write_file(tmp_path / name, text)

    result = build_and_check_warnings(tmp_path)
    assert_reports_our_two_warnings(result)

    # The second build compiles nothing and prints no warning, but the check still finds both.
    result = build_and_check_warnings(tmp_path)
    assert_reports_our_two_warnings(result)

    # Fix our warnings. The dependency keeps its own.
    (tmp_path / "Sources/Ours/B.swift").unlink()
    (tmp_path / "Tests/C.swift").write_text("")
    result = build_and_check_warnings(tmp_path)
    assert result.returncode == 0, result


@pytest.mark.builds
def test_the_shipped_build_checks_our_exclusive_access_and_allows_warnings(tmp_path):
    require_tool("swift")

    log = run(f"deploy/build --scratch-path {tmp_path} --target UnumText --verbose 2>&1", timeout=None)

    (command,) = re.findall(r".*swift-frontend -frontend -c .* -module-name UnumText .*", log)
    exclusivity_options = re.findall(r"-enforce-exclusivity=(\w+)", command)
    # The last of these options counts.
    assert exclusivity_options[-1] == "checked"
    assert "-warnings-as-errors" not in command
