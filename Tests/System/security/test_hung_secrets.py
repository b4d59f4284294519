"""Secrets on a share that begins to hang after the start."""

import contextlib
import os

import pytest

from unum_harness.certificates import tls_options
from unum_harness.commands import run, write_secret
from unum_harness.waiting import DEFAULT_TIMEOUT, until

pytestmark = pytest.mark.skipif(
    os.geteuid() != 0 or not os.path.exists("/dev/fuse"), reason="a hung mount needs root and /dev/fuse"
)

OWN_MOUNTS = ["unshare", "--mount"]
TOKENS = f"write {'w' * 24}"


@pytest.fixture
def share(tmp_path):
    (tmp_path / "share").mkdir()
    return tmp_path / "share"


@contextlib.contextmanager
def hanging(directory, process):
    """Covers a directory with a FUSE mount that nobody serves, for a process that has `OWN_MOUNTS`."""
    enter = ["nsenter", "--mount", f"--target={process.pid}"]
    with open("/dev/fuse", "r+b", buffering=0) as device:
        options = f"fd={device.fileno()},rootmode=40000,user_id=0,group_id=0"
        run([*enter, "mount", "-i", "-c", "-t", "fuse", "-o", options, "none", directory], pass_fds=[device.fileno()])
        yield
    if process.poll() is None:
        run([*enter, "umount", "--lazy", "-c", directory])


def test_a_node_reports_a_hung_certificate_and_still_reloads_its_tokens(start, share):
    node = start("--https", "127.0.0.1:0", *tls_options(share), tokens=TOKENS, wrapper=OWN_MOUNTS)
    with hanging(share, node.process):
        until(lambda: "cannot use the new certificate" in node.log(), timeout=2 * DEFAULT_TIMEOUT)
        node.reload("tokens", f"write {'n' * 24}")
        until(lambda: "Reloaded the tokens" in node.log())
    until(lambda: "Alarm secrets_refused has ended" in node.log())


def test_a_watch_reconnects_and_exits_while_its_token_file_hangs(network, spawn, share, tmp_path):
    node = network.join("10.0.0.1/24").start()
    # This name looks like a token, so a message shows it only if it is known to be a file's.
    tokens = write_secret(share / "9f86d081884c7d659a2feaa0c55ad015", TOKENS)
    value = tmp_path / "value"
    watch = spawn(
        ["watch", node.url, "--token-file", f"share/{tokens.name}", "--file", value],
        wrapper=[*OWN_MOUNTS, f"--wd={tmp_path}"],
    )
    until(value.exists)
    with hanging(share, watch):
        node.stop()
        until(
            lambda: "Keeping the old tokens" in watch.output() and "a read hangs" in watch.output(),
            timeout=2 * DEFAULT_TIMEOUT,
        )
        node.start().await_writable().write(7)
        until(lambda: value.read_text().strip() == "7")
        watch.terminate()
        assert watch.wait(DEFAULT_TIMEOUT) == 0
