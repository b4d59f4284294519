// Warns once of each given name that cannot be looked up.
//
// While another address works, nothing else would show a mistyped host, or a word that was never meant as an address.

import NIOConcurrencyHelpers
import UnumClient

enum UnresolvedNames {
  /// How long a command runs before it warns. Most commands have ended by then, and their errors name the addresses.
  private static let warningDelay: Duration = .seconds(2)
  /// How long look-ups may delay a command's exit. A working name server responds well within it.
  private static let exitTimeout: Duration = .seconds(1)
  /// One set for the whole process, because a watch may replace its client.
  private static let reportedAddresses = NIOLockedValueBox(Set<String>())

  /// Leaves out the warning for addresses that the command's own output covers.
  static func markReported(_ addresses: [String]) { reportedAddresses.withLockedValue { $0.formUnion(addresses) } }

  static func warnDuringWork(of client: ClusterClient) async {
    guard await Task.sleepUnlessCancelled(for: warningDelay) else { return }
    let failures = await client.lookupFailures()
    // A command that is left without any address says so itself.
    let hasOtherAddress = failures.count < client.addresses.count
    if hasOtherAddress, !Task.isCancelled { warn(of: failures) }
  }

  static func warnAfterWork(of client: ClusterClient) async {
    let areAllReported = reportedAddresses.withLockedValue { $0.isSuperset(of: client.addresses) }
    if !areAllReported { warn(of: await client.lookupFailures(within: exitTimeout)) }
  }

  private static func warn(of failures: [NodeError]) {
    for failure in failures {
      let isNew = reportedAddresses.withLockedValue { $0.insert(failure.address).inserted }
      guard isNew else { continue }
      let remedy = failure.isNameUnknown ? "Correct or remove it" : nil
      Terminal.printError("warning: an address is unused: \(failure)".adding(sentence: remedy))
    }
  }
}
