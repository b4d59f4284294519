#!/bin/sh
# The watchdog of `unum lock`, and its parent (see Watchdog.swift). `$0` is the marker in the run's environment, and `$$`
# is both the parent and the process group that the command joins.
#
# When the supervisor is gone, the watchdog first stops the run's processes, so that none can fork or lose its parent,
# and then kills them. It begins at the command, because a search takes longer the more processes the host has.
#
# The watchdog's working directory is /proc. Its variables are:
#   self     its own process ID
#   known    the IDs that the supervisor has sent last
#   found    the IDs of the stopped processes, separated by `|` for use in a regular expression
#   victims  the stopped processes and their groups, as arguments for `kill`

# Stops these processes, the groups that they lead, and their descendants. It needs no fork.
freeze() {
  for pid; do
    # An argument is an ID, or a path from `grep` such as `72/stat`.
    pid=${pid%/*}
    # Skip the watchdog itself, and processes that are already stopped.
    case "|$self|$found|" in *"|$pid|"*) continue ;; esac
    kill -s STOP "$pid" "-$pid"
    found="$found|$pid" victims="$victims $pid -$pid"
    for file in "$pid"/task/*/children; do
      children=
      read -r children < "$file"
      # shellcheck disable=SC2086
      freeze $children
    done
  done
}

# Stops the orphans in the command's group. The watchdog is in that group too, so a process outside must continue it.
freeze_group() {
  setsid sh -c "kill -s STOP $$ -$$; kill -s CONT \$PPID"
}

# Stops each process whose parent, group or session has been found, or that has the marker. The list is made before
# `grep` starts, which would otherwise find itself. A process's name may contain anything, but has 15 bytes at most.
# shellcheck disable=SC2046
freeze_strays() {
  set -- [0-9]*/stat
  # A line reads `72 (name) S parent group session …`. The last part of the pattern rules out a match inside the name.
  freeze $(grep -lsE "\) . ([0-9]+ ){0,2}($found) [^)]{15,}\$" "$@")
  freeze $(grep -lsF "$0=" [0-9]*/environ)
}

# A dying supervisor closes the pipe just before it orphans the group, and the kernel then continues stopped members.
# 200 reads outlast a time slice, in case the watchdog has taken the supervisor's processor.
await_orphaning() {
  reads=0
  # The fourth field is the parent's parent, which is the supervisor until the group is orphaned.
  while read -r _ _ _ parent _ < $$/stat; do
    [ "$parent" = "$PPID" ] || break
    reads=$((reads + 1))
    [ "$reads" -lt 200 ] || break
  done
}

# Prints the watchdog's process ID, and reads the IDs of the run's processes until the word `end` or EOF.
guard() {
  trap '' INT
  cd /proc || exit
  read -r self _ < self/stat
  printf %s "$self"
  known='' found=$$ victims='' before=''
  while read -r line; do
    [ "$line" != end ] || exit
    known=$line
  done
  # EOF means that the supervisor is gone. The kill is a trap, so that it also runs if a failed fork ends the shell.
  trap 'kill -s KILL $victims 0' EXIT
  await_orphaning
  # shellcheck disable=SC2086
  freeze $known
  freeze_group
  while [ "$found" != "$before" ]; do
    before=$found
    freeze_strays
  done
}

# The parent exits with 2 if its group has got SIGINT, which the supervisor does not see if the command has the terminal.
status=0
trap '' HUP QUIT TERM USR1 USR2 ALRM PIPE TSTP TTIN TTOU
trap status=2 INT
(guard)
exit $status
