// An address at which no connection opens and none is refused, as at a host that has vanished.

import NIOCore
import NIOPosix
import SocketFixtures

/// A listener that accepts nothing. Once its queue is full, Linux drops each further SYN.
final class SilentPort: Sendable {
  let address: String
  private let channels: [any Channel]

  init() async throws {
    let host = TestNetwork.randomHost()
    let listener = try await ServerBootstrap(group: FakeNode.loop)
      .serverChannelOption(.backlog, value: 0)
      .serverChannelOption(.autoRead, value: false)
      .bind(host: host, port: 0).get()
    // A backlog of 0 has room for one connection.
    let filler = try await ClientBootstrap(group: FakeNode.loop).connect(to: listener.localAddress!).get()
    address = "\(host):\(listener.localAddress!.port!)"
    channels = [listener, filler]
  }

  deinit {
    for channel in channels { channel.close(promise: nil) }
  }
}
