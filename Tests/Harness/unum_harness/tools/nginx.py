"""nginx in a directory of its own, to stand in front of nodes."""

from unum_harness.commands import tool
from unum_harness.waiting import until

# The server's name in deploy/nginx/unum.conf.
NAME = "value.example.org"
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
  include unum.conf;
  client_body_temp_path body;
  proxy_temp_path proxy;
  fastcgi_temp_path fastcgi;
  uwsgi_temp_path uwsgi;
  scgi_temp_path scgi;
}
"""
NGINX_CERTIFICATE = (
    f"openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:prime256v1 -nodes -days 2 -subj /CN={NAME} -addext "
    "subjectAltName=IP:127.0.0.1 -addext keyUsage=digitalSignature,keyCertSign -keyout unum.key -out unum.crt")


def start_nginx(host, directory, main=MAIN):
    """Returns once it listens. It has a namespace for processes, so that its workers end with it."""
    (directory / "nginx.conf").write_text(main)
    host.spawn(["unshare", "--pid", "--kill-child", tool("nginx"), "-e", "stderr", "-p", directory, "-c", "nginx.conf"])
    until((directory / "nginx.pid").exists, what="nginx listens")
