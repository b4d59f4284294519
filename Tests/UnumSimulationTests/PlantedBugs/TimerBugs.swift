// Planted bugs in timed writes without voters: counting, ending, and writing on top.
//
// A timed write sets a value until its timer ends. The "end" is the stamp that then follows, one generation higher.
//
// Each entry names a mistake and the rule that must catch it, `under` the faults that expose it. `noOtherRule` says
// that only this rule catches it. The closure imitates the mistake by changing a node's events, effects or clocks.

import UnumCore
import UnumSimulation

enum TimerBugs {
  static let all: [PlantedBug] = [
    PlantedBug(
      "the time left is rounded down",
      breaks: .timersAreNeverEarly, noOtherRule: true, under: [.timedWrites]
    ) { bug in
      bug.changeReceivedMessagesOnAllHosts { $0.timeLeft? -= .milliseconds(1) }
    },
    PlantedBug(
      "timers count by the wall clock",
      breaks: .timersAreNeverEarly, under: [.timedWrites, .clockJump], for: .seconds(30)
    ) { bug in
      let minuteInMicroseconds: UInt64 = 60_000_000
      var lastReadings: [Int: Now] = [:]
      var skipped: [Int: Duration] = [:]
      bug.clock = { host, now in
        // When the wall clock jumps forward, the monotonic clock skips half a second. That is enough to end a timer
        // early, and too little to break anything else.
        if let last = lastReadings[host], now.wall > last.wall + minuteInMicroseconds {
          skipped[host, default: .zero] += .milliseconds(500)
        }
        lastReadings[host] = now
        return Now(monotonic: now.monotonic + skipped[host, default: .zero], wall: now.wall)
      }
      // Convert the node's deadline back to the simulation's clock.
      bug.deadline = { host, deadline in deadline - skipped[host, default: .zero] }
    },
    PlantedBug(
      "the time left is taken from anyone",
      breaks: .timersAreNeverEarly, under: [.timedWrites, .lies]
    ) { bug in
      var cookies = SeenCookies()
      var held = Stamp.initial
      bug.changeEffects { _, effects in
        for case .publish(let stamp) in effects { held = stamp }
        return effects
      }
      bug.changeEvents { event in
        cookies.observe(event)
        guard let message = event.message, let source = event.source, !source.isHost else { return event }
        guard message.stamp.timer != nil, message.stamp == held else { return event }
        // Pass the outsider's stamp off as a member's gossip. The lowest incarnation keeps the member list unchanged.
        return event.rewritten(from: message.sender.address) { message in
          message.sender.cookie = cookies[message.sender.address]
          message.sender.incarnation = 1
          message.body = .gossip
          message.rumours = []
        }
      }
    },
    PlantedBug(
      "a node wakes up late while a timer runs",
      breaks: .timersEndOnTime, noOtherRule: true, under: [.timedWrites]
    ) { bug in
      var hasTimer: [Int: Bool] = [:]
      bug.effects = { host, _, effects in
        for case .publish(let stamp) in effects { hasTimer[host] = stamp.timer != nil }
        return effects
      }
      bug.deadline = { host, deadline in
        guard hasTimer[host] == true else { return deadline }
        return deadline + .milliseconds(5)
      }
    },
    PlantedBug(
      "the whole duration is sent as the time left",
      breaks: .timeLeftIsTrue, noOtherRule: true, under: [.timedWrites]
    ) { bug in
      // Without a time left, the encoder sends the timer's duration.
      bug.changeSentMessages { $0.timeLeft = nil }
    },
    PlantedBug(
      "a restarted node ignores the time that members have left",
      breaks: .timeLeftIsTrue, under: [.timedWrites, .crash]
    ) { bug in
      bug.changeReceivedMessagesOnAllHosts { $0.timeLeft = nil }
    },
    PlantedBug(
      "a write on top takes the generation of the end",
      breaks: .resultsAreTrue, under: [.timedWrites]
    ) { bug in
      var held = Stamp.initial
      bug.changeEffects { _, effects in
        let changed = effects.changingResultStamps { stamp in
          if let end = held.end, stamp > end { stamp.generation = end.generation }
        }
        for case .publish(let stamp) in effects { held = stamp }
        return changed
      }
    },
    PlantedBug(
      "an end is reported as a lost write",
      breaks: .lossIsTrue, under: [.timedWrites]
    ) { bug in
      bug.changeEffects { _, effects in
        effects.map { effect in
          guard case .report(.timerEnded(let stamp)) = effect, let end = stamp.end else { return effect }
          return .report(.writeOverwritten(stamp, by: end))
        }
      }
    },
    PlantedBug(
      "a timer without a final value ends with 0 instead of the previous value",
      breaks: .resultsAreTrue, noOtherRule: true, under: [.timedWrites]
    ) { bug in
      bug.changeEvents { event in
        guard case .writeRequested(var write, let request) = event else { return event }
        guard case .setTimed(let value, let duration, then: nil) = write.change else { return event }
        write.change = .setTimed(value, for: duration, then: 0)
        return .writeRequested(write, request)
      }
    },
  ]
}
