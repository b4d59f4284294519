"""A node: a process of `unum serve` on a host, and a client of it. A host's `start` makes one."""

import re
import signal

from unum_harness.client import Client
from unum_harness.commands import write_secret
from unum_harness.project import PROGRAM
from unum_harness.waiting import PATIENCE, until


class Node(Client):
    """`options` and `variables` go to the program. It has a `directory` for its log, its secrets and, with `disk`, its data.

    `port` is the HTTP port that the options name; 0 means that the kernel picks it. `tokens` and `keys` are the texts of those
    files, and `files` is the limit of open files.
    """

    def __init__(
        self, host, *options, name, port, tokens=None, keys=None, disk=False, files=None, program=PROGRAM, **variables
    ):
        super().__init__(("127.0.0.1", port), host.socket)
        self.host, self.name, self.process, self.has_fixed_port = host, name, None, port != 0
        self.directory = host.sandbox.directory / f"{host.name}-{len(host.sandbox.nodes) + 1}"
        self.directory.mkdir()
        host.sandbox.nodes.append(self)
        self.program, self.options, self.variables = program, list(options), {"NODE_NAME": name} | variables
        for option, file, text in ("--token-file", "tokens", tokens), ("--key-file", "keys", keys):
            if text:
                self.options += [option, write_secret(self.directory / file, text)]
        if disk:
            self.options += ["--data", self.directory / "data"]
        self.limit = ["prlimit", f"--nofile={files}"] if files else []

    def start(self, wrapper=(), wait=True, keep_log=False, **changes):
        """Starts a process in place of one that may still run, and waits until it responds.

        `wrapper` is a command that runs the program, and `changes` are variables. Both hold for this process only.
        """
        if self.process:
            self.kill()
        if not keep_log:
            (self.directory / "log").write_text("")
        command = [*self.limit, *wrapper, self.program, *self.options]
        self.process = self.host.spawn(command, self.variables | changes, log=self.directory / "log")
        return self.await_start() if wait else self

    def await_start(self, within=PATIENCE):
        until(lambda: not self.is_running() or self._is_listening(), within, f"{self.name} listens")
        assert self.is_running(), self.log()
        return self

    def _is_listening(self):
        if self.has_fixed_port:
            return self.try_ask("GET /livez").status == 200
        if found := re.search(r"UDP \S+, HTTP 127.0.0.1:(\d+)", self.log()):
            self.endpoint = "127.0.0.1", int(found[1])
        return found

    @property
    def port(self):
        return self.endpoint[1]

    @property
    def secure_port(self):
        """Its HTTPS port, which it logs a moment after the other ports."""
        return int(
            until(
                lambda: re.search(r"HTTPS \S+:(\d+), with a certificate", self.log()), what=f"{self.name} speaks TLS"
            )[1]
        )

    @property
    def url(self):
        """Where commands on its host reach it."""
        return f"http://127.0.0.1:{self.port}"

    @property
    def address(self):
        """Where other nodes join it: its host's address, or on loopback the one that it has bound."""
        return self.host.address or re.search(r"UDP (\S+), HTTP", self.log())[1]

    def log(self):
        return self.process.output()

    def is_running(self):
        return self.process.poll() is None

    def send_in_one_turn(self, requests):
        """Sends the bytes of each pair on its connection, while the node stands still. It then finds them all at once."""
        self.process.pause()
        for connection, data in requests:
            connection.write(data)
        self.process.resume()

    def reload(self, file, text):
        """Changes the tokens or the keys. The node takes them a moment later."""
        (self.directory / file).write_text(text)
        self.process.send_signal(signal.SIGHUP)

    def stop(self):
        """Lets it leave, and returns its exit status."""
        self.process.terminate()
        return self.process.wait(PATIENCE)

    def kill(self):
        self.process.kill()
        self.process.wait()
        self.disconnect()
