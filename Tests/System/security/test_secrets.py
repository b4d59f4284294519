"""No token and no key is in a log, a response, a trace, a metric, a file or what the system tells about a process.

The nodes log everything. The search is for the middle of each token and for every piece of a key, so one that was cut or misspelt
counts, too.
"""

import base64
import pathlib
import re
import secrets

import pytest

from unum_harness.commands import unum, write_secret
from unum_harness.waiting import until

CANARY = "canary-7d1fe0c2b9"
WRITE, ADMIN = (f"{scope}-{CANARY}-{scope}" for scope in ("write", "admin"))
TOKENS = f"write {WRITE}\nadmin {ADMIN}\n"
# The first one encrypts, and both decrypt.
RAW_KEYS = [secrets.token_bytes(32) for _ in range(2)]
KEY, OTHER = (base64.b64encode(key).decode() for key in RAW_KEYS)
FORMS = [
    form for key in RAW_KEYS for form in (key, base64.b64encode(key), key.hex().encode(), key.hex().upper().encode())
]
# Shorter pieces of a key could be somewhere by chance.
PIECES = [CANARY.encode(), *(form[start : start + 12] for form in FORMS for start in range(len(form) - 11))]
SECRET = re.compile(b"|".join(map(re.escape, PIECES)))
PATHS = [
    "/",
    "/get",
    "/set/5",
    "/notify/5/9",
    "/members",
    "/metrics",
    "/livez",
    "/readyz",
    "/openapi.json",
    "/trace",
    "/nowhere",
]
PATHS += ["/history", "/status"]


def assert_clean(place, content):
    __tracebackhide__ = True
    content = content if isinstance(content, bytes) else str(content).encode()
    if found := SECRET.search(content):
        pytest.fail(f"a secret is in {place}: {content[max(found.start() - 80, 0) : found.end() + 40]}")


def assert_process_is_clean(process):
    for name in ("cmdline", "environ", "comm", "status"):
        assert_clean(name, pathlib.Path(f"/proc/{process.pid}/{name}").read_bytes())


def assert_nodes_are_clean(nodes):
    for node in nodes:
        for path in PATHS:
            for kind in ("text/plain", "application/json", "text/html"):
                assert_clean(path, node.ask(f"GET {path}", f"Authorization: Bearer {ADMIN}", f"Accept: {kind}"))
        assert_process_is_clean(node.process)
        for file in [node.directory / "log", *(node.directory / "data").iterdir()]:
            assert_clean(file, file.read_bytes())


def clean_status(*words, **variables):
    """The status of a command whose output is clean."""
    done = unum(words, **variables)
    assert_clean(f"the output of {words}", done.stdout + done.stderr)
    return done.returncode


@pytest.fixture
def nodes(start):
    """One logs text, and the other JSON."""
    settings = {"tokens": TOKENS, "keys": f"{KEY}\n{OTHER}\n", "disk": True}
    first = start("--log-level", "trace", **settings)
    second = start("--log-level", "trace", "--log-format", "json", "--join", first.address, **settings)
    return [node.await_writable(f"Authorization: Bearer {WRITE}") for node in (first, second)]


def test_the_search_finds_a_piece_of_each_kind_of_secret():
    assert all(SECRET.search(b"\n" + sample) for sample in [WRITE.encode(), *(form[5:17] for form in FORMS)])


def requests(path, secret):
    """The ways in which clients send a token. Only the first is right."""
    for value in (
        "Bearer {}",
        "Bearer {}x",
        f"Bearer {secret[:-1]}",
        "Bearer {0} {0}",
        'Bearer "{}"',
        "Bearer:{}",
        "Basic {}",
        "{}",
    ):
        yield f"GET {path}", f"Authorization: {value.format(secret)}"
    for field in ("Authorisation: Bearer ", "X-Api-Key: ", "Cookie: token=", "Unum-Signature: ", "Expect: "):
        yield f"GET {path}", field + secret
    for name in ("access_token", "token", "Authorization"):
        for method in ("GET", "POST", "BREW"):
            yield (f"{method} {path}?{name}={secret}",)
    yield (f"GET {path}#{secret}",)
    yield (f"GET http://{secret}@localhost{path}",)


def test_clients_that_send_secrets_in_every_way(nodes):
    for node in nodes:
        for request in (
            request for secret in (WRITE, ADMIN, KEY) for path in PATHS for request in requests(path, secret)
        ):
            assert_clean(f"the answer to {request}", node.ask(*request))
    assert_nodes_are_clean(nodes)


def test_commands_with_a_right_file_a_wrong_one_and_a_broken_one(nodes, spawn, tmp_path):
    variables = {"UNUM_TOKEN_FILE": str(tmp_path / "tokens"), "UNUM_ADDR": nodes[0].url}
    for text in (f"write {CANARY}-of-nobody\n", f"write\n{CANARY}-of-nobody\n", TOKENS):
        write_secret(tmp_path / "tokens", text)
        statuses = [
            clean_status(*command.split(), **variables) for command in ("get", "set 6", "members", "trace", "history")
        ]
        assert any(statuses) == (text != TOKENS)
    # Two keys are an alarm, whose text names both.
    assert clean_status("status", **variables) == 1
    watch = spawn("watch", **variables)
    until(lambda: "6" in watch.output().splitlines())
    assert_clean("the output of unum watch", watch.output())
    assert_process_is_clean(watch)
    assert_nodes_are_clean(nodes)


def test_a_secret_in_place_of_its_file_is_not_quoted_as_a_missing_directory():
    # Half of all keys have a slash.
    assert clean_status("--key-file", f"{CANARY}/{CANARY}") == 64


BROKEN = {
    "tokens": [
        WRITE,
        f"{WRITE} write",
        f"write {WRITE} {WRITE}",
        f"write={WRITE}",
        f"write {WRITE}ü",
        f"write {WRITE * 20}",
        f"write {CANARY[:12]}",
        KEY,
        OTHER,
    ],
    "keys": [
        KEY[:-1],
        KEY[1:],
        f"{KEY}=",
        f"{KEY}ü",
        KEY + OTHER,
        f"{KEY} {OTHER}",
        f"{KEY},{OTHER}",
        f"{KEY}\n{KEY}",
        f"require {KEY}",
        f"{KEY}\nrequire{OTHER}",
        f"key={KEY}",
        f"'{KEY}'",
        f"{KEY} # {OTHER}",
        f"# {KEY}",
        RAW_KEYS[0].hex(),
        f"{KEY}\n{RAW_KEYS[0].hex()}",
        KEY * 2000,
        f"write {WRITE}",
        f"{KEY}\n{WRITE}",
    ],
}


@pytest.mark.parametrize("file, option", [("tokens", "--token-file"), ("keys", "--key-file")])
def test_files_with_mistakes_for_a_node_that_runs_and_for_one_that_starts(nodes, file, option):
    for count, text in enumerate(BROKEN[file], 1):
        nodes[0].reload(file, text)
        until(lambda: nodes[0].log().count(f"Keeping the old {file}") == count)
        assert clean_status(option, nodes[0].directory / file) == 64
    assert_nodes_are_clean(nodes)


@pytest.mark.parametrize("variable, option", [("KEY_FILE", "--key-file"), ("TOKEN_FILE", "--token-file")])
def test_a_secret_in_place_of_the_name_of_its_file(variable, option):
    for secret in (KEY, WRITE):
        assert (
            clean_status(**{variable: secret})
            == clean_status(option, secret)
            == clean_status(f"{option}={secret}")
            == 64
        )
