"""No token and no key leaks into a log, a response, a metric, a data file or /proc.

The nodes log at the most verbose level. The tests search for the middle of each token and for every fragment of each
key, so they also find a secret that was truncated or mistyped.
"""

import base64
import contextlib
import itertools
import pathlib
import re
import secrets

import pytest

from unum_harness.client import request
from unum_harness.commands import ExitStatus, unum, write_secret
from unum_harness.waiting import until

# The middle of every token.
CANARY = "canary-7d1fe0c2b9"
WRITE_TOKEN = f"write-{CANARY}-write"
ADMIN_TOKEN = f"admin-{CANARY}-admin"
TOKENS = f"write {WRITE_TOKEN}\nadmin {ADMIN_TOKEN}\n"
# The nodes encrypt with the first key, and decrypt with both.
KEY = base64.b64encode(secrets.token_bytes(32)).decode()
SECOND_KEY = base64.b64encode(secrets.token_bytes(32)).decode()
KEY_IN_HEX = base64.b64decode(KEY).hex()
# A shorter fragment of a key could appear somewhere by chance.
FRAGMENT_SIZE = 12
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
    "/nowhere",
    "/history",
    "/status",
]


def encoded_keys():
    """Both keys as raw bytes, in Base64, and in lower-case and upper-case hexadecimal."""
    encodings = []
    for key in KEY, SECOND_KEY:
        raw = base64.b64decode(key)
        hexadecimal = raw.hex().encode()
        encodings += [raw, key.encode(), hexadecimal, hexadecimal.upper()]
    return encodings


def fragments(data):
    last_start = len(data) - FRAGMENT_SIZE
    return [data[start : start + FRAGMENT_SIZE] for start in range(last_start + 1)]


def compile_secret_pattern():
    alternatives = [CANARY.encode()]
    for key in encoded_keys():
        alternatives += fragments(key)
    return re.compile(b"|".join(re.escape(alternative) for alternative in alternatives))


SECRET_PATTERN = compile_secret_pattern()


def assert_no_secret(content, source):
    """`content` is bytes, or anything that converts to text. `source` says in a failure where it has come from."""
    __tracebackhide__ = True
    if not isinstance(content, bytes):
        content = str(content).encode()
    match = SECRET_PATTERN.search(content)
    if match:
        excerpt_start = max(0, match.start() - 80)
        excerpt_end = match.end() + 40
        pytest.fail(f"a secret is in {source}: {content[excerpt_start:excerpt_end]}")


def assert_process_leaks_nothing(process):
    for name in "cmdline", "environ", "comm", "status":
        file = pathlib.Path(f"/proc/{process.pid}/{name}")
        assert_no_secret(file.read_bytes(), source=file)


def assert_nodes_leak_nothing(nodes):
    for node in nodes:
        for path, media_type in itertools.product(PATHS, ["text/plain", "application/json", "text/html"]):
            response = node.ask(f"GET {path}", f"Authorization: Bearer {ADMIN_TOKEN}", f"Accept: {media_type}")
            assert_no_secret(response, source=path)
        assert_process_leaks_nothing(node.process)
        assert_no_secret(node.process.log.read_bytes(), source="the log")
        for file in (node.directory / "data").iterdir():
            # The node may have renamed a temporary file since the listing.
            with contextlib.suppress(FileNotFoundError):
                assert_no_secret(file.read_bytes(), source=file)


def run_without_leak(arguments, **variables):
    """Runs `unum`, asserts that it prints no secret, and returns the result."""
    result = unum(arguments, **variables)
    assert_no_secret(result.stdout + result.stderr, source=f"the output of {arguments}")
    return result


@pytest.fixture
def nodes(start):
    """Two nodes. One logs text, and the other logs JSON."""
    settings = {"tokens": TOKENS, "keys": f"{KEY}\n{SECOND_KEY}\n", "disk": True}
    first = start("--log-level", "trace", without_size=True, **settings)
    second = start("--log-level", "trace", "--log-format", "json", "--join", first.address, **settings)
    return [node.await_writable(f"Authorization: Bearer {WRITE_TOKEN}") for node in (first, second)]


def test_the_pattern_finds_a_token_and_a_fragment_of_a_key_in_each_encoding():
    # Any fragment from the middle will do.
    key_fragments = [key[5 : 5 + FRAGMENT_SIZE] for key in encoded_keys()]

    for secret in [WRITE_TOKEN.encode(), *key_fragments]:
        assert SECRET_PATTERN.search(b"an earlier line\n" + secret)


def requests_with_secret(path, secret):
    """A request for each way in which a client may send a token. Only the first way is correct."""
    headers = [
        f"Authorization: Bearer {secret}",
        f"Authorization: Bearer {secret}x",
        f"Authorization: Bearer {secret[:-1]}",
        f"Authorization: Bearer {secret} {secret}",
        f'Authorization: Bearer "{secret}"',
        f"Authorization: Bearer:{secret}",
        f"Authorization: Basic {secret}",
        f"Authorization: {secret}",
        f"Authorisation: Bearer {secret}",
        f"X-Api-Key: {secret}",
        f"Cookie: token={secret}",
        f"Unum-Signature: {secret}",
        f"Expect: {secret}",
    ]
    for header in headers:
        yield request(f"GET {path}", header)
    for parameter in "access_token", "token", "Authorization":
        for method in "GET", "POST", "BREW":
            yield request(f"{method} {path}?{parameter}={secret}")
    yield request(f"GET {path}#{secret}")
    yield request(f"GET http://{secret}@localhost{path}")


def test_nodes_leak_no_secret_however_a_client_sends_it(nodes):
    for node, secret, path in itertools.product(nodes, [WRITE_TOKEN, ADMIN_TOKEN, KEY], PATHS):
        for data in requests_with_secret(path, secret):
            with contextlib.closing(node.connect()) as connection:
                response = connection.write(data).response()
            assert_no_secret(response, source=f"the response to {data}")

    assert_nodes_leak_nothing(nodes)


def test_commands_leak_no_secret_from_a_wrong_a_malformed_or_a_valid_token_file(nodes, spawn, tmp_path):
    token_file = tmp_path / "tokens"
    variables = {"UNUM_TOKEN_FILE": token_file, "UNUM_ADDR": nodes[0].url}

    def all_commands_succeed():
        commands = ["get", "set 6", "members", "history"]
        results = [run_without_leak(command, **variables) for command in commands]
        return all(result.returncode == 0 for result in results)

    write_secret(token_file, f"write {CANARY}-unknown-token\n")
    assert not all_commands_succeed()
    write_secret(token_file, f"write\n{CANARY}-on-the-wrong-line\n")
    assert not all_commands_succeed()
    write_secret(token_file, TOKENS)
    assert all_commands_succeed()

    # Having two keys raises an alarm, whose text refers to both keys.
    status = run_without_leak("status", **variables)
    assert status.returncode == ExitStatus.FAILURE

    watch = spawn("watch", **variables)
    until(lambda: "6" in watch.output().splitlines())
    assert_no_secret(watch.output(), source="the output of unum watch")
    assert_process_leaks_nothing(watch)

    assert_nodes_leak_nothing(nodes)


MALFORMED_TOKEN_FILES = [
    WRITE_TOKEN,
    f"{WRITE_TOKEN} write",
    f"write {WRITE_TOKEN} {WRITE_TOKEN}",
    f"write={WRITE_TOKEN}",
    f"write {WRITE_TOKEN}ü",
    f"write {WRITE_TOKEN * 20}",
    f"write {CANARY[:12]}",
    KEY,
    SECOND_KEY,
]
MALFORMED_KEY_FILES = [
    KEY[:-1],
    KEY[1:],
    f"{KEY}=",
    f"{KEY}ü",
    KEY + SECOND_KEY,
    f"{KEY} {SECOND_KEY}",
    f"{KEY},{SECOND_KEY}",
    f"{KEY}\n{KEY}",
    f"require {KEY}",
    f"{KEY}\nrequire{SECOND_KEY}",
    f"key={KEY}",
    f"'{KEY}'",
    f"{KEY} # {SECOND_KEY}",
    f"# {KEY}",
    KEY_IN_HEX,
    f"{KEY}\n{KEY_IN_HEX}",
    KEY * 2000,
    f"write {WRITE_TOKEN}",
    f"{KEY}\n{WRITE_TOKEN}",
]


@pytest.mark.parametrize(
    "file, option, texts",
    [("tokens", "--token-file", MALFORMED_TOKEN_FILES), ("keys", "--key-file", MALFORMED_KEY_FILES)],
)
def test_a_malformed_file_leaks_no_secret_at_a_reload_or_at_the_start(nodes, file, option, texts):
    node = nodes[0]

    for reload_count, text in enumerate(texts, start=1):
        node.reload(file, text)
        until(lambda: node.log().count(f"Keeping the old {file}") == reload_count)

        failed_start = run_without_leak([option, node.directory / file])
        assert failed_start.returncode == ExitStatus.FAILURE

    assert_nodes_leak_nothing(nodes)


@pytest.mark.parametrize(
    "variable, option", [("KEY_FILE", "--key-file"), ("TOKEN_FILE", "--token-file"), ("SECRETS_DIR", "--secrets-dir")]
)
@pytest.mark.parametrize("secret", [KEY, WRITE_TOKEN], ids=["a key", "a token"])
def test_a_secret_that_is_given_instead_of_a_file_name_is_not_printed(variable, option, secret):
    environment = {variable: secret}

    results = [
        run_without_leak(arguments=[], **environment),
        run_without_leak([option, secret]),
        run_without_leak([f"{option}={secret}"]),
    ]

    for result in results:
        assert result.returncode == ExitStatus.FAILURE


def test_a_secret_with_a_slash_is_not_printed_as_a_missing_directory():
    # Half of all keys contain a slash.
    result = run_without_leak(["--key-file", f"{CANARY}/{CANARY}"])

    assert result.returncode == ExitStatus.FAILURE
