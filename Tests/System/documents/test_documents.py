"""Checks the documents against the program: their commands, their links, and their tables of options and the like.

Each document's commands run from top to bottom, on a separate host so that the default ports are free.
"""

import json
import re
import shlex
import shutil
from typing import NamedTuple

import pytest

from unum_harness import alarms
from unum_harness.commands import run
from unum_harness.documents import GUIDE, Reader, blocks, code_samples, dead_links, headings, spans
from unum_harness.project import PROGRAM, ROOT

ALERTS = ROOT / "deploy/monitoring/alerts.yaml"


def find_documents():
    paths = []
    for pattern in "*.md", ".github/*.md", "deploy/**/*.md", "Sources/**/*.md", "Tests/**/*.md":
        paths += ROOT.glob(pattern)
    return sorted(path for path in paths if not is_generated(path))


def is_generated(path):
    folders = path.relative_to(ROOT).parts
    return ".pytest_cache" in folders or ".build" in folders


DOCUMENTS = find_documents()
# Their commands need three machines with systemd, which test_package.py and test_runbooks.py set up.
PAGES_FOR_MACHINES = [GUIDE / "Production.md", GUIDE / "Runbooks.md"]


def each_of(paths):
    return pytest.mark.parametrize("path", paths, ids=lambda path: str(path.relative_to(ROOT)))


# The commands that do not run here, and where they or similar commands run instead.
RUN_ELSEWHERE = {
    r"swift (build|test|format lint)|\.ci/run|\.build-system/bin/pytest": "CI",
    r"Tests/(Fuzz|Mutation)/run|docker build --target test": "`.ci/run nightly`",
    r"pip install openfeature|deploy/examples/python-rollout|curl localhost:8000": "test_flags.py",
    r"deploy/examples/python-switch": "test_python_switch.py, with its `curl` lines",
    r"Tests/Benchmarks/": "people, on a quiet machine; `.ci/run release` runs `counters`",
    r"docker (build|network|run|compose|service)|.* docker node update": "test_containers.py",
    r"kubectl|.* deploy/kubernetes/encrypted/keys|\.ci/kubernetes": "test_kubernetes.py and its CI step",
    r".*deploy/examples/single-active-service|systemctl enable --now scheduler": "test_lock_recipes.py",
    r"deploy/chaos": "test_readme.py",
    r"unum status --secrets-dir /etc/unum ": "test_runbooks.py",
    r"deploy/package|apt-get \w+ \S*unum|tar .*unum-": "test_package.py",
    r".* /etc/default/unum|systemctl enable --now unum": "test_systemd.py and test_package.py",
    r"systemd-sysusers|.*(unum[@-]rollout|rollout\.tar|--cluster rollout)": "test_systemd.py and test_package.py",
}
# test_readme.py runs the blocks of the first section, and test_package.py and test_runbooks.py those of the others.
BLOCKS_RUN_ELSEWHERE = [
    *blocks(ROOT / "README.md", "In containers"),
    *blocks(GUIDE / "Security.md", "Hand out a token, and revoke it"),
    *blocks(GUIDE / "Monitoring.md", "Add Prometheus"),
]


def runs_elsewhere(command):
    leading_variables = r"(\w+=\S+ )*"
    return any(re.match(f"{leading_variables}({pattern})", command.line) for pattern in RUN_ELSEWHERE)


def table_rows(page, first_column):
    """The cells of each row, from those tables of a guide's page whose first column has this title."""
    rows = []
    for paragraph in (GUIDE / page).read_text().split("\n\n"):
        if paragraph.startswith(f"| {first_column} |"):
            _header, _separator, *lines = paragraph.splitlines()
            rows += [line.strip("| ").split(" | ") for line in lines]
    assert rows, f"{page} has no table of {first_column}"
    return rows


def table_keys(page, first_column):
    """The code spans in the first column of those tables."""
    keys = set()
    for first_cell, *_ in table_rows(page, first_column):
        keys.update(re.findall(r"`(.+?)`", first_cell))
    return keys


def read_all(paths):
    return "\n".join(path.read_text() for path in paths)


def swift_code(folder):
    return read_all((ROOT / folder).rglob("*.swift"))


# Commands


def blocks_to_run(path):
    """The document's blocks, without the commands that run elsewhere."""
    own_blocks = [commands for commands in blocks(path) if commands not in BLOCKS_RUN_ELSEWHERE]
    return [[command for command in commands if not runs_elsewhere(command)] for commands in own_blocks]


@each_of([path for path in DOCUMENTS if path not in PAGES_FOR_MACHINES and any(blocks_to_run(path))])
def test_commands_print_what_is_shown(path, network, tmp_path):
    reader = Reader(network, tmp_path)
    for commands in blocks_to_run(path):
        reader.follow(commands)
    reader.stop_nodes()


@each_of(PAGES_FOR_MACHINES)
def test_each_section_with_commands_for_machines_is_followed_by_a_test(path):
    tests = read_all(ROOT / "Tests/System/deployment" / name for name in ("test_package.py", "test_runbooks.py"))
    followed = set(re.findall(rf'blocks\(\s*{path.stem.upper()}, "(.+?)"', tests))

    assert {heading for heading in headings(path) if any(blocks(path, heading))} == followed


def is_repository_path(word):
    # Key files are not in the repository. The command that names one creates it.
    return word.startswith(("deploy/", "Tests/", ".ci/")) and not word.endswith("/keys")


def check_swift_test_command(line):
    """`swift test` passes silently if its filter matches no test, or if no test reads a variable."""
    tests = swift_code("Tests")
    for variable in re.findall(r"([A-Z_]+)=", line):
        assert f'"{variable}"' in tests, line
    for name in re.findall(r"\w+Tests", line):
        is_target = (ROOT / "Tests" / name).is_dir()
        is_suite = f"struct {name}" in tests
        assert is_target or is_suite, line


def check_script_arguments(script, arguments):
    """Each subcommand and option must appear in the script, or in a Python module beside it."""
    source = read_all([script, *script.parent.glob("*.py")])
    for argument in arguments:
        if re.fullmatch("[a-z-]+", argument):
            assert argument in source, script


def check_names_exist(line):
    words = shlex.split(line)
    for word in filter(is_repository_path, words):
        assert (ROOT / word).exists(), line
    program, *arguments = words
    if "swift test" in line:
        check_swift_test_command(line)
    elif is_repository_path(program):
        check_script_arguments(ROOT / program, arguments)


@each_of(DOCUMENTS)
def test_commands_that_run_elsewhere_name_existing_files_and_options(path):
    for commands in blocks(path):
        for command in filter(runs_elsewhere, commands):
            check_names_exist(command.line)


def test_the_example_test_for_contributors_passes(network):
    (example,) = code_samples(ROOT / ".github/CONTRIBUTING.md", "python")
    definitions = {}
    exec(example, definitions)
    (example_test,) = [function for name, function in definitions.items() if name.startswith("test_")]

    example_test(network=network)


def test_the_readmes_containers_publish_their_ports_only_on_loopback():
    """These nodes have no tokens, and Docker's rules bypass the host's firewall."""
    addresses = re.findall(r" (?:-p|--publish) (\S+)", (ROOT / "README.md").read_text())

    assert {address.split(":")[0] for address in addresses} == {"127.0.0.1"}


# Links


@each_of(DOCUMENTS)
def test_links_lead_somewhere(path):
    assert dead_links(path) == []


def test_a_packaged_guide_keeps_internal_links_and_turns_the_others_into_paths(tmp_path):
    copy = shutil.copytree(GUIDE, tmp_path / "deploy/docs")

    run([ROOT / "deploy/packaging/replace-dead-links", tmp_path])

    for page in copy.glob("*.md"):
        assert dead_links(page) == []
    assert "(Production.md)" in (copy / "README.md").read_text()
    assert "(`.github/SECURITY.md` in Unum's source)" in (copy / "Security.md").read_text()


def test_pages_that_are_named_by_their_path_exist():
    """DocC's pages, comments and alerts cannot link to the guide, so they give a path."""
    text = swift_code("Sources") + read_all([*DOCUMENTS, ALERTS])
    for path in re.findall(r"deploy/(?:docs|examples)(?:/\w+\.md)?", text):
        assert (ROOT / path).exists()


def test_the_runbooks_that_messages_name_exist():
    in_swift = re.findall(r'\\"([^"]+)\\" in \\\(Alarm.runbooks', swift_code("Sources"))
    in_alerts = re.findall(r'"([^"]+)" in\s+\S+/Runbooks.md', ALERTS.read_text())

    assert in_swift
    assert in_alerts
    assert {*in_swift, *in_alerts} <= set(headings(GUIDE / "Runbooks.md"))


# Reference tables


class Option(NamedTuple):
    name: str
    variable: str
    default: str


def options_of_serve():
    """Parses the help, whose entries have the form `--name <value> Description. [VARIABLE; default: text]`."""
    help_text = run([PROGRAM, "serve", "--help"])
    _usage, *entries = re.split(r"\n(?=  -)", help_text)
    options = set()
    for entry in entries:
        unwrapped = " ".join(entry.split())
        match = re.match(r"(?P<name>--[\w-]+) .*\[(?P<variable>[A-Z_]+); default: (?P<default>.*?)\]", unwrapped)
        if match:
            options.add(Option(**match.groupdict()))
    return options


def test_the_guide_has_every_option_with_its_variable_and_default():
    documented = set()
    for row in table_rows("Options.md", "option"):
        name, variable, default, *_ = [cell.strip("`") for cell in row]
        documented.add(Option(name, variable, default))

    assert documented == options_of_serve()


def subcommands():
    _, _, listing = run([PROGRAM, "--help"]).partition("SUBCOMMANDS:")
    return re.findall(r"^  ([a-z]+) ", listing, re.MULTILINE)


def option_names_in(text):
    return set(re.findall(r"--[\w-]+", text))


def test_the_guide_mentions_only_options_that_exist():
    existing = {"--generate-completion-script"}
    for subcommand in subcommands():
        existing |= option_names_in(run([PROGRAM, "help", subcommand]))

    for page in GUIDE.glob("*.md"):
        for span in spans(page, "code_inline"):
            if span.content.startswith(("--", "unum ")):
                assert option_names_in(span.content) <= existing, page


def openapi_route(request):
    """Turns "POST /set/<value>" into "/set/{value}"."""
    _method, path = request.split()
    return path.replace("<", "{").replace(">", "}")


def test_the_guide_has_every_route_and_status(node):
    routes = node.ask("GET /openapi.json").json["paths"]
    # Each key of three digits is a status.
    statuses = set(re.findall(r'"(\d{3})":', json.dumps(routes)))

    documented_routes = {openapi_route(request) for request in table_keys("HTTP.md", "request")}
    assert documented_routes == set(routes)
    assert statuses <= table_keys("HTTP.md", "code")


def test_the_guide_has_every_reason_for_a_dropped_message(start):
    metrics = start().ask("GET /metrics").text
    reasons = re.findall(r'^unum_messages_dropped_total\{reason="(\w+)"', metrics, re.MULTILINE)

    assert table_keys("Troubleshooting.md", "reason") == set(reasons)


def test_troubleshooting_has_one_row_for_each_alarm(node):
    documented = [name.strip("`") for name, *_ in table_rows("Troubleshooting.md", "alarm")]
    assert sorted(documented) == sorted(alarms.gauges(node))


def test_the_guide_and_openapi_have_every_state_of_a_voter(start):
    voter = start("--voters", "a", name="a", disk=True)
    metrics = voter.ask("GET /metrics").text
    states = set(re.findall(r'^unum_voter_state.*state="(\w+)"', metrics, re.MULTILINE))
    schemas = voter.ask("GET /openapi.json").json["components"]["schemas"]
    state_schema = schemas["voters"]["items"]["properties"]["state"]

    assert table_keys("Voters.md", "state") == states
    assert set(state_schema["enum"]) == states


def test_the_changelog_and_the_image_have_the_version():
    version = run([PROGRAM, "--version"])
    assert f"## {version}" in (ROOT / "CHANGELOG.md").read_text()
    assert f"ARG VERSION={version}" in (ROOT / "Dockerfile").read_text()
