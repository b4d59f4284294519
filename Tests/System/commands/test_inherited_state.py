"""A command under `unum lock` or `unum watch --exec` inherits the same process state as under flock(1)."""

import json
import subprocess
import sys

import pytest

from unum_harness.commands import bash_wrapper
from unum_harness.project import PROGRAM
from unum_harness.waiting import DEFAULT_TIMEOUT

# Prints the state of its own process as JSON, and exits with 3. It leaves out what may differ: process IDs, the
# variables that Unum sets, and the signals that Unum resets.
PROBE = r"""
import json, os, pathlib, re, signal, sys

UNUM_VARIABLES = r"UNUM_(FENCING_TOKEN|RUN_\d+|VALUE|GENERATION|PREVIOUS)"
GLIBC_SIGNALS = [32, 33]  # glibc reserves these for its threads.

proc = pathlib.Path("/proc/self")
status = dict(re.findall(r"(\w+):(.*)", (proc / "status").read_text()))

def open_files():
    links = list((proc / "fd").iterdir())
    # Remove digits, because each pipe has another inode number.
    return {link.name: re.sub(r"\d", "", os.readlink(link)) for link in links if link.exists()}

def is_ignored(signal_number):
    bit = 1 << (signal_number - 1)
    return bool(int(status["SigIgn"], base=16) & bit)

state = {
    "open files": open_files(),
    "arguments": sys.argv,
    "directory": os.getcwd(),
    "limits": (proc / "limits").read_text(),
    "variables": {name: value for name, value in os.environ.items() if not re.fullmatch(UNUM_VARIABLES, name)},
    "niceness": os.nice(0),
    "scheduler": os.sched_getscheduler(0),
    "I/O priority": os.popen("ionice").read(),
    "OOM score": (proc / "oom_score_adj").read_text(),
    "ignored signals": [number for number in (signal.SIGHUP, *GLIBC_SIGNALS) if is_ignored(number)],
}
for field in ("Umask", "Uid", "Gid", "Groups", "CapEff", "NoNewPrivs", "Cpus_allowed"):
    state[field] = status[field]
print(json.dumps(state), flush=True)
os._exit(3)
"""
# Bash scripts that change the state of their process, and then run their arguments.
CALLERS = {
    "variables with names like ours": 'UNUM_FENCING_TOKEN_FILE=a UNUM_VALUES=b exec "$@"',
    "limits and priorities": """
        ulimit -Sn 12
        umask 077
        exec nice -n 7 ionice --class idle taskset 1 "$@"
    """,
    "open files and invalid UTF-8": r"""
        exec 3< /dev/zero 5> /dev/null 200< /
        ulimit -Sn 100 -Ss 4000
        variables=($'WORD=\xe9' $'\xff.x=')
        arguments=($'\xe9' '')
        exec env "${variables[@]}" "$@" "${arguments[@]}"
    """,
    "closed stderr and signals": """
        exec 2>&-
        exec chrt --batch 0 env --ignore-signal=HUP,CHLD,PIPE --block-signal=TERM "$@"
    """,
}


def read_state(probe):
    return json.loads(probe.stdout.readline())


@pytest.mark.parametrize("caller", CALLERS)
@pytest.mark.parametrize("command", [[sys.executable, "probe.py"], ["./script"]], ids=["program", "script"])
def test_a_command_inherits_what_it_would_under_flock(voter, loopback, tmp_path, caller, command):
    (tmp_path / "probe.py").write_text(PROBE)
    # The script has no shebang line, which `execvp` tolerates.
    (tmp_path / "script").write_text(f'exec {sys.executable} probe.py "$@"')
    (tmp_path / "script").chmod(0o755)

    def probe_under(*wrapper):
        arguments = [*bash_wrapper(CALLERS[caller]), *wrapper, *command]
        return loopback.spawn(arguments, cwd=tmp_path, stdout=subprocess.PIPE, stderr=subprocess.DEVNULL)

    lock_file = "script"  # Any file will do.
    flock = probe_under("flock", "--close", lock_file)
    expected_state = read_state(flock)

    lock = probe_under(PROGRAM, "lock", voter.url, "--")
    assert read_state(lock) == expected_state
    assert lock.wait(DEFAULT_TIMEOUT) == 3, "the probe's exit status is passed on"

    watch = probe_under(PROGRAM, "watch", voter.url, "--exec")
    assert read_state(watch) == expected_state
    watch.terminate()
    watch.wait(DEFAULT_TIMEOUT)
