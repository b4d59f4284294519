"""The documents are true: their commands print what they show, their links lead somewhere, and the guide names what the program has.

Each document runs from top to bottom, as its reader would type it, on a host of its own, so that its ports are free.
"""

import json
import re
import shlex
import shutil

import pytest

from unum_harness import alarms
from unum_harness.commands import run
from unum_harness.documents import GUIDE, Reader, blocks, dead_links, parse, spans
from unum_harness.project import PROGRAM, ROOT

DOCUMENTS = sorted(
    path
    for pattern in ("*.md", ".github/*.md", "deploy/**/*.md", "findings/*.md", "Sources/**/*.md", "Tests/**/*.md")
    for path in ROOT.glob(pattern)
    if not {".pytest_cache", ".build"} & set(path.relative_to(ROOT).parts)
)
each_document = pytest.mark.parametrize("path", DOCUMENTS, ids=lambda path: str(path.relative_to(ROOT)))

# The commands that do not run here, and who runs them, or their like. Every other command runs here.
ELSEWHERE = {
    r"swift (build|test|format lint)|\.ci/run|\.build-system/bin/pytest": "CI",
    r"Tests/(Fuzz|Mutation)/run|docker build --target test": "`.ci/run nightly`",
    r"pip install openfeature|deploy/examples/python-rollout|curl localhost:8000": "test_flags.py",
    r"Tests/Benchmarks/": "people, on a quiet machine; `.ci/run release` runs `counters`",
    r"docker (build|network|run|compose|service)": "test_containers.py",
    r"kubectl|.* deploy/kubernetes/encrypted/keys|\.ci/kubernetes": "test_kubernetes.py, and the step of CI that runs it",
    r".*deploy/examples/single-active-service|systemctl enable --now scheduler": "test_lock_recipes.py",
    r"deploy/chaos": "test_readme.py",
    r"unum status --secrets-dir /etc/unum ": "test_runbooks.py",
    r"deploy/package|apt-get \w+ \S*unum|tar .*unum-": "test_package.py",
    r".* /etc/default/unum|systemctl enable --now unum": "test_systemd.py and test_package.py",
    r"systemd-sysusers|.*(unum[@-]rollout|rollout\.tar|--cluster rollout)": "test_systemd.py and test_package.py",
}
# test_readme.py types these blocks.
IN_CONTAINERS = list(blocks(ROOT / "README.md", "In containers"))


def is_elsewhere(command):
    return any(re.match(rf"(\w+=\S+ )*({pattern})", command.line) for pattern in ELSEWHERE)


def rows(article, head):
    """The rows of an article's tables whose first column has this head."""
    found = []
    for table in re.findall(rf"^\| {head} \|.*\n.*\n((?:\|.*\n)+)", (GUIDE / article).read_text(), re.M):
        found += [line.strip("| ").split(" | ") for line in table.splitlines()]
    assert found, f"{article} has no table of {head}"
    return found


def listed(article, head):
    """The code in the first column of those tables."""
    return {code for row in rows(article, head) for code in re.findall(r"`(.+?)`", row[0])}


def swift(folder):
    return "".join(path.read_text() for path in (ROOT / folder).rglob("*.swift"))


@each_document
def test_commands_print_what_is_shown(path, network, tmp_path):
    if path.name in ("Production.md", "Runbooks.md"):
        return  # test_package.py and test_runbooks.py type them, on three machines.
    reader = Reader(network, tmp_path)
    for commands in blocks(path):
        if commands not in IN_CONTAINERS:
            reader.follow([command for command in commands if not is_elsewhere(command)])
    reader.stop_nodes()


@each_document
def test_commands_that_run_elsewhere_name_what_exists(path):
    """A filter that finds no test would pass in silence, and so would a variable that nobody reads."""
    for line in (command.line for commands in blocks(path) for command in commands if is_elsewhere(command)):
        words = shlex.split(line)
        # Files of keys are made by the command that names them.
        files = [word for word in words if re.match(r"(deploy|Tests|\.ci)/", word) and not word.endswith("/keys")]
        assert all((ROOT / file).exists() for file in files), line
        if "swift test" in line:
            wanted = [f'"{name}"' for name in re.findall(r"([A-Z_]+)=", line)]
            wanted += [
                f"struct {name}" for name in re.findall(r"\w+Tests", line) if not (ROOT / "Tests" / name).is_dir()
            ]
            assert all(text in swift("Tests") for text in wanted), line
        elif words[0] in files:
            scripts = "".join(file.read_text() for file in [ROOT / words[0], *(ROOT / words[0]).parent.glob("*.py")])
            assert all(word in scripts for word in words if re.fullmatch("[a-z-]+", word)), line


def test_the_system_test_that_contributors_start_from_passes(network):
    (example,) = (token.content for token in parse(ROOT / ".github/CONTRIBUTING.md") if token.info == "python")
    exec(example, names := {})
    (test,) = (function for name, function in names.items() if name.startswith("test_"))
    test(network=network)


@each_document
def test_links_lead_somewhere(path):
    assert dead_links(path) == []


def test_a_copy_of_the_guide_keeps_its_own_links_and_names_the_files_that_it_lacks(tmp_path):
    copy = shutil.copytree(GUIDE, tmp_path / "deploy/docs")
    run([ROOT / "deploy/packaging/replace-dead-links", tmp_path])
    assert [link for page in copy.glob("*.md") for link in dead_links(page)] == []
    assert "(Production.md)" in (copy / "README.md").read_text()
    assert "(`.github/SECURITY.md` in Unum's source)" in (copy / "Security.md").read_text()


def test_the_index_of_the_guide_has_every_page():
    linked = {span.attrs["href"] for span in spans(GUIDE / "README.md", "link_open")}
    assert {path.name for path in GUIDE.glob("*.md")} - linked == {"README.md"}


def test_the_page_of_the_tests_has_every_folder():
    linked = {span.attrs["href"].split("/")[0] for span in spans(ROOT / "Tests/README.md", "link_open")}
    assert {path.name for path in ROOT.glob("Tests/[A-Z]*") if path.is_dir()} <= linked


def test_the_functions_of_the_tour_are_in_their_files():
    stops = re.findall(r"^\| \d+ \| \[.+?\]\((.+?)\) \| (.+?) \|", (ROOT / "Sources/README.md").read_text(), re.M)
    assert len(stops) == 10
    for file, functions in stops:
        for name in re.findall(r"`(\w+)`", functions):
            assert f"func {name}(" in (ROOT / "Sources" / file).read_text(), file


def test_pages_that_are_named_where_no_link_works_exist():
    """DocC's pages, comments and alerts give a page's path."""
    texts = [swift("Sources"), *(path.read_text() for path in [*DOCUMENTS, ROOT / "deploy/monitoring/alerts.yaml"])]
    named = {name for text in texts for name in re.findall(r"deploy/(?:docs|examples)(?:/\w+\.md)?", text)}
    assert [name for name in named if not (ROOT / name).exists()] == []


def test_the_guide_has_every_option_with_its_variable_and_default():
    entries = "\n".join(
        " ".join(entry.split()) for entry in re.split(r"\n(?=  -)", run([PROGRAM, "serve", "--help"]))[1:]
    )
    options = re.findall(r"^(--[\w-]+) .*\[([A-Z_]+); default: (.*?)\]", entries, re.M)
    assert {tuple(cell.strip("`") for cell in row[:3]) for row in rows("Options.md", "option")} == set(options)


def test_the_guide_has_every_command_and_invents_no_option():
    commands = re.findall(r"^  ([a-z]+) ", run([PROGRAM, "--help"]).partition("SUBCOMMANDS:")[2], re.M)
    assert listed("CommandLine.md", "command") == {f"unum {command}" for command in commands}
    helps = "\n".join(run([PROGRAM, "help", command]) for command in commands)
    known = set(re.findall(r"--[\w-]+", helps)) | {"--generate-completion-script"}
    code = [span.content for path in GUIDE.glob("*.md") for span in spans(path, "code_inline")]
    assert {
        option for text in code if text.startswith(("--", "unum ")) for option in re.findall(r"--[\w-]+", text)
    } <= known


def test_the_guide_has_every_route_and_status(node):
    paths = node.ask("GET /openapi.json").json["paths"]
    assert {request.split()[1].replace("<", "{").replace(">", "}") for request in listed("HTTP.md", "request")} == set(
        paths
    )
    assert set(re.findall(r'"(\d{3})":', json.dumps(paths))) <= listed("HTTP.md", "code")


def test_the_guide_has_every_reason_for_a_drop(start):
    page = start().ask("GET /metrics").text
    assert listed("Troubleshooting.md", "reason") == set(
        re.findall(r'^unum_messages_dropped_total\{reason="(\w+)"', page, re.M)
    )


def test_the_guide_promises_exactly_the_metrics_that_alerts_panels_and_procedures_use():
    paths = [*DOCUMENTS, ROOT / "deploy/monitoring/alerts.yaml", ROOT / "deploy/monitoring/dashboard.json"]
    outside_the_table = re.sub(r"(?m)^\| `unum_.*", "", "\n".join(path.read_text() for path in paths))
    used = set(re.findall(r"\b(unum_[a-z]\w+?)(?:_bucket|_sum|_count)?\b", outside_the_table))
    # `unum_cluster` is a label, and `unum_harness` the package of these tests.
    assert used - {"unum_cluster", "unum_harness"} == listed("Monitoring.md", "metric")


def test_the_program_says_what_troubleshooting_quotes():
    """People search the page for the words that they see."""
    sources = re.sub(r'"\s*\+\s*"', "", swift("Sources"))
    texts = "\n".join(re.findall(r'".*"', sources))
    assert [words for words in listed("Troubleshooting.md", "it says") if words not in texts] == []


def test_troubleshooting_has_one_row_for_each_alarm(node):
    assert sorted(row[0].strip("`") for row in rows("Troubleshooting.md", "alarm")) == sorted(alarms.gauges(node))


def test_troubleshooting_has_every_reason_why_voters_do_not_agree():
    cases = re.search(r"enum ConsensusProblem.*?\n}", swift("Sources/UnumCore"), re.S)[0]
    reasons = {re.sub("[A-Z]", r"_\g<0>", case).lower() for case in re.findall(r"^  case (\w+)", cases, re.M)}
    assert listed("Troubleshooting.md", "503") == reasons


def test_the_guide_and_openapi_have_every_state_of_a_voter(start):
    voter = start("--voters", "a", name="a", disk=True)
    states = set(re.findall(r'^unum_voter_state.*state="(\w+)"', voter.ask("GET /metrics").text, re.M))
    schema = voter.ask("GET /openapi.json").json["components"]["schemas"]["voters"]["items"]
    assert listed("Voters.md", "state") == set(schema["properties"]["state"]["enum"]) == states


def test_the_changelog_and_the_image_have_the_version():
    version = run([PROGRAM, "--version"])
    assert f"## {version}" in (ROOT / "CHANGELOG.md").read_text()
    assert f"ARG VERSION={version}" in (ROOT / "Dockerfile").read_text()
