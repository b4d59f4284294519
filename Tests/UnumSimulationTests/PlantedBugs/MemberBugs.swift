// Planted bugs in membership: whose word counts, who is dead, who is known.

import UnumCore
import UnumSimulation

/// Faults that make members suspect, so that their responses matter.
private let suspicious: [FaultKind] = [.pause, .loss, .crash, .writes]

enum MemberBugs {
  static let all: [PlantedBug] = ofMembers + ofConsensus

  private static let ofMembers: [PlantedBug] = [
    PlantedBug(
      "a node that nothing reaches accuses the others", .deafAccuseNobody, under: [.outage], for: .seconds(30),
      onlyIt: true
    ) { bug in
      var (incarnations, suspects): ([Address: UInt64], Set<Address>) = ([:], [])
      bug.plant { event, effects in
        if let sender = event.message?.message.sender { incarnations[sender.address] = sender.incarnation }
        for case .report(.memberChanged(_, let address, _, let to, _)) in effects {
          if to == .suspect { suspects.insert(address) } else { suspects.remove(address) }
        }
        return effects.rewritten { message, to in
          guard suspects.contains(to), message.rumours.isEmpty, let incarnation = incarnations[to] else { return }
          let accuser = message.sender.address
          message.rumours = [
            Record(address: to, incarnation: incarnation, state: .suspect, name: "n", httpPort: 0, accuser: accuser)
          ]
        }
      }
    },
    PlantedBug("a newcomer is announced before it has responded", .membersExist, under: [.lies], onlyIt: true) { bug in
      bug.plant { event, effects in
        guard let unverifiedPeer = event.unverifiedPeer else { return effects }
        let report = Report.memberChanged(name: "", unverifiedPeer.address, from: nil, to: .alive, because: .joined)
        return effects + [.report(report)]
      }
    },
    PlantedBug("another member's incarnation is raised, once", .incarnationsAreOwn, onlyIt: true) { bug in
      var isDone = false
      bug.plant { _, effects in
        effects.rewritten { message, to in
          let index = message.rumours.firstIndex { record in
            record.address != to && record.address != message.sender.address && record.state == .alive
          }
          guard !isDone, let index else { return }
          message.rumours[index].incarnation += 1
          isDone = true
        }
      }
    },
    PlantedBug(
      "whoever names a member's address is taken for it", .incarnationsAreOwn, under: [.duplicateAddress, .writes],
      for: .seconds(30)
    ) { bug in
      var seen = SeenCookies()
      bug.plant(hearing: { event in
        guard let (message, from) = event.message, Host.slot(of: from) != nil else { return event }
        let cookie = seen.cookie(of: message.sender.address, after: event)
        guard from != message.sender.address else { return event }
        return event.rewritten(from: message.sender.address) { $0.sender.cookie = cookie }
      })
    },
    PlantedBug("an accusation is passed on in the seed's name", .accusationsAreOwn, under: suspicious, onlyIt: true) {
      bug in
      bug.plant { _, effects in
        effects.rewritten { message, _ in
          for index in message.rumours.indices where message.rumours[index].accuser != nil {
            message.rumours[index].accuser = Host.address(inSlot: 0)
          }
        }
      }
    },
    PlantedBug("a refutation counts only when it comes again", .firstHandClaimCounts, under: suspicious, onlyIt: true) {
      bug in
      var known: [Address: UInt64] = [:]
      bug.plant(hearing: { event in
        guard let (message, from) = event.message, from == message.sender.address else { return event }
        let incarnation = message.sender.incarnation
        defer { known[from] = max(known[from] ?? 0, incarnation) }
        guard let held = known[from], incarnation > held else { return event }
        return event.rewritten { $0.rumours.removeAll { $0.address == from } }
      })
    },
    PlantedBug("every member that we hear is assumed to hold our stamp", .copiesAreShownTruly, onlyIt: true) { bug in
      var held = Stamp.initial
      bug.plant { _, effects in
        for case .publish(let stamp) in effects { held = stamp }
        return effects
      }
      bug.plant(hearing: { event in event.rewritten { $0.stamp = max($0.stamp, held) } })
    },
    PlantedBug("one missed ping is a death", .deathIsProven, under: suspicious, onlyIt: true) { bug in
      bug.settings = { _, settings in
        var settings = settings
        settings.pingsBeforeDeath = 1
        settings.suspicionMinimum = .milliseconds(50)
        settings.suspicionMaximum = .milliseconds(50)
        return settings
      }
    },
    PlantedBug("a port that nobody tried is said to refuse", .deathIsProven, under: [.vanish], onlyIt: true) { bug in
      bug.plant { _, effects in
        effects.map { effect in
          guard
            case .report(.memberChanged(let name, let address, let from, .dead, .suspicionExpired(let pings))) = effect
          else { return effect }
          let reason = StatusChangeReason.portRefused(missedPings: pings)
          return .report(.memberChanged(name: name, address, from: from, to: .dead, because: reason))
        }
      }
    },
    PlantedBug("a port that refused is held against the next process", .deathIsProven, under: [.crash, .writes]) {
      bug in
      var refused: Set<Address> = []
      bug.plant { event, effects in
        if case .dialCompleted(let address, isOpen: false) = event { refused.insert(address) }
        let returned = effects.lazy.compactMap { effect in
          if case .report(.memberChanged(_, let address, _, to: .alive, _)) = effect { address } else { nil }
        }
        guard let address = returned.first(where: refused.contains) else { return effects }
        let reason = StatusChangeReason.portRefused(missedPings: 4)
        return effects + [.report(.memberChanged(name: "", address, from: .suspect, to: .dead, because: reason))]
      }
    },
    PlantedBug(
      "a response from a suspect does not count", .deathIsProven, under: [.pause, .busyHost, .lossyLink, .burstLoss],
      for: .seconds(60)
    ) { bug in
      var suspects: Set<Address> = []
      bug.plant { _, effects in
        for case .report(.memberChanged(_, let address, _, let status, _)) in effects {
          if status == .suspect { suspects.insert(address) } else { suspects.remove(address) }
        }
        // It does not know that it is suspect, or it would refute.
        return effects.rewritten { message, _ in message.rumours.removeAll { $0.state == .suspect } }
      }
      bug.plant(hearing: { event in
        guard let message = event.message?.message, message.body == .ack else { return event }
        return suspects.contains(message.sender.address) ? nil : event
      })
    },
    PlantedBug("a death is accepted second-hand", .deathIsProven, under: suspicious) { bug in
      bug.plant { event, effects in
        guard let (message, from) = event.message, Host.slot(of: from) != nil,
          let record = message.rumours.first(where: {
            $0.state == .dead && $0.address != Host.address(inSlot: PlantedBug.place)
          })
        else { return effects }
        let reason = StatusChangeReason.reported(by: from)
        return effects + [.report(.memberChanged(name: "", record.address, from: .alive, to: .dead, because: reason))]
      }
    },
  ]

  private static let ofConsensus: [PlantedBug] = [
    PlantedBug("nothing is read from the socket", .neverIsolated) { bug in
      bug.plant(hearing: { event in event.isReceived ? nil : event })
    },
    PlantedBug(
      "an ack counts only from where it was asked", .firstHandClaimCounts, under: [.portMapping, .writes],
      for: .seconds(60)
    ) { bug in
      bug.event = { _, event in
        guard let (message, from) = event.message, message.body == .ack, from != message.sender.address else {
          return event
        }
        return nil
      }
    },
    PlantedBug("the first of the others is left out of the list that is shown", .neverIsolated, onlyIt: true) { bug in
      bug.status = { host, status in
        var status = status
        if host == PlantedBug.place, let index = status.members.firstIndex(where: { !$0.isSelf }),
          status.members[index].status == .alive
        {
          status.members.remove(at: index)
        }
        return status
      }
    },
    PlantedBug("an accused member never refutes", .aliveIsAlive, under: suspicious) { bug in
      bug.plant(hearing: { event in
        event.rewritten { $0.rumours.removeAll { $0.address == Host.address(inSlot: PlantedBug.place) } }
      })
    },
    PlantedBug("what a later version adds is refused", .neverIsolated, under: [.upgrade]) { bug in
      bug.event = { _, event in
        guard case .received(let bytes, _) = event, bytes.count > Wire.incompatibleResponseSize else { return event }
        return bytes[Wire.highestVersionOffset] > Wire.version ? nil : event
      }
    },
    PlantedBug(
      "a member that was suspect once is shown as suspect for ever", .aliveIsAlive, under: suspicious, onlyIt: true
    ) { bug in
      var suspects: Set<Address> = []
      bug.plant { _, effects in
        for case .report(.memberChanged(_, let address, _, .suspect, _)) in effects { suspects.insert(address) }
        return effects
      }
      bug.status = { host, status in
        var status = status
        for index in status.members.indices
        where host == PlantedBug.place && suspects.contains(status.members[index].address) {
          if status.members[index].status == .alive { status.members[index].status = .suspect }
        }
        return status
      }
    },
    PlantedBug("no number of missed pings is a death", .deadIsDead, under: [.crash, .move], onlyIt: true) { bug in
      bug.settings = { _, settings in
        var settings = settings
        settings.pingsBeforeDeath = .max / 2
        return settings
      }
    },
    PlantedBug("the incarnation seen first is shown for ever", .newestLife, under: suspicious, onlyIt: true) { bug in
      var first: [Address: UInt64] = [:]
      bug.status = { host, status in
        guard host == PlantedBug.place else { return status }
        var status = status
        for index in status.members.indices {
          let member = status.members[index]
          first[member.address] = first[member.address] ?? member.incarnation
          if !member.isSelf { status.members[index].incarnation = first[member.address] ?? 0 }
        }
        return status
      }
    },
    PlantedBug(
      "who has gone is shown for ever", .deadAreForgotten, under: [.crash, .move, .writes], forgets: true, onlyIt: true
    ) { bug in
      var gone: [Address: Member] = [:]
      bug.status = { host, status in
        guard host == PlantedBug.place else { return status }
        var status = status
        for member in status.members where member.status == .dead { gone[member.address] = member }
        for (address, member) in gone where !status.members.contains(where: { $0.address == address }) {
          status.members.append(member)
        }
        return status
      }
    },
    PlantedBug("the newest stamp is noted only for the first member that reports it", .allAreCurrent, onlyIt: true) {
      bug in
      var greatest = Stamp.initial
      bug.plant(hearing: { event in
        guard let stamp = event.message?.message.stamp else { return event }
        guard stamp <= greatest else {
          greatest = stamp
          return event
        }
        return event.rewritten { $0.stamp = .initial }
      })
    },
    PlantedBug("acks say nothing of alarms", .allAreCurrent, onlyIt: true) { bug in
      bug.plant(on: 1) { _, effects in effects.rewritten { message, _ in message.alarms = [] } }
    },
    PlantedBug("a probe waits for less than a round trip", .quiescent, onlyIt: true) { bug in
      bug.settings = { host, settings in
        var settings = settings
        if host == PlantedBug.place { settings.probeTimeout = .microseconds(200) }
        return settings
      }
    },
  ]
}
