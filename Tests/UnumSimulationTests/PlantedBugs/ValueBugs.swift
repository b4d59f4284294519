// Planted bugs in the value: merging, publishing, completing requests, accounting.

import UnumCore
import UnumSimulation

enum ValueBugs {
  static let all: [PlantedBug] = [
    PlantedBug("two threads publish in the wrong order", .stampsGrow, onlyIt: true) { bug in
      var last = Stamp.initial
      bug.plant { _, effects in
        effects.flatMap { effect in
          guard case .publish(let stamp) = effect else { return [effect] }
          defer { last = stamp }
          return [effect, .publish(last), effect]
        }
      }
    },
    PlantedBug("a stamp that the clock allows is given up", .stampsGrow) { bug in
      bug.plant { _, effects in effects.contains(where: \.isPublish) ? effects + [.retract(.initial)] : effects }
    },
    PlantedBug("a change that a member brought is not published", .publishedIsHeld, onlyIt: true) { bug in
      bug.plant { event, effects in event.isReceived ? effects.filter { !$0.isPublish } : effects }
    },
    PlantedBug("a stamp is accepted from anyone", .stampsAreWritten, under: [.lies, .writes], onlyIt: true) { bug in
      var seen = SeenCookies()
      bug.plant(hearing: { event in
        guard let claimed = event.message?.message.sender.address else { return event }
        let cookie = seen.cookie(of: claimed, after: event)
        guard event.unverifiedPeer != nil else { return event }
        return event.rewritten(from: claimed) { message in
          message.sender.cookie = cookie
          message.body = .gossip
          message.rumours = []
        }
      })
    },
    PlantedBug("a client is told of one copy too many", .receiptsAreTrue, under: [.copies], onlyIt: true) { bug in
      bug.plant(receipt: { $0.copies += 1 })
    },
    PlantedBug("a rival counts as a copy", .receiptsAreTrue, under: [.copies]) { bug in
      bug.plant(receipt: { if $0.outcome == .overwritten { ($0.isSuperseded, $0.copies) = (false, PlantedBug.hosts) } })
    },
    PlantedBug("a write that is kept is called overwritten", .receiptsAreTrue, under: [.copies]) { bug in
      bug.plant(receipt: { $0.isSuperseded = true })
    },
    PlantedBug(
      "a majority is one of the members that a node knows", .majorityIsTrue, under: [.partition, .copies],
      for: .seconds(30), hasSize: true, onlyIt: true
    ) { $0.plant(setting: { $0.size = 1 }) },
    PlantedBug("members that are long gone count in a majority", .majorityIsReached, hasSize: true, onlyIt: true) {
      bug in
      bug.plant(receipt: { $0.needed += 2 })
    },
    PlantedBug("a request completes twice", .completedOnce, onlyIt: true) { bug in
      bug.plant { _, effects in effects + effects.filter(\.isCompletion) }
    },
    PlantedBug("a notify never completes", .completedOnce, under: [.notifies]) { bug in
      bug.plant { _, effects in effects.filter { !$0.isCompletion } }
    },
    PlantedBug("a write completes with the generation before it", .resultsAreTrue, onlyIt: true) { bug in
      bug.plant { event, effects in changeResults(event, effects) { $0.generation -= 1 } }
    },
    PlantedBug("a lost write is silently forgotten", .lossIsTold, under: [.writes], onlyIt: true) { bug in
      bug.show { ($0.overwrittenWrites, $0.unknownWrites) = (0, $0.overwrittenWrites + $0.unknownWrites) }
      bug.effects = { _, _, effects in
        effects.filter { if case .report(.writeOverwritten) = $0 { false } else { true } }
      }
    },
    PlantedBug("a lost write is reported the wrong way round", .lossIsTrue, under: [.writes], onlyIt: true) { bug in
      bug.effects = { _, _, effects in
        effects.map { effect in
          guard case .report(.writeOverwritten(let write, let winner)) = effect else { return effect }
          return .report(.writeOverwritten(winner, by: write))
        }
      }
    },
    PlantedBug("a write is reported as lost to whatever follows it", .lossIsTrue, under: [.writes]) { bug in
      bug.tellLosses { own, other in other.generation > own.generation }
    },
    PlantedBug("a write is reported as lost to one that it won against", .lossIsTrue, under: [.writes]) { bug in
      bug.tellLosses { own, other in other.generation == own.generation && other.value < own.value }
    },
    PlantedBug("a lost write is counted twice", .lossesAreReal, under: [.writes], onlyIt: true) { bug in
      bug.show { $0.overwrittenWrites *= 2 }
    },
    PlantedBug("a lost write is reported, and not counted", .lossesAreCounted, under: [.writes], onlyIt: true) { bug in
      bug.show { $0.overwrittenWrites = 0 }
    },
    PlantedBug(
      "lineages are forgotten on their way", .lossesAreCounted, under: [.partition, .writes], for: .seconds(30)
    ) {
      bug in
      bug.event = { _, event in event.rewritten { $0.lineage = .unknown } }
      bug.show { $0.unknownWrites = 0 }
    },
    PlantedBug(
      "a forced write is lost in silence", .lossesAreCounted, under: [.partition, .forcedWrites], for: .seconds(30)
    ) { bug in
      bug.event = { _, event in event.rewritten { $0.lineage = .unknown } }
      bug.show { $0.unknownWrites = 0 }
    },
    PlantedBug("a node is authoritative from its first moment", .authorityIsEarned, under: [.writes], onlyIt: true) {
      bug in
      bug.plant { _, effects in effects.rewritten { message, _ in message.sender.isAuthoritative = true } }
    },
    PlantedBug("a restarted node writes at once", .authorityIsEarned, under: [.crash, .writes]) { bug in
      bug.plant(setting: { $0.joinTimeout = .zero })
    },
    PlantedBug(
      "a node stops waiting before its first look-up has ended", .authorityIsEarned,
      under: [.slowNames, .restartOfAll], for: .seconds(30)
    ) { $0.plant(setting: { $0.lookUpTimeout = $0.joinTimeout }) },
    PlantedBug(
      "a node that has met no majority goes on with 42", .authorityIsEarned, under: [.outage, .crash],
      for: .seconds(30), hasSize: true
    ) { $0.plant(setting: { $0.startsAlone = true }) },
    PlantedBug("of two writes in one generation each node keeps its own", .oneValue, under: [.writes], onlyIt: true) {
      bug in
      bug.hide { stamp, held in stamp.generation == held.generation && stamp.value != held.value }
    },
    PlantedBug("what members bring is looked at after a while", .writesAreOnTop, for: .seconds(20), onlyIt: true) {
      $0.hearLate()
    },
    PlantedBug("a node with a disk looks after a while", .writesAreOnTop, for: .seconds(20), onDisk: true) {
      $0.hearLate()
    },
    PlantedBug(
      "a node is deaf in its first four seconds", .writesAreOnTop, under: [.crash, .writes], for: .seconds(90)
    ) { bug in
      var now = Instant(microseconds: 0)
      var started: Instant?
      bug.settings = { host, settings in
        if host == PlantedBug.place { started = nil }
        return settings
      }
      bug.clock = { host, clock in
        guard host == PlantedBug.place else { return clock }
        now = clock.monotonic
        started = started ?? now
        return clock
      }
      bug.plant(hearing: { event in
        let isYoung = started.map { now - $0 < .seconds(4) } ?? true
        return isYoung && event.isReceived ? nil : event
      })
    },
    PlantedBug("a ceiling from a wrong clock refuses all writes", .writable, onlyIt: true) { bug in
      bug.plant(hearing: { event in if case .writeRequested = event { nil } else { event } })
      bug.plant { event, effects in
        guard case .writeRequested(_, let request, _) = event else { return effects }
        return [.complete(request, .aboveCeiling(0))]
      }
    },
  ]

  /// Changes the stamps in the results of writes.
  private static func changeResults(
    _ event: Event, _ effects: [Effect], _ change: (inout Stamp) -> Void
  ) -> [Effect] {
    guard case .writeRequested = event else { return effects }
    return effects.map { effect in
      guard case .complete(let request, .done(var stamp, let reason)) = effect else { return effect }
      change(&stamp)
      return .complete(request, .done(stamp, notForced: reason))
    }
  }
}

extension Mutation {
  /// What members bring is looked at only after longer than stamps take to spread, and less than the second that each
  /// write gets in the quiet time.
  fileprivate mutating func hearLate() {
    let delay: Duration = .milliseconds(800)
    var now = Instant(microseconds: 0)
    var first: [Stamp: Instant] = [:]
    clock = { host, clock in
      if host == PlantedBug.place { now = clock.monotonic }
      return clock
    }
    plant(hearing: { event in
      event.rewritten { message in
        let since = first[message.stamp] ?? now
        first[message.stamp] = since
        if now - since < delay { message.stamp = .initial }
      }
    })
  }

  /// Reports each node's own write as lost when it hears such a stamp, and not again when it really is lost.
  fileprivate mutating func tellLosses(when isLost: @escaping (_ own: Stamp, _ other: Stamp) -> Bool) {
    var own: [Int: Stamp] = [:]
    var reported: [Int: Stamp] = [:]
    effects = { host, event, effects in
      var lies: [Effect] = []
      if let write = own[host], reported[host] != write, let incoming = event.message,
        Host.slot(of: incoming.from) != nil,
        isLost(write, incoming.message.stamp)
      {
        lies = [.report(.writeOverwritten(write, by: incoming.message.stamp))]
        reported[host] = write
      }
      let isAccepted = effects.contains { if case .complete(_, .done) = $0 { true } else { false } }
      for case .publish(let stamp) in effects { own[host] = isAccepted ? stamp : nil }
      return lies
        + effects.filter { effect in
          if case .report(.writeOverwritten(let write, _)) = effect { reported[host] != write } else { true }
        }
    }
  }

  /// Changes what nodes show of themselves.
  fileprivate mutating func show(_ change: @escaping (inout StatusSnapshot) -> Void) {
    status = { _, status in
      var status = status
      change(&status)
      return status
    }
  }

  /// Hides some stamps from nodes, which see the first stamp instead.
  fileprivate mutating func hide(on place: Int? = nil, where isHidden: @escaping (Stamp, _ held: Stamp) -> Bool) {
    var held: [Int: Stamp] = [:]
    effects = { host, _, effects in
      for case .publish(let stamp) in effects { held[host] = stamp }
      return effects
    }
    event = { host, event in
      guard place == nil || host == place else { return event }
      let own = held[host] ?? .initial
      if case .notified(let stamp, let lineage, let notifier, let request) = event {
        return .notified(isHidden(stamp, own) ? .initial : stamp, lineage, by: notifier, request)
      }
      return event.rewritten { message in if isHidden(message.stamp, own) { message.stamp = .initial } }
    }
  }
}
