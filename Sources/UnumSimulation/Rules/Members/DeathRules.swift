// Checks that a process has really run at each member's address, and that no node marks a member dead on a rumour
// alone.

internal import UnumCore

/// The rules of the member list of one process.
struct DeathRules {
  /// A member that the process suspects.
  private struct Suspect {
    var address: Address
    /// The pings sent to the suspect since the suspicion began or since its last ack, plus those of the failed probe.
    var missedPings: Int
    /// The nonces of the latest pings, and when they were sent.
    var pings: [(nonce: UInt64, sentAt: Instant)] = []
    /// Whether another member has declared the suspect dead.
    var isDeclaredDead = false
  }

  private let pingsBeforeDeath: Int
  private let smallCluster: Int
  private var suspects: [Suspect] = []
  /// Members whose ports refused this process at its last attempt.
  private var refused: Set<Address> = []
  private let cluster: UInt64

  init(_ settings: Settings = Settings()) {
    cluster = Hash.of(settings.clusterIdentity)
    pingsBeforeDeath = settings.pingsBeforeDeath
    smallCluster = settings.smallCluster
  }

  /// Checks that each death follows a suspicion and enough unacknowledged pings. `slots` counts all addresses ever
  /// used.
  mutating func check(_ step: Step, slots: Int, _ findings: inout ViolationCollector) {
    if case .dialCompleted(let address, let isOpen) = step.event {
      if isOpen { refused.remove(address) } else { refused.insert(address) }
    }
    if !suspects.isEmpty, case .received(let bytes, _) = step.event { resetMissedPings(after: bytes, in: step) }
    let isLargeCluster = slots > smallCluster
    if isLargeCluster { markDeclaredDeaths(in: step.event) }
    for effect in step.effects {
      switch effect {
      case .send(let bytes, let address): countPing(bytes, to: address, at: step.time)
      case .report(.memberChanged(_, let address, let oldStatus, let newStatus, let reason)):
        checkExists(address, slots: slots, &findings)
        if newStatus == .dead, let oldStatus, oldStatus.isActive {
          checkDeath(of: address, from: oldStatus, reason: reason, &findings)
        }
        recordStatus(newStatus, of: address, reason: reason)
      default: continue
      }
    }
    // Look again, for the suspects that this step has added.
    if isLargeCluster { markDeclaredDeaths(in: step.event) }
  }

  /// Counts a sent datagram if it is a ping to a suspect.
  private mutating func countPing(_ bytes: [UInt8], to address: Address, at time: Instant) {
    guard let index = suspects.firstIndex(where: { $0.address == address }) else { return }
    guard DatagramPreview(bytes)?.kind == .ping else { return }
    suspects[index].missedPings += 1
    if let message = try? Wire.decode(bytes, cluster: cluster) {
      suspects[index].pings.append((message.nonce, time))
    }
  }

  private func checkExists(_ address: Address, slots: Int, _ findings: inout ViolationCollector) {
    if let slot = Host.slot(of: address), slot < slots { return }
    findings.broken(.membersExist, "no process ever had \(address)")
  }

  private func checkDeath(
    of address: Address, from oldStatus: MemberStatus, reason: StatusChangeReason, _ findings: inout ViolationCollector
  ) {
    let suspect = suspects.first { $0.address == address }
    let missedPings = suspect?.missedPings ?? 0
    let isDeclaredDead = suspect?.isDeclaredDead == true
    let pingsNeeded = isDeclaredDead ? 1 : pingsBeforeDeath
    let skippedSuspicion = oldStatus == .alive
    if skippedSuspicion || missedPings < pingsNeeded {
      findings.broken(.deathIsProven, "\(address) is called dead after \(missedPings) pings")
    }
    if case .portRefused = reason, !refused.contains(address) {
      findings.broken(.deathIsProven, "\(address) is called dead for a port that did not refuse")
    }
  }

  private mutating func recordStatus(_ status: MemberStatus, of address: Address, reason: StatusChangeReason) {
    // The member is alive again, so any refusal that we remember concerned its previous process.
    if status == .alive { refused.remove(address) }
    suspects.removeAll { $0.address == address }
    guard status == .suspect else { return }
    // We did not count the pings of the failed probe, so we assume that they were enough for a death.
    let missedPings = reason == .probeFailed ? pingsBeforeDeath : 0
    suspects.append(Suspect(address: address, missedPings: missedPings))
  }

  /// Records deaths that other members have declared, after which one ping is enough in a large cluster.
  private mutating func markDeclaredDeaths(in event: Event) {
    guard !suspects.isEmpty else { return }
    guard case .received(let bytes, _) = event, let message = try? Wire.decode(bytes, cluster: cluster)
    else { return }
    for record in message.rumours where record.state == .dead {
      if let index = suspects.firstIndex(where: { $0.address == record.address }) {
        suspects[index].isDeclaredDead = true
      }
    }
  }

  /// Resets the missed pings of a suspect that sends an ack. Only one ack per ping counts, because networks duplicate.
  private mutating func resetMissedPings(after bytes: [UInt8], in step: Step) {
    guard let preview = DatagramPreview(bytes), preview.kind == .ack else { return }
    guard let index = suspects.firstIndex(where: { $0.address == preview.sender }) else { return }
    guard let ack = try? Wire.decode(bytes, cluster: cluster), !step.mayRefuse(ack) else { return }
    guard let pingIndex = suspects[index].pings.firstIndex(where: { $0.nonce == ack.nonce }) else { return }
    let ping = suspects[index].pings.remove(at: pingIndex)
    // A node forgets its requests after five seconds. An ack near that limit may or may not count, so we leave a margin
    // of a second.
    let isInTime = step.time - ping.sentAt < .seconds(4)
    if isInTime { suspects[index].missedPings = 0 }
  }
}
