"""A Docker engine as a host. It needs only the command `docker`, so it also works where the engine is in a virtual machine."""

import contextlib
import json
import secrets
import socket
import subprocess

from unum_harness.client import Client
from unum_harness.commands import CommandError, run

# The engine is local. A minute is long even on the busiest machine.
COMMAND_TIMEOUT = 60
# On a busy machine, the kernel may not stop all threads in the time that the engine gives it, so a pause is tried this often.
PAUSE_TRIES = 5


def docker(*words):
    return run(["docker", *words], COMMAND_TIMEOUT)


def output_of(*words):
    """Both streams of a Docker command that may fail."""
    return subprocess.run(
        ["docker", *words], stdout=subprocess.PIPE, stderr=subprocess.STDOUT, errors="replace", timeout=COMMAND_TIMEOUT
    ).stdout


def env_options(variables):
    return [f"--env={name}={value}" for name, value in variables.items()]


def free_ports(count):
    """Ports on which nobody listens now. Those that Docker picks would change when a container starts again."""
    with contextlib.ExitStack() as sockets:
        return [sockets.enter_context(socket.create_server(("127.0.0.1", 0))).getsockname()[1] for _ in range(count)]


class Container(Client):
    """A node in a container, whose HTTP port is published as `port` of loopback."""

    def __init__(self, name, port):
        super().__init__(("127.0.0.1", port))
        self.name = name

    def inspect(self, part):
        return json.loads(docker("inspect", "--format", f"{{{{json .{part}}}}}", self.name))

    @property
    def enter(self):
        """The words that run a command of this machine in the container's network namespace."""
        return ["nsenter", "--target", str(self.inspect("State.Pid")), "--net"]

    def exit_status(self):
        """Negative for a signal; None while the process runs."""
        state = self.inspect("State")
        if state["Running"]:
            return None
        code = state["ExitCode"]
        return 128 - code if code > 128 else code

    def log(self):
        return output_of("logs", "--timestamps", self.name)

    def volume(self, destination):
        """Where this machine has the volume that is mounted there."""
        return next(mount["Source"] for mount in self.inspect("Mounts") if mount["Destination"] == destination)

    def pause(self):
        for tries_left in reversed(range(PAUSE_TRIES)):
            try:
                return docker("pause", self.name)
            except CommandError as error:
                if not tries_left or "unable to freeze" not in str(error):
                    raise


class Docker:
    """Containers and networks with one label, which also begins their names."""

    def __init__(self, prefix):
        self.label = f"{prefix}-{secrets.token_hex(4)}"

    def network(self, name, *options):
        """Makes a network, and returns its full name."""
        docker("network", "create", "--label", self.label, *options, f"{self.label}-{name}")
        return f"{self.label}-{name}"

    def create(self, name, image, port, *options):
        """A container without any privileges, which is not started yet."""
        container = Container(f"{self.label}-{name}", port)
        # Without the image's health check: if a pause freezes one that is just starting, Docker never ends that pause.
        docker(
            "create",
            "--no-healthcheck",
            "--name",
            container.name,
            "--label",
            self.label,
            "--hostname",
            name,
            "--publish",
            f"127.0.0.1:{port}:8080",
            "--read-only",
            "--cap-drop",
            "ALL",
            "--security-opt",
            "no-new-privileges",
            *options,
            image,
        )
        return container

    def remove_all(self):
        ours = "--quiet", "--filter", f"label={self.label}"
        if containers := docker("ps", "--all", *ours).split():
            docker("rm", "--force", "--volumes", *containers)
        if networks := docker("network", "ls", *ours).split():
            docker("network", "rm", *networks)
