// What the agent's tests share: waiting for conditions, starting a node, and a plain socket to talk to it.

import Logging
import NIOCore
import NIOPosix
import Testing
import Unum
import UnumCore

enum Support {
  static let loopback = Address(ipv4: 0x7F00_0001, port: 0)

  /// A loopback address that only one test uses. A port that was freed there stays free, whatever ports parallel tests
  /// take at 127.0.0.1.
  static func ownLoopback(_ number: UInt8) -> Address { Address(ipv4: 0x7F00_0100 | UInt32(number), port: 0) }
  static let group = MultiThreadedEventLoopGroup.singleton

  /// A node that waits for its seeds as long as a busy machine needs.
  static var patient: Settings {
    var settings = Settings()
    settings.joinTimeout = .seconds(60)
    return settings
  }

  /// Waits until the condition holds; fails the test if that takes too long. The limit is far above the need, so that a
  /// busy machine fails nothing.
  static func eventually(
    _ what: Comment, within limit: Duration = .seconds(60), sourceLocation: SourceLocation = #_sourceLocation,
    _ condition: () async throws -> Bool
  ) async throws {
    // Between two checks only a tenth of a second counts, because tests that compute may keep this one from checking.
    var left = limit
    while try await !condition() {
      guard left > .zero else {
        Issue.record(what, sourceLocation: sourceLocation)
        throw CancellationError()
      }
      let looked = ContinuousClock.now
      try await Task.sleep(for: .milliseconds(5))
      left -= min(ContinuousClock.now - looked, .milliseconds(100))
    }
  }

  /// A UDP socket for tests that sends raw bytes.
  static func send(_ bytes: [UInt8], to address: Address) async throws {
    let any = address.isIPv4 ? "127.0.0.1" : "::1"
    let channel = try await DatagramBootstrap(group: group).bind(host: any, port: 0).get()
    let envelope = AddressedEnvelope(
      remoteAddress: try SocketAddress(address), data: ByteBuffer(bytes: bytes))
    try await channel.writeAndFlush(envelope)
    try await channel.close()
  }

  static func start(
    name: String = "n1", seeds: [String] = [], notify: [String] = [], bind: Address = loopback,
    http: Address = loopback, advertise: Address? = nil, data: String? = nil, log: Log = Log(),
    settings: Settings = patient
  ) async throws -> Agent {
    var configuration = AgentConfiguration(
      bind: bind, http: http, advertise: advertise.map { .literal($0) }, name: name, seeds: seeds, notify: notify,
      settings: settings)
    configuration.data = data
    // A busy machine may let a test stand still for longer than clients usually have.
    configuration.limits.requestSeconds = 600
    configuration.stopTimes.drain = .seconds(60)
    configuration.stopTimes.leave = .seconds(60)
    return try await Agent.start(
      configuration: configuration, version: "1.2.3", udp: group, http: group, logger: log.logger)
  }
}
