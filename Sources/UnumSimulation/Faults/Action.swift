// What can be done to a cluster. Actions are values, so that we can print, replay and thin out a schedule of faults.

package import UnumCore

/// Something done to a cluster from outside. If an action makes no sense when its time comes (a crash of a host that is
/// down), it is skipped, so that any part of a schedule is still a valid schedule.
package enum Action: Equatable, Sendable {
  /// A process starts on a host that is down.
  case start(Int)
  /// `kill -9`.
  case crash(Int)
  /// The host gets an address that nobody had; for a host that is down.
  case move(Int)
  /// The same for a host whose process runs, and goes on advertising the old address.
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
  /// A client asks for any change that needs no voters.
  case write(Int, Write.Change)
  /// A client wants to know when enough members have what the host holds now.
  case awaitCopies(Int, CopyGoal)
  /// Somebody outside the cluster posts a notify: a generation this far above the host's, and a value.
  case notify(Int, ahead: UInt64, Int64)
  /// The same with a generation this far below the highest that the host accepts from outside, or above it.
  case notifyNearCeiling(Int, below: Int64, Int64)
  /// The host's machine vanishes with its process, without sending anything.
  case vanish(Int)
  /// Something on the way, such as a firewall, resets the connections to the host.
  case reset(Int)
  /// A firewall forgets the connections to the host: their other ends are never told.
  case forget(Int)
  /// From now on something on the way to the host forgets connections that were idle for this long; nil ends that.
  case setIdleTimeout(Int, Duration?)
  /// A proxy starts or stops serving the host's HTTP port. It accepts connections whether or not the process runs.
  case proxy(Int, Bool)
  /// The wall clock is set forward or back.
  case turnClock(Int, by: Duration)
  /// The clocks run this many millionths too fast; for a host that is down.
  case drift(Int, Int64)
  /// The host is busy: everything on it happens late, by up to this much. Zero ends that.
  case slow(Int, Duration)
  /// These hosts have to share one processor.
  case share(FaultID, CPUModel, among: [Int])
  /// From now on the host's HTTP port refuses connections, as one that is bound to loopback does, or accepts them
  /// again. A process that starts accepts them.
  case refuseHTTP(Int, Bool)
  /// No more writes get to the host's disk until the next process starts; for a host that has one.
  case breakDisk(Int)
  /// The host's disk has no room from now on, or has room again.
  case fillDisk(Int, Bool)
  /// Each sync that the host's disk begins from now on takes this much longer. Zero ends that.
  case slowDisk(Int, Duration)
  /// The host has these keys from now on, and its process learns of them; for a host that has some.
  case rekey(Int, KeyRing<SimulatedKey>)
  /// From now on the host's datagrams come from an address other than the one where it is reached.
  case map(FaultID, Int, PortMapping)
  /// The host's next process advertises this host's address, or its own again; for a host that is down.
  case advertise(Int, as: Int?)
  /// The host's next process speaks the made-up later version, or ours again; for a host that is down.
  case upgrade(Int, Bool)
  /// These impairments begin.
  case impair(FaultID, [Impairment])
  /// These conditions are added to those that hold.
  case worsen(FaultID, Conditions)
  /// The name server answers like this from now on.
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
  /// The adversary sends the host bytes: random ones, or a well-formed lie.
  case noise(Int)
  case lie(Int)
  /// The same with a lie that seems to come from another host's address.
  case forge(Int, as: Int)

  // Only with voters.

  /// A client asks for an operation, perhaps with a timeout of its own.
  case operate(Int, ConsensusOperation.Change, if: OperationCondition?, within: Duration? = nil)
  /// The host gets an empty disk; for a voter that is down.
  case wipe(Int)
  /// The host gets an empty directory in place of its disk, or its disk again; for a voter that is down.
  case mount(Int, Bool)
  /// Somebody copies a voter's disk.
  case backUp(Int)
  /// The last copy replaces the disk; for a voter that is down.
  case restore(Int)
  /// The host's next process has an empty disk and this host's name, which may be its own again; for a host that is
  /// down.
  case rename(Int, as: Int)
  /// Arms a power cut that a later vote triggers; nil disarms it.
  case powerCut(PowerCut?)
  /// The adversary sends the host a consensus message, as this voter might.
  case forgeVote(Int, as: Int)
}

/// The condition of a client's operation.
package enum OperationCondition: Equatable, Sendable {
  /// The stamp that its node shows.
  case shown
  /// The last stamp that was committed.
  case committed
  /// The generation that its node shows, with a value that nobody writes.
  case wrongValue
}

/// A power cut that comes when a voter stores a vote.
package struct PowerCut: Equatable, Sendable {
  /// How many votes it lets pass.
  var votes: Int
  /// How long after the write it happens, which may be before the sync or after it.
  var delay: Duration
  var outage: Duration
  /// Whether all voters lose their power, or only this one.
  var hitsAll: Bool
  /// Whether this one loses its disk too.
  var wipes: Bool
}
