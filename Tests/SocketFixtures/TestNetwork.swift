// Addresses that no other test and no other program uses, and what the machine's network may lack.

import NIOCore
import NIOPosix
import TestHelpers
package import Testing

package enum TestNetwork {
  /// A random address in 127.0.0.0/8. Only a wildcard socket can take a port that a test has freed there.
  /// The address must not follow from a seed, or two runs at once would share it. Only Linux has all of that network.
  package static func randomHost() -> String {
    guard TestMachine.isLinux else { return "127.0.0.1" }
    let bytes = (0..<3).map { _ in String(Int.random(in: 1...254)) }
    return "127." + bytes.joined(separator: ".")
  }

  /// A `host:port` at which nobody listens, until the test does.
  package static func unusedAddress() throws -> String {
    let host = randomHost()
    return "\(host):\(try unusedPort(at: host))"
  }

  /// A TCP port that the kernel has just given out at this IP address, and that is free again.
  package static func unusedPort(at host: String) throws -> UInt16 {
    let bootstrap = ServerBootstrap(group: MultiThreadedEventLoopGroup.singleton)
    let listener = try bootstrap.bind(to: SocketAddress(ipAddress: host, port: 0)).wait()
    let port = listener.localAddress!.port!
    try listener.close().wait()
    return UInt16(port)
  }

  fileprivate static let hasIPv6 = (try? unusedPort(at: "::1")) != nil
}

extension Trait where Self == ConditionTrait {
  /// Skips the test on a machine without IPv6, such as most containers.
  package static var needsIPv6: Self { .enabled(if: TestNetwork.hasIPv6, "needs the IPv6 address ::1") }
  /// Skips a test that frees a port, unless `TestNetwork.randomHost()` can keep others away from that port.
  package static var needsRandomHost: Self { .enabled(if: TestMachine.isLinux, "needs all of 127.0.0.0/8") }
}
