// The source of values for `unum watch --file` and `--exec`, which never gives up.
//
// The process must not exit: nodes raise an alarm about a failing watch only while it is connected, and Kubernetes
// would take the pod out of service. So during an outage the watch rereads the node's address and the secrets, as a
// restart would. The client is replaced only if other addresses or files turn up. A needless replacement would discard
// resolved host names, and might abort a slow handshake.

import Logging
import NIOConcurrencyHelpers
import UnumClient
import UnumSystem

final class PersistentWatch: Sendable {
  /// The time between two searches for the node and the secrets.
  private static let searchInterval = FileReloader.defaultInterval

  let name: String?
  private let addresses: [String]
  private let trust: TrustOptions
  private let appliedStamp: AppliedStamp
  private let searchWorker = BlockingWorker()
  /// The cluster whose values the watch has passed on. The watch stays with it, even if /etc/default changes.
  private let followedCluster = NIOLockedValueBox<String?>(nil)
  private let outage = NIOLockedValueBox<String?>(nil)
  private let setupProblem = NIOLockedValueBox<String?>(nil)
  private let lagWarning = NIOLockedValueBox<String?>(nil)

  init(_ addresses: [String], name: String?, trust: TrustOptions, reporting appliedStamp: AppliedStamp) {
    self.name = name
    self.addresses = addresses
    self.trust = trust
    self.appliedStamp = appliedStamp
  }

  /// Why no values arrive; nil while a node serves the watch.
  var problem: String? { setupProblem.withLockedValue { $0 } ?? outage.withLockedValue { $0 } }

  /// The warning that stands while the watch keeps a value which the connected nodes lack.
  var lag: String? { lagWarning.withLockedValue { $0 } }

  /// Passes on each stamp, until the task is cancelled.
  func run(failureReport: @escaping @Sendable () -> String?, _ onStamp: @escaping @Sendable (Stamp) async -> Void)
    async throws
  {
    var setup = try await initialSetup()
    while true {
      let next = try await withThrowingTaskGroup(of: Void.self) { [setup] tasks in
        tasks.addTask {
          try await setup.run { _ in try await self.follow(setup, failureReport, onStamp) }
        }
        defer { tasks.cancelAll() }
        return try await waitForReplacement(of: setup)
      }
      Terminal.printError("now using \(next.sources.joined(separator: ", "))", level: .notice)
      next.client.takeOver(from: setup.client)
      setup = next
    }
  }

  private func initialSetup() async throws -> ClientSetup {
    if let setup = try await findSetup() { return setup }
    return try await waitForReplacement(of: nil)
  }

  /// Waits until the watch is failing and a search finds other addresses or files. Before the first value has arrived,
  /// a changed cluster name also causes a replacement.
  private func waitForReplacement(of setup: ClientSetup?) async throws -> ClientSetup {
    while true {
      try await Task.sleep(for: Self.searchInterval)
      guard problem != nil, let found = try await findSetup() else { continue }
      let hasReceivedValue = followedCluster.withLockedValue { $0 != nil }
      if found.sources != setup?.sources { return found }
      if !hasReceivedValue, found.target.cluster != setup?.target.cluster { return found }
    }
  }

  private func findSetup() async throws -> ClientSetup? {
    let learntCluster = followedCluster.withLockedValue { $0 }
    let wasFailing = problem != nil
    let result = await searchWorker.run(within: BlockingWorker.hangTimeout) { [addresses, trust] in
      Result { try ClientSetup(Target(addresses, flags: trust, learntCluster: learntCluster)) }
    }
    try Task.checkCancellation()
    let hasRecovered = wasFailing && problem == nil
    if hasRecovered { return nil }
    guard let result else {
      updateSetupProblem(
        "cannot read the secrets or \(LocalNode.directory), because a read hangs; check their file systems; still trying"
      )
      return nil
    }
    do {
      let setup = try result.get()
      updateSetupProblem(setup.target.warning)
      return setup
    } catch {
      updateSetupProblem("\(error); still trying")
      return nil
    }
  }

  private func updateSetupProblem(_ problem: String?) {
    let previousProblem = setupProblem.exchange(problem)
    if let problem, problem != previousProblem { Terminal.printError(problem) }
  }

  private func follow(
    _ setup: ClientSetup, _ failureReport: @escaping @Sendable () -> String?, _ onStamp: (Stamp) async -> Void
  ) async throws {
    let client = setup.client
    var watch = client.watchWithWarnings()
    watch.name = name
    watch.retriesAtStart = true
    watch.failureReport = failureReport
    watch.isReaderWorking = { WatchHealth.hasSucceeded }
    watch.appliedStamp = appliedStamp
    // The next client's watch would not report the end of this one's warning.
    defer { lagWarning.withLockedValue { $0 = nil } }
    for try await event in watch {
      let warning = await setup.warning(in: event)
      if let warning { Terminal.printError(warning) }
      if event == .recovered { Terminal.printError(ValueWatch.recovery, level: .notice) }
      updateProblems(after: event, warning: warning)
      guard case .value(let stamp) = event else { continue }
      followedCluster.withLockedValue { $0 = client.cluster }
      await onStamp(stamp)
    }
  }

  private func updateProblems(after event: ValueWatch.Event, warning: String?) {
    switch event {
    case .warning(.noResponse), .warning(.refused): outage.withLockedValue { $0 = warning }
    case .warning, .value, .recovered:
      outage.withLockedValue { $0 = nil }
      setupProblem.withLockedValue { $0 = nil }
    }
    switch event {
    case .warning(.behind): lagWarning.withLockedValue { $0 = warning }
    case .warning, .recovered: lagWarning.withLockedValue { $0 = nil }
    // A value from a cut-off node, or the end of a timer, leaves the connected nodes behind.
    case .value: break
    }
  }
}
