// The source of values for `unum watch --file` and `--exec`, which never gives up.
//
// If the process ended, its alarm would end with it, and Kubernetes would take its pod out of service. So while no node
// serves the watch, it looks for its node and its secrets as a new process would. It replaces its client only if they
// have moved, because a client knows the addresses of names, and may be in the middle of a slow handshake.

import Logging
import NIOConcurrencyHelpers
import UnumClient

final class PersistentWatch: Sendable {
  /// The time between two searches for the node and the secrets, as between two checks of a file of secrets.
  private static let searchInterval: Duration = .seconds(2)

  let name: String?
  private let addresses: [String]
  private let trust: TrustOptions
  /// The cluster whose values the watch has passed on. It keeps to that one, whatever the units' files say later.
  private let followedCluster = NIOLockedValueBox<String?>(nil)
  private let outage = NIOLockedValueBox<String?>(nil)
  private let setupProblem = NIOLockedValueBox<String?>(nil)

  init(_ addresses: [String], name: String?, trust: TrustOptions) {
    self.name = name
    self.addresses = addresses
    self.trust = trust
  }

  /// Why no values arrive; nil while a node serves the watch.
  var problem: String? { setupProblem.withLockedValue { $0 } ?? outage.withLockedValue { $0 } }

  /// Passes on each stamp, until the task is cancelled.
  func run(failureReport: @escaping @Sendable () -> String?, _ take: @escaping @Sendable (Stamp) async -> Void)
    async throws
  {
    var setup = if let found = search() { found } else { try await replacement(for: nil) }
    while true {
      let next = try await withThrowingTaskGroup(of: Void.self) { [setup] tasks in
        tasks.addTask { try await setup.run { try await self.follow($0, failureReport, take) } }
        defer { tasks.cancelAll() }
        return try await replacement(for: setup)
      }
      Terminal.printError("now using \(next.sources.joined(separator: ", "))", level: .notice)
      next.client.takeOver(from: setup.client)
      setup = next
    }
  }

  /// Waits until the watch fails, and a new process would use other addresses or files, or at first another name.
  private func replacement(for setup: ClientSetup?) async throws -> ClientSetup {
    while true {
      try await Task.sleep(for: Self.searchInterval)
      guard problem != nil, let found = search() else { continue }
      let hasFollowed = followedCluster.withLockedValue { $0 != nil }
      if found.sources != setup?.sources { return found }
      if !hasFollowed, found.cluster != setup?.cluster { return found }
    }
  }

  private func search() -> ClientSetup? {
    var trust = self.trust
    if trust.cluster == nil { trust.cluster = followedCluster.withLockedValue { $0 } }
    do {
      let setup = try ClientSetup(addresses, trust: trust)
      report(setup.warning)
      return setup
    } catch {
      report("\(error); still trying")
      return nil
    }
  }

  private func report(_ problem: String?) {
    if setupProblem.exchange(problem) != problem, let problem { Terminal.printError(problem) }
  }

  private func follow(
    _ client: ClusterClient, _ failureReport: @escaping @Sendable () -> String?, _ take: (Stamp) async -> Void
  ) async throws {
    var watch = client.watchWithWarnings()
    watch.name = name
    watch.retriesAtStart = true
    watch.failureReport = failureReport
    for try await event in watch {
      let line = event.print(trust: trust, hasToken: client.hasToken)
      switch event {
      case .warning(.noAnswer), .warning(.refused): outage.withLockedValue { $0 = line }
      case .warning, .value, .recovered:
        outage.withLockedValue { $0 = nil }
        report(nil)
      }
      guard case .value(let stamp) = event else { continue }
      followedCluster.withLockedValue { $0 = client.cluster }
      await take(stamp)
    }
  }
}

extension ValueWatch.Event {
  /// Prints a warning with its remedy, or that it has ended. Returns the warning's line.
  @discardableResult
  func print(trust: TrustOptions, hasToken: Bool) -> String? {
    if self == .recovered { Terminal.printError(ValueWatch.recovery, level: .notice) }
    guard case .warning(let warning) = self else { return nil }
    var remedy: String?
    if case .noAnswer(let failures) = warning { remedy = failures.remedy }
    if case .refused(let failures) = warning, failures.contains(where: { $0.refusal?.status == 401 }) {
      remedy = trust.adviceOnToken(hasToken: hasToken)
    }
    let line = "\(warning)" + (remedy.map { "; \($0)" } ?? "")
    Terminal.printError(line)
    return line
  }
}
