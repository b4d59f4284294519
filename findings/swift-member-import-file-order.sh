#!/bin/bash
# With the upcoming feature MemberImportVisibility, Swift 6.3.1 accepts or rejects a file that imports Glibc and makes a `timespec`,
# depending on the order of the module's files.
#
# Seen, if a file that uses Dispatch's `timespec` comes first: "initializer 'init(tv_sec:tv_nsec:)' is not available due to missing
# import of defining module 'CDispatch'". In the other order, the same two files compile. It needs `swiftc` on Linux.
#
# The likely cause: several Clang modules include the header of `timespec`, and the compiler gives the type's members to the module
# through which it first meets the type.
set -euo pipefail
cd "$(mktemp -d)"
trap 'rm -rf "$PWD"' EXIT
swiftc --version 2>&1 | sed -n 1p
printf '%s\n' 'import Dispatch' 'func convert() { _ = DispatchWallTime.init(timespec:) }' > dispatch.swift
printf '%s\n' 'import Glibc' 'func second() -> timespec { timespec(tv_sec: 1, tv_nsec: 0) }' > glibc.swift
check() { swiftc -typecheck -whole-module-optimization -module-name Example -enable-upcoming-feature MemberImportVisibility "$@" 2>&1; }

check glibc.swift dispatch.swift
check dispatch.swift glibc.swift > log || true
grep -m 1 "'init(tv_sec:tv_nsec:)' is not available due to missing import of defining module 'CDispatch'" log
echo "as described"
