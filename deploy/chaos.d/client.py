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


def stamp(address):
    """The stamp that a node holds, as (generation, value)."""
    status, headers, text = ask(address, "/get")
    tag = re.fullmatch(r'"(\d+)\.(-?\d+)"', headers.get("ETag", ""))
    said = f"/get answered {status}, {headers.get('ETag')}, {text[:80]!r}"
    if status != 200 or not tag:
        raise Refused(said)
    if text.strip() != tag[2]:
        raise Contradiction(said)
    return int(tag[1]), int(tag[2])


def members(address):
    """The members that a node knows, as a list of dictionaries that have an address, a status and a stamp."""
    status, _, text = ask(address, "/members?format=json")
    if status != 200:
        raise Refused(f"/members answered {status}: {text[:80]!r}")
    try:
        listed = json.loads(text)["members"]
        return [{key: it[key] for key in ("address", "status", "generation", "value")} for it in listed]
    except (ValueError, KeyError, TypeError) as error:
        raise Refused(f"/members: {error!r}: {text[:80]!r}") from error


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
                # The head of the answer, the sizes of chunks and signs of life are lines that we pass over.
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
    status, _, text = ask(address, f"/set/{value}?format=json", method="POST", timeout=WRITE_TIMEOUT)
    if status != 200:
        raise Refused(f"/set answered {status}: {text[:80]!r}")
    try:
        answer = json.loads(text)
        return int(answer["generation"]), int(answer["value"])
    except (ValueError, KeyError, TypeError) as error:
        raise Refused(f"/set: {error!r}: {text[:80]!r}") from error


def trace(address):
    """What a node did in the last ten minutes, or as long as it remembers."""
    status, _, text = ask(address, "/trace?last=600s", timeout=TRACE_TIMEOUT, most=1 << 28)
    if status != 200:
        raise Refused(f"/trace answered {status}, {text[:80]!r}")
    return text
