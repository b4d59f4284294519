"""The scripts around a release: the one that publishes a tag, and the one that compares the API with the last tag.

The image goes to a real registry on loopback. GitHub cannot run here, so `gh` is a stand-in that keeps what it is given.
"""

import json
import os
import re
import shutil

import pytest

from unum_harness.commands import require_tool, run, try_run
from unum_harness.project import PROGRAM, ROOT
from unum_harness.waiting import until

GITHUB = {
    "GITHUB_REPOSITORY": "Some/Unum",
    "GITHUB_SERVER_URL": "https://example.org",
    "GITHUB_SHA": "abc",
    "REGISTRY": "127.0.0.1:1",
}
GH = """#!/bin/sh
echo "$@" > "$RELEASED/arguments"
for word; do [ ! -f "$word" ] || cp "$word" "$RELEASED"; done
"""


@pytest.mark.parametrize("step", ["build", "publish"])
@pytest.mark.parametrize("tag", ["9.9.9", "v{}", "{}-rc.1"])
def test_a_tag_that_is_not_the_version_is_refused(step, tag, tmp_path):
    tag = tag.format(run([PROGRAM, "--version"]))
    done = try_run(ROOT / ".ci/release", step, tag, tmp_path, env=os.environ | GITHUB)
    assert done.returncode == 1 and f"the tag is '{tag}', but the version" in done.stdout


@pytest.mark.parametrize("harm", ["rm unum.deb", "echo >> unum.deb"])
def test_a_build_with_a_missing_or_damaged_file_is_refused(harm, tmp_path):
    run(f"mkdir amd64; cd amd64; touch unum.deb unum.tar.gz; sha256sum unum.* > SHA256SUMS; {harm}", cwd=tmp_path)
    done = try_run(ROOT / ".ci/release", "publish", run([PROGRAM, "--version"]), tmp_path, env=os.environ | GITHUB)
    assert done.returncode == 1 and "amd64 are missing or damaged" in done.stdout


def test_a_program_that_the_system_tests_have_not_run_is_not_packaged(image, tmp_path):
    variables = os.environ | GITHUB | {"UNUM_BIN": "/bin/true"}
    done = try_run(ROOT / ".ci/release", "build", run([PROGRAM, "--version"]), tmp_path, env=variables)
    assert (
        done.returncode == 1
        and "is not /bin/true, which the system tests ran" in done.stdout
        and not list(tmp_path.iterdir())
    )


@pytest.fixture
def registry(image, loopback, tmp_path):
    """Its address. The engine forgets the images of that name afterwards."""
    (settings := tmp_path / "registry.yaml").write_text(
        "{version: 0.1, storage: {inmemory: {}}, http: {addr: '127.0.0.1:0'}}"
    )
    server = loopback.spawn([require_tool("docker-registry"), "serve", settings], log=tmp_path / "registry.log")
    address = until(lambda: re.search(r"listening on ([\d.:]+)", server.output()))[1]
    yield address
    run(f"docker images --format '{{{{.Repository}}}}:{{{{.Tag}}}}' '{address}/*/*' | xargs -r docker rmi")


def add_other_architecture(folder, name, version, other):
    """What the other machine would leave, without a program."""
    (folder := folder / other).mkdir()
    run(
        f"""echo > unum_{version}_{other}.deb; sha256sum unum_* > SHA256SUMS
        tar -c SHA256SUMS | docker import --platform linux/{other} - {name}-{other}; docker save -o image.tar {name}-{other}""",
        cwd=folder,
    )


def test_a_tag_publishes_the_files_and_one_image_for_both_architectures(registry, tmp_path):
    version, own = run([PROGRAM, "--version"]), run("dpkg --print-architecture")
    name, built, released = f"{registry}/some/unum:{version}", tmp_path / "built", tmp_path / "released"
    released.mkdir()
    run(f"install /dev/stdin {tmp_path}/gh", input=GH)
    variables = (
        os.environ
        | GITHUB
        | {"REGISTRY": registry, "RELEASED": str(released), "PATH": f"{tmp_path}:{os.environ['PATH']}"}
    )
    run([".ci/release", "build", version, built / own], env=variables, timeout=None)
    run(f"docker rmi {name}-{own}")

    half = try_run(ROOT / ".ci/release", "publish", version, built, env=variables)
    assert half.returncode == 1 and "missing or damaged" in half.stdout and not list(released.iterdir())
    add_other_architecture(built, name, version, {"amd64": "arm64", "arm64": "amd64"}[own])
    run([".ci/release", "publish", version, built], env=variables)

    index = json.loads(run(f"docker buildx imagetools inspect --raw {name}"))
    assert [manifest["platform"]["architecture"] for manifest in index["manifests"]] == ["amd64", "arm64"]
    assert run(f"docker run --rm --pull always {name} --version") == version
    assert (released / "arguments").read_text().startswith(f"release create {version} --verify-tag")
    assert len(run("sha256sum --check SHA256SUMS", cwd=released).splitlines()) == 4
    notes = (released / "notes").read_text()
    assert name in notes and notes.strip().splitlines()[0] in (ROOT / "CHANGELOG.md").read_text()


@pytest.mark.builds
def test_the_api_is_compared_with_the_last_release(tmp_path):
    require_tool("swift")
    (package := tmp_path / "tiny").mkdir()

    def commit(code, tag=None):
        (package / "Sources/Tiny/Tiny.swift").write_text(code)
        run(
            "git add Package.swift Sources; git -c user.name=a -c user.email=a@example.org commit -m a"
            + f"; git tag {tag}" * bool(tag),
            cwd=package,
        )

    def compare():
        done = try_run(ROOT / ".ci/api", cwd=package)
        return done.returncode, done.stdout

    run("git init; mkdir -p Sources/Tiny .ci/api-breaks", cwd=package)
    (package / "Package.swift").write_text("""// swift-tools-version: 6.2
        import PackageDescription
        let package = Package(name: "tiny", products: [.library(name: "Tiny", targets: ["Tiny"])], targets: [.target(name: "Tiny")])""")
    commit("public func old() {}", "0.9.0-rc.1")
    assert compare() == (0, "There is no tag of a release yet, so there is no API to compare with.\n")
    commit("public func older() {}", "0.9.0")
    commit("public func promised() {}\npackage func inner() {}", "0.10.0")
    commit("public func added() {}")
    status, output = compare()
    assert (
        status == 1 and "func promised() has been removed" in output and "old" not in output and "inner" not in output
    ), output
    (package / ".ci/api-breaks/0.10.0.txt").write_text("API breakage: func promised() has been removed\n")
    assert compare()[0] == 0
    shutil.rmtree(package / ".git")
    assert compare()[1].startswith("SKIPPED")
