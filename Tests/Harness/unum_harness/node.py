"""A node: a process of `unum serve` on a host, and a client of that process. A host's `start` creates one."""

import re
import shutil
import signal
import socket
from collections.abc import Iterable, Sequence
from pathlib import Path
from typing import Any, Protocol, Self

from unum_harness.client import Client, Connection
from unum_harness.commands import Argument, write_secret
from unum_harness.processes import Process, Sandbox, Variables
from unum_harness.project import PROGRAM
from unum_harness.waiting import DEFAULT_TIMEOUT, until


def copy_data_directory(source: Path, destination: Path) -> None:
    """Copies a running node's directory, without the temporary files that the node may rename meanwhile."""
    shutil.copytree(source, destination, ignore=shutil.ignore_patterns("*.new"))


class NodeHost(Protocol):
    """What a node needs from the host that it runs on."""

    name: str
    address: str | None

    @property
    def sandbox(self) -> Sandbox: ...

    def socket(self) -> socket.socket: ...

    def spawn(self, command: Sequence[Argument], variables: Variables | None = None, **options: Any) -> Process: ...


class Node(Client):
    """A node with these command-line `options` and environment `variables`. Its files are in its own `directory`.

    - `port` is the HTTP port that the options set, or 0 if the kernel picks it.
    - `tokens` and `keys` are the contents of its token file and its key file.
    - `disk` gives it a named data directory, and `default_directory` leaves the choice to the program, which stores
      under its host's `home`. With neither, the node is told to keep its value in memory, by an empty DATA_DIR.
    - `file_limit` limits its open files. It is a number, or "soft:hard".
    """

    def __init__(
        self,
        host: NodeHost,
        *options: Argument,
        name: str,
        port: int,
        tokens: str | None = None,
        keys: str | None = None,
        disk: bool = False,
        default_directory: bool = False,
        file_limit: int | str | None = None,
        program: str | Path = PROGRAM,
        **variables: Argument,
    ) -> None:
        super().__init__(("127.0.0.1", port), host.socket)
        self.host = host
        self.name = name
        self.program = program
        self.variables: dict[str, Argument] = {"NODE_NAME": name, **variables}
        self._default_variables: dict[str, Argument] = {} if default_directory else {"DATA_DIR": ""}
        self._has_fixed_port = port != 0
        self._file_limit = file_limit
        self._process: Process | None = None

        host.sandbox.nodes.append(self)
        self.directory = host.sandbox.directory / f"{host.name}-{len(host.sandbox.nodes)}"
        self.directory.mkdir()

        self.options = list(options)
        if tokens:
            self.options += ["--token-file", write_secret(self.directory / "tokens", tokens)]
        if keys:
            self.options += ["--key-file", write_secret(self.directory / "keys", keys)]
        if disk:
            self.options += ["--data", self.directory / "data"]

    def start(
        self, wrapper: Sequence[Argument] = (), wait: bool = True, keep_log: bool = False, **variables: Argument
    ) -> Self:
        """Starts the node, and waits until it listens. If the node is still running, it is killed first.

        The `wrapper`, a command such as strace, and the extra environment `variables` apply to this start only.
        A node without seeds or a size is unready for 1.5 s. Its first start waits for that too, but a restart does not.
        """
        is_first_start = self._process is None
        if self._process:
            self.kill()
        log = self.directory / "log"
        if not keep_log:
            log.write_text("")
        prlimit = ["prlimit", f"--nofile={self._file_limit}"] if self._file_limit else []
        command: list[Argument] = [*prlimit, *wrapper, self.program, *self.options]
        self._process = self.host.spawn(command, self._default_variables | self.variables | variables, log=log)
        if wait:
            self.await_start()
        if wait and is_first_start and not self.has_seeds_or_size():
            until(lambda: "starting" not in self.try_ask("GET /readyz").text, description=f"{self.name} has started")
        return self

    def has_seeds_or_size(self) -> bool:
        return self.has_setting("--join", "CLUSTER_ADDR") or self.has_setting("--size", "CLUSTER_SIZE")

    def has_setting(self, option: str, variable: str) -> bool:
        given_options = [str(word).partition("=")[0] for word in self.options]
        return option in given_options or variable in self.variables

    def await_start(self, timeout: float = DEFAULT_TIMEOUT) -> Self:
        until(lambda: self.process.has_exited() or self._is_listening(), timeout, description=f"{self.name} listens")
        assert self.is_running(), self.log()
        return self

    def _is_listening(self) -> bool:
        """Whether the HTTP port is open. If the kernel has picked the port, this also sets `endpoint` from the log."""
        if self._has_fixed_port:
            return self.try_ask("GET /livez").status == 200
        match = re.search(r"UDP \S+, HTTP 127.0.0.1:(?P<port>\d+)", self.log())
        if not match:
            return False
        self.endpoint = ("127.0.0.1", int(match["port"]))
        return True

    @property
    def process(self) -> Process:
        """The process of the latest start."""
        assert self._process, f"{self.name} has never been started"
        return self._process

    @property
    def port(self) -> int:
        _, port = self.endpoint
        return port

    @property
    def https_port(self) -> int:
        """Waits for the HTTPS port, which the node logs a moment after its other ports."""
        pattern = r"HTTPS \S+:(?P<port>\d+), with a certificate"
        match = until(lambda: re.search(pattern, self.log()), description=f"{self.name} serves HTTPS")
        return int(match["port"])

    @property
    def url(self) -> str:
        """The node's URL for commands that run on the same host."""
        return f"http://127.0.0.1:{self.port}"

    @property
    def address(self) -> str:
        """The address for other nodes' `--join`: the host's address, or on loopback the node's UDP address."""
        if self.host.address:
            return self.host.address
        match = re.search(r"UDP (?P<address>\S+), HTTP", self.log())
        assert match, f"{self.name} has not logged its address"
        return match["address"]

    def log(self) -> str:
        return self.process.output()

    def loaded_generation(self) -> int:
        """The generation that the node loaded from its disk at start-up, or 0 if the disk had no value."""
        pattern = r"Data: \S+ has (no value yet|-?\d+ of generation (?P<generation>\d+))"
        line = until(lambda: re.search(pattern, self.log()))
        return int(line["generation"] or 0)

    def is_running(self) -> bool:
        return not self.process.has_exited()

    def send_while_paused(self, requests: Iterable[tuple[Connection, bytes]]) -> None:
        """Sends each request on its connection while the node is paused, so that the node receives them all at once."""
        self.process.pause()
        for connection, data in requests:
            connection.write(data)
        self.process.resume()

    def reload(self, file: str, text: str) -> None:
        """Rewrites the file "tokens" or "keys", and sends SIGHUP. It does not wait until the node has reloaded."""
        (self.directory / file).write_text(text)
        self.process.send_signal(signal.SIGHUP)

    def stop(self) -> int:
        """Shuts the node down gracefully, and returns its exit status."""
        self.process.terminate()
        return self.process.wait(DEFAULT_TIMEOUT)

    def kill(self) -> None:
        self.process.kill()
        self.process.wait()
        self.disconnect()
