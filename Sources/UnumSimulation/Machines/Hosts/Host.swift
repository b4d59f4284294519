package import UnumCore

/// A simulated machine: its address, its clocks, its disk and its process.
package struct Host: Sendable {
  package enum Activity: Equatable, Sendable {
    /// There is no process. Can move to: running.
    case down
    /// Can move to: down, paused.
    case running
    /// Stopped by a signal; datagrams wait in the socket. Can move to: running, down.
    case paused
  }

  package internal(set) var activity = Activity.down
  /// The index of the host's address among all addresses ever assigned (see `address(inSlot:)`).
  package internal(set) var slot: Int
  /// The number of the host's current process, so that no event for one process reaches the next.
  package internal(set) var process = 0
  package internal(set) var clock: HostClock
  /// The hosts that each of its seeds' names resolves to.
  package internal(set) var seeds: [[Int]] = []
  /// Another host's address, which the next process will advertise; nil for the host's own address.
  var borrowedAddress: Address?
  /// Another host, a voter, whose name the next process will use; nil for the host's own name.
  var namesake: Int?
  /// Whether the process advertises an address that the host no longer has.
  var advertisesOldAddress = false
  /// The settings that its next process starts with.
  package var settings: Settings
  /// The maximum delay of events while the host is busy; zero if it is not.
  var lateness = Duration.zero
  var isBusy: Bool { lateness > .zero }
  /// The shared processor that the host waits for, as a key of `Cluster.runQueues`; nil if its work takes no time.
  var sharedProcessor: FaultID?
  var isInRunQueue = false
  /// The disk where its processes store the value; nil if there is none.
  var disk: SimulatedDisk?
  /// The host's own disk while an empty one is in its place (see `Action.mount`).
  var unmountedDisk: SimulatedDisk?
  /// The last copy of the disk (see `Action.backUp`).
  var backup: SimulatedDisk?
  /// How much longer than usual a sync takes.
  var syncDelay = Duration.zero
  /// What the process knows of its file on `disk`; nil until a process has opened the file.
  var store: DiskFormat?
  /// Whether the HTTP port refuses connections, while datagrams pass.
  var refusesHTTP = false
  /// Whether a proxy on another machine accepts the connections to the HTTP port.
  var isBehindProxy = false
  /// Whether the machine is gone, and not only its process: nothing responds at its address until it starts again.
  var isGone = false
  /// Whether the process speaks `FutureWireFormat`.
  var speaksLaterVersion = false
  /// The keys that its process has, and that the next one starts with; nil if datagrams are not encrypted.
  package internal(set) var keys: KeyRing<SimulatedKey>?
  var encryption: Encryption<SimulatedKey>?
  /// Whether the process was asked to leave.
  package internal(set) var isLeaving = false
  /// The node's deadline when we last scheduled its wake-up. We draw a new lateness only when the deadline changes.
  var scheduledDeadline = Instant.distantFuture
  /// The time of a wake-up that was scheduled while the host was busy. It stays late even if the host recovers.
  var lateWakeUp: Instant?
  /// Datagrams that its process has not read yet, oldest first.
  var socket: ArraySlice<(packet: Packet, arrived: Instant)> = []
  var loadShedder = LoadShedder()
  /// When the process adopted the stamp that it published last.
  package internal(set) var stampSince = Instant(microseconds: 0)
  /// The provenance of the stamp that the process shows.
  private(set) var provenance = Provenance()
  /// Whether the process has ever shown a stamp with the mark of `Provenance.isWrittenAlone`.
  var hasHeldMark = false
  /// When the process first listed another member.
  var firstMemberAt: Instant?
  /// The traffic of all the host's processes.
  package internal(set) var sent = Traffic()
  /// How many datagrams have reached the machine, whether or not a process was there to read them.
  var arrivals = 0

  init(slot: Int, clock: HostClock, settings: Settings) {
    self.slot = slot
    self.clock = clock
    self.settings = settings
  }

  static func name(_ host: Int) -> String { "n\(host)" }

  /// The address in this slot: 10.0.0.1 and up.
  package static func address(inSlot slot: Int) -> Address {
    Address(ipv4: firstAddress + UInt32(slot), port: DefaultPort.gossip)
  }

  /// The slot of an address; nil for one that no host can have.
  package static func slot(of address: Address) -> Int? {
    guard address.isIPv4, address.port == DefaultPort.gossip else { return nil }
    let offset = Int(address.low & 0xFFFF_FFFF) - Int(firstAddress)
    guard (0..<slotCount).contains(offset) else { return nil }
    return offset
  }

  /// Sets the seeds of the next process. A seed's name says which hosts it stands for, because nodes with the same
  /// seeds must propose the same identity, and nodes with other seeds another.
  mutating func setSeeds(_ seeds: [[Int]], in domain: String) {
    self.seeds = seeds
    settings.seeds = seeds.map { $0.map(Host.name).joined(separator: "-") + domain }
  }

  /// Records the provenance of the stamp that the process shows now.
  mutating func show(_ provenance: Provenance) {
    self.provenance = provenance
    if provenance.isWrittenAlone { hasHeldMark = true }
  }

  /// Replaces the keys of the host and its process, as an operator does with the key file and a signal.
  mutating func replaceKeys(with keys: KeyRing<SimulatedKey>) {
    self.keys = keys
    encryption?.use(keys)
  }

  /// The time left of a timer, according to the host's file.
  var timeLeftOnDisk: Duration? { store?.last.timeLeft }

  var provenanceOnDisk: Provenance { store?.last.provenance ?? Provenance() }

  package var address: Address { Host.address(inSlot: slot) }

  /// How many datagrams a socket holds: about the receive buffer that `UDPTransport` asks the kernel for.
  static let socketCapacity = 2700
  private static let firstAddress: UInt32 = 0x0A00_0001
  private static let slotCount = 1 << 20
}
