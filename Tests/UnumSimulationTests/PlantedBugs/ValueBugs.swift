// Planted bugs in the value: merging, publishing, completing requests, accounting.
//
// Each entry names a mistake and the rule that must catch it, `under` the faults that expose it. `noOtherRule` says
// that only this rule catches it. The closure imitates the mistake by changing a node's events, effects or status.
//
// No stamp is older than `.initial`, so a bug hides a stamp from a node by replacing it with `.initial`.

import UnumCore
import UnumSimulation

enum ValueBugs {
  static let all: [PlantedBug] = [
    PlantedBug("two threads publish in the wrong order", breaks: .stampsGrow, noOtherRule: true) { bug in
      var last = Stamp.initial
      bug.changeEffects { _, effects in
        effects.flatMap { effect in
          guard case .publish(let stamp) = effect else { return [effect] }
          defer { last = stamp }
          return [effect, .publish(last), effect]
        }
      }
    },
    PlantedBug("a valid stamp is retracted", breaks: .stampsGrow) { bug in
      bug.addAfterEachPublish([.retract(.initial)])
    },
    PlantedBug("a change that a member brought is not published", breaks: .publishedIsHeld, noOtherRule: true) { bug in
      bug.changeEffects { event, effects in
        guard event.isReceived else { return effects }
        return effects.filter { !$0.isPublish }
      }
    },
    PlantedBug(
      "a stamp is accepted from anyone",
      breaks: .stampsAreWritten, noOtherRule: true, under: [.lies, .writes]
    ) { bug in
      var cookies = SeenCookies()
      bug.changeEvents { event in
        cookies.observe(event)
        guard let source = event.source, !source.isHost else { return event }
        guard let claimed = event.message?.sender.address else { return event }
        // Pass the outsider's datagram off as gossip from the member whose address it claims.
        return event.rewritten(from: claimed) { message in
          message.sender.cookie = cookies[claimed]
          message.body = .gossip
          message.rumours = []
        }
      }
    },
    PlantedBug(
      "a client is told of one copy too many",
      breaks: .receiptsAreTrue, noOtherRule: true, under: [.copies]
    ) { bug in
      bug.changeReceipts { $0.copies += 1 }
    },
    PlantedBug(
      "a node takes its local time as the generation, and compares no clocks",
      breaks: .laterWriteWins, noOtherRule: true, under: [.partition, .writes], for: .seconds(30)
    ) { bug in
      let hourInMicroseconds: UInt64 = 3_600_000_000
      bug.clock = { host, now in
        host == PlantedBug.host ? Now(monotonic: now.monotonic, wall: now.wall - hourInMicroseconds) : now
      }
      bug.changeReceivedMessages { $0.clock = 0 }
    },
    PlantedBug(
      "a wait counts any greater stamp as a copy",
      breaks: .waitsAreTrue, noOtherRule: true, under: [.splitWrites], for: .seconds(30), hasSize: true
    ) { bug in
      bug.changeReceipts { receipt in
        guard receipt.outcome == .overwritten else { return }
        receipt.isSuperseded = false
        receipt.copies = receipt.needed
      }
    },
    PlantedBug(
      "a stamp's age starts again at each node",
      breaks: .waitsAreTrue, under: [.splitWrites], for: .seconds(30), hasSize: true
    ) { bug in
      bug.changeReceivedMessagesOnAllHosts { $0.age.duration = .zero }
    },
    PlantedBug("a write that is kept is called overwritten", breaks: .receiptsAreTrue, under: [.copies]) { bug in
      bug.changeReceipts { $0.isSuperseded = true }
    },
    PlantedBug(
      "a majority is counted among the known members, not by the cluster's size",
      breaks: .majorityIsTrue, noOtherRule: true, under: [.partition, .copies], for: .seconds(30), hasSize: true
    ) { bug in
      bug.changeSettingsOnAllHosts { $0.size = 1 }
    },
    PlantedBug(
      "members that are long gone count in a majority",
      breaks: .majorityIsReached, noOtherRule: true, hasSize: true
    ) { bug in
      bug.changeReceipts { $0.needed += 2 }
    },
    PlantedBug(
      "a wait for all is content with the members that live",
      breaks: .allCountsTheDead, noOtherRule: true, under: [.copies, .crashOfMany], for: .seconds(30)
    ) { bug in
      bug.changeReceipts { receipt in
        if receipt.isSuperseded == false { receipt.needed = min(receipt.needed, receipt.copies) }
      }
    },
    PlantedBug("a request completes twice", breaks: .completedOnce, noOtherRule: true) { bug in
      bug.changeEffects { _, effects in effects + effects.filter(\.isCompletion) }
    },
    PlantedBug("a notify never completes", breaks: .completedOnce, under: [.notifies]) { bug in
      bug.changeEffects { _, effects in effects.filter { !$0.isCompletion } }
    },
    PlantedBug("a write completes with the generation before it", breaks: .resultsAreTrue) { bug in
      bug.changeEffects { event, effects in
        guard case .writeRequested = event else { return effects }
        return effects.changingResultStamps { $0.generation -= 1 }
      }
    },
    PlantedBug(
      "a lost write is silently forgotten",
      breaks: .lossIsTold, noOtherRule: true, under: [.splitWrites], for: .seconds(30)
    ) { bug in
      bug.changeStatusOnAllHosts { $0.overwrittenWrites = 0 }
      bug.mapEffectsOnAllHosts { effect in
        if case .report(.writeOverwritten) = effect { nil } else { effect }
      }
    },
    PlantedBug("a stamp from a notify passes for a later write", breaks: .lossIsTold, for: .seconds(30)) { bug in
      bug.changeReceivedMessagesOnAllHosts { $0.age.isKnown = true }
    },
    PlantedBug(
      "a lost write is reported twice",
      breaks: .lossIsTrue, noOtherRule: true, under: [.splitWrites], for: .seconds(30)
    ) { bug in
      bug.changeStatus { $0.overwrittenWrites *= 2 }
      bug.changeEffects { _, effects in
        effects + effects.filter { if case .report(.writeOverwritten) = $0 { true } else { false } }
      }
    },
    PlantedBug("every stamp seems a minute older than it is", breaks: .lossIsTrue, under: [.writes]) { bug in
      bug.changeReceivedMessages { $0.age.duration += .seconds(60) }
    },
    PlantedBug(
      "a lost write is reported, and not counted",
      breaks: .lossesAreCounted, noOtherRule: true, under: [.splitWrites], for: .seconds(30)
    ) { bug in
      bug.changeStatusOnAllHosts { $0.overwrittenWrites = 0 }
    },
    PlantedBug(
      "a node is authoritative from its first moment",
      breaks: .authorityIsEarned, noOtherRule: true, under: [.writes]
    ) { bug in
      bug.changeSentMessages { $0.sender.isAuthoritative = true }
    },
    PlantedBug("a node is ready while it still waits", breaks: .authorityIsEarned, under: [.writes]) { bug in
      bug.mapEffectsOnAllHosts { effect in
        guard case .publishState(var state) = effect else { return effect }
        state.waitReason = nil
        return .publishState(state)
      }
    },
    PlantedBug("a restarted node writes at once", breaks: .authorityIsEarned, under: [.crash, .writes]) { bug in
      bug.changeSettingsOnAllHosts { $0.joinTimeout = .zero }
      // The timeout also ends the asking, which another rule would find first.
      bug.mapEffectsOnAllHosts { effect in
        guard case .publishState(var state) = effect else { return effect }
        state.isAsking = state.waitReason != nil
        return .publishState(state)
      }
    },
    PlantedBug(
      "a node stops waiting before its first look-up has ended",
      breaks: .authorityIsEarned, under: [.slowNames, .restartOfAll, .writes], for: .seconds(30), onDisk: true
    ) { bug in
      bug.changeSettingsOnAllHosts { $0.lookUpTimeout = $0.joinTimeout }
    },
    PlantedBug(
      "a node that has met no majority goes on with the initial value",
      breaks: .authorityIsEarned, under: [.outage, .crash], for: .seconds(30), hasSize: true
    ) { bug in
      bug.changeSettingsOnAllHosts { $0.startsAlone = true }
    },
    PlantedBug(
      "of two writes in one generation each node keeps its own",
      breaks: .oneValue, noOtherRule: true, under: [.writes]
    ) { bug in
      bug.ignoreConcurrentStamps()
    },
    PlantedBug(
      "a node adopts its members' stamps late",
      breaks: .writesAreOnTop, noOtherRule: true, for: .seconds(20)
    ) { bug in
      bug.delayNewStamps()
    },
    PlantedBug(
      "a node with a disk adopts its members' stamps late",
      breaks: .writesAreOnTop, for: .seconds(20), onDisk: true
    ) { bug in
      bug.delayNewStamps()
    },
    PlantedBug(
      "a node is deaf to stamps in its first four seconds",
      breaks: .writesAreOnTop, under: [.crash, .writes], for: .seconds(90), hasSize: true
    ) { bug in
      var now = Instant(microseconds: 0)
      var started: Instant?
      // The settings are read once for each new process.
      bug.settings = { host, settings in
        if host == PlantedBug.host { started = nil }
        return settings
      }
      bug.clock = { host, clock in
        guard host == PlantedBug.host else { return clock }
        now = clock.monotonic
        if started == nil { started = now }
        return clock
      }
      bug.changeEvents { event in
        if let started, now - started >= .seconds(4) { return event }
        if case .notified(_, let notifier, let request, let provenance?) = event {
          return .notified(.initial, by: notifier, request, provenance: provenance)
        }
        return event.rewritten { $0.stamp = .initial }
      }
    },
    PlantedBug("a ceiling from a wrong clock refuses all writes", breaks: .writable, noOtherRule: true) { bug in
      bug.changeEvents { event in
        if case .writeRequested = event { return nil }
        return event
      }
      bug.changeEffects { event, effects in
        guard case .writeRequested(_, let request) = event else { return effects }
        // The node never got the write, but this hook still sees the original event.
        return [.complete(request, .aboveCeiling(0))]
      }
    },
  ]
}

extension Mutation {
  /// Makes the buggy host ignore each stamp in datagrams for a while. The delay is longer than stamps take to spread,
  /// and shorter than the second that `QuiescenceCheck` allows each write.
  fileprivate mutating func delayNewStamps() {
    let delay: Duration = .milliseconds(800)
    let clocks = observeClocks()
    var firstArrivals: [Stamp: Instant] = [:]
    changeReceivedMessages { message in
      let now = clocks[PlantedBug.host]
      let firstArrival = firstArrivals[message.stamp] ?? now
      firstArrivals[message.stamp] = firstArrival
      if now - firstArrival < delay { message.stamp = .initial }
    }
  }

  /// Makes each node ignore a stamp that has the generation of its own stamp, but another value.
  fileprivate mutating func ignoreConcurrentStamps() {
    var held: [Int: Stamp] = [:]

    func filtered(_ stamp: Stamp, on host: Int) -> Stamp {
      let own = held[host] ?? .initial
      let isConcurrent = stamp.generation == own.generation && stamp.value != own.value
      return isConcurrent ? .initial : stamp
    }

    effects = { host, _, effects in
      for case .publish(let stamp) in effects { held[host] = stamp }
      return effects
    }
    event = { host, event in
      if case .notified(let stamp, let notifier, let request, let provenance) = event {
        return .notified(filtered(stamp, on: host), by: notifier, request, provenance: provenance)
      }
      return event.rewritten { $0.stamp = filtered($0.stamp, on: host) }
    }
  }
}
