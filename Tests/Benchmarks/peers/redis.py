"""Redis or Valkey, with `appendfsync always`: a primary that syncs before it answers, and replicas that sync later."""

import socket

from unum_harness.commands import Argument, require_tool
from unum_harness.hosts.namespaces import Host
from unum_harness.waiting import until

# The programs, by their titles.
PROGRAMS: dict[str, str] = {"Redis": "redis-server", "Valkey": "valkey-server"}
PORT: int = 6379
SET_REQUEST: str = "*3\r\n$3\r\nSET\r\n$1\r\nn\r\n$1\r\n#\r\n"
SUCCESS: str = "+OK"


def ask(host: Host, request: str) -> str:
    """The start of the response; empty if the server does not listen yet."""
    try:
        with socket.create_connection((str(host.address), PORT), timeout=5) as connection:
            connection.sendall(request.encode())
            return connection.recv(65_536).decode()
    except ConnectionError:
        return ""


def start(program: str, hosts: list[Host], **variables: Argument) -> None:
    """Starts the primary on the first host, and replicas on the others. Returns once they all follow it."""
    primary, *replicas = hosts
    for host in hosts:
        directory = host.sandbox.directory / host.name
        directory.mkdir()
        command: list[Argument] = [require_tool(program), "--dir", directory, "--protected-mode", "no", "--save", ""]
        command += ["--appendonly", "yes", "--appendfsync", "always", "--repl-diskless-sync-delay", "0"]
        if host is not primary:
            command += ["--replicaof", str(primary.address), str(PORT)]
        host.spawn(command, variables, log=directory / "log")
    until(lambda: ask(primary, SET_REQUEST).startswith(SUCCESS), description=f"{program} takes writes")
    for host in replicas:
        until(lambda: "master_link_status:up" in ask(host, "INFO replication\r\n"), description="a replica follows")
