"""nginx in a directory of its own."""

from pathlib import Path

from unum_harness.commands import require_tool
from unum_harness.node import NodeHost
from unum_harness.processes import Process
from unum_harness.waiting import until

# The relevant parts of the nginx.conf in Debian. The temporary paths keep nginx inside its directory.
CONFIG_TEMPLATE = """
user root;
daemon off;
worker_processes 2;
pid nginx.pid;
error_log error.log;
events { worker_connections 768; }
http {
  gzip on;
  access_log access.log;
  %s
  server { %s }
  client_body_temp_path body;
  proxy_temp_path proxy;
  fastcgi_temp_path fastcgi;
  uwsgi_temp_path uwsgi;
  scgi_temp_path scgi;
}
"""


def start_nginx(host: NodeHost, directory: Path, site: str, upstream: str = "") -> Process:
    """Starts nginx with `site` as the body of its `server` block, and waits until it listens.

    `upstream` is a whole block. The result is the parent of nginx's master process.
    """
    (directory / "nginx.conf").write_text(CONFIG_TEMPLATE % (upstream, site))
    # In a PID namespace, the workers die with the master process.
    unshare = ["unshare", "--pid", "--kill-child"]
    process = host.spawn([*unshare, require_tool("nginx"), "-e", "stderr", "-p", directory, "-c", "nginx.conf"])
    pid_file = directory / "nginx.pid"
    until(pid_file.exists, description="nginx listens")
    return process
