#!/bin/bash
# With libfaketime 0.9.10 preloaded, a program built by Swift 6.3 on Linux sees none of its arguments, and nothing says so.
#
# Seen: `show one two` prints ["one", "two"] by itself, and [] under the library.
# A server that is started this way, to give it a wrong clock, runs with its defaults. It needs `swiftc`.
#
# Why: the library calls `setenv` before Swift's runtime starts. A new variable moves `environ` off the stack, where the runtime looks
# for the arguments next to it. Any library that does so has this effect; one of a single line does it to a static runtime.
set -euo pipefail
cd "$(mktemp -d)"
trap 'rm -rf "$PWD"' EXIT
apt-get download -qq libfaketime=0.9.10-2.1 2> /dev/null
dpkg -x libfaketime_*.deb .
library=$(echo "$PWD"/usr/lib/*/faketime/libfaketimeMT.so.1)
swiftc --version 2>&1 | grep 'Swift version 6\.3'
echo 'print(Array(CommandLine.arguments.dropFirst()))' > main.swift
swiftc main.swift -o show
echo '__attribute__((constructor)) void add(void) { setenv("NEW", "1", 1); }' | clang -include stdlib.h -shared -fPIC -x c - -o add.so
swiftc -static-stdlib main.swift -o static

seen="$(./show one two) $(LD_PRELOAD=$library FAKETIME=+60s ./show one two) $(LD_PRELOAD=$PWD/add.so ./static one two)"
echo "$seen"
[ "$seen" = '["one", "two"] [] []' ]
echo "as described"
