"""`unum keygen DIR`, and nodes and clients that get that directory with `--secrets-dir`."""

import re
import stat

import pytest

from unum_harness.certificates import AUTHORITY, GOOD
from unum_harness.commands import ExitStatus, assert_fails, bash_wrapper, unum, write_secret
from unum_harness.waiting import until


@pytest.fixture
def secrets_dir(tmp_path):
    result = unum("keygen secrets", directory=tmp_path)
    assert result.returncode == 0
    return tmp_path / "secrets"


def contents(directory):
    return {file.name: file.read_text() for file in directory.iterdir()}


def permissions(path):
    return stat.S_IMODE(path.stat().st_mode)


def keys_and_tokens(directory):
    text = "".join(contents(directory).values())
    return set(re.findall(r"\S{32,}", text))


def test_the_files_are_private_whatever_the_umask(tmp_path):
    directory = tmp_path / "a/b"

    unum(["keygen", directory], wrapper=bash_wrapper('umask 0; exec "$@"'))

    assert permissions(directory) == 0o700
    assert permissions(directory / "keys") == 0o600
    assert permissions(directory / "tokens") == 0o600


def test_each_run_makes_a_new_key_and_three_new_tokens_and_prints_none_of_them(tmp_path, secrets_dir):
    earlier_secrets = keys_and_tokens(secrets_dir)

    result = unum("keygen a/b", directory=tmp_path)

    new_secrets = keys_and_tokens(tmp_path / "a/b")
    assert len(new_secrets) == len(earlier_secrets) == 4  # One key and three tokens.
    assert new_secrets.isdisjoint(earlier_secrets)
    tokens = re.findall(r" unum_[A-Za-z0-9]{32} ", (tmp_path / "a/b/tokens").read_text())
    assert len(tokens) == 3

    assert result.stdout.startswith("Wrote a key to a/b/keys, ")
    assert len(result.stdout.splitlines()) == 2
    for secret in new_secrets | earlier_secrets:
        assert secret not in result.stdout


@pytest.mark.parametrize("missing_files", [[], ["keys"], ["tokens"]])
def test_nothing_is_overwritten_or_added_if_a_file_exists(secrets_dir, missing_files):
    for name in missing_files:
        (secrets_dir / name).unlink()
    before = contents(secrets_dir)

    result = unum(["keygen", secrets_dir])

    assert "it exists, and a cluster may be using it" in assert_fails(result, ExitStatus.FAILURE)
    assert contents(secrets_dir) == before


@pytest.mark.parametrize(
    "path, status, message",
    [("keys/more", ExitStatus.FAILURE, "keys is not a directory"), ("", ExitStatus.USAGE, "names no directory")],
)
def test_a_path_that_cannot_be_a_directory_is_refused(secrets_dir, path, status, message):
    result = unum(["keygen", path], directory=secrets_dir)

    assert message in assert_fails(result, status)


@pytest.mark.parametrize("missing_file, options", [("keys", ""), ("tokens", ""), ("tls.crt", "--https :0")])
def test_a_node_does_not_start_if_one_of_its_files_is_missing(secrets_dir, missing_file, options):
    (secrets_dir / missing_file).unlink(missing_ok=True)

    result = unum(f"--secrets-dir secrets {options}", directory=secrets_dir.parent)

    error = assert_fails(result, ExitStatus.FAILURE)
    assert f"--secrets-dir secrets: secrets/{missing_file}: cannot be read" in error


def test_each_token_has_its_scope_and_gossip_is_encrypted(start, secrets_dir):
    node = start("--secrets-dir", secrets_dir, without_size=True)
    until(lambda: unum(["set", "5", node.url], UNUM_SECRETS_DIR=secrets_dir).stdout == "5\n")
    read_token, write_token, admin_token = re.findall(r"unum_\w+", (secrets_dir / "tokens").read_text())

    def allowed_requests(token):
        header = f"Authorization: Bearer {token}" if token else None
        return [line for line in ("GET /get", "POST /set/6", "GET /history") if node.ask(line, header).status == 200]

    assert allowed_requests(token=None) == []
    assert allowed_requests(read_token) == ["GET /get"]
    assert allowed_requests(write_token) == ["GET /get", "POST /set/6"]
    assert allowed_requests(admin_token) == ["GET /get", "POST /set/6", "GET /history"]

    # `unum members` says how many members use each key.
    start("--secrets-dir", secrets_dir, "--join", node.address)
    until(lambda: "2 active members use" in unum(["members", node.url, "--secrets-dir", secrets_dir]).stdout)


def test_the_precedence_of_a_token_file_and_a_secrets_directory(start, secrets_dir, tmp_path):
    wrong_tokens = write_secret(tmp_path / "wrong", "admin abcdefghijklmnopqrstuvwxyz\n")

    # An option overrides a variable, for both the node and the client.
    node = start("--secrets-dir", secrets_dir, TOKEN_FILE=wrong_tokens)
    option_and_variable = unum(["members", node.url, "--secrets-dir", secrets_dir], UNUM_TOKEN_FILE=wrong_tokens)
    assert option_and_variable.returncode == ExitStatus.SUCCESS

    # Otherwise, the file overrides the directory.
    two_options = unum(["members", node.url, "--secrets-dir", secrets_dir, "--token-file", wrong_tokens])
    two_variables = unum(["members", node.url], UNUM_SECRETS_DIR=secrets_dir, UNUM_TOKEN_FILE=wrong_tokens)
    assert two_options.returncode == ExitStatus.FAILURE
    assert two_variables.returncode == ExitStatus.FAILURE


def test_a_client_trusts_the_certificate_authority_in_the_directory(start, secrets_dir):
    write_secret(secrets_dir / "tls.crt", GOOD.chain)
    write_secret(secrets_dir / "tls.key", GOOD.key_text())
    write_secret(secrets_dir / "ca.crt", AUTHORITY.chain)
    node = start("--secrets-dir", secrets_dir, "--https", "127.0.0.1:0")

    result = unum(["members", f"https://localhost:{node.https_port}", "--secrets-dir", secrets_dir])

    assert result.returncode == 0
    # The same directory still works for a health check without TLS.
    until(lambda: unum(["health", "--http", f"127.0.0.1:{node.port}", "--secrets-dir", secrets_dir]).returncode == 0)


def test_a_node_warns_if_it_has_a_certificate_but_no_https_port(start, secrets_dir):
    without_certificate = start("--secrets-dir", secrets_dir)
    assert "is not used" not in without_certificate.log()

    write_secret(secrets_dir / "tls.crt", GOOD.chain)
    with_certificate = start("--secrets-dir", secrets_dir)
    assert "tls.crt is not used, so tokens travel in cleartext" in with_certificate.log()


def test_an_error_hides_a_word_that_looks_like_a_token_unless_it_names_this_host_or_a_file(tmp_path):
    # This word is as long as a token, and has mixed case.
    word = "RotateAllTLSCertificates"
    command = ["get", "--ca-file", word]

    assert word not in unum(command, directory=tmp_path).stderr

    as_host_name = ["unshare", "--uts", *bash_wrapper(f'hostname {word}; exec "$@"')]
    assert word in unum(command, directory=tmp_path, wrapper=as_host_name).stderr

    (tmp_path / word).touch()
    assert word in unum(command, directory=tmp_path).stderr


def test_an_error_hides_a_token_that_was_given_as_an_address(tmp_path):
    token = "q7RkT2mWz9Lp/Xc4VbN8sJd1HfY6gAe3"
    end_of_token = token[-8:]

    result = unum(["get", token], directory=tmp_path, wrapper=["unshare", "--net"])

    assert end_of_token not in assert_fails(result, ExitStatus.NO_RESPONSE)
