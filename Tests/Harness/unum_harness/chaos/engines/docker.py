"""Runs the nodes as Docker containers, started from the image as any user would."""

import ipaddress
from collections.abc import Sequence
from pathlib import Path

from unum_harness.chaos.engines.base import STOP_SECONDS, Engine
from unum_harness.chaos.nodes import node_name
from unum_harness.chaos.plan import Fault
from unum_harness.chaos.queries import Address
from unum_harness.commands import CommandError, run
from unum_harness.hosts.docker import Container, Docker, docker, env_options, free_ports, output_of
from unum_harness.tools import clock

# Networks of other runs may be in the way, so we try this many subnets.
SUBNET_TRIES = 32
# libfaketime never rereads its offset during a run, so a clock that starts wrong stays wrong.
OFFSET_CACHE_SECONDS = 10**6


class DockerEngine(Engine):
    # The user of the image's program.
    node_uid = 10001

    def __init__(
        self, node_count: int, image: str, directory: Path, has_disks: bool = False, is_encrypted: bool = False
    ) -> None:
        super().__init__(node_count, directory, has_disks, is_encrypted)
        self.image = image
        self.host = Docker("unum-chaos")
        self.nodes: list[Container] = []
        self.watches: dict[str, Container] = {}
        self._needs_cleanup = False

    def up(self) -> None:
        self._require_image()
        self.gossip_network = self._create_gossip_network()
        self._needs_cleanup = True
        self.client_network = self.host.network("client")
        for node, port in enumerate(free_ports(self.node_count)):
            self.nodes.append(self._create_container(node, port))
            self.connect(node)
        docker("start", *self._container_names(self.created_nodes()))

    def _require_image(self) -> None:
        try:
            docker("image", "inspect", self.image)
        except CommandError as error:
            if "No such image" not in str(error):
                raise
            message = f"Docker has no image {self.image}. Build it with `docker build --tag {self.image} .`"
            raise CommandError(message) from error

    def _create_gossip_network(self) -> str:
        """Nothing is routed into an internal network, so a container outside of it is cut off."""
        for number in range(SUBNET_TRIES):
            self.gossip_subnet = ipaddress.ip_network(f"10.77.{number}.0/24")
            try:
                return self.host.network("gossip", "--internal", "--subnet", str(self.gossip_subnet))
            except CommandError as error:
                if "overlap" not in str(error):
                    raise
        raise CommandError(
            "no subnet from 10.77.0.0/24 on is free. Remove old unum-chaos networks with `docker network rm`"
        )

    def _create_container(self, node: int, port: int) -> Container:
        options = [f"--network={self.client_network}", *env_options(self.environment(node))]
        if clock.library():
            self._write_clock_files(node, skew_seconds=0)
            options += self._clock_options(node)
        if self.is_encrypted:
            # Mount the directory, not the file: the file gets replaced, and a container would keep the old one.
            keys = self.path(node, "keys")
            options.append(f"--volume={keys}:{self.key_directory(node)}:ro")
        return self.host.create(node_name(node), self.image, port, *options)

    def _container_names(self, nodes: Sequence[int]) -> list[str]:
        return [self.nodes[node].name for node in nodes]

    def down(self) -> None:
        for node in list(self.delay_processes):
            self._end_delay(node)
        # If `up` has created nothing, Docker may not even be running.
        if self._needs_cleanup:
            self.host.remove_all()

    def start(self, node: int) -> None:
        if clock.library():
            self._write_clock_files(node, skew_seconds=self.clock_skews.get(node, 0))
        docker("start", self.nodes[node].name)

    def kill(self, *nodes: int) -> None:
        docker("kill", *self._container_names(nodes))
        for node in nodes:
            self._end_delay(node)

    def stop(self, node: int) -> None:
        docker("stop", "-t", str(STOP_SECONDS), self.nodes[node].name)
        self._end_delay(node)

    def wipe(self, node: int) -> None:
        # The image has no program that could do it from inside.
        volume = self.nodes[node].volume(self.data_directory(node))
        run(["find", volume, "-mindepth", "1", "-delete"])

    def pause(self, node: int) -> None:
        self.nodes[node].pause()

    def resume(self, node: int) -> None:
        docker("unpause", self.nodes[node].name)

    def reload_keys(self, node: int) -> None:
        # Unlike `docker`, `output_of` does not fail if the container has stopped.
        output_of("kill", "--signal", "HUP", self.nodes[node].name)

    def disconnect(self, node: int) -> None:
        docker("network", "disconnect", self.gossip_network, self.nodes[node].name)

    def connect(self, node: int) -> None:
        docker("network", "connect", "--ip", self.gossip_ip(node), self.gossip_network, self.nodes[node].name)

    def client_address(self, node: int) -> Address:
        return Address(*self.nodes[node].endpoint)

    def exit_status(self, node: int) -> int | None:
        return self.nodes[node].exit_status()

    def logs(self, node: int) -> str:
        return self.nodes[node].log()

    def start_watch(self, name: str, nodes: Sequence[int]) -> None:
        container = Container(f"{self.host.label}-{name}", port=0)  # A watch has no HTTP port.
        options = [f"--name={container.name}", f"--label={self.host.label}", f"--network={self.client_network}"]
        # Use the nodes' names, because a container may get another address on the client network when it restarts.
        docker("run", "--detach", "--no-healthcheck", *options, self.image, "watch", *self._container_names(nodes))
        self.watches[name] = container

    def watch_exit_status(self, name: str) -> int | None:
        return self.watches[name].exit_status()

    def watch_output(self, name: str) -> str:
        return output_of("logs", self.watches[name].name)

    def data_directory(self, node: int) -> str:
        # The image's unnamed volume lasts as long as its container, across restarts.
        return "/data"

    def key_directory(self, node: int) -> str:
        return "/keys"

    def nsenter(self, node: int) -> Sequence[str]:
        return self.nodes[node].nsenter

    # Wrong clocks. A container's settings cannot change when it restarts, but its mounted files can. So we mount our
    # own `/etc/ld.so.preload`, which names libfaketime only while the clock is to be wrong.

    def _clock_options(self, node: int) -> list[str]:
        directory = self.path(node, "clock")
        variables = clock.variables(
            FAKETIME_TIMESTAMP_FILE="/clock/offset", FAKETIME_CACHE_DURATION=str(OFFSET_CACHE_SECONDS)
        )
        return [
            f"--volume={directory}:/clock:ro",
            f"--volume={directory}/preload:/etc/ld.so.preload:ro",
            *env_options(variables),
        ]

    def _write_clock_files(self, node: int, skew_seconds: int) -> None:
        directory = self.path(node, "clock")
        directory.mkdir(exist_ok=True)
        clock.copy_library(directory / "libfaketime.so")
        preloaded = "/clock/libfaketime.so" if skew_seconds else ""
        # Write in place, because the container has mounted this exact file.
        (directory / "preload").write_text(f"{preloaded}\n")
        (directory / "offset").write_text(f"{skew_seconds:+d}s\n")

    def unsupported_faults(self) -> dict[Fault, str]:
        reasons = super().unsupported_faults()
        if Fault.SKEW not in reasons:
            error = self._try_libfaketime()
            if error is not None:
                reasons[Fault.SKEW] = f"the image's program does not run with this machine's libfaketime: {error}"
        return reasons

    def _try_libfaketime(self) -> str | None:
        """Runs the image with the first node's clock files. Returns an error message if the library does not work."""
        # This makes the program exit at once, with a message that proves that it ran.
        invalid_setting = "HTTP_ADDR=none"
        options = ["--rm", f"--label={self.host.label}", "--network=none", f"--env={invalid_setting}"]
        self._write_clock_files(node=0, skew_seconds=1)
        output = output_of("run", *options, *self._clock_options(node=0), self.image)
        self._write_clock_files(node=0, skew_seconds=0)

        has_run = invalid_setting in output
        was_library_ignored = "cannot be preloaded" in output
        if has_run and not was_library_ignored:
            return None
        return output.splitlines()[0] if output else "the program said nothing"
