"""nginx in a directory of its own."""

from unum_harness.commands import tool
from unum_harness.waiting import until

# Debian's own file, as far as it matters here. The last lines keep nginx inside its directory.
MAIN = """
user root;
daemon off;
worker_processes 2;
pid nginx.pid;
error_log error.log;
events { worker_connections 768; }
http {
  gzip on;
  access_log access.log;
  server { %s }
  client_body_temp_path body;
  proxy_temp_path proxy;
  fastcgi_temp_path fastcgi;
  uwsgi_temp_path uwsgi;
  scgi_temp_path scgi;
}
"""


def start_nginx(host, directory, site):
    """Serves these lines of a `server`, and returns once it listens. It has a namespace for processes, so that its workers end with it."""
    (directory / "nginx.conf").write_text(MAIN % site)
    host.spawn(["unshare", "--pid", "--kill-child", tool("nginx"), "-e", "stderr", "-p", directory, "-c", "nginx.conf"])
    until((directory / "nginx.pid").exists, what="nginx listens")
