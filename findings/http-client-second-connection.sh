#!/bin/bash
# async-http-client 1.37.0 opens two connections for a client's first request, if that request names the event loop of its channel.
#
# Seen: a server accepts 1 connection for one GET with `.indifferent`, and 2 with `.delegateAndChannel(on:)`. Only one of them carries
# a request. A server that counts connections, or a test that waits for one to close, sees both. It needs `swift` and `python3`.
set -euo pipefail
cd "$(mktemp -d)"
trap 'rm -rf "$PWD"' EXIT
mkdir Sources
cat > Package.swift <<'END'
// swift-tools-version: 6.0
import PackageDescription

let package = Package(
  name: "pool", dependencies: [.package(url: "https://github.com/swift-server/async-http-client", exact: "1.37.0")],
  targets: [.executableTarget(name: "pool", dependencies: [.product(name: "AsyncHTTPClient", package: "async-http-client")])])
END
cat > Sources/main.swift <<'END'
import AsyncHTTPClient
import NIOPosix

let group = MultiThreadedEventLoopGroup(numberOfThreads: 2)
let client = HTTPClient(eventLoopGroup: group)
let isPinned = CommandLine.arguments[2] == "pinned"
let request = try HTTPClient.Request(url: CommandLine.arguments[1])
_ = try client.execute(request: request, eventLoop: isPinned ? .delegateAndChannel(on: group.next()) : .indifferent).wait()
try client.syncShutdown()
END
swift build --product pool -debug-info-format none > log 2>&1 || { cat log; exit 1; }

seen=$(python3 - <<'END' | xargs
import http.server, subprocess, threading, time

class Handler(http.server.BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"

    def setup(self):
        counts["connections"] += 1
        super().setup()

    def do_GET(self):
        counts["requests"] += 1
        # Time for any other connection to arrive, before the client ends.
        time.sleep(1)
        self.send_response(204)
        self.end_headers()

    def log_message(self, *_):
        pass

server = http.server.ThreadingHTTPServer(("127.0.0.1", 0), Handler)
threading.Thread(target=server.serve_forever, daemon=True).start()
for way in "indifferent", "pinned":
    counts = {"connections": 0, "requests": 0}
    subprocess.run([".build/debug/pool", f"http://127.0.0.1:{server.server_port}/", way], check=True)
    print(way, *(f"{name}={count}" for name, count in counts.items()))
END
)
echo "$seen"
[ "$seen" = "indifferent connections=1 requests=1 pinned connections=2 requests=1" ]
echo "as described"
