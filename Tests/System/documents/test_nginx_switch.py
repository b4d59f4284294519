"""The script of the maintenance switch for nginx. test_package.py runs the whole recipe."""

import re

from unum_harness.commands import require_tool, run
from unum_harness.project import ROOT

SCRIPT = ROOT / "deploy/examples/nginx-maintenance/maintenance"


def synced_paths(directory, value):
    """Runs the script as a watch would, and returns what it has synced."""
    trace = directory / "trace"
    tracer = [require_tool("strace"), "-f", "-y", "-o", trace, "-e", "trace=fsync,fdatasync"]
    run([*tracer, "env", "-C", directory, f"UNUM_VALUE={value}", SCRIPT])
    return re.findall(r"sync\(\d+<(.*)>\)", trace.read_text())


def test_the_script_syncs_the_file_that_closes_the_site(tmp_path):
    assert synced_paths(tmp_path, 1) == [str(tmp_path / "on"), str(tmp_path)]


def test_the_script_opens_the_site_without_a_sync_that_could_delay_its_next_run(tmp_path):
    (tmp_path / "on").touch()

    assert synced_paths(tmp_path, 0) == []
    assert not (tmp_path / "on").exists()
