"""The scripts around a release: the one that publishes a tag, and the one that compares the API with the last tag.

The image goes to a real registry on loopback. GitHub cannot run here, so `gh` is a stub.
"""

import json
import os
import re
import shutil

import pytest

from unum_harness.commands import require_tool, run, try_run
from unum_harness.project import PROGRAM, ROOT
from unum_harness.waiting import until

RELEASE_SCRIPT = ROOT / ".ci/release"
WORKFLOW_VARIABLES = {
    "GITHUB_REPOSITORY": "Some/Unum",
    "GITHUB_SERVER_URL": "https://example.org",
    "GITHUB_SHA": "abc",
    "REGISTRY": "127.0.0.1:1",
}
# Saves its arguments, and the files that they name, in the folder $RELEASED.
GH_STUB = """#!/bin/sh
echo "$@" > "$RELEASED/arguments"
for argument in "$@"; do
  if [ -f "$argument" ]; then
    cp "$argument" "$RELEASED"
  fi
done
"""
OTHER_ARCHITECTURE = {"amd64": "arm64", "arm64": "amd64"}


def workflow_environment(**overrides):
    return os.environ | WORKFLOW_VARIABLES | overrides


def assert_refused(result, message):
    assert result.returncode == 1, result
    assert message in result.stdout


@pytest.fixture(scope="module")
def version():
    return run([PROGRAM, "--version"])


@pytest.mark.parametrize("step", ["build", "publish"])
@pytest.mark.parametrize("tag_template", ["9.9.9", "v{version}", "{version}-rc.1"])
def test_a_tag_that_is_not_the_version_is_refused(step, tag_template, version, tmp_path):
    tag = tag_template.format(version=version)

    result = try_run(RELEASE_SCRIPT, step, tag, tmp_path, env=workflow_environment())

    assert_refused(result, f"the tag is '{tag}', but the version")


@pytest.mark.parametrize("damage", ["rm unum.deb", "echo >> unum.deb"])
def test_a_build_with_a_missing_or_damaged_file_is_refused(damage, version, tmp_path):
    build = tmp_path / "amd64"
    build.mkdir()
    run("touch unum.deb unum.tar.gz; sha256sum unum.* > SHA256SUMS", cwd=build)
    run(damage, cwd=build)

    result = try_run(RELEASE_SCRIPT, "publish", version, tmp_path, env=workflow_environment())

    assert_refused(result, "amd64 are missing or damaged")


def test_a_program_that_the_system_tests_have_not_run_is_not_packaged(image, version, tmp_path):
    result = try_run(RELEASE_SCRIPT, "build", version, tmp_path, env=workflow_environment(UNUM_BIN="/bin/true"))

    assert_refused(result, "is not /bin/true, which the system tests ran")
    assert list(tmp_path.iterdir()) == []


@pytest.fixture
def registry(image, loopback, tmp_path):
    """The address of an empty registry. Docker's images for that registry are removed afterwards."""
    settings = tmp_path / "registry.yaml"
    settings.write_text("{version: 0.1, storage: {inmemory: {}}, http: {addr: '127.0.0.1:0'}}")
    server = loopback.spawn([require_tool("docker-registry"), "serve", settings], log=tmp_path / "registry.log")
    log_line = until(lambda: re.search(r"listening on (?P<address>[\d.:]+)", server.output()))
    address = log_line["address"]
    yield address
    name_format = "{{.Repository}}:{{.Tag}}"
    run(f"docker images --format '{name_format}' '{address}/*/*' | xargs -r docker rmi")


def add_fake_build(builds, architecture, image_name, version):
    """Imitates `.ci/release build` on another machine. Its package and its image contain no program."""
    folder = builds / architecture
    folder.mkdir()
    script = f"""
        echo > unum_{version}_{architecture}.deb
        sha256sum unum_* > SHA256SUMS
        tar -c SHA256SUMS | docker import --platform linux/{architecture} - {image_name}-{architecture}
        docker save -o image.tar {image_name}-{architecture}
    """
    run(script, cwd=folder)


def assert_image_is_published(image_name, version):
    index = json.loads(run(f"docker buildx imagetools inspect --raw {image_name}"))
    architectures = [manifest["platform"]["architecture"] for manifest in index["manifests"]]
    assert architectures == ["amd64", "arm64"]

    pulled_version = run(f"docker run --rm --pull always {image_name} --version")
    assert pulled_version == version


def assert_release_is_created(released, image_name, version):
    assert (released / "arguments").read_text().startswith(f"release create {version} --verify-tag")

    # The real build's package, archive and notices, and the fake build's package.
    verified_files = run("sha256sum --check SHA256SUMS", cwd=released).splitlines()
    assert len(verified_files) == 4

    notes = (released / "notes").read_text()
    first_line = notes.strip().splitlines()[0]
    assert image_name in notes
    assert first_line in (ROOT / "CHANGELOG.md").read_text()


def test_a_tag_publishes_the_files_and_one_image_for_both_architectures(registry, version, tmp_path):
    architecture = run("dpkg --print-architecture")
    image_name = f"{registry}/some/unum:{version}"
    builds = tmp_path / "builds"
    released = tmp_path / "released"
    released.mkdir()
    (tmp_path / "gh").write_text(GH_STUB)
    (tmp_path / "gh").chmod(0o755)
    variables = workflow_environment(REGISTRY=registry, RELEASED=str(released), PATH=f"{tmp_path}:{os.environ['PATH']}")

    # Build, and remove the image from Docker: the workflow publishes from another machine.
    run([RELEASE_SCRIPT, "build", version, builds / architecture], env=variables, timeout=None)
    run(f"docker rmi {image_name}-{architecture}")

    # With one architecture, nothing is published.
    result = try_run(RELEASE_SCRIPT, "publish", version, builds, env=variables)
    assert_refused(result, "missing or damaged")
    assert list(released.iterdir()) == []

    # With both, everything is.
    add_fake_build(builds, OTHER_ARCHITECTURE[architecture], image_name, version)
    run([RELEASE_SCRIPT, "publish", version, builds], env=variables)
    assert_image_is_published(image_name, version)
    assert_release_is_created(released, image_name, version)


@pytest.fixture
def package(tmp_path):
    """A git repository without commits, for a Swift package of one library."""
    require_tool("swift")
    folder = tmp_path / "tiny"
    folder.mkdir()
    run("git init; mkdir -p Sources/Tiny .ci/api-breaks", cwd=folder)
    (folder / "Package.swift").write_text("""// swift-tools-version: 6.2
        import PackageDescription
        let package = Package(
          name: "tiny", products: [.library(name: "Tiny", targets: ["Tiny"])], targets: [.target(name: "Tiny")])
    """)
    return folder


def commit(package, code, tag=None):
    """Replaces all code of the library."""
    (package / "Sources/Tiny/Tiny.swift").write_text(code)
    run("git add Package.swift Sources", cwd=package)
    run("git -c user.name=test -c user.email=test@example.org commit --message test", cwd=package)
    if tag:
        run(["git", "tag", tag], cwd=package)


def compare_api(package):
    return try_run(ROOT / ".ci/api", cwd=package)


@pytest.mark.builds
def test_the_api_is_not_compared_with_a_release_candidate(package):
    commit(package, "public func old() {}", tag="0.9.0-rc.1")

    result = compare_api(package)

    assert result.returncode == 0, result
    assert result.stdout == "There is no tag of a release yet, so there is no API to compare with.\n"


@pytest.mark.builds
def test_a_break_of_the_last_releases_api_fails_until_it_is_listed(package):
    commit(package, "public func old() {}", tag="0.9.0-rc.1")
    commit(package, "public func older() {}", tag="0.9.0")
    commit(package, "public func promised() {}\npackage func inner() {}", tag="0.10.0")
    commit(package, "public func added() {}")

    result = compare_api(package)
    assert_refused(result, "func promised() has been removed")
    # Neither the functions of earlier tags, `old` and `older`, nor a function that was never public count.
    assert "old" not in result.stdout
    assert "inner" not in result.stdout

    (package / ".ci/api-breaks/0.10.0.txt").write_text("API breakage: func promised() has been removed\n")
    result = compare_api(package)
    assert result.returncode == 0, result


@pytest.mark.builds
def test_the_comparison_of_the_api_is_skipped_outside_of_a_clone(package):
    shutil.rmtree(package / ".git")

    result = compare_api(package)

    assert result.stdout.startswith("SKIPPED")
