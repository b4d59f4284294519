// Planted bugs in where a node's value comes from: its start, its cluster's identity, and the mark of a lone write.
//
// Each entry names a mistake and the rule that must catch it, `under` the faults that expose it.

import UnumCore
import UnumSimulation

enum StartBugs {
  static let all: [PlantedBug] = [
    PlantedBug(
      "a node whose seed is silent goes on with the initial value",
      breaks: .noValueIsInvented, noOtherRule: true, under: [.outage, .crash], for: .seconds(30)
    ) { bug in
      bug.changeSettingsOnAllHosts { $0.startsAlone = true }
    },
    PlantedBug(
      "a starting node answers readers from its disk",
      breaks: .startersAskFirst, noOtherRule: true, under: [.crash, .writes], onDisk: true
    ) { bug in
      bug.mapEffectsOnAllHosts { effect in
        guard case .publishState(var state) = effect else { return effect }
        state.isAsking = false
        return .publishState(state)
      }
    },
    PlantedBug(
      "a node that has taken a write does not look at identities",
      breaks: .valuesStayApart, noOtherRule: true, under: [.secondCluster, .writes], for: .seconds(20)
    ) { bug in
      var writtenHosts: Set<Int> = []
      bug.settings = { host, settings in
        writtenHosts.remove(host)
        return settings
      }
      bug.effects = { host, event, effects in
        if case .writeRequested = event { writtenHosts.insert(host) }
        return effects
      }
      bug.event = { host, event in
        writtenHosts.contains(host) ? event.rewritten { $0.provenance.identity = 0 } : event
      }
    },
    PlantedBug(
      "the mark of a lone write is not read from the disk",
      breaks: .loneValueStaysOut, noOtherRule: true, under: [.triedAlone, .writes], for: .seconds(20)
    ) { bug in
      bug.provenance = { _, stored in Provenance(identity: stored.identity) }
    },
    PlantedBug(
      "new nodes do not agree on an identity before the first write",
      breaks: .oneIdentity, noOtherRule: true, under: [.splitWrites], for: .seconds(20)
    ) { bug in
      bug.changeReceivedMessagesOnAllHosts { message in
        if message.stamp == .initial { message.provenance.identity = 0 }
      }
    },
  ]
}
