"""An application in a folder of its own depends on a tagged copy of Unum, with the line that Embedding.md shows.

SwiftPM treats a dependency by version more strictly than one by path, which `test_example.py` uses. The folder
stays between runs, so that only what has changed is compiled again.
"""

import os
import re
import shutil
import time

import pytest

from unum_harness.commands import run
from unum_harness.processes import Sandbox
from unum_harness.project import ROOT
from unum_harness.waiting import until

pytestmark = pytest.mark.builds

FOLDER = ROOT / ".build-platforms/dependent"
REPOSITORY = FOLDER / "unum.git"
APPLICATION = FOLDER / "application"
# The article's line `.package(url: "…", from: "1.2.3")`.
DEPENDENCY = re.search(
    r'(?m)^\.package\(url: "(?P<url>.+?)", from: "(?P<major_minor>\d+\.\d+)\..*',
    (ROOT / "Sources/Unum/Unum.docc/Embedding.md").read_text(),
)


def swift(command, *arguments):
    """Runs SwiftPM as a user does. Git finds the copy at the article's address, and no shared cache learns of it."""
    variables = os.environ | {
        "GIT_CONFIG_COUNT": "1",
        "GIT_CONFIG_KEY_0": f"url.{REPOSITORY}.insteadOf",
        "GIT_CONFIG_VALUE_0": DEPENDENCY["url"],
    }
    own_caches = ["--disable-dependency-cache", "--security-path", FOLDER / "security"]
    return run(["swift", command, *own_caches, *arguments], timeout=None, cwd=APPLICATION, env=variables)


def tag_working_tree():
    """Returns the new version. Each run has a greater one, because SwiftPM refuses a tag that has moved."""
    version = f"{DEPENDENCY['major_minor']}.{int(time.time())}"
    run(["git", "init", "--quiet", "--bare", REPOSITORY])
    git = ["git", "--git-dir", REPOSITORY, "--work-tree", ROOT]
    author = ["-c", "user.name=test", "-c", "user.email=test@example.org"]
    run([*git, "add", "--all"])
    run([*git, *author, "commit", "--allow-empty", "--message", version])
    run([*git, *author, "tag", version])
    return version


@pytest.fixture(scope="module", autouse=True)
def application():
    """The example, with the article's line in place of its path."""
    shutil.copytree(ROOT / "deploy/examples/Sources", APPLICATION / "Sources", dirs_exist_ok=True)
    manifest = (ROOT / "deploy/examples/Package.swift").read_text()
    manifest = re.sub(r'\.package\(name: "unum", path: .*', DEPENDENCY.group(), manifest)
    (APPLICATION / "Package.swift").write_text(manifest)
    version = tag_working_tree()
    swift("package", "update")
    assert f'"{version}"' in (APPLICATION / "Package.resolved").read_text()


def test_hummingbird_is_not_fetched():
    # SwiftPM names each clone PACKAGE-HASH.
    clones = (APPLICATION / ".build/repositories").iterdir()
    fetched = {re.sub(r"-\w+$", "", clone.name) for clone in clones}

    assert "swift-nio" in fetched
    assert "hummingbird" not in fetched


@pytest.mark.parametrize("builder", ["native", "swiftbuild"])
def test_the_application_builds_and_its_node_takes_a_write(builder, tmp_path):
    options = ["--build-system", builder]
    swift("build", *options)
    products = swift("build", *options, "--show-bin-path")

    with Sandbox(tmp_path) as sandbox:
        example = sandbox.spawn([f"{products}/example", tmp_path / "data"], log=tmp_path / "log")
        until(lambda: "Now it is 5\n" in example.output() or example.has_exited())

        assert "Now it is 5\n" in example.output()
