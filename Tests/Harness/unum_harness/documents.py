"""The commands that the documents show, and a reader who types them.

- An `sh` block has commands. A `text` block right after it shows what the last one prints.
- A `console` block has commands after `$ `, each followed by its output. `…` stands for anything.
- A command that starts nodes goes on in the background, until a later block starts others.

Rejected: doctest-like tools for the shell. They know neither servers nor output that takes a moment to become true.
"""

import dataclasses
import functools
import re
import subprocess

from markdown_it import MarkdownIt

from unum_harness.project import ENVIRONMENT, PROGRAM, ROOT, SIMULATOR
from unum_harness.waiting import until

GUIDE = ROOT / "deploy/docs"
# What runs in place of the reader's words: the program under test, and an end for a stream. `.ci/readme` types `swift run` itself.
STAND_INS = {r"^(swift run (-c release )?|\.build/release/)unum": "unum", r"^curl -N .*": r"\g<0> --max-time 1 || true"}
STAND_INS[r"^unum watch .*"] = r"timeout 2 \g<0> || [ $? = 124 ]"
STARTS_NODES = r"unum (local|serve|--(?!version|help))"
# What differs from run to run: times of day, free ports, incarnations and names of keys, and measured times.
VARYING = (
    r"\d{4}-\d\d-\d\dT[\d:.]+Z|(?<=\d:)\d{5}\b|(?<!Hash )\b[0-9a-f]{16}\b"
    r'|[\d.]+ ms(?= current)|(?<="waited_ms":)[\d.]+|(?<=Speed )[\d.]+'
)


@dataclasses.dataclass
class Command:
    line: str
    shown: str | None = None

    @property
    def script(self):
        return functools.reduce(lambda line, change: re.sub(*change, line), STAND_INS.items(), self.line)

    @property
    def starts_nodes(self):
        return re.match(STARTS_NODES, self.script)

    def fits(self, output):
        """Whether the document shows this output, apart from spaces and from what varies."""
        shown, output = (re.sub(VARYING, "#", " ".join(text.split())) for text in (self.shown or "", output))
        return self.shown is None or re.fullmatch(
            ".*".join(re.escape(part.strip()) for part in shown.split("…")), output
        )


@functools.cache
def parse(path):
    return MarkdownIt().enable("table").parse(path.read_text())


def spans(path, kind):
    return [span for token in parse(path) for span in token.children or [] if span.type == kind]


def anchors(path):
    """Its headings, as GitHub spells them in links."""
    tokens = parse(path)
    headings = [tokens[index + 1].content for index, token in enumerate(tokens) if token.type == "heading_open"]
    return {re.sub(r"[^\w -]", "", heading).lower().replace(" ", "-") for heading in headings}


def dead_links(path):
    links = [span.attrs["href"] for span in spans(path, "link_open")] + [
        span.attrs["src"] for span in spans(path, "image")
    ]

    def exists(link):
        file, _, anchor = link.partition("#")
        target = path.parent / file if file else path
        return target.exists() and (not anchor or anchor in anchors(target))

    # `.ci/docs` checks DocC's own links, and the internet is not ours to test.
    return [link for link in links if not re.match("https?:|doc:", link) and not exists(link)]


def section(path, heading):
    """The tokens from this heading to the next."""
    tokens = parse(path)
    starts = [index for index, token in enumerate(tokens) if token.type == "heading_open"]
    (found,) = (
        tokens[start:end] for start, end in zip(starts, [*starts[1:], None]) if tokens[start + 1].content == heading
    )
    return found


def blocks(path, heading=None):
    """The commands of each block of the document, or of one section."""
    tokens = section(path, heading) if heading else parse(path)
    for token, following in zip(tokens, [*tokens[1:], tokens[-1]]):
        if token.info == "sh":
            commands = [
                Command(re.sub(r"\s+# .*", "", line)) for line in token.content.replace("\\\n", "").splitlines()
            ]
            commands[-1].shown = following.content if following.info == "text" else None
            yield commands
        elif token.info == "console":
            yield [Command(*part.split("\n", 1)) for part in re.split(r"^\$ ", token.content, flags=re.M)[1:]]
        elif token.type in ("fence", "code_block"):
            languages = (
                "text",
                "swift",
                "python",
                "yaml",
                "ini",
                "promql",
                "crontab",
                "nginx",
                "caddy",
                "haproxy",
                "mermaid",
            )
            assert token.info in languages, token.content


def recipe_for_instance(name="rollout", number=0, variables=""):
    """The blocks that prepare, start and try a further cluster, with this name, ports that are higher by `number`, and more variables."""

    def adapt(line):
        line = re.sub("7947|8081|8444", lambda port: str(int(port[0]) + number), line)
        return line.replace("rollout", name).replace("INITIAL_VALUE", f"{variables} INITIAL_VALUE")

    found = [
        commands
        for commands in blocks(ROOT / "deploy/README.md")
        if re.search("(unum.|cluster )rollout", commands[0].line)
    ]
    return [[Command(adapt(command.line), command.shown) for command in commands] for commands in found]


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
        for process in self.nodes:
            until(lambda: re.search("Ready|not ready|Ctrl-C", process.output()))

    def start(self, command):
        log = self.directory / f"node{len(self.network.processes)}.log"
        # Warnings of a busy machine would get into the output that the document shows.
        process = self.network.spawn(
            self.shell(f"exec {command.script}"), log=log, stderr=None if command.shown else subprocess.STDOUT
        )
        self.nodes.append(process)
        until(lambda: process.poll() is not None or re.search("HTTP|Ctrl-C", process.output()))
        assert process.poll() is None and command.fits(process.output()), process.output()

    def run(self, command):
        """Repeats the command until it prints what is shown, because the reader is slower than the nodes, and we are not."""
        attempts = []

        def works():
            attempts.append(
                subprocess.run(self.shell(command.script), env=ENVIRONMENT, capture_output=True, text=True, timeout=600)
            )
            return attempts[-1].returncode == 0 and command.fits(attempts[-1].stdout)

        try:
            until(works)
        except AssertionError:
            printed = attempts[0].stdout + attempts[0].stderr
            raise AssertionError(f"$ {command.line}\n{printed}\nThe document shows:\n{command.shown}") from None

    def stop_nodes(self):
        while self.nodes:
            process = self.nodes.pop()
            assert process.poll() is None, process.output()
            process.kill()
            process.wait()
