"""The figures of `http`."""

import contextlib
import glob
import http.client
import os
import re
import socket
import statistics
import subprocess
import time

from scenarios.real_requests import REQUESTS

ROUNDS = 7             # The machine does other things too: a median of seven survives three bad rounds.
ROUND_SECONDS = 2      # Some 50,000 requests. A longer round is only more likely to be disturbed.


class Failed(Exception):
    """A measurement that gave no figure."""


def free_port(kind):
    with socket.socket(socket.AF_INET, kind) as probe:
        probe.bind(("127.0.0.1", 0))
        return probe.getsockname()[1]


class Server:
    """One process that serves HTTP on its own port."""

    def __init__(self, command, port, **options):
        self.port, self.started, self.kept = port, time.monotonic(), None
        self.process = subprocess.Popen(command, stdin=subprocess.DEVNULL, stderr=subprocess.DEVNULL,
                                        **{"stdout": subprocess.DEVNULL, **options})

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.process.kill()
        self.process.wait()

    def get(self, path):
        """Status, fields and body, over one kept connection."""
        for _ in range(2):
            self.kept = self.kept or http.client.HTTPConnection("127.0.0.1", self.port, timeout=5)
            try:
                self.kept.request("GET", path)
                answer = self.kept.getresponse()
                return answer.status, answer.headers, answer.read().decode()
            except (OSError, http.client.HTTPException) as error:
                self.kept, failure = None, error
        raise Failed(f"{path}: {failure}")

    def wait(self, condition, limit=30):
        """Seconds from the start of the process to when the condition holds."""
        while True:
            with contextlib.suppress(Failed):
                if condition(self):
                    return time.monotonic() - self.started
            if time.monotonic() - self.started > limit:
                raise Failed(f"port {self.port}: not within {limit} s")
            time.sleep(0.001)

    def processor_seconds(self):
        """Processor time of all threads, to the nanosecond."""
        files = glob.glob(f"/proc/{self.process.pid}/task/*/schedstat")
        return sum(int(open(file).read().split()[0]) for file in files) / 1e9


def node(binary, seeds=(), cluster="unum", ports=None):
    http_port, udp_port = ports or (free_port(socket.SOCK_STREAM), free_port(socket.SOCK_DGRAM))
    server = Server([binary, "--bind", f"127.0.0.1:{udp_port}", "--advertise", f"127.0.0.1:{udp_port}",
                     "--http", f"127.0.0.1:{http_port}", "--cluster", cluster, "--name", f"n{udp_port}"]
                    + (["--join", ",".join(seeds)] if seeds else []), http_port)
    server.address = f"127.0.0.1:{udp_port}"
    return server


def wrk(server, path, seconds, script=None):
    """Requests a second, requests, and the 99th percentile of the latency in microseconds."""
    said = subprocess.run(["wrk", "-t1", "-c64", "--latency", f"-d{seconds}s", *(["-s", script] if script else []),
                           f"http://127.0.0.1:{server.port}{path}"], capture_output=True, text=True, check=True).stdout
    bad = re.search(r"Non-2xx or 3xx responses: \d+|Socket errors: .*", said)
    if bad:
        raise Failed(f"wrk {path}: {bad.group(0)}")
    number, unit = re.search(r"99%\s+([\d.]+)(us|ms|s)", said).groups()
    rate = float(re.search(r"Requests/sec:\s+([\d.]+)", said).group(1))
    requests = int(re.search(r"(\d+) requests in", said).group(1))
    return rate, requests, float(number) * {"us": 1, "ms": 1e3, "s": 1e6}[unit]


def requests(binary, responder, scratch):
    """The responder and each kind of request in turn, round after round."""
    port, script = free_port(socket.SOCK_STREAM), os.path.join(scratch, "request.lua")
    with Server([responder, str(port)], port) as bare, node(binary) as unum:
        unum.wait(lambda it: it.get("/set/5")[0] == 200)
        targets = {"bare responder": (bare, REQUESTS["get"])} | {name: (unum, request) for name, request in REQUESTS.items()}
        rounds = {name: [] for name in targets}
        for _ in range(ROUNDS):
            for name, (server, request) in targets.items():
                with open(script, "w") as file:
                    file.write(request.script())
                before = server.processor_seconds()
                rate, count, latency = wrk(server, request.path, ROUND_SECONDS, script)
                rounds[name].append((rate, (server.processor_seconds() - before) / count * 1e6, latency))
        for name, taken in rounds.items():
            rate, cost, latency = (statistics.median(column) for column in zip(*taken))
            share = statistics.median(ours[0] / theirs[0] for ours, theirs in zip(taken, rounds["bare responder"]))
            yield f"wrk -t1 -c64, {name}", (
                f"{rate:.0f}/s ({share:.2f} of bare), {cost:.1f} µs of processor each, 99 % within {latency / 1000:.2f} ms")
