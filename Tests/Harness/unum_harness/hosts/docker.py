"""A Docker engine as a host. It uses only the `docker` command, so the engine may also be in a virtual machine."""

import contextlib
import json
import secrets
import socket

from unum_harness.client import Client, Json
from unum_harness.commands import Argument, CommandError, run, try_run
from unum_harness.processes import Variables

# The engine is local. A minute is long even on the busiest machine.
COMMAND_TIMEOUT = 60
# On a busy machine, the kernel may not freeze all threads before the engine gives up, so a pause is retried.
PAUSE_TRIES = 5
# Docker reports death by a signal as this number plus the signal's.
SIGNAL_EXIT_BASE = 128


def docker(*arguments: Argument) -> str:
    return run(["docker", *arguments], COMMAND_TIMEOUT)


def output_of(*arguments: str) -> str:
    """Both streams of a Docker command that may fail."""
    return try_run("docker", *arguments, errors="replace", timeout=COMMAND_TIMEOUT).stdout


def env_options(variables: Variables) -> list[str]:
    return [f"--env={name}={value}" for name, value in variables.items()]


def free_ports(count: int) -> list[int]:
    """TCP ports that are unused now. Ports that Docker picks would change when a container restarts."""
    ports = []
    with contextlib.ExitStack() as stack:
        for _ in range(count):
            listener = stack.enter_context(socket.create_server(("127.0.0.1", 0)))
            _address, port = listener.getsockname()
            ports.append(port)
    return ports


class Container(Client):
    """A node in a container, whose HTTP port is published as `port` on loopback."""

    def __init__(self, name: str, port: int) -> None:
        super().__init__(("127.0.0.1", port))
        self.name = name

    def inspect(self, field: str) -> Json:
        template = "{{json ." + field + "}}"
        return json.loads(docker("inspect", "--format", template, self.name))

    @property
    def nsenter(self) -> list[str]:
        """The prefix that runs one of this machine's commands in the container's network namespace."""
        return ["nsenter", "--target", str(self.inspect("State.Pid")), "--net"]

    def exit_status(self) -> int | None:
        """Like `Popen.poll`: negative for a signal, and None while the process runs."""
        state = self.inspect("State")
        if state["Running"]:
            return None
        code: int = state["ExitCode"]
        signal_number = code - SIGNAL_EXIT_BASE
        return -signal_number if signal_number > 0 else code

    def log(self) -> str:
        return output_of("logs", "--timestamps", self.name)

    def volume(self, destination: str) -> str:
        """The path on this machine of the volume that the container has mounted at `destination`."""
        sources: dict[str, str] = {mount["Destination"]: mount["Source"] for mount in self.inspect("Mounts")}
        return sources[destination]

    def pause(self) -> None:
        for attempt in range(1, PAUSE_TRIES + 1):
            try:
                docker("pause", self.name)
                return
            except CommandError as error:
                if attempt == PAUSE_TRIES or "unable to freeze" not in str(error):
                    raise


class Docker:
    """Containers and networks that share a unique label. The label is also the prefix of their names."""

    def __init__(self, prefix: str) -> None:
        self.label = f"{prefix}-{secrets.token_hex(4)}"

    def network(self, name: str, *options: Argument) -> str:
        """Creates a network, and returns its full name."""
        full_name = f"{self.label}-{name}"
        docker("network", "create", "--label", self.label, *options, full_name)
        return full_name

    def create(self, name: str, image: str, port: int, *options: Argument) -> Container:
        """Creates a container without any privileges, but does not start it."""
        container = Container(f"{self.label}-{name}", port)
        docker(
            "create",
            # If a pause freezes a health check that is just starting, Docker can never unpause the container.
            "--no-healthcheck",
            f"--name={container.name}",
            f"--label={self.label}",
            f"--hostname={name}",
            f"--publish=127.0.0.1:{port}:8080",
            "--read-only",
            "--cap-drop=ALL",
            "--security-opt=no-new-privileges",
            *options,
            image,
        )
        return container

    def remove_all(self) -> None:
        label_filter = f"--filter=label={self.label}"
        containers = docker("ps", "--all", "--quiet", label_filter).split()
        if containers:
            docker("rm", "--force", "--volumes", *containers)
        networks = docker("network", "ls", "--quiet", label_filter).split()
        if networks:
            docker("network", "rm", *networks)
