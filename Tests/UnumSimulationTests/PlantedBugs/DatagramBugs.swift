// Planted bugs in what a node sends and when: sizes, responses to unverified peers, floods, deadlines.
//
// Each entry names a mistake and the rule that must catch it, `under` the faults that expose it. `noOtherRule` says
// that only this rule catches it. The closure imitates the mistake by changing a node's events or effects: the
// `change…` methods act on one buggy host, and an assigned hook such as `bug.effects` is called for every host.

import UnumCore
import UnumSimulation

enum DatagramBugs {
  static let all: [PlantedBug] = trafficBugs + lifecycleBugs

  private static let firstHost = Host.address(inSlot: 0)

  private static func zeros(_ count: Int) -> [UInt8] { Array(repeating: 0, count: count) }

  private static let trafficBugs: [PlantedBug] = [
    PlantedBug("a datagram goes to port 0", breaks: .datagramSize, noOtherRule: true) { bug in
      bug.addAfterEachPublish([.send(zeros(64), to: firstHost.with(port: 0))])
    },
    PlantedBug("a datagram leaves no room for the encryption overhead", breaks: .datagramSize) { bug in
      bug.changeEffects { _, effects in
        effects.map { effect in
          guard case .send(let bytes, let to) = effect else { return effect }
          return .send(bytes + zeros(Wire.maximumSize - bytes.count), to: to)
        }
      }
    },
    PlantedBug(
      "an unverified peer gets a full-length response",
      breaks: .noAmplification, noOtherRule: true, under: [.lies]
    ) { bug in
      bug.changeEffects { event, effects in
        guard let source = event.source, !source.isHost else { return effects }
        return effects.map { effect in
          guard case .send(let bytes, let destination) = effect, destination == source else { return effect }
          let room = max(0, Wire.safePlainSize - bytes.count)
          return .send(bytes + zeros(room), to: source)
        }
      }
    },
    PlantedBug(
      "what decryption rejects is read all the same",
      breaks: .encryptionHolds, noOtherRule: true, under: [.lies, .partition, .writes], for: .seconds(30),
      isEncrypted: true
    ) { bug in
      var cookies = SeenCookies()
      // The message with the greatest stamp that any other host has sent.
      var newest: Message?
      func remember(_ message: Message) {
        if message.sender.address == PlantedBug.address { return }
        if let newest, message.stamp <= newest.stamp { return }
        newest = message
      }

      // The buggy host reads each rejected datagram as gossip with that stamp.
      bug.event = { host, event in
        if let message = event.message { remember(message) }
        guard host == PlantedBug.host, var forged = newest else { return event }
        cookies.observe(event)
        forged.sender.cookie = cookies[forged.sender.address]
        // The forgery needs the member's cookie, which is 0 until the buggy host has seen it.
        guard case .datagramDropped = event, forged.sender.cookie != 0 else { return event }
        forged.body = .gossip
        forged.rumours = []
        forged.nonce = 0
        forged.paddedSize = 0
        return .received(Wire.encode(forged, cluster: defaultClusterHash), from: forged.sender.address)
      }
    },
    PlantedBug(
      "any node that is mentioned gets the value at once",
      breaks: .reachedBeforeUsed, noOtherRule: true, under: [.forgeries]
    ) { bug in
      bug.changeEffects { event, effects in
        guard let message = event.message else { return effects }
        let outsiders = message.rumours.map(\.address).filter { !$0.isHost }
        return effects + outsiders.map { .notify(NotifyTarget($0, http: $0), Stamp.initial) }
      }
    },
    PlantedBug(
      "the address that an unverified peer claims gets a ping each time",
      breaks: .reachedBeforeUsed, under: [.flood]
    ) { bug in
      bug.effects = { _, event, effects in
        guard let claimed = event.message?.sender.address else { return effects }
        guard claimed != event.source, !claimed.isHost else { return effects }
        let pingSizedDatagram = zeros(90)
        return effects + [.send(pingSizedDatagram, to: claimed)]
      }
    },
    PlantedBug("pushes go on for a second without a limit", breaks: .trafficIsBounded, noOtherRule: true) { bug in
      let clocks = bug.observeClocks()
      var firstPublish: Instant?
      func isPushing() -> Bool {
        guard let firstPublish else { return false }
        return clocks[PlantedBug.host] - firstPublish < .seconds(1)
      }

      // While it pushes, the node wakes every 2 ms and sends eight datagrams.
      bug.changeEffects { _, effects in
        if firstPublish == nil, effects.contains(where: \.isPublish) { firstPublish = clocks[PlantedBug.host] }
        guard isPushing() else { return effects }
        return effects + Array(repeating: .send(zeros(64), to: firstHost), count: 8)
      }
      bug.deadline = { host, deadline in
        guard host == PlantedBug.host, isPushing() else { return deadline }
        return min(deadline, clocks[host] + .milliseconds(2))
      }
    },
    PlantedBug(
      "every member pings the first one, 400 times a second",
      breaks: .loadIsBounded, noOtherRule: true
    ) { bug in
      bug.sendToFirstHost(.ping(target: firstHost), every: .microseconds(2500), untilAge: .seconds(8))
    },
    PlantedBug("gossip never falls silent", breaks: .stormsEnd, noOtherRule: true) { bug in
      bug.sendToFirstHost(.gossip, every: .milliseconds(100), untilAge: .seconds(1000))
    },
    PlantedBug(
      "each change writes a line for each of 300 entries",
      breaks: .effectsAreBounded, noOtherRule: true
    ) { bug in
      let logLine = Effect.report(.note(.sizeTooSmall(size: 1)))
      bug.addAfterEachPublish(Array(repeating: logLine, count: 300))
    },
  ]

  private static let lifecycleBugs: [PlantedBug] = [
    PlantedBug("a timer is not set again for thirty rounds", breaks: .deadlineMovesOn, noOtherRule: true) { bug in
      var calls = 0
      bug.deadline = { host, deadline in
        guard host == PlantedBug.host else { return deadline }
        calls += 1
        // The simulation reads the deadline twice in each step, so this is thirty steps, from the hundredth on.
        let isStuck = (200..<260).contains(calls)
        return isStuck ? Instant(microseconds: 0) : deadline
      }
    },
    PlantedBug("readiness is reported again with every change", breaks: .lifeIsOrdered, noOtherRule: true) { bug in
      bug.addAfterEachPublish([.report(.ready(.cutOff))])
    },
    PlantedBug("the node stops without being asked", breaks: .lifeIsOrdered) { bug in
      bug.changeEffects { event, effects in
        guard event == .timePassed else { return effects }
        return effects + [.left(confirmed: 0)]
      }
    },
    PlantedBug("a node that works never says that it is ready", breaks: .readyInTheEnd, noOtherRule: true) { bug in
      bug.changeStatus { $0.state.waitReason = .starting }
    },
    PlantedBug("only a ready peer makes a node ready, and there is none", breaks: .readyInTheEnd) { bug in
      // No majority of this size will ever end the wait.
      bug.changeSettings { $0.size = 99 }
      bug.changeReceivedMessages { $0.sender.isAuthoritative = false }
    },
    PlantedBug("a leave never ends", breaks: .leaveEnds, noOtherRule: true) { bug in
      bug.mapEffectsOnAllHosts { effect in
        if case .left = effect { return nil }
        return effect
      }
    },
    PlantedBug("a leave is not announced", breaks: .goodbyeIsHeard, noOtherRule: true) { bug in
      var leavingHosts: Set<Int> = []
      bug.effects = { host, event, effects in
        if event == .leaveRequested { leavingHosts.insert(host) }
        guard leavingHosts.contains(host) else { return effects }
        return effects.filter { !$0.isSend }
      }
    },
    PlantedBug(
      "a node closes its ports before it announces that it leaves",
      breaks: .goodbyeIsHeard, noOtherRule: true
    ) { bug in
      let clocks = bug.observeClocks()
      var closeTimes: [Int: Instant] = [:]
      bug.closesBeforeLeaving = { _ in true }
      bug.effects = { host, event, effects in
        if event == .leaveRequested { closeTimes[host] = clocks[host] }
        // Hold back the announcement, by dropping all that the node sends in the first 200 ms.
        guard let closeTime = closeTimes[host], clocks[host] - closeTime < .milliseconds(200) else { return effects }
        return effects.filter { !$0.isSend }
      }
    },
  ]
}

extension Mutation {
  /// Makes all other hosts send this to host 0 repeatedly, from the age of three seconds. The datagram is truncated, so
  /// only the amount of traffic does harm.
  fileprivate mutating func sendToFirstHost(_ body: Message.Body, every interval: Duration, untilAge age: Duration) {
    struct Ticker {
      var now: Instant
      var next: Instant
      let end: Instant
    }
    var tickers: [Int: Ticker] = [:]
    let sender = Message.Sender(address: Host.address(inSlot: 1), incarnation: 1)
    let message = Message(sender: sender, stamp: .initial, digest: 0, body: body)
    let bytes = Array(Wire.encode(message, cluster: defaultClusterHash).dropLast())

    clock = { host, clock in
      let now = clock.monotonic
      if tickers[host] == nil { tickers[host] = Ticker(now: now, next: now + .seconds(3), end: now + age) }
      tickers[host]?.now = now
      return clock
    }
    deadline = { host, deadline in
      guard let ticker = tickers[host] else { return deadline }
      return min(deadline, ticker.next)
    }
    effects = { host, _, effects in
      guard let ticker = tickers[host], ticker.next <= ticker.now else { return effects }
      let isFinished = ticker.now >= ticker.end
      tickers[host]?.next = isFinished ? .distantFuture : ticker.now + interval
      guard host != 0 else { return effects }
      return effects + [.send(bytes, to: Host.address(inSlot: 0))]
    }
  }
}
