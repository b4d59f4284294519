// Checks whether something listens at a member's HTTP port. If nothing does, and the machine is up, its kernel says so
// within a round trip.

import NIOCore
import NIOPosix
import UnumCore

/// Probes ports.
enum PortDialer {
  /// Returns whether the port accepted a connection, and closes that at once. The future fails if nothing answers.
  ///
  /// Networks lose packets, and the kernel waits for a second before it sends the first one again. So we try several
  /// times ourselves.
  static func dial(_ address: Address, on loop: any EventLoop) -> EventLoopFuture<Bool> {
    attempt(address, for: times[...], on: loop)
  }

  /// How long each try waits. At 20 % loss each way, all six short ones fail only once in five hundred times; the
  /// others are for distant members.
  private static let times: [TimeAmount] = [30, 30, 30, 30, 30, 30, 150, 600].map { .milliseconds($0) }

  private static func attempt(
    _ address: Address, for times: ArraySlice<TimeAmount>, on loop: any EventLoop
  ) -> EventLoopFuture<Bool> {
    guard let time = times.first else { return loop.makeFailedFuture(ChannelError.connectTimeout(.zero)) }
    return loop.makeCompletedFuture { try SocketAddress(address) }
      .flatMap { ClientBootstrap(group: loop).connectTimeout(time).connect(to: $0) }
      .flatMap { $0.close().map { true } }
      .flatMapError { error in
        if NotifyConnection.isRefusal(error) { return loop.makeSucceededFuture(false) }
        return attempt(address, for: times.dropFirst(), on: loop)
      }
  }
}
