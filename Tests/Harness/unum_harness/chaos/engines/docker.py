"""Nodes as containers of a Docker engine, started from the image as any user would."""

import ipaddress
import json
import socket
import uuid

from unum_harness.chaos.engines.base import HTTP_PORT, STOP_SECONDS, Engine, EngineError, command
from unum_harness.tools import clock

# Networks of other runs may be in the way, so we try this many subnets.
SUBNETS = 32
# Seconds until the library rereads the time offset. A clock that starts wrong stays wrong.
FOR_EVER = 10**6


class DockerEngine(Engine):
    # The user of the image's program.
    user = 10001

    def __init__(self, count, image, directory, keeps=False, encrypts=False):
        super().__init__(count, directory, keeps, encrypts)
        self.image = image
        self.label = f"unum-chaos-{uuid.uuid4().hex[:8]}"
        self.ports = []

    def name(self, node):
        return f"{self.label}-n{node + 1}"

    def up(self):
        command("docker", "image", "inspect", self.image)
        # Nothing is routed into an internal network, so a container outside of it is cut off.
        self._make_network()
        command("docker", "network", "create", "--label", self.label, f"{self.label}-client")
        self.ports = _free_ports(self.count)
        for node in range(self.count):
            # A volume without a name lasts as long as its container, whose process may end and start again.
            volumes = ["--volume", self.data(node)] if self.keeps else []
            # Mount the directory, not the file: the file gets replaced, and a container would keep the old one.
            volumes += ["--volume", f"{self.path(node, 'keys')}:/keys:ro"] if self.encrypts else []
            # Without the image's health check: if a pause freezes one that is just starting, Docker never ends that pause.
            command(
                "docker", "create", "--no-healthcheck", "--name", self.name(node), "--label", self.label, "--hostname", f"n{node + 1}",
                "--network", f"{self.label}-client", "--publish", f"127.0.0.1:{self.ports[node]}:{HTTP_PORT}",
                "--read-only", "--cap-drop", "ALL", "--security-opt", "no-new-privileges", *self._clock(node),
                *_options(self.environment(node)), *volumes, self.image)
            self.connect(node)
        command("docker", "start", *(self.name(node) for node in range(self.count)))

    def _clock(self, node):
        """The options that let a container restart with a wrong clock, although its image and settings can no longer change.

        The C library loads whatever `/etc/ld.so.preload` names. That is a file of ours, which is empty until `start` is to
        set the clock wrong.
        """
        if not clock.library():
            return []
        directory = self.path(node, "clock")
        directory.mkdir(exist_ok=True)
        clock.copy_library(directory / "libfaketime.so")
        self._set_clock(node)
        variables = clock.variables(FAKETIME_TIMESTAMP_FILE="/clock/offset", FAKETIME_CACHE_DURATION=str(FOR_EVER))
        return ["--volume", f"{directory}:/clock:ro", "--volume", f"{directory}/preload:/etc/ld.so.preload:ro", *_options(variables)]

    def cannot(self):
        reasons = super().cannot()
        if "skew" not in reasons:
            # The first node's files, for a container that ends at once, because one of its settings makes no sense.
            self.skews[0] = 1
            run = ["docker", "run", "--rm", "--label", self.label, "--network", "none", *self._clock(0)]
            said = command("sh", "-c", '"$@" 2>&1', "sh", *run, "--env", "HTTP_ADDR=none", self.image, check=False)
            del self.skews[0]
            self._set_clock(0)
            # Only this complaint shows that the program ran. A loader has many messages for a library that does not fit, and
            # after some of them the program runs without it.
            if "HTTP_ADDR=none" not in said or "cannot be preloaded" in said:
                first = next(iter(said.splitlines()), "the program said nothing")
                reasons["skew"] = f"the image's program does not run with this machine's libfaketime: {first}"
        return reasons

    def _set_clock(self, node):
        seconds = self.skews.get(node)
        for name, text in (("preload", "/clock/libfaketime.so" if seconds else ""), ("offset", f"{seconds or 0:+d}s")):
            # Write in place, because the container has mounted this exact file.
            (self.path(node, "clock") / name).write_text(text + "\n")

    def _make_network(self):
        for third in range(SUBNETS):
            self.gossip = ipaddress.ip_network(f"10.77.{third}.0/24")
            try:
                command(
                    "docker", "network", "create", "--label", self.label, "--internal", "--subnet", str(self.gossip),
                    f"{self.label}-gossip")
                return
            except EngineError as error:
                if "overlap" not in str(error):
                    raise
        raise EngineError("no free subnet from 10.77.0.0/24 on: are there networks of runs that were killed?")

    def down(self):
        for node in list(self.delays):
            self.end_delay(node)
        ours = "--quiet", "--filter", f"label={self.label}"
        if containers := command("docker", "ps", "--all", *ours).split():
            command("docker", "rm", "--force", "--volumes", *containers)
        if networks := command("docker", "network", "ls", *ours).split():
            command("docker", "network", "rm", *networks)

    def start(self, node):
        if clock.library():
            self._set_clock(node)
        command("docker", "start", self.name(node))

    def kill(self, *nodes):
        command("docker", "kill", *map(self.name, nodes))
        for node in nodes:
            self.end_delay(node)

    def stop(self, node):
        command("docker", "stop", "-t", str(STOP_SECONDS), self.name(node))
        self.end_delay(node)

    def wipe(self, node):
        # The image has no program that could do it from inside.
        mounts = json.loads(command("docker", "inspect", "--format", "{{json .Mounts}}", self.name(node)))
        (volume,) = (mount["Source"] for mount in mounts if mount["Destination"] == self.data(node))
        command("find", volume, "-mindepth", "1", "-delete")

    def pause(self, node):
        # On a busy machine, the kernel may not stop all threads in the time that the engine gives it.
        for tries_left in reversed(range(5)):
            try:
                return command("docker", "pause", self.name(node))
            except EngineError as error:
                if not tries_left or "unable to freeze" not in str(error):
                    raise

    def resume(self, node):
        command("docker", "unpause", self.name(node))

    def hang_up(self, node):
        command("docker", "kill", "--signal", "HUP", self.name(node), check=False)

    def disconnect(self, node):
        command("docker", "network", "disconnect", f"{self.label}-gossip", self.name(node))

    def connect(self, node):
        command("docker", "network", "connect", "--ip", self.gossip_address(node), f"{self.label}-gossip",
                self.name(node))

    def client_address(self, node):
        return "127.0.0.1", self.ports[node]

    def _state(self, node):
        return json.loads(command("docker", "inspect", "--format", "{{json .State}}", self.name(node)))

    def ended(self, node):
        state = self._state(node)
        if state["Running"]:
            return None
        code = state["ExitCode"]
        return 128 - code if code > 128 else code

    def logs(self, node):
        # A container that never started has none.
        return command("sh", "-c", 'docker logs --timestamps "$1" 2>&1', "sh", self.name(node), check=False)

    def data(self, node):
        return "/data"

    def key_directory(self, node):
        return "/keys"

    def inside(self, node):
        return ["nsenter", "--target", str(self._state(node)["Pid"]), "--net"]


def _options(variables):
    return [f"--env={name}={value}" for name, value in variables.items()]


def _free_ports(count):
    """Ports on which nobody listens now. They stay the same when a container starts again."""
    sockets = [socket.create_server(("127.0.0.1", 0)) for _ in range(count)]
    ports = [it.getsockname()[1] for it in sockets]
    for it in sockets:
        it.close()
    return ports
