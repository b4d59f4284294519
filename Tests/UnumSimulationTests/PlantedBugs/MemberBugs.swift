// Planted bugs in membership: whose claims a node accepts, when it declares a death, and which members it lists.
//
// Each entry names a mistake and the rule that must catch it, `under` the faults that expose it. `noOtherRule` says
// that only this rule catches it. The closure imitates the mistake by changing a node's events, effects or status, on
// one buggy host unless it assigns a hook such as `bug.event` or says `OnAllHosts`. Returning nil drops an event.

import UnumCore
import UnumSimulation

/// Faults that make members suspect, so that their responses matter.
private let suspicionFaults: [FaultKind] = [.pause, .loss, .crash, .writes]

enum MemberBugs {
  static let all: [PlantedBug] = safetyBugs + convergenceBugs

  private static let safetyBugs: [PlantedBug] = [
    PlantedBug(
      "a node that nothing reaches accuses the others",
      breaks: .deafAccuseNobody, noOtherRule: true, under: [.outage], for: .seconds(30)
    ) { bug in
      var incarnations: [Address: UInt64] = [:]
      var suspects = SuspectTracker()
      bug.changeEffects { event, effects in
        if let sender = event.message?.sender { incarnations[sender.address] = sender.incarnation }
        suspects.observe(effects)
        // Add an accusation to each datagram that goes to a suspect.
        return effects.rewritten { message, to in
          guard suspects.contains(to), message.rumours.isEmpty, let incarnation = incarnations[to] else { return }
          let accuser = message.sender.address
          message.rumours = [
            Record(address: to, incarnation: incarnation, state: .suspect, name: "n", httpPort: 0, accuser: accuser)
          ]
        }
      }
    },
    PlantedBug(
      "a newcomer is announced before it has responded",
      breaks: .membersExist, noOtherRule: true, under: [.lies]
    ) { bug in
      bug.changeEffects { event, effects in
        guard let source = event.source, !source.isHost else { return effects }
        let report = Report.memberChanged(name: "", source, from: nil, to: .alive, because: .joined)
        return effects + [.report(report)]
      }
    },
    PlantedBug("another member's incarnation is raised, once", breaks: .incarnationsAreOwn, noOtherRule: true) { bug in
      var isDone = false
      bug.changeEffects { _, effects in
        effects.rewritten { message, to in
          let index = message.rumours.firstIndex { record in
            let isAboutThirdNode = record.address != to && record.address != message.sender.address
            return isAboutThirdNode && record.state == .alive
          }
          guard !isDone, let index else { return }
          message.rumours[index].incarnation += 1
          isDone = true
        }
      }
    },
    PlantedBug(
      "any sender that claims a member's address is trusted as that member",
      breaks: .incarnationsAreOwn, under: [.duplicateAddress, .writes], for: .seconds(30)
    ) { bug in
      var cookies = SeenCookies()
      bug.changeEvents { event in
        cookies.observe(event)
        guard let source = event.source, source.isHost else { return event }
        guard let claimed = event.message?.sender.address, claimed != source else { return event }
        return event.rewritten(from: claimed) { $0.sender.cookie = cookies[claimed] }
      }
    },
    PlantedBug(
      "an accusation is passed on in the seed's name",
      breaks: .accusationsAreOwn, noOtherRule: true, under: suspicionFaults
    ) { bug in
      bug.changeEffects { _, effects in
        effects.rewritten { message, _ in
          for index in message.rumours.indices where message.rumours[index].accuser != nil {
            message.rumours[index].accuser = Host.address(inSlot: 0)
          }
        }
      }
    },
    PlantedBug(
      "a refutation counts only when it comes again",
      breaks: .firstHandClaimCounts, noOtherRule: true, under: suspicionFaults
    ) { bug in
      // Remove a member's own record from the first datagram that has its new incarnation.
      var highestIncarnations: [Address: UInt64] = [:]
      bug.changeEvents { event in
        guard let sender = event.message?.sender, sender.address == event.source else { return event }
        guard let highest = highestIncarnations[sender.address] else {
          highestIncarnations[sender.address] = sender.incarnation
          return event
        }
        guard sender.incarnation > highest else { return event }
        highestIncarnations[sender.address] = sender.incarnation
        return event.withoutRumours(about: sender.address)
      }
    },
    PlantedBug(
      "every member that we hear is assumed to hold our stamp",
      breaks: .copiesAreShownTruly, noOtherRule: true
    ) { bug in
      var held = Stamp.initial
      bug.changeEffects { _, effects in
        for case .publish(let stamp) in effects { held = stamp }
        return effects
      }
      bug.changeReceivedMessages { $0.stamp = max($0.stamp, held) }
    },
    PlantedBug("one missed ping is a death", breaks: .deathIsProven, noOtherRule: true, under: suspicionFaults) { bug in
      bug.changeSettingsOnAllHosts { settings in
        settings.pingsBeforeDeath = 1
        settings.suspicionMinimum = .milliseconds(50)
        settings.suspicionMaximum = .milliseconds(50)
      }
    },
    PlantedBug(
      "an expired suspicion is reported as a refused port",
      breaks: .deathIsProven, noOtherRule: true, under: [.vanish]
    ) { bug in
      bug.changeEffects { _, effects in
        effects.map { effect in
          guard case .report(.memberChanged(let name, let address, let from, .dead, let trueReason)) = effect,
            case .suspicionExpired(let pings) = trueReason
          else { return effect }
          let reason = StatusChangeReason.portRefused(missedPings: pings)
          return .report(.memberChanged(name: name, address, from: from, to: .dead, because: reason))
        }
      }
    },
    PlantedBug(
      "a restarted member is declared dead because its port refused before the restart",
      breaks: .deathIsProven, under: [.crash, .writes]
    ) { bug in
      var refused: Set<Address> = []
      bug.changeEffects { event, effects in
        if case .dialCompleted(let address, isOpen: false) = event { refused.insert(address) }
        let aliveMembers = effects.members(changedTo: .alive)
        guard let address = aliveMembers.first(where: refused.contains) else { return effects }
        let reason = StatusChangeReason.portRefused(missedPings: 4)
        return effects + [.report(.memberChanged(name: "", address, from: .suspect, to: .dead, because: reason))]
      }
    },
    PlantedBug(
      "a response from a suspect does not count",
      breaks: .deathIsProven, under: [.pause, .busyHost, .lossyLink, .burstLoss], for: .seconds(60)
    ) { bug in
      var suspects = SuspectTracker()
      bug.changeEffects { _, effects in
        suspects.observe(effects)
        // The suspect must not learn of the suspicion, or it would refute it.
        return effects.rewritten { message, _ in message.rumours.removeAll { $0.state == .suspect } }
      }
      bug.changeEvents { event in
        guard let message = event.message, message.body == .ack else { return event }
        return suspects.contains(message.sender.address) ? nil : event
      }
    },
    PlantedBug("a death is accepted second-hand", breaks: .deathIsProven, under: suspicionFaults) { bug in
      bug.changeEffects { event, effects in
        guard let message = event.message, let source = event.source, source.isHost else { return effects }
        let deaths = message.rumours.filter { $0.state == .dead }
        guard let record = deaths.first(where: { $0.address != PlantedBug.address }) else { return effects }
        let reason = StatusChangeReason.reported(by: source)
        return effects + [.report(.memberChanged(name: "", record.address, from: .alive, to: .dead, because: reason))]
      }
    },
  ]

  private static let convergenceBugs: [PlantedBug] = [
    PlantedBug("nothing is read from the socket", breaks: .neverIsolated) { bug in
      bug.changeEvents { event in event.isReceived ? nil : event }
    },
    PlantedBug(
      "an ack counts only if it comes from its sender's advertised address",
      breaks: .firstHandClaimCounts, under: [.portMapping, .writes], for: .seconds(60)
    ) { bug in
      bug.event = { _, event in
        guard let message = event.message, message.body == .ack else { return event }
        return event.source == message.sender.address ? event : nil
      }
    },
    PlantedBug(
      "the first of the others is left out of the list that is shown",
      breaks: .neverIsolated, noOtherRule: true
    ) { bug in
      bug.changeStatus { status in
        guard let index = status.members.firstIndex(where: { !$0.isSelf }) else { return }
        if status.members[index].status == .alive { status.members.remove(at: index) }
      }
    },
    PlantedBug("an accused member never refutes", breaks: .aliveIsAlive, under: suspicionFaults) { bug in
      bug.changeEvents { $0.withoutRumours(about: PlantedBug.address) }
    },
    PlantedBug("what a later version adds is refused", breaks: .readyInTheEnd, under: [.upgrade]) { bug in
      bug.event = { _, event in
        guard case .received(let bytes, _) = event, bytes.count > Wire.incompatibleResponseSize else { return event }
        let isFromLaterVersion = bytes[Wire.highestVersionOffset] > Wire.version
        return isFromLaterVersion ? nil : event
      }
    },
    PlantedBug(
      "a member that was suspect once is shown as suspect for ever",
      breaks: .aliveIsAlive, noOtherRule: true, under: suspicionFaults
    ) { bug in
      var suspects: Set<Address> = []
      bug.changeEffects { _, effects in
        suspects.formUnion(effects.members(changedTo: .suspect))
        return effects
      }
      bug.changeStatus { status in
        for (index, member) in status.members.enumerated() where suspects.contains(member.address) {
          if member.status == .alive { status.members[index].status = .suspect }
        }
      }
    },
    PlantedBug(
      "a member is never declared dead, however many pings it misses",
      breaks: .deadIsDead, noOtherRule: true, under: [.crash, .move]
    ) { bug in
      bug.changeSettingsOnAllHosts { $0.pingsBeforeDeath = .max / 2 }
    },
    PlantedBug(
      "the incarnation seen first is shown for ever",
      breaks: .newestLife, noOtherRule: true, under: suspicionFaults
    ) { bug in
      var firstIncarnations: [Address: UInt64] = [:]
      bug.changeStatus { status in
        for (index, member) in status.members.enumerated() {
          let first = firstIncarnations[member.address] ?? member.incarnation
          firstIncarnations[member.address] = first
          if !member.isSelf { status.members[index].incarnation = first }
        }
      }
    },
    PlantedBug(
      "dead members are shown for ever",
      breaks: .deadAreForgotten, noOtherRule: true, under: [.crash, .move, .writes], forgetsDead: true
    ) { bug in
      var gone: [Address: Member] = [:]
      bug.changeStatus { status in
        for member in status.members where member.status == .dead { gone[member.address] = member }
        let listed = status.members.map(\.address)
        status.members += gone.values.filter { !listed.contains($0.address) }
      }
    },
    PlantedBug(
      "the newest stamp is noted only for the first member that reports it",
      breaks: .allAreCurrent, noOtherRule: true
    ) { bug in
      var greatest = Stamp.initial
      bug.changeEvents { event in
        guard let stamp = event.message?.stamp else { return event }
        guard stamp <= greatest else {
          greatest = stamp
          return event
        }
        return event.rewritten { $0.stamp = .initial }
      }
    },
    PlantedBug("acks say nothing of alarms", breaks: .allAreCurrent, noOtherRule: true) { bug in
      // The status check gives alarms only to odd-numbered hosts.
      bug.changeSentMessages(on: 1) { $0.alarms = [] }
    },
    PlantedBug("a probe waits for less than a round trip", breaks: .quiescent, noOtherRule: true) { bug in
      bug.changeSettings { $0.probeTimeout = .microseconds(200) }
    },
  ]
}

/// The members that one node currently suspects, according to its reports.
private struct SuspectTracker {
  private var suspects: Set<Address> = []

  mutating func observe(_ effects: [Effect]) {
    for case .report(.memberChanged(_, let address, _, let status, _)) in effects {
      if status == .suspect { suspects.insert(address) } else { suspects.remove(address) }
    }
  }

  func contains(_ address: Address) -> Bool { suspects.contains(address) }
}

extension [Effect] {
  fileprivate func members(changedTo status: MemberStatus) -> [Address] {
    compactMap { effect in
      guard case .report(.memberChanged(_, let address, _, to: status, _)) = effect else { return nil }
      return address
    }
  }
}

extension Event {
  fileprivate func withoutRumours(about address: Address) -> Event {
    rewritten { message in message.rumours.removeAll { $0.address == address } }
  }
}
