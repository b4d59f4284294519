// Graceful shutdown on a signal, for every subcommand that runs nodes.
//
// The first SIGTERM or SIGINT asks all services to stop: they drain their connections, announce that they are leaving
// and return. A second signal, which `ServiceGroup`'s own handling would ignore, ends the process at once. The process
// also ends if the stop takes too long, so that we can say why before Docker sends SIGKILL after 10 s.

import Logging
import ServiceLifecycle
import UnixSignals
import Unum

/// How long an orderly stop may take, counted from the end of `--drain`. A node needs 4 s at worst (2 s to drain HTTP,
/// 1 s to announce that it is leaving, 1 s for the disk), and the help promises less than 5 s.
private let stopTimeout: Duration = .milliseconds(4500)
/// The time between two releases of free memory. Releasing whenever a connection closes would cost too much.
private let memoryReleaseInterval: Duration = .seconds(10)

/// The signals that ask for a stop. They are trapped from `init` on.
struct StopSignals: Sendable {
  /// The time within which a repeated signal counts as one. The `timeout` command sends its signal twice, whereas
  /// nobody presses Ctrl-C twice that fast.
  static let duplicateWindow: Duration = .milliseconds(100)

  fileprivate let sequence: UnixSignalsSequence
  /// Whether SIGHUP stops the process, as it does in a terminal. Otherwise SIGHUP reloads the service's files.
  fileprivate let stopsOnHangUp: Bool

  init() async {
    // Check now: by the time SIGHUP arrives, the terminal is gone and cannot be detected.
    stopsOnHangUp = CurrentProcess.endsWithItsTerminal
    sequence = await UnixSignalsSequence(trapping: .sigterm, .sigint, .sighup)
  }
}

/// Runs a service until it fails or a signal has stopped it. Calls `reload` on a SIGHUP that is not a stop signal.
/// - Parameter drainTime: how long the service's nodes keep serving after the first signal.
func supervise(
  _ service: any Service, until signals: StopSignals, drainTime: Duration = .zero, logger: Logger,
  reload: @escaping @Sendable () -> Void
) async throws {
  // Without a name, the library would describe the whole service by reflection at each start.
  let named = ServiceGroupConfiguration.ServiceConfiguration(service: service, serviceName: "unum")
  let group = ServiceGroup(
    configuration: ServiceGroupConfiguration(services: [named], gracefulShutdownSignals: [], logger: silentLogger))
  try await withThrowingTaskGroup(of: Void.self) { tasks in
    tasks.addTask { try await group.run() }
    tasks.addTask {
      await handleSignals(signals, stopping: group, within: drainTime + stopTimeout, logger: logger, reload)
    }
    tasks.addTask {
      while await Task.sleepUnlessCancelled(for: memoryReleaseInterval) { CurrentProcess.releaseFreeMemory() }
    }
    // The first task to finish is always the service group, because the other two run until they are cancelled.
    defer { tasks.cancelAll() }
    try await tasks.next()
  }
}

/// Discards the service group's own log. Nothing is lost, because the group also throws the failures that it logs.
private let silentLogger = Logger(label: "services") { _ in SwiftLogNoOpLogHandler() }

/// Stops the group at the first signal. Ends the process at the second signal, or when the time limit is over.
private func handleSignals(
  _ signals: StopSignals, stopping group: ServiceGroup, within limit: Duration, logger: Logger,
  _ reload: @Sendable () -> Void
) async {
  var iterator = signals.sequence.makeAsyncIterator()
  var next = await iterator.next()
  while next == .sighup, !signals.stopsOnHangUp {
    reload()
    next = await iterator.next()
  }
  guard let first = next else { return }
  let firstSignalAt = ContinuousClock.now
  logger.notice("Stopping: \(first.name)", metadata: ["event": "stopping"])
  await group.triggerGracefulShutdown()
  await withTaskGroup(of: Void.self) { tasks in
    tasks.addTask {
      guard await Task.sleepUnlessCancelled(for: limit) else { return }
      Terminal.printError("not stopped \(limit) after \(first.name); ending now")
      CurrentProcess.endAtOnce(1)
    }
    // When a terminal closes, SIGHUP may come twice, from its shell and from the kernel. And `timeout` sends its signal
    // to the process and then to its group. Neither counts as a second signal.
    while let second = await iterator.next() {
      let isDuplicate = second == first && .now - firstSignalAt < StopSignals.duplicateWindow
      if second == .sighup || isDuplicate { continue }
      Terminal.printError("\(second.name) again: ending at once")
      CurrentProcess.endAtOnce(second.exitStatus)
    }
    tasks.cancelAll()
  }
}

extension UnixSignal {
  fileprivate var name: String {
    switch self {
    case .sigint: "SIGINT"
    case .sighup: "SIGHUP"
    default: "SIGTERM"
    }
  }

  /// The status that shells report for a process that this signal has ended.
  fileprivate var exitStatus: Int32 { 128 + rawValue }
}
