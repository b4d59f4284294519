// The network between simulated hosts: it decides what happens to each datagram.
//
// Every kind of fault draws from its own generator for every datagram, whether or not the fault is on. So switching off
// one kind of fault does not shift the draws of the other kinds, as long as the nodes send the same datagrams.

internal import UnumCore

/// The network: its conditions, its impairments and the generators of its faults.
struct Network {
  /// A copy of a datagram that will arrive.
  struct Arrival {
    var packet: Packet
    var to: Address
    var delay: Duration
  }

  private let base: NetworkConditions
  private var addedConditions: [(id: FaultID, conditions: NetworkConditions)] = []
  private var impairments: [(id: FaultID, list: [Impairment])] = []
  private(set) var conditions: NetworkConditions
  private var lossGenerator: Generator
  private var burstGenerator: Generator
  private var delayGenerator: Generator
  private var duplicationGenerator: Generator
  private var damageGenerator: Generator
  private var replayGenerator: Generator
  /// When the burst of losses to each host ends.
  private var burstUntil: [Instant] = []
  /// Old datagrams to replay. New ones replace them at random, so that some very old ones stay.
  private var pastDatagrams: [(packet: Packet, to: Address)] = []

  init(seed: UInt64, conditions: NetworkConditions) {
    base = conditions
    self.conditions = conditions
    lossGenerator = Generator(seed: seed, for: "loss")
    burstGenerator = Generator(seed: seed, for: "burst")
    delayGenerator = Generator(seed: seed, for: "delay")
    duplicationGenerator = Generator(seed: seed, for: "duplication")
    damageGenerator = Generator(seed: seed, for: "damage")
    replayGenerator = Generator(seed: seed, for: "replay")
  }

  mutating func addHost() { burstUntil.append(Instant(microseconds: 0)) }

  mutating func impair(_ id: FaultID, _ list: [Impairment]) { impairments.append((id, list)) }

  mutating func worsen(_ id: FaultID, _ conditions: NetworkConditions) {
    addedConditions.append((id, conditions))
    updateConditions()
  }

  mutating func end(_ id: FaultID) {
    impairments.removeAll { $0.id == id }
    addedConditions.removeAll { $0.id == id }
    updateConditions()
  }

  private mutating func updateConditions() {
    conditions = addedConditions.reduce(base) { $0.combined(with: $1.conditions) }
  }

  /// Whether both datagrams and HTTP are completely blocked from one host to the other.
  func isCut(from: Int, to: Int) -> Bool {
    let httpLoss = lossRate(from: from, to: to) { !$0.sparesHTTP }
    return httpLoss >= 1
  }

  /// Whether the path from one host to the other is free of impairments.
  func isUnimpaired(from: Int, to: Int) -> Bool { lossRate(from: from, to: to) == 0 }

  /// Whether the network as a whole is lossless and fast; single paths may still be impaired. Datagrams then arrive
  /// within a few milliseconds, or within some tens if they are reordered.
  var isQuiet: Bool {
    let isLossless = conditions.loss == 0 && conditions.burst == 0
    let isIntact = conditions.corruption == 0 && conditions.truncation == 0
    let isFast = conditions.tail == 0 && conditions.delay + conditions.jitter <= .milliseconds(3)
    return isLossless && isIntact && isFast && conditions.sites.isEmpty
  }

  /// The highest loss rate among the impairments of a path that satisfy `isRelevant`.
  private func lossRate(from: Int, to: Int, where isRelevant: (Impairment) -> Bool = { _ in true }) -> Double {
    var pathLoss = 0.0
    for (_, list) in impairments {
      for impairment in list where impairment.from.includes(from) && impairment.to.includes(to) {
        if isRelevant(impairment) { pathLoss = max(pathLoss, impairment.loss) }
      }
    }
    return pathLoss
  }

  /// Adds to `arrivals` the copies of a datagram that will arrive. `sender` is nil for the adversary, which no
  /// impairment affects, and `receiver` is nil if no host has the address.
  mutating func carry(
    _ packet: Packet, sender: Int?, to: Address, receiver: Int?, at time: Instant, into arrivals: inout [Arrival]
  ) {
    keepForReplay(packet, to)
    if replayGenerator.chance(conditions.replay), !pastDatagrams.isEmpty {
      let old = pastDatagrams[replayGenerator.below(pastDatagrams.count)]
      arrivals.append(Arrival(packet: old.packet, to: old.to, delay: drawDelay()))
    }
    let copies = duplicationGenerator.chance(conditions.duplication) ? 2 : 1
    for _ in 0..<copies {
      let isLost = lossGenerator.chance(conditions.loss)
      let isLostInBurst = drawBurstLoss(to: receiver, at: time)
      let transitTime = drawDelay() + conditions.distance(from: sender, to: receiver)
      var delivered = packet
      delivered.bytes = drawDamage(to: packet.bytes)
      guard let receiver, !isLost, !isLostInBurst else { continue }
      if let sender {
        let pathLoss = lossRate(from: sender, to: receiver) { $0.affectsDatagram(ofSize: packet.bytes.count) }
        if pathLoss >= 1 { continue }
        if pathLoss > 0, lossGenerator.chance(pathLoss) { continue }
      }
      arrivals.append(Arrival(packet: delivered, to: to, delay: transitTime))
    }
  }

  /// Draws a one-way delay between two hosts.
  mutating func drawDelay() -> Duration {
    let jitter = delayGenerator.below(Int(conditions.jitter.microseconds) + 1)
    var delay = conditions.delay.microseconds + Int64(jitter)
    if delayGenerator.chance(conditions.tail) {
      // A Pareto tail: multiply `tailDelay` by 1000/n, for a random n from 1 to 1000.
      delay += conditions.tailDelay.microseconds * 1000 / Int64(1 + delayGenerator.below(1000))
    }
    if delayGenerator.chance(conditions.reordering) {
      delay += Int64(delayGenerator.below(Int(conditions.reorderDelay.microseconds) + 1))
    }
    return .microseconds(delay)
  }

  /// Draws whether a burst of losses begins, and returns whether one is in progress for this receiver.
  private mutating func drawBurstLoss(to receiver: Int?, at time: Instant) -> Bool {
    let burstBegins = burstGenerator.chance(conditions.burst)
    guard let receiver else { return false }
    if burstBegins { burstUntil[receiver] = time + conditions.burstLength }
    return time < burstUntil[receiver]
  }

  /// Returns the bytes, perhaps corrupted or truncated.
  private mutating func drawDamage(to bytes: [UInt8]) -> [UInt8] {
    var bytes = bytes
    if damageGenerator.chance(conditions.corruption), !bytes.isEmpty {
      let flippedBits = damageGenerator.number(in: 1...8)
      for _ in 0..<flippedBits {
        bytes[damageGenerator.below(bytes.count)] ^= 1 << UInt8(damageGenerator.below(8))
      }
    }
    if damageGenerator.chance(conditions.truncation) { bytes.removeLast(damageGenerator.below(bytes.count + 1)) }
    return bytes
  }

  private mutating func keepForReplay(_ packet: Packet, _ to: Address) {
    if pastDatagrams.count < Network.maximumPastDatagrams {
      pastDatagrams.append((packet, to))
    } else if conditions.replay > 0, replayGenerator.chance(0.1) {
      pastDatagrams[replayGenerator.below(pastDatagrams.count)] = (packet, to)
    }
  }

  /// How many past datagrams are kept. They range from the cluster's first seconds to the present.
  private static let maximumPastDatagrams = 512
}
