"""Real nodes on loopback, and a client that sends exactly the bytes that a test gives it.

    def test_a_write_is_read_back(node):
        node.ask("POST /set/5")
        assert node.ask("GET /get", "Accept: application/json").json["value"] == 5

Rejected: an HTTP library as the client. It would mend bad requests, add fields of its own, and hide when a connection ends.
"""

import concurrent.futures
import contextlib
import dataclasses
import json
import os
import pathlib
import re
import resource
import shutil
import signal
import socket
import subprocess
import threading
import time

import pytest

ROOT = pathlib.Path(__file__).parents[4]
# Planted bugs.
CHANGES = ROOT / "Tests/System/planted_bugs"
PROGRAM = os.path.abspath(os.environ.get("UNUM_BIN") or ROOT / ".build/debug/unum")
SIMULATOR = os.path.join(os.path.dirname(PROGRAM), "unum-sim")
# Where `.ci/run dockerfile` leaves the files of the image that the program comes from.
IMAGE_FILES = pathlib.Path(PROGRAM).parent / "image"
# Nodes must not inherit settings such as CLUSTER_ADDR.
ENVIRONMENT = {"PATH": "/usr/sbin:/usr/bin:/sbin:/bin"}
ENVIRONMENT |= {name: os.environ[name] for name in ("ASAN_OPTIONS", "TSAN_OPTIONS") if name in os.environ}
# Seconds to wait for what must come. It is generous, because it only costs time when a test fails.
PATIENCE = 20
JSON = "Accept: application/json"


def until(condition, within=PATIENCE):
    """Returns the condition's first true result."""
    __tracebackhide__ = True
    deadline = time.monotonic() + within
    while not (result := condition()):
        assert time.monotonic() < deadline, f"this did not happen within {within} s"
        time.sleep(0.05)
    return result


@contextlib.contextmanager
def meanwhile(*actions, pause=0):
    """Repeats each action in a thread of its own for as long as the context lasts, and fails if one of them does."""
    ends = threading.Event()

    def repeat(action):
        while not ends.wait(pause):
            action()

    with concurrent.futures.ThreadPoolExecutor(len(actions)) as pool:
        threads = [pool.submit(repeat, action) for action in actions]
        try:
            yield
        finally:
            ends.set()
    for thread in threads:
        thread.result()


def run(command, within=300, **options):
    """What a command prints; it must succeed. It is a list of words or a line for the shell, and runs in the project's root."""
    __tracebackhide__ = True
    words = ["bash", "-eo", "pipefail", "-c", command] if isinstance(command, str) else command
    done = subprocess.run(words, capture_output=True, text=True, timeout=within, **{"cwd": ROOT} | options)
    assert done.returncode == 0, f"{command}\n{done.stdout[-12000:]}\n{done.stderr[-6000:]}"
    return done.stdout.strip()


def unum(line, directory=None, before=(), **variables):
    """Runs the program to its end. `line` is a list of words, or is split at spaces. `before` is a command that runs it."""
    command = [*before, PROGRAM, *(line.split() if isinstance(line, str) else line)]
    return subprocess.run(command, env=ENVIRONMENT | variables, cwd=directory, capture_output=True, text=True, timeout=60)


def shell(script):
    """A command that runs a program through bash, where it is "$@"."""
    return ["bash", "-c", script, "bash"]


def complaint(done, status):
    """The one line with which a program has failed."""
    __tracebackhide__ = True
    assert (done.returncode, done.stdout) == (status, "") and re.fullmatch(r"unum: .*\n", done.stderr), done
    return done.stderr


def tool(name):
    """The path of a program. Without it the test is skipped."""
    __tracebackhide__ = True
    return shutil.which(name) or pytest.skip(f"{name} is not installed")


def write_secret(file, text):
    """Nodes refuse tokens and keys that everybody may read."""
    file.touch(0o600)
    file.write_text(text)
    return file


def parse_metrics(text):
    return {name: float(value) for name, value in re.findall(r"^([^#].*) (\S+)$", text, re.M)}


def request(line, *fields, body="", host="localhost", version="1.1"):
    """The bytes of a request such as "GET /get". Fields that are None are left out."""
    lines = [f"{line} HTTP/{version}", f"Host: {host}", *filter(None, fields)]
    return "\r\n".join(lines + [f"Content-Length: {len(body)}"] * bool(body) + ["", body]).encode()


@dataclasses.dataclass
class Answer:
    status: int
    fields: dict  # The names are in lower case.
    text: str = ""

    @property
    def json(self):
        return json.loads(self.text)

    @property
    def stamp(self):
        return self.fields["etag"].strip('"')

    @property
    def problem(self):
        """The status and the reason of an error in JSON."""
        return self.status, self.json.get("reason")


class Connection:
    """A connection from 127.0.0.<machine>. A small `window` makes the node notice soon that we do not read."""

    def __init__(self, port, machine=1, window=None):
        self.socket = socket.socket()
        self.socket.settimeout(PATIENCE)
        self.socket.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        if window:
            self.socket.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, window)
        if machine != 1:
            self.socket.bind((f"127.0.0.{machine}", 0))
        self.socket.connect(("127.0.0.1", port))
        self.input = self.socket.makefile("rb")

    def write(self, data):
        self.socket.sendall(data)
        return self

    def send(self, *parts, **options):
        return self.write(request(*parts, **options))

    def ask(self, line, *fields, **options):
        self.send(line, *fields, **options)
        return self.head() if line.startswith("HEAD") else self.answer()

    def head(self):
        line = self.input.readline()
        assert re.match(rb"HTTP/1\.[01] \d{3} ", line), f"this is no answer: {line}"
        fields = {}
        while field := self.input.readline().decode().strip():
            name, _, value = field.partition(":")
            assert name.lower() not in fields, f"{name} comes twice"
            fields[name.lower()] = value.strip()
        return Answer(int(line[9:12]), fields)

    def answer(self):
        answer = self.head()
        if answer.status in (100, 204, 304):
            return answer
        if "transfer-encoding" in answer.fields:
            answer.text = b"".join(self.chunks()).decode()
        else:
            answer.text = self.input.read(int(answer.fields.get("content-length", -1))).decode()
        return answer

    def chunks(self):
        """The pieces of a chunked body. Fails if the connection ends before the last one."""
        while size := int(self.input.readline(), 16):
            yield self.input.read(size + 2)[:-2]
        self.input.readline()

    def events(self):
        """Each block of an event stream, as a dictionary of its lines."""
        text = b""
        for chunk in self.chunks():
            *blocks, text = (text + chunk).split(b"\n\n")
            for block in blocks:
                lines = dict(re.findall(r"^(\w+): (.*)$", block.decode(), re.M))
                if "data" in lines:
                    yield lines | {"data": json.loads(lines["data"])}

    def finish(self):
        """Closes the sending side."""
        with contextlib.suppress(OSError):
            self.socket.shutdown(socket.SHUT_WR)
        return self

    def rest(self):
        """All that comes until the node closes the connection."""
        data = b""
        with contextlib.suppress(ConnectionResetError):
            while piece := self.input.read1():
                data += piece
        return data

    def close(self):
        self.input.close()
        self.socket.close()


class Node:
    """A running `unum serve`. `tokens` and `keys` are the texts of its files, and `files` is its limit of open files.

    `wrapper` is a command that runs it, and keeps its process id.
    """

    def __init__(self, directory, *options, name, tokens=None, keys=None, disk=False, files=None, wrapper=(), bind="127.0.0.1:0",
                 program=PROGRAM):
        directory.mkdir()
        self.directory, self.connections = directory, []
        command = [program, "serve", "--bind", bind, "--http", "127.0.0.1:0", "--name", name, *options]
        for option, file, text in ("--token-file", "tokens", tokens), ("--key-file", "keys", keys):
            if text:
                command += [option, write_secret(directory / file, text)]
        command += ["--data", directory / "data"] * disk
        limit = ["prlimit", f"--nofile={files}"] * bool(files)
        with open(directory / "log", "w") as log:
            self.process = subprocess.Popen(
                ["setpriv", "--pdeathsig", "KILL", *limit, *wrapper, *command], env=ENVIRONMENT, stdin=subprocess.DEVNULL,
                stderr=log)
        ports = until(lambda: re.search(r"UDP (\S+), HTTP 127.0.0.1:(\d+)", self.log()) or self.process.poll())
        assert self.process.poll() is None, self.log()
        self.address, self.port = ports[1], int(ports[2])
        self.url = f"http://127.0.0.1:{self.port}"

    def connect(self, **options):
        self.connections.append(Connection(self.port, **options))
        return self.connections[-1]

    def ask(self, *parts, machine=1, **options):
        """The answer to one request, on a connection of its own."""
        with contextlib.closing(Connection(self.port, machine)) as connection:
            return connection.ask(*parts, **options)

    def watch(self, query="", *fields, **options):
        """The events of a stream that has begun."""
        connection = self.connect(**options).send(f"GET /watch{query}", *fields)
        assert connection.head().status == 200
        return connection.events()

    def writable(self, *fields):
        """Waits until the node takes writes. It then holds 42 of generation 1."""
        until(lambda: self.ask("POST /set/42", *fields).status == 200)
        return self

    def stamp(self, *fields):
        return self.ask("GET /get", *fields).stamp

    def metrics(self, *fields):
        return parse_metrics(self.ask("GET /metrics", *fields).text)

    def statuses(self):
        return {member["name"]: member["status"] for member in self.ask("GET /members", JSON).json["members"]}

    def await_watchers(self, count, *fields):
        until(lambda: self.metrics(*fields)["unum_http_watchers"] == count)

    def write_often(self, count):
        """Writes 1 to `count`, in batches that fit the buffers of a socket."""
        with contextlib.closing(Connection(self.port)) as connection:
            for first in range(1, count + 1, 500):
                values = range(first, min(first + 500, count + 1))
                connection.write(b"".join(request(f"POST /set/{value}") for value in values))
                assert all(connection.answer().status == 200 for _ in values)

    def reload(self, file, text):
        """Changes the tokens or the keys. The node takes them a moment later."""
        (self.directory / file).write_text(text)
        self.process.send_signal(signal.SIGHUP)

    def mebibytes(self, kind="VmHWM"):
        """Its memory. Without an argument, the most that was ever resident."""
        return int(re.search(rf"{kind}:\s+(\d+)", pathlib.Path(f"/proc/{self.process.pid}/status").read_text())[1]) / 1024

    def log(self):
        return (self.directory / "log").read_text()

    def kill(self):
        self.process.kill()
        self.process.wait()
        for connection in self.connections:
            connection.close()


class Nodes(contextlib.AbstractContextManager):
    """Starts nodes, named n1, n2 and so on. At the end it kills them, and prints their logs for a test that failed."""

    def __init__(self, directory):
        assert os.access(PROGRAM, os.X_OK), f"there is no program at {PROGRAM}: build it, or name one with UNUM_BIN"
        self.directory, self.nodes = directory, []
        # Crowds need thousands of sockets.
        resource.setrlimit(resource.RLIMIT_NOFILE, (resource.getrlimit(resource.RLIMIT_NOFILE)[1],) * 2)

    def start(self, *options, name=None, **settings):
        number = f"n{len(self.nodes) + 1}"
        self.nodes.append(Node(self.directory / number, *options, name=name or number, **settings))
        return self.nodes[-1]

    def __exit__(self, *_):
        for node in self.nodes:
            node.kill()
            print(f"--- {node.directory.name}\n{node.log()[-4000:]}")


def memory_limit(manifest="kubernetes/statefulset.yaml"):
    """The mebibytes that a Kubernetes manifest allows a node."""
    return int(re.search(r"limits:\s+\{?memory: (\d+)Mi", (ROOT / "deploy" / manifest).read_text())[1])
