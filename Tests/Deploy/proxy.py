"""Puts nginx in front of three real nodes, with the file of deploy/nginx as it is, and asks them over TLS as clients do, also
while one node is killed and another one hangs. No write may happen twice.

    python3 -B Tests/Deploy/proxy.py PROGRAM NGINX

It restarts itself in namespaces of its own. So the nodes can have the addresses that the file names, and when it ends, for
whatever reason, all that it started ends too.
"""

import concurrent.futures
import contextlib
import http.client
import json
import os
import pathlib
import signal
import socket
import ssl
import subprocess
import sys
import tempfile
import threading
import time

RECIPE = pathlib.Path(__file__).resolve().parents[2] / "deploy" / "nginx" / "unum.conf"
sys.path.insert(0, str(RECIPE.parents[1] / "chaos.d"))

from netns_engine import enter  # noqa: E402
from waiting import eventually  # noqa: E402

NAME = "value.example.org"
NODES = ["10.0.0.1", "10.0.0.2", "10.0.0.3"]
# A part of every token, which must be nowhere else.
SECRET = "canary-7d1fe0c2b9"
TOKENS = {scope: f"{scope}-{SECRET}-{scope}" for scope in ("write", "admin")}
# Clients that ask all the time while nodes fail. Half of them write.
CLIENTS = 4
# After this many seconds nginx gives up on a node that hangs.
GIVEN_UP = 3
# Other answers take a few milliseconds, or longer on a busy machine.
SLOW = GIVEN_UP - 1
# The rest is for a busy machine, too.
TIMEOUT = GIVEN_UP + 5
# Debian's own file, as far as it matters here. The last lines keep nginx inside its directory.
MAIN = """
user root;
daemon off;
worker_processes 2;
pid nginx.pid;
error_log stderr;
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


class Cluster:
    """Three nodes, which know tokens and the proxy's name."""

    def __init__(self, program, directory):
        self.program, self.directory, self.processes = program, directory, {}
        self.tokens = directory / "tokens"
        self.tokens.touch(mode=0o600)
        self.tokens.write_text("".join(f"{scope} {token}\n" for scope, token in TOKENS.items()), encoding="utf-8")

    def start(self, address, *options, seeds=NODES):
        with open(self.directory / f"{address}.log", "a", encoding="utf-8") as log:
            self.processes[address] = subprocess.Popen(
                [self.program, "--name", address, "--advertise", address, "--bind", f"{address}:7946",
                 "--http", f"{address}:8080", "--join", ",".join(seeds), "--allowed-host", NAME,
                 "--token-file", self.tokens, "--trace-from", "any", *options], stderr=log)

    def wait_until_whole(self):
        for address in NODES:
            eventually(f"{address} is ready", lambda: plainly(address, "/readyz") == 200)
        eventually("all nodes get a write", lambda: plainly(NODES[0], "/set/0?wait=3", "write") == 200)

    def kill(self, address):
        self.processes[address].kill()
        self.processes[address].wait()


class Client:
    """A client on one connection, which it opens again when nginx closes it."""

    def __init__(self, trust):
        self.connection = http.client.HTTPSConnection(NAME, timeout=TIMEOUT, context=trust)

    def open(self, path, method="GET", token=None, **fields):
        """The answer, of which only the head has been read."""
        headers = {name.replace("_", "-"): value for name, value in fields.items()}
        if token:
            headers["Authorization"] = f"Bearer {TOKENS[token]}"
        self.connection.request(method, path, headers=headers)
        return self.connection.getresponse()

    def ask(self, path, method="GET", token=None, **fields):
        """Status and text."""
        answer = self.open(path, method, token, **fields)
        return answer.status, answer.read().decode().strip()

    def node(self):
        """The address of the node that answers."""
        members = json.loads(self.ask("/members?format=json")[1])["members"]
        return next(member["name"] for member in members if member["self"])


def expect(what, found, wanted):
    if found != wanted:
        sys.exit(f"{what}: {found}, not {wanted}")


def plainly(address, path, token=None):
    """The status of a node that is asked without the proxy; 0 while nobody answers."""
    connection = http.client.HTTPConnection(address, 8080, timeout=TIMEOUT)
    try:
        connection.request("GET", path, headers={"Authorization": f"Bearer {TOKENS[token]}"} if token else {})
        return connection.getresponse().status
    except OSError:
        return 0
    finally:
        connection.close()


def stamp(address):
    """The generation and the value that a node holds."""
    with contextlib.closing(http.client.HTTPConnection(address, 8080, timeout=TIMEOUT)) as connection:
        connection.request("GET", "/get")
        return tuple(map(int, connection.getresponse().getheader("ETag").strip('"').split(".")))


def is_listening(address, port):
    with socket.socket() as probe:
        return probe.connect_ex((address, port)) == 0


@contextlib.contextmanager
def proxy(nginx, directory):
    """A new nginx, which knows of no failure yet."""
    with open(directory / "nginx.log", "a", encoding="utf-8") as log:
        process = subprocess.Popen([nginx, "-e", "stderr", "-p", directory, "-c", directory / "nginx.conf"], stderr=log)
    eventually("nginx listens", lambda: is_listening(NAME, 443))
    try:
        yield
    finally:
        process.terminate()
        process.wait()


def network():
    """The nodes' addresses, all on this machine."""
    addresses = "".join(f"addr add {address}/32 dev lo\n" for address in NODES)
    subprocess.run(["ip", "-batch", "-"], input=f"link set lo up\n{addresses}", text=True, check=True)


def certificate(directory):
    """Makes a certificate for the name, and returns what trusts it alone."""
    subprocess.run(
        ["openssl", "req", "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:prime256v1", "-nodes", "-days", "2",
         "-subj", f"/CN={NAME}", "-addext", f"subjectAltName=DNS:{NAME}", "-addext", "keyUsage=digitalSignature,keyCertSign",
         "-keyout", directory / "unum.key", "-out", directory / "unum.crt"], check=True, stderr=subprocess.DEVNULL)
    return ssl.create_default_context(cafile=directory / "unum.crt")


def check_requests(client, trust):
    """What works through the proxy, and what must not."""
    expect("a write", client.ask("/set/5", "POST", "write"), (200, "5"))
    expect("a read after it", client.ask("/get"), (200, "5"))
    expect("how many nodes one client asks", len({client.node() for _ in NODES}), 1)
    answer = client.open("/set/6", "POST")
    expect("a write without a token", (answer.status, bool(answer.read()), answer.getheader("WWW-Authenticate")),
           (401, True, 'Bearer realm="unum"'))
    for path in ("/trace", "/%74race", "//trace", "/get/../trace", "/notify/6/99", "/notify%2F6/99", "/x/../notify/6/99"):
        expect(path, client.ask(path, token="admin")[0], 404)
    browser = {"User_Agent": "Mozilla/5.0", "Sec_Fetch_Site": "same-origin", "Sec_Fetch_Mode": "cors"}
    expect("a write of the page", client.ask("/set/7", "POST", "write", Origin=f"https://{NAME}", **browser), (200, "7"))
    expect("a write of another page",
           client.ask("/set/8", "POST", "write", Origin="https://example.com", **browser)[0], 403)
    stream = Client(trust).open("/watch")
    expect("the first event", event(stream), "7")
    client.ask("/set/9", "POST", "write")
    expect("the next event", event(stream), "9")
    # All nodes answer 503, because a client that may only read cannot bring this stamp.
    expect("a read of what no node has", client.ask("/get?seen=1000000.1")[0], 503)
    expect("a read just after it", client.ask("/get"), (200, "9"))


def event(stream):
    """The value of the next event."""
    while not (line := stream.readline().decode()).startswith("data: "):
        if not line:
            sys.exit("the stream of events ended")
    return json.loads(line.removeprefix("data: "))["text"]


@contextlib.contextmanager
def long_poll(trust):
    """A client that waits for longer than nginx waits for other answers."""
    found, path = [], f"/get?after=1000000.1&wait={GIVEN_UP}500ms"
    thread = threading.Thread(target=lambda: found.append(Client(trust).ask(path)), daemon=True)
    thread.start()
    yield
    thread.join()
    expect("a long poll", found, [(204, "")])


def check_refusal(cluster, client):
    """A node that takes no writes, because it was started with the name of another cluster."""
    node = client.node()
    cluster.kill(node)
    cluster.start(node, "--cluster", "another")
    eventually("the node takes no writes", lambda: plainly(node, "/set/1", "write") == 503)
    for path in ("/set/10", "/set/10?wait=2"):
        expect(f"{path}, which its node refuses", client.ask(path, "POST", "write")[0], 200)
    cluster.kill(node)
    cluster.start(node)
    eventually("the node is back", lambda: plainly(node, "/readyz") == 200)


def check_death_while_waiting(cluster, client, method):
    """A node is killed while a write that it has taken waits for a copy on a node that hangs."""
    node = client.node()
    witness, hangs = (address for address in NODES if address != node)
    generation = stamp(witness)[0]
    cluster.processes[hangs].send_signal(signal.SIGSTOP)
    with concurrent.futures.ThreadPoolExecutor() as pool:
        answer = pool.submit(client.ask, "/set/11?wait=3&timeout=7s", method, "write")
        eventually("another node has the write", lambda: stamp(witness) == (generation + 1, 11))
        cluster.kill(node)
        cluster.processes[hangs].send_signal(signal.SIGCONT)
        expect(f"a {method} whose node was killed", answer.result()[0], 504)
    expect(f"the stamp after that {method}", stamp(witness), (generation + 1, 11))
    cluster.start(node)


def check_death_before_answer(cluster, client, method):
    """A write that does not wait leaves no time to kill its node. So we take the node's place, read the write and hang up."""
    node = client.node()
    cluster.kill(node)
    with socket.create_server((node, 8080)) as server, concurrent.futures.ThreadPoolExecutor() as pool:
        server.settimeout(TIMEOUT)
        answer, request = pool.submit(client.ask, "/set/12", method, "write"), b""
        # The other nodes connect, too, and some of them say nothing.
        while b" /set/12 " not in request:
            with server.accept()[0] as connection, contextlib.suppress(OSError):
                connection.settimeout(0.2)
                request = connection.recv(1 << 16)
        expect(f"a {method} that got no answer", answer.result()[0], 504)
    expect("whether nginx says that it forwards", b"\r\nX-Forwarded-For: 127.0.0.1\r\n" in request, True)
    cluster.start(node)


def check_death_before_write(cluster, client, method):
    """A write that could not be sent goes to another node, once, and the client reads it there."""
    node = client.node()
    generation = stamp(node)[0]
    cluster.kill(node)
    expect(f"a {method} whose node is gone", client.ask("/set/13", method, "write"), (200, "13"))
    expect(f"the stamp after that {method}", stamp(client.node()), (generation + 1, 13))
    cluster.start(node)


class Stream:
    """Clients that read or write without a pause."""

    def __init__(self, trust):
        self.trust, self.ends = trust, threading.Event()
        self.answers, self.slow, self.unknown, self.failed = 0, [], 0, []
        self.threads = [threading.Thread(target=self.work, args=(number,), daemon=True) for number in range(CLIENTS)]

    def work(self, number):
        client = Client(self.trust)
        # GET writes, too, and nginx has other rules for it.
        path, methods = (f"/set/{number}", ["POST", "GET"]) if number % 2 else ("/get", ["GET"])
        while not self.ends.is_set():
            for method in methods:
                begun = time.monotonic()
                try:
                    status, text = client.ask(path, method, "write")
                except (OSError, http.client.HTTPException) as error:
                    status, text = 0, repr(error)
                    client.connection.close()
                took = time.monotonic() - begun
                self.answers += 1
                if status == 504 and number % 2:
                    self.unknown += 1
                elif status != 200:
                    self.failed.append(f"{method} {path}: {status} {text}")
                if took > SLOW:
                    self.slow.append(round(took, 1))

    def __enter__(self):
        for thread in self.threads:
            thread.start()
        return self

    def __exit__(self, *_):
        self.ends.set()
        for thread in self.threads:
            thread.join()

    def check(self, fault, slow, unknown):
        """Checks that no client saw an error. `slow` answers were slow, and the number of writes whose outcome stayed
        open is one of `unknown`."""
        print(f"{fault}: {self.answers} answers, {len(self.failed)} errors, {self.unknown} unknown writes, slow: {self.slow}",
              flush=True)
        if self.failed or not self.answers:
            sys.exit(f"clients see errors when {fault}: {self.failed[:3]}")
        expect(f"slow answers when {fault}", len(self.slow), slow)
        if self.unknown not in unknown:
            sys.exit(f"unknown writes when {fault}: {self.unknown}, not one of {list(unknown)}")


def check_failures(cluster, client, trust):
    with Stream(trust) as stream:
        time.sleep(0.5)
        cluster.kill(client.node())
        time.sleep(1)
        # Each writer may have had a write on its way. Its next ones may go into other connections that the node has not closed yet.
        stream.check("a node is killed", 0, range(CLIENTS * 2))
        stream.unknown = 0
        hangs = client.node()
        cluster.processes[hangs].send_signal(signal.SIGSTOP)
        eventually("clients leave the node that hangs", lambda: len(stream.slow) == CLIENTS)
        # If they came back to it, they would have waited again by then.
        time.sleep(GIVEN_UP + 0.5)
        stream.check("a node hangs", CLIENTS, [CLIENTS // 2])
        cluster.processes[hangs].send_signal(signal.SIGCONT)


def check(program, nginx, directory):
    trust = certificate(directory)
    (directory / "unum.conf").write_bytes(RECIPE.read_bytes())
    (directory / "nginx.conf").write_text(MAIN, encoding="utf-8")
    cluster = Cluster(program, directory)
    for address in NODES:
        cluster.start(address)
    for death in (check_death_while_waiting, check_death_before_answer, check_death_before_write):
        # nginx has other rules for POST than for GET and PUT.
        for method in ("GET", "POST"):
            cluster.wait_until_whole()
            with proxy(nginx, directory):
                death(cluster, Client(trust), method)
    cluster.wait_until_whole()
    with proxy(nginx, directory):
        client = Client(trust)
        with long_poll(trust):
            check_requests(client, trust)
        check_refusal(cluster, client)
        check_failures(cluster, client, trust)
    for log in directory.glob("*.log"):
        expect(f"tokens in {log.name}", log.read_bytes().count(SECRET.encode()), 0)


def main():
    enter(["-B", os.path.abspath(__file__), *map(os.path.abspath, sys.argv[1:])])
    program, nginx = sys.argv[1:]
    begun = time.monotonic()
    with tempfile.TemporaryDirectory(prefix="unum-proxy-") as name:
        directory = pathlib.Path(name)
        hosts = directory / "hosts"
        hosts.write_text(f"127.0.0.1 {NAME}\n", encoding="utf-8")
        subprocess.run(["mount", "--bind", hosts, "/etc/hosts"], check=True)
        network()
        try:
            check(program, nginx, directory)
        except BaseException:
            for log in sorted(directory.glob("*.log")):
                print(f"--- {log.name}\n{log.read_text(encoding='utf-8')[-3000:]}", file=sys.stderr)
            raise
    print(f"nginx served three nodes over TLS ({time.monotonic() - begun:.1f} s)")


if __name__ == "__main__":
    main()
