"""Extracts the commands from Markdown documents, and runs them as a reader would.

- An `sh` block has commands. A `text` block right after it shows what the last command prints.
- A `console` block has commands after `$ `, each followed by its output. `…` matches anything.
- A command that starts nodes keeps running in the background, until a later block starts other nodes.

Rejected: doctest-like tools for the shell. They can neither run servers nor retry until a cluster has converged.
"""

import dataclasses
import functools
import itertools
import re
import subprocess
from collections.abc import Iterator, Sequence
from pathlib import Path

from markdown_it import MarkdownIt
from markdown_it.token import Token

from unum_harness.commands import Result
from unum_harness.hosts.namespaces import Network
from unum_harness.processes import Process
from unum_harness.project import ENVIRONMENT, PROGRAM, ROOT, SIMULATOR
from unum_harness.waiting import until

GUIDE = ROOT / "deploy/docs"
# How a documented command is changed before it runs: a pattern, and its replacement.
SUBSTITUTIONS = {
    # Use the program under test. `.ci/readme` tests the real `swift run`.
    r"^(swift run (-c release )?|\.build/release/)unum": "unum",
    # Stop commands that would stream forever. `timeout` exits with 124 when the time is up.
    r"^curl -N .*": r"\g<0> --max-time 1 || true",
    r"^unum watch .*": r"timeout 2 \g<0> || [ $? = 124 ]",
}
# `unum` also starts a node if it gets options without a subcommand.
STARTS_NODES = r"unum (local|serve|--(?!version|help))"
# The parts of an output that differ from run to run.
VARYING_PATTERNS = [
    r"\d{4}-\d\d-\d\dT[\d:.]+Z",  # A timestamp.
    r"(?<=\d:)\d{5}\b",  # A port that the kernel has picked.
    r"(?<!Hash )\b[0-9a-f]{16}\b",  # A generation, an incarnation or a key's name, but not the simulator's hash.
    r"[\d.]+ ms(?= current)",  # A member's round-trip time.
    r'(?<="waited_ms":)[\d.]+',  # How long a write has waited.
    r"(?<=Speed )[\d.]+",  # The simulator's speed.
]
# Blocks in these languages are not run. Any other language is an error, so that a typo cannot hide commands.
IGNORED_LANGUAGES = "text swift python yaml ini promql crontab nginx caddy mermaid".split()


@dataclasses.dataclass
class Command:
    """A command in a document, and its output if the document shows it."""

    line: str
    expected_output: str | None = None

    @property
    def script(self) -> str:
        """The line as the tests run it."""
        script = self.line
        for pattern, replacement in SUBSTITUTIONS.items():
            script = re.sub(pattern, replacement, script)
        return script

    @property
    def starts_nodes(self) -> bool:
        return re.match(STARTS_NODES, self.script) is not None

    def matches(self, output: str) -> bool:
        """Whether this is the expected output, ignoring whitespace and the parts that vary."""
        if self.expected_output is None:
            return True
        literal_parts = _normalize(self.expected_output).split("…")
        pattern = ".*".join(re.escape(part.strip()) for part in literal_parts)
        return re.fullmatch(pattern, _normalize(output)) is not None


def _normalize(output: str) -> str:
    single_spaced = " ".join(output.split())
    return re.sub("|".join(VARYING_PATTERNS), "#", single_spaced)


@functools.cache
def parse(path: Path) -> list[Token]:
    return MarkdownIt().enable("table").parse(path.read_text())


def spans(path: Path, kind: str) -> list[Token]:
    """The document's inline tokens of one type, such as "image"."""
    found = []
    for token in parse(path):
        if token.children:
            found += [span for span in token.children if span.type == kind]
    return found


@dataclasses.dataclass
class Section:
    """A heading, and the tokens from it to the next heading."""

    heading: str
    tokens: list[Token]


def _sections(path: Path) -> Iterator[Section]:
    tokens = parse(path)
    starts = [index for index, token in enumerate(tokens) if token.type == "heading_open"]
    for start, end in itertools.pairwise([*starts, len(tokens)]):
        # A heading's text is in the token after `heading_open`.
        yield Section(heading=tokens[start + 1].content, tokens=tokens[start:end])


def headings(path: Path) -> list[str]:
    return [section.heading for section in _sections(path)]


def _find_section(path: Path, heading: str) -> Section:
    found = [section for section in _sections(path) if section.heading == heading]
    assert len(found) == 1, f"{path} has {len(found)} sections named {heading!r}"
    return found[0]


def _anchor(heading: str) -> str:
    """A heading as GitHub spells it in links."""
    without_punctuation = re.sub(r"[^\w -]", "", heading)
    return without_punctuation.lower().replace(" ", "-")


def _link_resolves(document: Path, link: str) -> bool:
    file, _, anchor = link.partition("#")
    target = document.parent / file if file else document
    if not target.exists():
        return False
    if not anchor:
        return True
    return any(_anchor(section.heading) == anchor for section in _sections(target))


def dead_links(path: Path) -> list[str]:
    links = [str(span.attrs["href"]) for span in spans(path, "link_open")]
    links += [str(span.attrs["src"]) for span in spans(path, "image")]
    # `.ci/docs` checks DocC's own links, and the internet is not ours to test.
    local_links = [link for link in links if not link.startswith(("http:", "https:", "doc:"))]
    return [link for link in local_links if not _link_resolves(path, link)]


def blocks(path: Path, heading: str | None = None) -> Iterator[list[Command]]:
    """The commands of each code block in the document, or in one of its sections."""
    tokens = _find_section(path, heading).tokens if heading else parse(path)
    for token, next_token in itertools.zip_longest(tokens, tokens[1:]):
        if token.info == "sh":
            commands = _parse_sh_block(token.content)
            if next_token and next_token.info == "text":
                commands[-1].expected_output = next_token.content
            yield commands
        elif token.info == "console":
            yield _parse_console_block(token.content)
        elif token.type in ("fence", "code_block"):
            assert token.info in IGNORED_LANGUAGES, token.content


def code_samples(path: Path, language: str) -> list[str]:
    """The text of each code block in this language."""
    return [token.content for token in parse(path) if token.info == language]


def as_script(commands: Sequence[Command]) -> str:
    """The commands as one script, so that they share their variables and working directory."""
    return "\n".join(command.line for command in commands)


def _parse_sh_block(text: str) -> list[Command]:
    """Joins continued lines, and drops trailing comments."""
    lines = text.replace("\\\n", "").splitlines()
    return [Command(re.sub(r"\s+# .*", "", line)) for line in lines]


def _parse_console_block(text: str) -> list[Command]:
    _before_first_prompt, *entries = re.split(r"^\$ ", text, flags=re.MULTILINE)
    commands = []
    for entry in entries:
        line, _, output = entry.partition("\n")
        commands.append(Command(line, output))
    return commands


def recipe_for_instance(name: str = "rollout", port_offset: int = 0, variables: str = "") -> list[list[Command]]:
    """The guide's three blocks that prepare, start and try a second cluster on the same hosts.

    The guide calls that cluster "rollout". The arguments rename it, shift its ports, and add `NAME=value` settings.
    """

    def shift_port(port: re.Match[str]) -> str:
        return str(int(port.group()) + port_offset)

    def adapt(command: Command) -> Command:
        ports_in_guide = "7947|8081|8444"
        line = re.sub(ports_in_guide, shift_port, command.line)
        line = line.replace("rollout", name)
        # The new settings go in front of one that the guide has.
        line = line.replace("INITIAL_VALUE", f"{variables} INITIAL_VALUE")
        return Command(line, command.expected_output)

    recipe = []
    for commands in blocks(GUIDE / "Systemd.md"):
        # Each of the three blocks names the cluster in its first command, as in `unum@rollout`.
        if re.search("(unum.|cluster )rollout", commands[0].line):
            recipe.append([adapt(command) for command in commands])
    return recipe


class Reader:
    """Acts as a reader who has installed the program, and types a document's commands in an empty directory."""

    def __init__(self, network: Network, directory: Path) -> None:
        self.network = network
        self.host = network.host("10.0.0.1/24")
        self.directory = directory
        self.nodes: list[Process] = []
        (directory / "unum").symlink_to(PROGRAM)
        (directory / "unum-sim").symlink_to(SIMULATOR)

    def shell(self, script: str) -> list[str]:
        """The command that runs a script on the reader's host, in the reader's directory."""
        setup = f"cd {self.directory}; PATH=$PWD:$PATH; export TMPDIR=$PWD HOME={self.host.home}"
        return [*self.host.nsenter, "sh", "-ec", f"{setup}; {script}"]

    def follow(self, commands: Sequence[Command]) -> None:
        """Runs the commands of one block, and checks their output."""
        if any(command.starts_nodes for command in commands):
            self.stop_nodes()
        for command in commands:
            print("$", command.line)
            if command.starts_nodes:
                self.start(command)
            else:
                self.run(command)
        # Let the nodes finish starting. On a busy machine, a write in the next block might otherwise time out.
        for process in self.nodes:
            until(lambda: re.search("Ready|not ready|has no value, and|Ctrl-C", process.output()))

    def start(self, command: Command) -> None:
        """Runs a command that starts nodes, and waits until they listen."""
        log = self.directory / f"node{len(self.network.processes)}.log"
        # Keep stderr out of output that is compared, because a node logs warnings on a busy machine.
        stderr = None if command.expected_output else subprocess.STDOUT
        process = self.network.spawn(self.shell(f"exec {command.script}"), log=log, stderr=stderr)
        self.nodes.append(process)
        # `unum serve` logs its HTTP address, and `unum local` says that Ctrl-C stops it.
        until(lambda: process.has_exited() or re.search("HTTP|Ctrl-C", process.output()))
        assert not process.has_exited(), process.output()
        assert command.matches(process.output()), process.output()

    def run(self, command: Command) -> None:
        """Retries the command until its output matches. Unlike a person, a test types faster than nodes converge."""
        results: list[Result] = []

        def prints_expected_output() -> bool:
            arguments = self.shell(command.script)
            result = subprocess.run(arguments, env=ENVIRONMENT, capture_output=True, text=True, timeout=600)
            results.append(result)
            return result.returncode == 0 and command.matches(result.stdout)

        try:
            until(prints_expected_output)
        except AssertionError:
            first_output = results[0].stdout + results[0].stderr
            message = f"$ {command.line}\n{first_output}\nThe document shows:\n{command.expected_output}"
            raise AssertionError(message) from None

    def stop_nodes(self) -> None:
        while self.nodes:
            process = self.nodes.pop()
            assert not process.has_exited(), process.output()
            process.kill()
            process.wait()
