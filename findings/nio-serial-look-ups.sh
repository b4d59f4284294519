#!/bin/bash
# SwiftNIO 2.101.2 looks up the host names of one event loop one after the other, so one slow name server delays all its connections.
#
# Seen: while a name waits two seconds for a name server, a connection to `localhost`, which is in /etc/hosts, waits too if it is on
# the same loop. On another loop it is refused at once. A client with one loop and several seeds is then as slow as its worst name.
# It needs `swift`, python3, and root or user namespaces.
#
# Why: the default resolver calls `getaddrinfo` on a serial dispatch queue, of which each loop's thread has one.
set -euo pipefail
cd "$(mktemp -d)"
trap 'rm -rf "$PWD"' EXIT
mkdir Sources
cat > Package.swift <<'END'
// swift-tools-version: 6.0
import PackageDescription

let package = Package(
  name: "names", dependencies: [.package(url: "https://github.com/apple/swift-nio", exact: "2.101.2")],
  targets: [.executableTarget(name: "names", dependencies: [.product(name: "NIOPosix", package: "swift-nio")])])
END
cat > Sources/main.swift <<'END'
import NIOCore
import NIOPosix

let group = MultiThreadedEventLoopGroup(numberOfThreads: 2)
let (first, second) = (group.next(), group.next())
for loop in [first, second] {
  let slow = ClientBootstrap(group: first).connect(host: "seed.example", port: 9)
  let time = ContinuousClock().measure { _ = try? ClientBootstrap(group: loop).connect(host: "localhost", port: 9).wait() }
  print(time > .seconds(1) ? "waited" : "at-once")
  _ = try? slow.wait()
}
END
swift build --product names -debug-info-format none > log 2>&1 || { cat log; exit 1; }

printf 'nameserver 127.0.0.1\noptions timeout:2 attempts:1\n' > resolv.conf
cat > run.py <<'END'
import socket, subprocess
with socket.socket(type=socket.SOCK_DGRAM) as name_server:
    name_server.bind(("127.0.0.1", 53))
    subprocess.run([".build/debug/names"], check=True)
END
seen=$(unshare --net --mount --map-root-user sh -ec 'ip link set lo up; mount --bind resolv.conf /etc/resolv.conf; python3 run.py' | xargs)
echo "$seen"
[ "$seen" = "waited at-once" ]
echo "as described"
