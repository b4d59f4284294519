"""Real proxies in front of the cluster of `production.py`. They speak TLS to their clients and to the nodes."""

import abc
import os
import signal

from unum_harness.certificates import AUTHORITY, Certificate
from unum_harness.commands import Argument, require_tool, write_secret
from unum_harness.hosts.production import PROXY_NAME, Production
from unum_harness.processes import children_of
from unum_harness.tools.nginx import start_nginx
from unum_harness.waiting import until


class Proxy(abc.ABC):
    """A host with a proxy, which the operator knows by its name. The nodes' certificate lacks that name."""

    address = "10.0.0.200"
    url = f"https://{PROXY_NAME}:443"

    def __init__(self, cluster: Production) -> None:
        self.host = cluster.network.host(f"{self.address}/24")
        cluster.publish_names({PROXY_NAME: [self.address]})

        self.directory = cluster.network.directory / "proxy"
        self.directory.mkdir()
        self._log = self.directory / "log"
        # `Connection` expects the name localhost.
        certificate = Certificate(PROXY_NAME, "localhost", issuer=AUTHORITY)
        write_secret(self.directory / "unum.pem", certificate.chain + certificate.key_text())
        (self.directory / "ca.crt").write_text(AUTHORITY.chain)

    @abc.abstractmethod
    def reload(self) -> None:
        """Loads the same configuration again, and waits until new connections get it."""


class HAProxy(Proxy):
    """HAProxy with a configuration whose files are in /etc/haproxy, as in the guide."""

    def __init__(self, cluster: Production, config: str, program: str = "haproxy") -> None:
        super().__init__(cluster)
        config_file = self.directory / "haproxy.cfg"
        config_file.write_text(config.replace("/etc/haproxy", str(self.directory)))
        self._command: list[Argument] = [require_tool(program), "-db", "-f", config_file]
        self._process = self.host.spawn(self._command, log=self._log)

    def reload(self) -> None:
        old_pid = self._process.pid
        self._process = self.host.spawn([*self._command, "-sf", old_pid], log=self._log)
        until(lambda: f"pid={old_pid}," not in self.host.run("ss -tlnp"), description="the old HAProxy stops listening")


class Nginx(Proxy):
    """nginx with HTTP/2 for its clients, and a pool of connections to the nodes. `servers` are its `server` lines."""

    POOL_SIZE = 32

    def __init__(self, cluster: Production, servers: str) -> None:
        super().__init__(cluster)
        # With a zone, all workers share one round robin.
        upstream = f"upstream nodes {{ zone nodes 1m; {servers} keepalive {self.POOL_SIZE}; }}"
        site = f"""
            listen 443 ssl http2;
            ssl_certificate {self.directory}/unum.pem;
            ssl_certificate_key {self.directory}/unum.pem;
            location / {{
              proxy_pass https://nodes;
              proxy_http_version 1.1;
              proxy_set_header Connection "";
              proxy_set_header Host $http_host;
            }}
        """
        wrapper = start_nginx(self.host, self.directory, site, upstream)
        [self._master_pid] = children_of(wrapper.pid)

    def reload(self) -> None:
        until(lambda: children_of(self._master_pid))
        old_workers = set(children_of(self._master_pid))
        os.kill(self._master_pid, signal.SIGHUP)
        until(lambda: set(children_of(self._master_pid)) - old_workers, description="nginx starts new workers")


class Caddy(Proxy):
    """Caddy with its default settings: it picks a node at random, and checks no health."""

    def __init__(self, cluster: Production) -> None:
        super().__init__(cluster)
        self._caddyfile = self.directory / "Caddyfile"
        self._caddyfile.write_text(f"""
            {self.url} {{
              tls {self.directory}/unum.pem {self.directory}/unum.pem
              reverse_proxy {" ".join(machine.url for machine in cluster.machines)}
            }}
        """)
        variables = {"HOME": self.directory, "SSL_CERT_FILE": self.directory / "ca.crt"}
        self.host.spawn([require_tool("caddy"), "run", "--config", self._caddyfile], variables, log=self._log)

    def reload(self) -> None:
        self.host.run(f"{require_tool('caddy')} reload --force --config {self._caddyfile}")
