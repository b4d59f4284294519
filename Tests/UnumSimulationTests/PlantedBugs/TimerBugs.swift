// Planted bugs in timed writes without voters: counting, ending, and writing on top.

import UnumCore
import UnumSimulation

enum TimerBugs {
  static let all: [PlantedBug] = [
    PlantedBug("the time left is rounded down", .timersAreNeverEarly, under: [.timedWrites], onlyIt: true) { bug in
      bug.event = { _, event in event.rewritten { $0.timeLeft = $0.timeLeft.map { $0 - .milliseconds(1) } } }
    },
    PlantedBug(
      "timers count by the wall clock", .timersAreNeverEarly, under: [.timedWrites, .clockJump], for: .seconds(30)
    ) {
      bug in
      var last: [Int: Now] = [:]
      var skipped: [Int: Duration] = [:]
      bug.clock = { host, now in
        // Half a second of each step forward is enough, and too little for anything else to go wrong.
        if let last = last[host], now.wall > last.wall + 60_000_000 {
          skipped[host, default: .zero] += .milliseconds(500)
        }
        last[host] = now
        return Now(monotonic: now.monotonic + skipped[host, default: .zero], wall: now.wall)
      }
      bug.deadline = { host, deadline in deadline - skipped[host, default: .zero] }
    },
    PlantedBug("the time left is taken from anyone", .timersAreNeverEarly, under: [.timedWrites, .lies]) { bug in
      var seen = SeenCookies()
      bug.plant(hearing: { event in
        guard let message = event.message?.message else { return event }
        let cookie = seen.cookie(of: message.sender.address, after: event)
        guard event.unverifiedPeer != nil, message.stamp.timer != nil, message.stamp.generation < 1000 else {
          return event
        }
        return event.rewritten(from: message.sender.address) { message in
          message.sender.cookie = cookie
          message.sender.incarnation = 1
          message.body = .gossip
          message.rumours = []
        }
      })
    },
    PlantedBug("a node wakes up late while a timer runs", .timersEndOnTime, under: [.timedWrites], onlyIt: true) {
      bug in
      var isTimed: [Int: Bool] = [:]
      bug.effects = { host, _, effects in
        for case .publish(let stamp) in effects { isTimed[host] = stamp.timer != nil }
        return effects
      }
      bug.deadline = { host, deadline in isTimed[host] == true ? deadline + .milliseconds(5) : deadline }
    },
    PlantedBug("the whole duration is sent as the time left", .timeLeftIsTrue, under: [.timedWrites], onlyIt: true) {
      bug in
      bug.plant { _, effects in effects.rewritten { message, _ in message.timeLeft = nil } }
    },
    PlantedBug(
      "a restarted node ignores the time that members have left", .timeLeftIsTrue, under: [.timedWrites, .crash]
    ) {
      bug in
      bug.event = { _, event in event.rewritten { $0.timeLeft = nil } }
    },
    PlantedBug("a write on top takes the generation of the end", .endsUndoNoWrite, under: [.timedWrites], onlyIt: true)
    {
      bug in
      var held = Stamp.initial
      bug.plant { _, effects in
        defer { for case .publish(let stamp) in effects { held = stamp } }
        return effects.map { effect in
          guard case .complete(let request, .done(var stamp, let reason)) = effect,
            stamp.generation == held.generation + 2
          else {
            return effect
          }
          stamp.generation -= 1
          return .complete(request, .done(stamp, notForced: reason))
        }
      }
    },
    PlantedBug("an end is reported as a lost write", .endsAreNoCollisions, under: [.timedWrites], onlyIt: true) { bug in
      bug.plant { _, effects in
        effects.map { effect in
          guard case .report(.timerEnded(let stamp)) = effect, let end = stamp.end else { return effect }
          return .report(.writeOverwritten(stamp, by: end))
        }
      }
    },
    PlantedBug(
      "a forced write is a plain one", .forcedWritesWin, under: [.forcedWrites, .writes, .partition], onlyIt: true
    ) { bug in
      bug.plant(hearing: { event in
        if case .writeRequested(let change, let request, true) = event {
          .writeRequested(change, request)
        } else {
          event
        }
      })
    },
    PlantedBug("0 follows by default", .resultsAreTrue, under: [.timedWrites]) { bug in
      bug.plant(hearing: { event in
        guard case .writeRequested(.setTimed(let value, let duration, nil), let request, _) = event else {
          return event
        }
        return .writeRequested(.setTimed(value, for: duration, then: 0), request)
      })
    },
  ]
}
