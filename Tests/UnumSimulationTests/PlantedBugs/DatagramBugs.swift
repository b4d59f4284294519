// Planted bugs of what is sent and when: sizes, responses to unverified peers, floods, deadlines.

import UnumCore
import UnumSimulation

enum DatagramBugs {
  static let all: [PlantedBug] = ofDatagrams + ofTime

  private static let ofDatagrams: [PlantedBug] = [
    PlantedBug("a datagram goes to port 0", .datagramSize, onlyIt: true) { bug in
      bug.plant { _, effects in
        guard effects.contains(where: \.isPublish) else { return effects }
        return effects + [.send([UInt8](repeating: 0, count: 64), to: Host.address(inSlot: 0).with(port: 0))]
      }
    },
    PlantedBug("the room for the encryption overhead is used", .datagramSize) { bug in
      bug.plant { _, effects in
        effects.map { effect in
          guard case .send(let bytes, let to) = effect else { return effect }
          let room = Wire.maximumSize - bytes.count
          return .send(bytes + [UInt8](repeating: 0, count: room), to: to)
        }
      }
    },
    PlantedBug("an unverified peer gets a full-length response", .noAmplification, under: [.lies], onlyIt: true) {
      bug in
      bug.plant { event, effects in
        guard let unverifiedPeer = event.unverifiedPeer else { return effects }
        return effects.map { effect in
          guard case .send(let bytes, to: unverifiedPeer.address) = effect else { return effect }
          let room = max(0, Wire.safePlainSize - bytes.count)
          return .send(bytes + [UInt8](repeating: 0, count: room), to: unverifiedPeer.address)
        }
      }
    },
    PlantedBug(
      "what decryption rejects is read all the same", .encryptionHolds, under: [.lies, .partition, .writes],
      for: .seconds(30),
      isEncrypted: true, onlyIt: true
    ) { bug in
      var cookies = SeenCookies()
      var newest: Message?
      bug.event = { host, event in
        if let message = event.message?.message, message.sender.address != Host.address(inSlot: PlantedBug.place),
          newest.map({ $0.stamp < message.stamp }) ?? true
        {
          newest = message
        }
        guard host == PlantedBug.place, var forged = newest else { return event }
        forged.sender.cookie = cookies.cookie(of: forged.sender.address, after: event)
        guard case .datagramDropped = event, forged.sender.cookie != 0 else { return event }
        (forged.body, forged.rumours, forged.nonce, forged.paddedSize) = (.gossip, [], 0, 0)
        return .received(Wire.encode(forged, cluster: Hash.of(Settings().cluster)), from: forged.sender.address)
      }
    },
    PlantedBug(
      "any node that is mentioned gets the value at once", .reachedBeforeUsed, under: [.forgeries], onlyIt: true
    ) {
      bug in
      bug.plant { event, effects in
        let reported = event.message?.message.rumours.map(\.address).filter { Host.slot(of: $0) == nil } ?? []
        return effects + reported.map { .notify(.member($0, http: $0), .initial, .unknown) }
      }
    },
    PlantedBug("the address that an unverified peer claims gets a ping each time", .reachedBeforeUsed, under: [.flood])
    {
      bug in
      bug.effects = { _, event, effects in
        guard let (message, from) = event.message, message.sender.address != from,
          Host.slot(of: message.sender.address) == nil
        else { return effects }
        return effects + [.send([UInt8](repeating: 0, count: 90), to: message.sender.address)]
      }
    },
    PlantedBug("pushes go on for a second without a limit", .trafficIsBounded, onlyIt: true) { bug in
      var began: [Int: Instant] = [:]
      var now = Instant(microseconds: 0)
      bug.clock = { host, clock in
        if host == PlantedBug.place { now = clock.monotonic }
        return clock
      }
      bug.plant { _, effects in
        if effects.contains(where: \.isPublish), began[0] == nil { began[0] = now }
        guard let start = began[0], now - start < .seconds(1) else { return effects }
        let peer = Host.address(inSlot: 0)
        return effects + Array(repeating: .send([UInt8](repeating: 0, count: 64), to: peer), count: 8)
      }
      bug.deadline = { host, deadline in
        guard host == PlantedBug.place, let start = began[0], now - start < .seconds(1) else { return deadline }
        return min(deadline, now + .milliseconds(2))
      }
    },
    PlantedBug("every member pings the first one, 400 times a second", .loadIsBounded, onlyIt: true) { bug in
      bug.chatter(every: .microseconds(2500), kind: .ping(target: Host.address(inSlot: 0)), until: .seconds(8))
    },
    PlantedBug("gossip never falls silent", .stormsEnd, onlyIt: true) { bug in
      bug.chatter(every: .milliseconds(100), kind: .gossip, until: .seconds(1000))
    },
    PlantedBug("each change writes a line for each of 300 entries", .effectsAreBounded, onlyIt: true) { bug in
      bug.plant { _, effects in
        let lines = effects.contains(where: \.isPublish) ? 300 : 0
        return effects + Array(repeating: .report(.note(.sizeTooSmall(size: 1))), count: lines)
      }
    },
  ]

  private static let ofTime: [PlantedBug] = [
    PlantedBug("a timer is not set again for thirty rounds", .deadlineMovesOn, onlyIt: true) { bug in
      var calls = 0
      bug.deadline = { host, deadline in
        guard host == PlantedBug.place else { return deadline }
        calls += 1
        return (200..<260).contains(calls) ? Instant(microseconds: 0) : deadline
      }
    },
    PlantedBug("readiness is reported again with every change", .lifeIsOrdered, onlyIt: true) { bug in
      bug.plant { _, effects in
        effects + (effects.contains(where: \.isPublish) ? [.report(.ready(.alone))] : [])
      }
    },
    PlantedBug("the node stops without being asked", .lifeIsOrdered) { bug in
      bug.plant { event, effects in event == .timePassed ? effects + [.left(confirmed: 0)] : effects }
    },
    PlantedBug("a node that works never says that it is ready", .readyInTheEnd, onlyIt: true) { bug in
      bug.status = { host, status in
        var status = status
        if host == PlantedBug.place { status.state.waitReason = .starting }
        return status
      }
    },
    PlantedBug("only a ready peer makes a node ready, and there is none", .readyInTheEnd) { bug in
      bug.settings = { host, settings in
        var settings = settings
        if host == PlantedBug.place {
          (settings.joinTimeout, settings.lookUpTimeout) = (.seconds(3600), .seconds(3600))
        }
        return settings
      }
      bug.plant(hearing: { event in event.rewritten { $0.sender.isAuthoritative = false } })
    },
    PlantedBug("a leave never ends", .leaveEnds, onlyIt: true) { bug in
      bug.effects = { _, _, effects in effects.filter { if case .left = $0 { false } else { true } } }
    },
    PlantedBug("a leave is not announced", .goodbyeIsHeard, onlyIt: true) { bug in
      var isLeaving: Set<Int> = []
      bug.effects = { host, event, effects in
        if event == .leaveRequested { isLeaving.insert(host) }
        return isLeaving.contains(host) ? effects.filter { !$0.isSend } : effects
      }
    },
    PlantedBug("a node closes its ports before it announces that it leaves", .goodbyeIsHeard, onlyIt: true) { bug in
      var (now, closed) = ([Int: Instant](), [Int: Instant]())
      bug.closesBeforeLeaving = { _ in true }
      bug.clock = { host, clock in
        now[host] = clock.monotonic
        return clock
      }
      bug.effects = { host, event, effects in
        if event == .leaveRequested { closed[host] = now[host] }
        guard let since = closed[host], let time = now[host], time - since < .milliseconds(200) else { return effects }
        return effects.filter { !$0.isSend }
      }
    },
    PlantedBug("a write is missing in what a node records", .replaysAreExact, onlyIt: true) { bug in
      bug.record = { _, event in if case .writeRequested = event { nil } else { event } }
    },
  ]
}
