/// The kinds of fault, and of load, that a schedule may hold.
package enum FaultKind: String, CaseIterable, Sendable {
  // The network.
  case loss, burstLoss, slowNetwork, heavyTail, duplication, reordering, corruption, truncation, replay
  // Which hosts reach each other.
  case oneWayCut, partition, manyWayPartition, partialPartition
  case lossyLink, flappingLink, outage, firewall, smallPaths, portMapping
  // Processes and machines.
  case crash, crashOfMany, vanish, restartOfAll, restartInThePast, move, renumbering, leave, duplicateAddress, upgrade
  case pause, longPause, busyHost, clockJump, clockDrift, clockSkew, unsetClock
  case refusedHTTP, resets, halfOpen, idleTimeout, proxy
  case brokenDisk, fullDisk, slowDisk, hangingDisk, rotation, overload
  // The world outside.
  case lostNames, slowNames, oddNames, falseNames, noise, lies, forgeries, flood
  // Only without voters: what the cluster's identity must withstand.
  case emptiedDisk, secondCluster, triedAlone
  // Load.
  case writes, notifies, highNotifies, copies, timedWrites, forcedWrites, splitWrites
  // Only with voters.
  case operations, turmoil, powerCut, wipedDisk, duplicateName, forgedVotes, voterPartition, emptyStart, restoredDisk
  case clonedDisk, sites, fullBatches

  /// The kinds that apply to a cluster without voters: all those declared before `operations`.
  package static let plain = Array(allCases.prefix { $0 != .operations })

  /// Whether this kind restarts processes, or makes a running process start over, as a change of address does.
  var endsProcesses: Bool {
    switch self {
    case .crash, .crashOfMany, .vanish, .restartOfAll, .restartInThePast, .move, .leave, .clockDrift, .duplicateAddress,
      .upgrade, .brokenDisk, .fullDisk, .renumbering, .turmoil, .powerCut, .wipedDisk, .duplicateName, .emptyStart,
      .restoredDisk, .clonedDisk, .unsetClock, .emptiedDisk, .secondCluster, .triedAlone:
      true
    default: false
    }
  }

  /// Whether this kind needs the hosts of `Guests`.
  var needsGuests: Bool { self == .secondCluster || self == .triedAlone }

  /// The faults that every network has.
  package static let common: [FaultKind] = [
    .loss, .duplication, .partition, .crash, .pause, .writes, .notifies,
  ]
}
