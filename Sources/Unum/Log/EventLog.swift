// Turns events that others can cause at any rate into lines of the log, within the limits of `LineLimits`.
//
// Any thread may log. The decision takes a short lock, and the text is only made for lines that are written, so a flood
// costs next to nothing here. A timer is set only while an entry is pending, so that the last value of a burst appears
// even if nothing happens after it.

import Logging
import NIOConcurrencyHelpers
import NIOCore
import UnumCore

/// Logs the events of one node.
final class EventLog: Sendable {
  private let lines: NIOLockedValueBox<LogLines>
  private let log: NodeLog
  private let loop: any EventLoop
  private let limits = NIOLockedValueBox(LineLimits())

  /// - Parameter loop: for the timers.
  init(lines: LogLines, log: NodeLog, loop: any EventLoop) {
    self.lines = NIOLockedValueBox(lines)
    self.log = log
    self.loop = loop
  }

  /// Notes the node's address, for the lines about it.
  func use(_ advertised: AdvertisedAddress) { lines.withLockedValue { $0.advertised = advertised } }

  /// Logs an entry, now or within a second.
  func record(_ entry: LogEntry, _ kind: LineKind) {
    switch limits.withLockedValue({ $0.add(entry, kind, at: Instant.sinceBoot) }) {
    case .log: write(entry)
    case .wait(let time):
      let wait = time - Instant.sinceBoot
      loop.scheduleTask(in: .microseconds(wait.microseconds)) { [self] in release(kind) }
    case .join: break
    }
  }

  /// Logs all pending entries. Once a node has ended, there is no reason to hold them back.
  func logHeldBack() {
    for kind in LineKind.allCases { release(kind) }
  }

  private func release(_ kind: LineKind) {
    let sum = limits.withLockedValue { $0.release(kind, at: Instant.sinceBoot) }
    if let sum { write(sum.last, others: sum.others) }
  }

  private func write(_ entry: LogEntry, others: UInt64 = 0) {
    for line in lines.withLockedValue({ $0 }).lines(for: entry, others: others) { log.write(line) }
  }
}
