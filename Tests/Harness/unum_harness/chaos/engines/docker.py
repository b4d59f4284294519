"""Nodes as containers of a Docker engine, started from the image as any user would."""

import ipaddress

from unum_harness.chaos.engines.base import STOP_SECONDS, Engine
from unum_harness.commands import CommandError, run
from unum_harness.hosts.docker import Container, Docker, docker, env_options, free_ports, output_of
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
        self.host, self.gossip_network, self.client_network = Docker("unum-chaos"), None, None

    def name(self, node):
        return self.nodes[node].name

    def up(self):
        try:
            docker("image", "inspect", self.image)
        except CommandError as error:
            if "No such image" not in str(error):
                raise
            raise CommandError(
                f"Docker has no image {self.image}. Build it with `docker build --tag {self.image} .`"
            ) from error
        self.gossip_network = self._make_gossip_network()
        self.client_network = self.host.network("client")
        for node, port in enumerate(free_ports(self.count)):
            # A volume without a name lasts as long as its container, whose process may end and start again.
            volumes = ["--volume", self.data(node)] if self.keeps else []
            # Mount the directory, not the file: the file gets replaced, and a container would keep the old one.
            volumes += ["--volume", f"{self.path(node, 'keys')}:/keys:ro"] if self.encrypts else []
            options = (
                "--network",
                self.client_network,
                *self._clock(node),
                *env_options(self.environment(node)),
                *volumes,
            )
            self.nodes.append(self.host.create(f"n{node + 1}", self.image, port, *options))
            self.connect(node)
        docker("start", *(self.name(node) for node in range(self.count)))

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
        return [
            "--volume",
            f"{directory}:/clock:ro",
            "--volume",
            f"{directory}/preload:/etc/ld.so.preload:ro",
            *env_options(variables),
        ]

    def cannot(self):
        reasons = super().cannot()
        if "skew" not in reasons:
            # The first node's files, for a container that ends at once, because one of its settings makes no sense.
            self.skews[0] = 1
            said = output_of(
                "run",
                "--rm",
                "--label",
                self.host.label,
                "--network",
                "none",
                *self._clock(0),
                "--env",
                "HTTP_ADDR=none",
                self.image,
            )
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

    def _make_gossip_network(self):
        """Nothing is routed into an internal network, so a container outside of it is cut off."""
        for third in range(SUBNETS):
            self.gossip = ipaddress.ip_network(f"10.77.{third}.0/24")
            try:
                return self.host.network("gossip", "--internal", "--subnet", str(self.gossip))
            except CommandError as error:
                if "overlap" not in str(error):
                    raise
        raise CommandError(
            "no subnet from 10.77.0.0/24 on is free. Remove old unum-chaos networks with `docker network rm`"
        )

    def down(self):
        for node in list(self.delays):
            self.end_delay(node)
        # Without that network there is nothing to remove, and perhaps no engine to ask.
        if self.gossip_network:
            self.host.remove_all()

    def start(self, node):
        if clock.library():
            self._set_clock(node)
        docker("start", self.name(node))

    def kill(self, *nodes):
        docker("kill", *map(self.name, nodes))
        for node in nodes:
            self.end_delay(node)

    def stop(self, node):
        docker("stop", "-t", str(STOP_SECONDS), self.name(node))
        self.end_delay(node)

    def wipe(self, node):
        # The image has no program that could do it from inside.
        run(["find", self.nodes[node].volume(self.data(node)), "-mindepth", "1", "-delete"])

    def pause(self, node):
        self.nodes[node].pause()

    def resume(self, node):
        docker("unpause", self.name(node))

    def hang_up(self, node):
        output_of("kill", "--signal", "HUP", self.name(node))

    def disconnect(self, node):
        docker("network", "disconnect", self.gossip_network, self.name(node))

    def connect(self, node):
        docker("network", "connect", "--ip", self.gossip_address(node), self.gossip_network, self.name(node))

    def client_address(self, node):
        return self.nodes[node].endpoint

    def ended(self, node):
        return self.nodes[node].exit_status()

    def logs(self, node):
        return self.nodes[node].log()

    def start_watch(self, name, nodes):
        """By the nodes' names, because a container that starts again may get another address on the client network."""
        container = Container(f"{self.host.label}-{name}", port=None)
        docker(
            "run",
            "--detach",
            "--no-healthcheck",
            "--name",
            container.name,
            "--label",
            self.host.label,
            "--network",
            self.client_network,
            self.image,
            "watch",
            *map(self.name, nodes),
        )
        self.watches[name] = container

    def watch_ended(self, name):
        return self.watches[name].exit_status()

    def watch_output(self, name):
        return output_of("logs", self.watches[name].name)

    def data(self, node):
        return "/data"

    def key_directory(self, node):
        return "/keys"

    def inside(self, node):
        return self.nodes[node].enter
