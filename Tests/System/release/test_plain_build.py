"""Users' builds: the checks type the README's commands as they stand, and a warning fails the checks but no build."""

import os
import re

import pytest

from unum_harness.commands import bash_wrapper, require_tool, run, try_run
from unum_harness.project import ROOT

# What `swift run unum local` does, as far as `.ci/readme` can see.
SERVES = "trap 'exit 0' INT; echo 5 nodes; while true; do sleep 0.1; done"


def write_files(directory, files):
    for name, text in files.items():
        (directory / name).parent.mkdir(parents=True, exist_ok=True)
        (directory / name).write_text(text)


@pytest.fixture
def type_readme(tmp_path):
    """Runs `.ci/readme` on the README, with shell scripts for `swift` and `curl`. Returns its result, and the commands that it ran."""

    def type_commands(part, swift=SERVES, curl="echo 5", change=("", "")):
        programs = {"swift": swift, "curl": curl, ".build/release/unum": ""}
        for name, script in programs.items():
            write_files(tmp_path, {name: f'#!/bin/bash\necho "${{!UNUM_@}}" {name} "$@" >> typed\n{script}'})
            (tmp_path / name).chmod(0o755)
        write_files(tmp_path, {"README.md": (ROOT / "README.md").read_text().replace(*change), "typed": ""})
        # As in a run in the background, SIGINT is ignored.
        command = [*bash_wrapper('trap "" INT; exec "$@"'), ROOT / ".ci/readme", part]
        done = try_run(*command, cwd=tmp_path, env={"PATH": f"{tmp_path}:{os.defpath}", "UNUM_FUZZ": "1"}, timeout=60)
        return done, (tmp_path / "typed").read_text().splitlines()

    return type_commands


@pytest.mark.parametrize(
    "part, swift, commands",
    [
        ("run", SERVES, ["swift run unum local", "curl http://127.0.0.1:8080/set/5", "curl http://127.0.0.1:8084/get"]),
        ("test", "", ["swift test"]),
        ("install", "", ["swift build -c release --product unum", ".build/release/unum --version"]),
    ],
)
def test_the_commands_come_from_the_readme_without_a_flag_or_a_variable(type_readme, part, swift, commands):
    done, typed = type_readme(part, swift)
    assert (done.returncode, typed) == (0, commands), done
    assert type_readme(part, swift, change=("\nswift ", "\nswift changed "))[1][0].startswith("swift changed ")


@pytest.mark.parametrize(
    "part, fault, words",
    [
        *((part, {"swift": "echo error: no >&2; exit 1"}, "error: no") for part in ("run", "test", "install")),
        ("run", {"swift": "exit 0"}, "has ended by itself"),
        ("run", {"swift": SERVES.replace("exit 0", "exit 3")}, "status 3"),
        ("run", {"curl": "[[ $1 = */get ]] && echo 42 || echo 5"}, "/get prints '42', and not 5"),
        ("run", {"change": ("  curl", "  wget")}, "must show curl lines"),
        ("test", {"change": ("```sh", "```bash")}, "has no sh block"),
    ],
)
def test_a_readme_that_does_not_work_fails(type_readme, part, fault, words):
    done, _ = type_readme(part, **fault)
    assert done.returncode == 1 and words in done.stdout, done


@pytest.mark.builds
def test_a_warning_is_found_in_our_sources_until_it_is_fixed_but_not_in_a_dependency(tmp_path):
    manifest = "// swift-tools-version: 6.2\nimport PackageDescription\nlet package = Package({})"
    write_files(
        tmp_path,
        {
            "Package.swift": manifest.format(
                'name: "Ours", dependencies: [.package(path: ".build/Theirs")], '
                'targets: [.target(name: "Ours", dependencies: ["Theirs"], path: ".", sources: ["Sources", "Tests"])]'
            ),
            "Sources/Ours/A.swift": "",
            "Sources/Ours/B.swift": "func f() { let ours = 1 }",
            "Tests/C.swift": "func g() { let ours = 1 }",
            ".build/Theirs/Package.swift": manifest.format(
                'name: "Theirs", products: [.library(name: "Theirs", targets: ["Theirs"])], targets: [.target(name: "Theirs")]'
            ),
            ".build/Theirs/Sources/Theirs/D.swift": "func f() { let theirs = 1 }",
        },
    )

    def check():
        run([require_tool("swift"), "build"], cwd=tmp_path)
        return try_run(ROOT / ".ci/warnings", cwd=tmp_path)

    # The second build compiles nothing, and prints no warning.
    for done in check(), check():
        assert done.returncode == 1 and re.fullmatch(r"(.*/[BC].swift:1:16: warning: .*'ours'.*\n){2}", done.stdout), (
            done
        )
    (tmp_path / "Sources/Ours/B.swift").unlink()
    (tmp_path / "Tests/C.swift").write_text("")
    assert check().returncode == 0


@pytest.mark.builds
def test_the_shipped_build_checks_our_exclusive_access_and_allows_warnings(tmp_path):
    require_tool("swift")
    log = run(f"deploy/build --scratch-path {tmp_path} --target UnumText --verbose 2>&1", timeout=None)
    (command,) = re.findall(r".*swift-frontend -frontend -c .* -module-name UnumText .*", log)
    # The last of these options counts.
    assert re.findall(r"-enforce-exclusivity=(\w+)", command)[-1] == "checked" and "-warnings-as-errors" not in command
