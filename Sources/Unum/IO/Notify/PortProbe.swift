// Checks whether something listens at a member's HTTP port. If nothing does, and the machine is up, its kernel says so
// within a round trip.

import NIOCore
import NIOPosix

enum PortProbe {
  /// Returns true if the port accepts a connection, and false if it refuses; fails if nothing responds. Thread-safe.
  ///
  /// The kernel resends a lost SYN only after a second. So we start several attempts, `spacing` apart. Most time out
  /// when the next begins. The first and the last get the full timeout, because the round trip to a distant member is
  /// longer than `spacing`.
  /// - Parameter timeout: by default, longer than any round trip that the protocol waits for.
  static func dial(
    _ address: Address, within timeout: TimeAmount = .seconds(1), on loop: any EventLoop
  ) -> EventLoopFuture<Bool> {
    let result = loop.makePromise(of: Bool.self)
    let attempts = (0..<attemptCount).map { number in
      let isFirstOrLast = number == 0 || number == attemptCount - 1
      let attemptTimeout = isFirstOrLast ? timeout : spacing
      return loop.scheduleTask(in: spacing * Int64(number)) {
        attempt(address, for: attemptTimeout, on: loop).whenSuccess(result.succeed)
      }
    }
    let timer = loop.scheduleTask(in: timeout) { result.fail(ChannelError.connectTimeout(timeout)) }
    // Fail the result if the loop shuts down first.
    timer.futureResult.cascadeFailure(to: result)
    return result.futureResult.always { _ in
      for task in attempts { task.cancel() }
      timer.cancel()
    }
  }

  /// How many attempts to make: at 20 % loss each way, all six fail only once in five hundred times.
  private static let attemptCount = 6
  private static let spacing: TimeAmount = .milliseconds(30)

  private static func attempt(_ address: Address, for time: TimeAmount, on loop: any EventLoop) -> EventLoopFuture<Bool>
  {
    loop.makeCompletedFuture { try SocketAddress(address) }
      .flatMap { ClientBootstrap(group: loop).connectTimeout(time).connect(to: $0) }
      .flatMap { channel in channel.close().map { true } }
      .flatMapErrorThrowing { error in
        guard NotifyConnection.isRefusal(error) else { throw error }
        return false
      }
  }
}
