"""Certificates and tokens on a network share that begins to hang while a process runs."""

import contextlib
import os

import pytest

from unum_harness.certificates import tls_options
from unum_harness.commands import run, write_secret
from unum_harness.waiting import DEFAULT_TIMEOUT, until

pytestmark = pytest.mark.skipif(
    os.geteuid() != 0 or not os.path.exists("/dev/fuse"), reason="a hung mount needs root and /dev/fuse"
)

OWN_MOUNT_NAMESPACE = ["unshare", "--mount"]
TOKENS = f"write {'w' * 24}"


@pytest.fixture
def share(tmp_path):
    directory = tmp_path / "share"
    directory.mkdir()
    return directory


@contextlib.contextmanager
def hanging(directory, process):
    """Makes the process hang when it reads from the directory, by mounting a FUSE file system that nobody serves.

    The process must have its own mount namespace.
    """
    nsenter = ["nsenter", "--mount", f"--target={process.pid}"]
    with open("/dev/fuse", "r+b", buffering=0) as device:
        # 40000 is the octal mode of a directory.
        options = f"fd={device.fileno()},rootmode=40000,user_id=0,group_id=0"
        mount = ["mount", "--internal-only", "--no-canonicalize", "--types", "fuse", "--options", options]
        run([*nsenter, *mount, "none", directory], pass_fds=[device.fileno()])
        yield
    if not process.has_exited():
        run([*nsenter, "umount", "--lazy", "--no-canonicalize", directory])


def test_a_node_reports_a_hung_certificate_and_still_reloads_its_tokens(start, share):
    node = start("--https", "127.0.0.1:0", *tls_options(share), tokens=TOKENS, wrapper=OWN_MOUNT_NAMESPACE)

    with hanging(share, node.process):
        until(lambda: "cannot use the new certificate" in node.log(), timeout=2 * DEFAULT_TIMEOUT)
        node.reload("tokens", f"write {'n' * 24}")
        until(lambda: "Reloaded the tokens" in node.log())

    until(lambda: "Alarm secrets_refused has ended" in node.log())


def test_a_watch_reconnects_and_exits_while_its_token_file_hangs(network, spawn, share, tmp_path):
    node = network.join("10.0.0.1/24").start()
    # The file's name looks like a token. Messages hide such a name unless it is known to be the name of a file.
    token_file = write_secret(share / "9f86d081884c7d659a2feaa0c55ad015", TOKENS)
    value_file = tmp_path / "value"
    watch = spawn(
        ["watch", node.url, "--token-file", token_file.relative_to(tmp_path), "--file", value_file],
        wrapper=[*OWN_MOUNT_NAMESPACE, f"--wd={tmp_path}"],
    )
    until(value_file.exists)

    with hanging(share, watch):
        # The watch must reconnect with the token that it has read before.
        node.stop()
        until(lambda: "a read hangs" in watch.output(), timeout=2 * DEFAULT_TIMEOUT)
        assert "Keeping the old tokens" in watch.output()

        node.start().await_writable()
        node.write(7)
        until(lambda: value_file.read_text().strip() == "7")

        watch.terminate()
        assert watch.wait(DEFAULT_TIMEOUT) == 0
