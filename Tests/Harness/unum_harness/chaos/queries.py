"""A node as its clients see it: four reads, a write and a stream of events, each bounded in time."""

import http.client
import json
import re
import select
import socket

# A node that is alive answers within milliseconds. On a busy machine one answer in ten thousand takes a second.
TIMEOUT = 2.0
# Just after its start a node holds a write until it knows the cluster's value, for some 3 s.
WRITE_TIMEOUT = 5.0
# How often a watcher that hears nothing checks whether it should keep watching.
POLL_INTERVAL = 0.05
# A node replays some ten thousand events a second.
TRACE_TIMEOUT = 30.0


class Unanswered(Exception):
    """There was no answer."""


class Refused(Unanswered):
    """There was an answer, but not to what was asked: another status, or something that makes no sense."""


class Contradiction(Unanswered):
    """The answer says two things at once, so one of them is invented."""


def ask(address, path, method="GET", timeout=TIMEOUT, most=1 << 20, fields=None):
    """The status, headers and text of an answer, which is cut off after `most` bytes."""
    connection = http.client.HTTPConnection(*address, timeout=timeout)
    try:
        connection.request(method, path, headers={"Connection": "close", **(fields or {})})
        answer = connection.getresponse()
        return answer.status, answer.headers, answer.read(most).decode("utf-8", "replace")
    except (OSError, http.client.HTTPException) as error:
        raise Unanswered(f"{method} {path}: {error!r}") from error
    finally:
        connection.close()


def tag(headers):
    """The stamp in an answer's ETag, as (generation, value) or (generation, value, milliseconds, then); None without one."""
    found = re.fullmatch(r'"(\d+)\.(-?\d+)(?:\.(\d+)\.(-?\d+))?"', headers.get("ETag", ""))
    return found and tuple(int(part) for part in found.groups() if part)


def _read(address, path, parse, **how):
    """What `parse` makes of the headers and the text of a 200."""
    status, headers, text = ask(address, path, **how)
    try:
        if status == 200:
            return parse(headers, text)
    except (ValueError, KeyError, TypeError):
        pass
    raise Refused(f"{path} answered {status}, {headers.get('ETag')}, {text[:80]!r}")


def stamp(address):
    """The stamp that a node holds."""
    held, text = _read(address, "/get", lambda headers, text: (tuple(tag(headers)), text))
    if text.strip() != str(held[1]):
        raise Contradiction(f"/get answered {'.'.join(map(str, held))} in its ETag, and {text[:80]!r}")
    return held


def members(address):
    """The members that a node knows, as a list of dictionaries that have an address, a status and a stamp."""
    keys = "address", "status", "generation", "value"
    return _read(address, "/members?format=json", lambda _, text: [{key: it[key] for key in keys} for it in json.loads(text)["members"]])


def watch(address, seen, stays):
    """The stamps that a node sends to a watcher that has seen `seen`, until the stream ends or the watcher moves on.

    `http.client` cannot continue to read after a timeout, so this function reads the socket itself.
    """
    request = f"GET /watch HTTP/1.1\r\nHost: {address[0]}\r\nConnection: close\r\nLast-Event-ID: {seen[0]}.{seen[1]}\r\n\r\n"
    rest, is_answered = b"", False
    try:
        with socket.create_connection(address, TIMEOUT) as stream:
            stream.sendall(request.encode())
            while stays():
                if not select.select([stream], [], [], POLL_INTERVAL)[0]:
                    continue
                if not (piece := stream.recv(1 << 16)):
                    break
                # A stream may stay without an event, so only its status tells it from a refusal.
                is_answered = is_answered or bool(re.match(rb"HTTP/1\.[01] 200 ", rest + piece))
                # The head of the answer, the sizes of chunks and heartbeats are lines that we skip.
                *events, rest = (rest + piece).split(b"\n\n")
                for event in events:
                    if identity := re.search(rb"^id: (\d+)\.(-?\d+)$", event, re.MULTILINE):
                        yield int(identity[1]), int(identity[2])
    except OSError as error:
        raise Unanswered(f"GET /watch: {error!r}") from error
    if not is_answered:
        raise Refused(f"/watch sent no stream, but {rest[:80]!r}")


def write(address, value):
    """Writes a value and returns the stamp that it was given."""
    return _read(address, f"/set/{value}?format=json", lambda _, text: tuple(int(json.loads(text)[key]) for key in ("generation", "value")),
                 method="POST", timeout=WRITE_TIMEOUT)


def trace(address):
    """What a node did in the last ten minutes, or as long as it remembers."""
    return _read(address, "/trace?last=600s", lambda _, text: text, timeout=TRACE_TIMEOUT, most=1 << 28)
