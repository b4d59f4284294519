#!/bin/bash
# In a debug build, swift-argument-parser 1.8.2 does four times the work for each level of `@OptionGroup` around the same option.
#
# Seen: to parse one command line, the library makes the innermost group in one, two and three levels of groups
# 42, 170 and 682 times. A program with some dozens of options in two levels of groups took 0.4 s to start, and 0.09 s with one level.
# It needs `swift` and `git`.
#
# Why: under `#if DEBUG`, collecting a type's arguments first runs the validators on that type. Three of them collect the arguments
# of its groups, which runs the validators on those in turn, and no result is kept.
set -euo pipefail
cd "$(mktemp -d)"
trap 'rm -rf "$PWD"' EXIT
swift --version 2>&1 | sed -n 1p
mkdir Sources
cat > Package.swift <<'END'
// swift-tools-version: 5.10
import PackageDescription

let package = Package(
  name: "groups", dependencies: [.package(url: "https://github.com/apple/swift-argument-parser", exact: "1.8.2")],
  targets: [.executableTarget(name: "groups", dependencies: [.product(name: "ArgumentParser", package: "swift-argument-parser")])])
END
cat > Sources/main.swift <<'END'
import ArgumentParser

enum Count { static var made = 0 }
struct Inner: ParsableArguments {
  @Option var port = 1
  init() { Count.made += 1 }
}
struct Around<Group: ParsableArguments>: ParsableCommand { @OptionGroup var group: Group }

func made(by command: (some ParsableCommand).Type) throws -> Int {
  Count.made = 0
  _ = try command.parse(["--port", "2"])
  return Count.made
}
print(try made(by: Around<Inner>.self), try made(by: Around<Around<Inner>>.self), try made(by: Around<Around<Around<Inner>>>.self))
END
swift build --product groups > log 2>&1 || { cat log; exit 1; }
seen=$(.build/debug/groups)
echo "$seen"
[ "$seen" = "42 170 682" ]
echo "as described"
