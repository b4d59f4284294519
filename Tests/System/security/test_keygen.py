"""`unum keygen DIR`, and nodes and clients that get that directory with `--secrets-dir`."""

import re
import stat

import pytest

from unum_harness.certificates import AUTHORITY, GOOD
from unum_harness.commands import assert_fails, bash_wrapper, unum, write_secret
from unum_harness.waiting import until


@pytest.fixture
def secrets(tmp_path):
    assert unum("keygen secrets", tmp_path).returncode == 0
    return tmp_path / "secrets"


def contents(directory):
    return {file.name: file.read_text() for file in directory.iterdir()}


def test_the_files_are_private_and_random_and_the_output_shows_no_secret(tmp_path, secrets):
    done = unum("keygen a/b", tmp_path, bash_wrapper('umask 0; exec "$@"'))
    made = tmp_path / "a/b"
    assert [stat.S_IMODE(path.stat().st_mode) for path in (made, made / "keys", made / "tokens")] == [
        0o700,
        0o600,
        0o600,
    ]
    words = re.findall(r"\S{32,}", "".join([*contents(made).values(), *contents(secrets).values()]))
    assert len(set(words)) == 8 and not any(word in done.stdout for word in words)
    assert len(re.findall(r" unum_[A-Za-z0-9]{32} ", (made / "tokens").read_text())) == 3
    assert done.stdout.startswith("Wrote a key to a/b/keys, ") and len(done.stdout.splitlines()) == 2


@pytest.mark.parametrize("missing", [[], ["keys"], ["tokens"]])
def test_nothing_is_overwritten_or_added_if_a_file_exists(secrets, missing):
    for name in missing:
        (secrets / name).unlink()
    before = contents(secrets)
    assert "it exists, and a cluster may be using it" in assert_fails(unum(["keygen", secrets]), 1)
    assert contents(secrets) == before


def test_a_path_that_cannot_be_a_directory_is_refused(secrets):
    assert "keys is not a directory" in assert_fails(unum("keygen keys/more", secrets), 1)
    assert "names no directory" in assert_fails(unum(["keygen", ""], secrets), 64)


@pytest.mark.parametrize("missing, options", [("keys", ""), ("tokens", ""), ("tls.crt", "--https :0")])
def test_a_node_does_not_start_without_one_of_its_files(secrets, missing, options):
    (secrets / missing).unlink(missing_ok=True)
    line = assert_fails(unum(f"--secrets-dir secrets {options}", secrets.parent), 64)
    assert f"--secrets-dir secrets: secrets/{missing}: cannot be read" in line


def test_each_token_has_its_scope_and_gossip_is_encrypted(start, secrets):
    node = start("--secrets-dir", secrets)
    until(lambda: unum(["set", "5", node.url], UNUM_SECRETS_DIR=str(secrets)).stdout == "5\n")
    fields = [None, *(f"Authorization: Bearer {line.split()[1]}" for line in contents(secrets)["tokens"].splitlines())]
    allowed = [
        [node.ask(line, field).status == 200 for line in ("GET /get", "POST /set/6", "GET /history")]
        for field in fields
    ]
    assert allowed == [[False] * 3, [True, False, False], [True, True, False], [True] * 3]
    start("--secrets-dir", secrets, "--join", node.address)
    until(lambda: "2 active members use" in unum(["members", node.url, "--secrets-dir", secrets]).stdout)


def test_an_option_for_one_file_wins_and_a_variable_does_not_win_over_the_option(start, secrets, tmp_path):
    wrong = str(write_secret(tmp_path / "wrong", "admin abcdefghijklmnopqrstuvwxyz\n"))
    node = start("--secrets-dir", secrets, TOKEN_FILE=wrong)
    assert unum(["members", node.url, "--secrets-dir", secrets], UNUM_TOKEN_FILE=wrong).returncode == 0
    assert unum(["members", node.url, "--secrets-dir", secrets, "--token-file", wrong]).returncode == 1
    assert unum(["members", node.url], UNUM_SECRETS_DIR=str(secrets), UNUM_TOKEN_FILE=wrong).returncode == 1


def test_a_client_trusts_the_authority(start, secrets):
    for name, text in ("tls.crt", GOOD.chain), ("tls.key", GOOD.key_text()), ("ca.crt", AUTHORITY.chain):
        write_secret(secrets / name, text)
    node = start("--secrets-dir", secrets, "--https", "127.0.0.1:0")
    assert unum(["members", f"https://localhost:{node.https_port}", "--secrets-dir", secrets]).returncode == 0
    until(
        lambda: unum(["health", "--http", node.url.removeprefix("http://"), "--secrets-dir", secrets]).returncode == 0
    )


def test_a_node_says_that_it_does_not_use_its_certificate(start, secrets):
    assert "is not used" not in start("--secrets-dir", secrets).log()
    write_secret(secrets / "tls.crt", GOOD.chain)
    assert "tls.crt is not used, so tokens travel in cleartext" in start("--secrets-dir", secrets).log()


def test_the_check_of_a_voter_sends_the_token_only_to_the_addresses_that_it_was_given(start, secrets):
    voter = start("--secrets-dir", secrets, "--voters", "a", name="a", disk=True)
    other = start("--secrets-dir", secrets, "--voters", "a", "--join", voter.address)
    check = lambda node: unum(["health", "--voter", "a", node.url, "--token-file", secrets / "tokens"]).stdout
    until(lambda: check(voter) == "voting: a holds its seat\n")
    until(lambda: "a itself must be asked; add its address" in check(other))


def test_messages_show_the_names_of_files_and_of_this_host_and_no_token(tmp_path):
    name, token = "RotateAllTLSCertificates", "q7RkT2mWz9Lp/Xc4VbN8sJd1HfY6gAe3"
    assert name not in unum(["get", "--ca-file", name], tmp_path).stderr
    assert (
        name
        in unum(
            ["get", "--ca-file", name], tmp_path, ["unshare", "--uts", *bash_wrapper(f'hostname {name}; exec "$@"')]
        ).stderr
    )
    (tmp_path / name).touch()
    assert name in unum(["get", "--ca-file", name], tmp_path).stderr
    assert token[-8:] not in assert_fails(unum(["get", token], tmp_path, ["unshare", "--net"]), 2)
