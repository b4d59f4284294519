// What can be done to a cluster. Actions are values, so that we can print, replay and thin out a schedule of faults.

package import UnumCore

/// Something done to a cluster from outside. If an action makes no sense when its time comes (a crash of a host that is
/// down), it is skipped, so that any part of a schedule is still a valid schedule. The first `Int` of a case is the
/// number of the host.
package enum Action: Equatable, Sendable {
  /// A process starts on a host that is down.
  case start(Int)
  /// Kills the process, as `kill -9` does.
  case crash(Int)
  /// A host that is down gets an unused address.
  case move(Int)
  /// Two hosts that are down exchange their addresses.
  case swapAddresses(Int, Int)
  /// The host's next process gets these seeds, and perhaps `--alone`. The host must be down.
  case configure(Int, seeds: [[Int]], startsAlone: Bool = false)
  /// A running host gets an unused address, and its process goes on advertising the old one.
  case renumber(Int)
  /// The process notices that its host has another address.
  case detect(Int)
  /// SIGSTOP: datagrams wait in the socket's buffer.
  case pause(Int)
  /// SIGCONT.
  case resume(Int)
  /// SIGTERM: the process leaves and ends.
  case leave(Int)
  /// A client writes.
  case set(Int, Int64)
  /// A client asks for any write.
  case write(Int, Write)
  /// A client asks this host for the cluster's status.
  case askStatus(Int)
  /// The host's process has these alarms from now on.
  case setAlarms(Int, AlarmSet)
  /// Somebody outside the cluster posts a notify: a generation this far above the host's, and a value.
  case notify(Int, ahead: UInt64, Int64)
  /// A notify from outside, with a generation this far below the host's ceiling; above it if negative.
  case notifyNearCeiling(Int, below: Int64, Int64)
  /// The host's machine vanishes with its process, without sending anything.
  case vanish(Int)
  /// Something on the way, such as a firewall, resets the connections to the host.
  case reset(Int)
  /// A firewall forgets the connections to the host: their other ends are never told.
  case forget(Int)
  /// A firewall forgets connections to the host that were idle for this long; nil ends that.
  case setIdleTimeout(Int, Duration?)
  /// A proxy starts or stops serving the host's HTTP port. It accepts connections even while the process is down.
  case proxy(Int, isOn: Bool)
  /// The wall clock is set forward or back.
  case turnClock(Int, by: Duration)
  /// The monotonic clock jumps. Backwards, this may only take back time in which the process was paused.
  case shiftUptime(Int, by: Duration)
  /// The clocks run too fast by this many parts per million. The host must be down.
  case drift(Int, Int64)
  /// The host is busy: everything on it happens late, by up to this much. Zero ends that.
  case slow(Int, Duration)
  /// These hosts have to share one processor.
  case share(FaultID, CPUModel, among: [Int])
  /// If true, the host's HTTP port refuses connections, as if bound to loopback. False, or a restart, ends that.
  case refuseHTTP(Int, Bool)
  /// The host's disk, if it has one, fails until the next process starts.
  case breakDisk(Int)
  /// The host's disk is replaced by an empty one, or by a clone of the machine image. The host must be down, and a
  /// voter if the cluster has voters.
  case wipe(Int)
  /// The host's disk becomes full, or has room again.
  case fillDisk(Int, isFull: Bool)
  /// Each sync that the host's disk begins from now on takes this much longer. Zero ends that.
  case slowDisk(Int, Duration)
  /// Replaces the keys of a host that has some, and tells its process.
  case rekey(Int, KeyRing<SimulatedKey>)
  /// From now on the host's datagrams come from an address other than the one where it is reached.
  case map(FaultID, Int, PortMapping)
  /// The host's next process advertises the address of the host `as`, or its own again if that is nil. The host must be
  /// down.
  case advertise(Int, as: Int?)
  /// The host's next process speaks `FutureWireFormat` if true, and our version if false. The host must be down.
  case upgrade(Int, Bool)
  /// These impairments begin.
  case impair(FaultID, [Impairment])
  /// These conditions are added to the current ones.
  case worsen(FaultID, NetworkConditions)
  /// Changes how the name server responds.
  case name(NameServerBehaviour)
  /// Names do not resolve.
  case loseNames(FaultID)
  /// Look-ups take this long.
  case slowNames(FaultID, Duration)
  /// Names resolve to the wrong addresses.
  case misname(FaultID, NameLie)
  /// The adversary floods a host.
  case flood(FaultID, Int, Flood)
  /// Ends an impairment, conditions, a fault of the name server, a flood, a mapping or the sharing of a processor.
  case end(FaultID)
  /// The adversary sends the host random bytes.
  case noise(Int)
  /// The adversary sends the host a well-formed datagram with false claims.
  case lie(Int)
  /// The adversary sends the host a lie with another host's address and cookie.
  case forge(Int, as: Int)

  // Only with voters.

  /// A client asks for an operation, perhaps with a timeout of its own.
  case operate(Int, ConsensusOperation.Change, if: OperationCondition?, within: Duration? = nil)
  /// Many clients' writes start in one turn of the host's loop.
  case writeTogether(Int, [Write.Change])
  /// If false, an empty directory replaces the host's disk; if true, the disk returns. The host must be a voter that is
  /// down.
  case mount(Int, Bool)
  /// Somebody copies a voter's disk.
  case backUp(Int)
  /// The last backup replaces the disk. The host must be a voter that is down.
  case restore(Int)
  /// The host's next process gets an empty disk and the name of the host `as`. Pass the host's own number to restore
  /// its name. The host must be down.
  case rename(Int, as: Int)
  /// Arms a power cut that a later vote triggers.
  case armPowerCut(PowerCut)
  /// Cancels the armed power cut, if no vote has triggered it yet.
  case disarmPowerCut
  /// The adversary sends the host a consensus message in the name of the voter `as`.
  case forgeVote(Int, as: Int)

  static func unmountDisk(_ host: Int) -> Action { .mount(host, false) }
  static func remountDisk(_ host: Int) -> Action { .mount(host, true) }
}

extension Write {
  /// How long simulated clients usually wait for copies: so briefly that the wait is over before a trial's last checks.
  static let usualWait: Duration = .milliseconds(500)

  /// This write, with a client that waits for its copies.
  package func waiting(for goal: CopyGoal, within timeout: Duration? = nil) -> Write {
    Write(change, waitFor: goal, timeout: timeout ?? Write.usualWait, isForced: isForced)
  }
}

/// The condition of a client's operation.
package enum OperationCondition: Equatable, Sendable {
  /// The stamp that the client's node shows.
  case shown
  /// The last stamp that was committed.
  case committed
  /// The generation that the client's node shows, with a value that nobody writes.
  case wrongValue
}

/// A power cut that comes when a voter stores a vote.
package struct PowerCut: Equatable, Sendable {
  /// How many votes are stored before the one that triggers the cut.
  var votes: Int
  /// The time from the write of the triggering vote to the cut. The cut may come before or after the vote's sync.
  var delay: Duration
  var outage: Duration
  /// Whether all voters lose their power, or only this one.
  var hitsAll: Bool
  /// Whether the triggering voter loses its disk too.
  var wipes: Bool
}
