"""The documents are true: their commands print what they show, their links lead somewhere, and the guide names what the program has.

Each document runs from top to bottom, as its reader would type it, on a host of its own, so that its ports are free.

- An `sh` block has commands. A `text` block right after it shows what the last one prints.
- A `console` block has commands after `$ `, each followed by its output. `…` stands for anything.
- A command that starts nodes goes on in the background, until a later block starts others.

Rejected: doctest-like tools for the shell. They know neither servers nor output that takes a moment to become true.
"""

import dataclasses
import functools
import json
import re
import shlex
import subprocess

import pytest
from markdown_it import MarkdownIt

from unum_harness.hosts.loopback import ENVIRONMENT, PROGRAM, ROOT, SIMULATOR, until

GUIDE = ROOT / "deploy/docs"
DOCUMENTS = sorted(
    path for pattern in ("*.md", ".github/*.md", "deploy/**/*.md", "findings/*.md", "Sources/**/*.md", "Tests/**/*.md")
    for path in ROOT.glob(pattern) if not {".pytest_cache", ".build"} & set(path.relative_to(ROOT).parts))
each_document = pytest.mark.parametrize("path", DOCUMENTS, ids=lambda path: str(path.relative_to(ROOT)))

# The commands that do not run here, and who runs them, or their like. Every other command runs here.
ELSEWHERE = {
    r"swift (build|test)|\.ci/run|\.build-system/bin/pytest": "CI",
    r"Tests/(Fuzz|Mutation)/run|docker build --target test": "`.ci/run nightly`",
    r"pip install openfeature|deploy/examples/python-rollout|curl localhost:8000": "test_flags.py",
    r"Tests/Benchmarks/": "people, on a quiet machine; `.ci/run release` runs `counters`",
    r"docker (build|network|run|compose)": "test_containers.py",
    r"kubectl|.* deploy/kubernetes/encrypted/keys|\.ci/kubernetes": "test_kubernetes.py, and the step of CI that runs it",
    r"apt-get install nginx|cp deploy/nginx|nginx -t|systemctl reload nginx": "test_proxy.py",
    r".*deploy/examples/single-active-service|systemctl enable --now scheduler": "test_lock.py",
    r"deploy/chaos": "test_chaos.py",
    r"deploy/package|apt-get \w+ \S*unum|tar .*unum-": "test_package.py",
    r".* /etc/default/unum|systemctl enable --now unum": "test_systemd.py and test_package.py",
    r"systemd-sysusers|.*(unum[@-]rollout|rollout\.tar|--cluster rollout)": "test_systemd.py and test_package.py",
}
# What runs in place of the reader's words: the program under test, and an end for a stream.
STAND_INS = {r"^(swift run (-c release )?|\.build/release/)unum": "unum", r"^curl -N .*": r"\g<0> --max-time 1 || true"}
STAND_INS[r"^unum watch .*"] = r"timeout 2 \g<0> || [ $? = 124 ]"
STARTS_NODES = r"unum (local|serve|--(?!version|help))"
# What differs from run to run: times of day, free ports, incarnations and names of keys, and measured times.
VARYING = (
    r"\d{4}-\d\d-\d\dT[\d:.]+Z|(?<=\d:)\d{5}\b|(?<!Hash )\b[0-9a-f]{16}\b"
    r'|[\d.]+ ms(?= current)|(?<="waited_ms":)[\d.]+|(?<=Speed )\d+')


@dataclasses.dataclass
class Command:
    line: str
    shown: str | None = None

    @property
    def is_elsewhere(self):
        return any(re.match(rf"(\w+=\S+ )*({pattern})", self.line) for pattern in ELSEWHERE)

    @property
    def script(self):
        return functools.reduce(lambda line, change: re.sub(*change, line), STAND_INS.items(), self.line)

    @property
    def starts_nodes(self):
        return re.match(STARTS_NODES, self.script)

    def fits(self, output):
        """Whether the document shows this output, apart from spaces and from what varies."""
        shown, output = (re.sub(VARYING, "#", " ".join(text.split())) for text in (self.shown or "", output))
        return self.shown is None or re.fullmatch(".*".join(re.escape(part.strip()) for part in shown.split("…")), output)


@functools.cache
def parse(path):
    return MarkdownIt().enable("table").parse(path.read_text())


def blocks(path):
    """The commands of each block."""
    tokens = parse(path)
    for token, following in zip(tokens, [*tokens[1:], tokens[-1]]):
        if token.info == "sh":
            commands = [Command(re.sub(r"\s+# .*", "", line)) for line in token.content.splitlines()]
            commands[-1].shown = following.content if following.info == "text" else None
            yield commands
        elif token.info == "console":
            yield [Command(*part.split("\n", 1)) for part in re.split(r"^\$ ", token.content, flags=re.M)[1:]]
        elif token.type in ("fence", "code_block"):
            assert token.info in ("text", "swift", "yaml", "ini", "promql", "crontab", "nginx", "caddy", "mermaid"), token.content


def recipe_for_instance(name="rollout", number=0, variables=""):
    """The blocks that prepare, start and try a further cluster, with this name, ports that are higher by `number`, and more variables."""
    def adapt(line):
        line = re.sub("7947|8081|8444", lambda port: str(int(port[0]) + number), line)
        return line.replace("rollout", name).replace("INITIAL_VALUE", f"{variables} INITIAL_VALUE")

    found = [commands for commands in blocks(ROOT / "deploy/README.md") if re.search("(unum.|cluster )rollout", commands[0].line)]
    return [[Command(adapt(command.line), command.shown) for command in commands] for commands in found]


def spans(path, kind):
    return [span for token in parse(path) for span in token.children or [] if span.type == kind]


def anchors(path):
    """Its headings, as GitHub spells them in links."""
    tokens = parse(path)
    headings = [tokens[index + 1].content for index, token in enumerate(tokens) if token.type == "heading_open"]
    return {re.sub(r"[^\w -]", "", heading).lower().replace(" ", "-") for heading in headings}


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


def unum(*arguments):
    return subprocess.check_output([PROGRAM, *arguments], env=ENVIRONMENT, text=True)


class Reader:
    """Somebody who has installed the program, and types commands in an empty directory."""

    def __init__(self, network, directory):
        self.network, self.host, self.directory = network, network.host("10.0.0.1/24"), directory
        self.nodes = []
        (directory / "unum").symlink_to(PROGRAM)
        (directory / "unum-sim").symlink_to(SIMULATOR)

    def shell(self, script):
        return [*self.host.enter, "sh", "-ec", f"cd {self.directory}; PATH=$PWD:$PATH; export TMPDIR=$PWD; {script}"]

    def follow(self, commands):
        if any(command.starts_nodes for command in commands):
            self.stop_nodes()
        for command in commands:
            print("$", command.line)
            (self.start if command.starts_nodes else self.run)(command)
        # A write to a node that has just started might wait for too long on a busy machine.
        for _, log in self.nodes:
            until(lambda: re.search("Ready|Not ready|Ctrl-C", log.read_text()))

    def start(self, command):
        log = self.directory / f"node{len(self.nodes)}.log"
        with log.open("w") as output:
            # Warnings of a busy machine would get into the output that the document shows.
            process = self.network.spawn(
                self.shell(f"exec {command.script}"), stdout=output, stderr=None if command.shown else output)
        self.nodes.append((process, log))
        until(lambda: process.poll() is not None or re.search("HTTP|Ctrl-C", log.read_text()))
        assert process.poll() is None and command.fits(log.read_text()), log.read_text()

    def run(self, command):
        """Repeats the command until it prints what is shown, because the reader is slower than the nodes, and we are not."""
        attempts = []

        def works():
            attempts.append(subprocess.run(self.shell(command.script), env=ENVIRONMENT, capture_output=True, text=True, timeout=600))
            return attempts[-1].returncode == 0 and command.fits(attempts[-1].stdout)

        try:
            until(works)
        except AssertionError:
            pytest.fail(f"$ {command.line}\n{attempts[0].stdout}{attempts[0].stderr}\nThe document shows:\n{command.shown}", False)

    def stop_nodes(self):
        while self.nodes:
            process, log = self.nodes.pop()
            assert process.poll() is None, log.read_text()
            process.kill()
            process.wait()


@each_document
def test_commands_print_what_is_shown(path, network, tmp_path):
    if path.name == "Production.md":
        return  # test_package.py types it, on three machines.
    reader = Reader(network, tmp_path)
    for commands in blocks(path):
        reader.follow([command for command in commands if not command.is_elsewhere])
    reader.stop_nodes()


@each_document
def test_commands_that_run_elsewhere_name_what_exists(path):
    """A filter that finds no test would pass in silence, and so would a variable that nobody reads."""
    for line in (command.line for commands in blocks(path) for command in commands if command.is_elsewhere):
        words = shlex.split(line)
        # Files of keys are made by the command that names them.
        files = [word for word in words if re.match(r"(deploy|Tests|\.ci)/", word) and not word.endswith("/keys")]
        assert all((ROOT / file).exists() for file in files), line
        if "swift test" in line:
            wanted = [f'"{name}"' for name in re.findall(r"([A-Z_]+)=", line)]
            wanted += [f"struct {name}" for name in re.findall(r"\w+Tests", line) if not (ROOT / "Tests" / name).is_dir()]
            assert all(text in swift("Tests") for text in wanted), line
        elif words[0] in files:
            scripts = "".join(file.read_text() for file in [ROOT / words[0], *(ROOT / words[0]).parent.glob("*.py")])
            assert all(word in scripts for word in words if re.fullmatch("[a-z-]+", word)), line


@each_document
def test_links_lead_somewhere(path):
    links = [span.attrs["href"] for span in spans(path, "link_open")] + [span.attrs["src"] for span in spans(path, "image")]
    # `.ci/docs` checks DocC's own links, and the internet is not ours to test.
    for link in (link for link in links if not re.match("https?:|doc:", link)):
        file, _, anchor = link.partition("#")
        target = path.parent / file if file else path
        assert target.exists() and (not anchor or anchor in anchors(target)), link


def test_the_index_of_the_guide_has_every_page():
    linked = {span.attrs["href"] for span in spans(GUIDE / "README.md", "link_open")}
    assert {path.name for path in GUIDE.glob("*.md")} - linked == {"README.md"}


def test_pages_that_are_named_where_no_link_works_exist():
    """DocC's pages, comments and alerts give a page's path."""
    texts = [swift("Sources"), *(path.read_text() for path in [*DOCUMENTS, ROOT / "deploy/monitoring/alerts.yaml"])]
    named = {name for text in texts for name in re.findall(r"deploy/(?:docs|examples)(?:/\w+\.md)?", text)}
    assert [name for name in named if not (ROOT / name).exists()] == []


def test_the_guide_has_every_option_with_its_variable_and_default():
    entries = "\n".join(" ".join(entry.split()) for entry in re.split(r"\n(?=  -)", unum("serve", "--help"))[1:])
    options = re.findall(r"^(--[\w-]+) .*\[([A-Z_]+); default: (.*?)\]", entries, re.M)
    assert {tuple(cell.strip("`") for cell in row[:3]) for row in rows("Options.md", "option")} == set(options)


def test_the_guide_has_every_command_and_invents_no_option():
    commands = re.findall(r"^  ([a-z]+) ", unum("--help").partition("SUBCOMMANDS:")[2], re.M)
    assert listed("CommandLine.md", "command") == {f"unum {command}" for command in commands}
    known = set(re.findall(r"--[\w-]+", "".join(unum("help", command) for command in commands))) | {"--generate-completion-script"}
    code = [span.content for path in GUIDE.glob("*.md") for span in spans(path, "code_inline")]
    assert {option for text in code if text.startswith(("--", "unum ")) for option in re.findall(r"--[\w-]+", text)} <= known


def test_the_guide_has_every_route_and_status(node):
    paths = node.ask("GET /openapi.json").json["paths"]
    assert {request.split()[1].replace("<", "{").replace(">", "}") for request in listed("HTTP.md", "request")} == set(paths)
    assert set(re.findall(r'"(\d{3})":', json.dumps(paths))) <= listed("HTTP.md", "code")


def test_the_guide_has_every_metric_and_reason_for_a_drop(start):
    page = start("--size", "1", disk=True, keys=unum("keygen")).writable().ask("GET /metrics").text
    voter = start("--voters", "a", name="a", disk=True).writable()
    assert voter.ask("POST /set/1?for=1h").status == 200
    page += voter.ask("GET /metrics").text
    # The first appears with the first error, and the others with TLS.
    metrics = set(re.findall(r"^# TYPE (\w+)", page, re.M)) | {
        "unum_datagram_send_errors_total", "unum_certificate_start_timestamp_seconds", "unum_certificate_expiry_timestamp_seconds"}
    assert listed("Monitoring.md", "metric") == metrics
    assert listed("Troubleshooting.md", "reason") == set(re.findall(r'^unum_messages_dropped_total\{reason="(\w+)"', page, re.M))


def test_documents_alerts_and_the_dashboard_use_only_those_metrics():
    for path in [*DOCUMENTS, ROOT / "deploy/monitoring/alerts.yaml", ROOT / "deploy/monitoring/dashboard.json"]:
        used = set(re.findall(r"\b(unum_[a-z]\w+?)(?:_bucket|_sum|_count)?\b", path.read_text()))
        # `unum_cluster` is a label.
        assert used - {"unum_cluster"} <= listed("Monitoring.md", "metric"), path


def test_the_program_says_what_troubleshooting_quotes():
    """People search the page for the words that they see."""
    sources = re.sub(r'"\s*\+\s*"', "", swift("Sources"))
    texts = "\n".join(re.findall(r'".*"', sources))
    assert [words for words in listed("Troubleshooting.md", "it says") if words not in texts] == []


def test_troubleshooting_has_every_reason_why_voters_do_not_agree():
    cases = re.search(r"enum ConsensusProblem.*?\n}", swift("Sources/UnumCore"), re.S)[0]
    reasons = {re.sub("[A-Z]", r"_\g<0>", case).lower() for case in re.findall(r"^  case (\w+)", cases, re.M)}
    assert listed("Troubleshooting.md", "503") == reasons


def test_the_guide_and_openapi_have_every_state_of_a_voter(start):
    voter = start("--voters", "a", name="a", disk=True)
    states = set(re.findall(r'^unum_voter_state.*state="(\w+)"', voter.ask("GET /metrics").text, re.M))
    schema = voter.ask("GET /openapi.json").json["components"]["schemas"]["consensus"]["properties"]["voters"]["items"]
    assert listed("Voters.md", "state") == set(schema["properties"]["state"]["enum"]) == states


def test_the_changelog_and_the_image_have_the_version():
    version = unum("--version").strip()
    assert f"## {version}" in (ROOT / "CHANGELOG.md").read_text()
    assert f"ARG VERSION={version}" in (ROOT / "Dockerfile").read_text()
