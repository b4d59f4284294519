// Checks that only addresses that a process had are members, and that no node marks one dead on a rumour alone.

internal import UnumCore

/// The rules of the member list of one process.
struct DeathRules {
  /// A member that the process suspects.
  private struct Suspect {
    var address: Address
    /// The process's pings to it since the suspicion began or it last answered, plus those of the failed probe.
    var pings: Int
    /// The nonces of the latest pings, and when they were sent.
    var nonces: [(nonce: UInt64, at: Instant)] = []
    /// Whether another member has declared the suspect dead.
    var isDeclared = false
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

  /// Checks that each death follows a suspicion and enough unanswered pings. `slots` counts all addresses ever used.
  mutating func check(_ step: Step, slots: Int, _ findings: inout ViolationCollector) {
    if case .portAnswered(let address, let isOpen) = step.event {
      if isOpen { refused.remove(address) } else { refused.insert(address) }
    }
    if !suspects.isEmpty, case .received(let bytes, _) = step.event { resetMissedPings(after: bytes, at: step.time) }
    defer { if !suspects.isEmpty, slots > smallCluster { markDeclaredDeaths(in: step.event) } }
    if !suspects.isEmpty, slots > smallCluster { markDeclaredDeaths(in: step.event) }
    for effect in step.effects {
      switch effect {
      case .send(let bytes, let address):
        guard !suspects.isEmpty, DatagramPreview(bytes)?.kind == .ping,
          let index = suspects.firstIndex(where: { $0.address == address })
        else { continue }
        suspects[index].pings += 1
        if let message = try? Wire.decode(bytes, cluster: cluster) {
          suspects[index].nonces.append((message.nonce, step.time))
        }
      case .report(.memberChanged(_, let address, let from, let to, let reason)):
        if Host.slot(of: address).map({ $0 >= slots }) ?? true {
          findings.broken(.membersExist, "no process ever had \(address)")
        }
        // An earlier refusal came from the port of an earlier process.
        if to == .alive { refused.remove(address) }
        let suspect = suspects.first { $0.address == address }
        let pings = suspect?.pings ?? 0
        suspects.removeAll { $0.address == address }
        if to == .suspect {
          // A failed probe has already pinged it, perhaps as often as a death needs.
          suspects.append(Suspect(address: address, pings: reason == .probeFailed ? pingsBeforeDeath : 0))
        }
        guard to == .dead, from == .alive || from == .suspect else { continue }
        if pings < (suspect?.isDeclared == true ? 1 : pingsBeforeDeath) || from == .alive {
          findings.broken(.deathIsProven, "\(address) is called dead after \(pings) pings")
        }
        if case .portRefused = reason, !refused.contains(address) {
          findings.broken(.deathIsProven, "\(address) is called dead for a port that did not refuse")
        }
      default: continue
      }
    }
  }

  /// Records deaths that other members have declared, after which one ping is enough in a large cluster. The datagram
  /// that says so may end a suspicion or begin one, so we look before and after the step's effects.
  private mutating func markDeclaredDeaths(in event: Event) {
    guard case .received(let bytes, _) = event, let message = try? Wire.decode(bytes, cluster: cluster)
    else { return }
    for record in message.rumours where record.state == .dead {
      if let index = suspects.firstIndex(where: { $0.address == record.address }) { suspects[index].isDeclared = true }
    }
  }

  /// Resets the missed pings of a suspect that answers. One answer per ping counts, because networks duplicate.
  private mutating func resetMissedPings(after bytes: [UInt8], at now: Instant) {
    guard let peek = DatagramPreview(bytes), peek.kind == .ack,
      let index = suspects.firstIndex(where: { $0.address == peek.sender }),
      let message = try? Wire.decode(bytes, cluster: cluster),
      let ping = suspects[index].nonces.firstIndex(where: { $0.nonce == message.nonce })
    else { return }
    // A node forgets its requests after five seconds. An answer around that time may or may not count.
    let isInTime = now - suspects[index].nonces.remove(at: ping).at < .seconds(4)
    if isInTime { suspects[index].pings = 0 }
  }
}
