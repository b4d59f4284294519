#!/bin/bash
# `swift package diagnose-api-breaking-changes` of Swift 6.3.1 reports a `package` function that no user can call, and passes over a
# public one that users can call, with a reason that is not true.
#
# Seen: "API breakage: func inner() has been removed" for a `package func`. And for a target that no product names, but whose type a
# product exports: "Skipping Core because it does not exist in the baseline", although it does exist there and `--targets` asks for
# it. The removal of its public method is not reported. It needs `swift` and `git`.
#
# Why: the description of the baseline marks `package` declarations as `isInternal`, but the comparison does not leave them out. And
# the baseline is made only for the targets of library products.
set -euo pipefail
cd "$(mktemp -d)"
trap 'rm -rf "$PWD"' EXIT
swift --version 2>&1 | sed -n 1p
mkdir -p Sources/{Core,Library}
cat > Package.swift <<'END'
// swift-tools-version: 6.0
import PackageDescription

let package = Package(
  name: "library", products: [.library(name: "Library", targets: ["Library"])],
  targets: [.target(name: "Core"), .target(name: "Library", dependencies: ["Core"])])
END
echo 'public struct Value { public func promised() {} }' > Sources/Core/Value.swift
printf '%s\n' '@_exported import struct Core.Value' 'package func inner() {}' > Sources/Library/Library.swift
git init --quiet && git add . && git -c user.name=a -c user.email=a@example.org commit --quiet --message baseline

echo 'public struct Value {}' > Sources/Core/Value.swift
echo '@_exported import struct Core.Value' > Sources/Library/Library.swift
swift package diagnose-api-breaking-changes HEAD --targets Library --targets Core > log 2>&1 || true
seen=$(grep -oE 'Skipping.*|API breakage.*' log)
echo "$seen"
[ "$seen" = "Skipping Core because it does not exist in the baseline
API breakage: func inner() has been removed" ]
echo "as described"
