#!/bin/bash
# SwiftNIO 2.101.2 cannot bind `host: "::1"` on a machine that has ::1, if its other addresses are all IPv4. Most containers are so.
#
# Seen: "Address family for hostname not supported" from the look-up that `bind(host:port:)` makes, while the same address binds
# when it is given as a `SocketAddress`, and also as a host while the machine has nothing but loopback.
# Hummingbird 2's server takes only a host, so it cannot listen there at all. It needs `swift`, and root or user namespaces.
#
# Why: NIO calls `getaddrinfo` without hints. glibc then sets AI_ADDRCONFIG, for literals too, and does not count loopback.
set -euo pipefail
cd "$(mktemp -d)"
trap 'rm -rf "$PWD"' EXIT
mkdir Sources
cat > Package.swift <<'END'
// swift-tools-version: 6.0
import PackageDescription

let package = Package(
  name: "bind", dependencies: [.package(url: "https://github.com/apple/swift-nio", exact: "2.101.2")],
  targets: [.executableTarget(name: "bind", dependencies: [.product(name: "NIOPosix", package: "swift-nio")])])
END
cat > Sources/main.swift <<'END'
import NIOCore
import NIOPosix

let bootstrap = ServerBootstrap(group: MultiThreadedEventLoopGroup.singleton)
for binding in [bootstrap.bind(host: "::1", port: 0), bootstrap.bind(to: try SocketAddress(ipAddress: "::1", port: 0))] {
  do {
    _ = try binding.wait()
    print("bound")
  } catch {
    print("\(error)".contains("Address family for hostname not supported") ? "unsupported" : "\(error)")
  }
}
END
swift build --product bind -debug-info-format none > log 2>&1 || { cat log; exit 1; }

seen=$(unshare --net --map-root-user sh -ec '
  ip link set lo up
  .build/debug/bind
  ip link add eth0 type veth peer name other
  ip address add 10.0.0.1/24 dev eth0
  .build/debug/bind' | xargs)
echo "$seen"
[ "$seen" = "bound bound unsupported bound" ]
echo "as described"
