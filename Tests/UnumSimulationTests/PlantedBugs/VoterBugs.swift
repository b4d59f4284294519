// Planted bugs in agreed writes, one for each rule about voters.

import UnumCore
import UnumSimulation

enum VoterBugs {
  static let all: [PlantedBug] = [
    plant("a stamp is sent when it is accepted", .onlyCommittedIsShown) { bug in
      bug.effects = { _, _, effects in
        effects + effects.compactMap { $0.votes.map { .notify(.peer(0), max($0.state.stamp, .initial), .unknown) } }
      }
    },
    plant("a promise is stored only with a vote", .votesAreKept, under: [.operations, .powerCut]) { bug in
      bug.plant(votes: { if $0.promised > $0.accepted { $0.promised = .zero } })
    },
    keptIdentity,
    plant(
      "voters say that they have no disks", .receiptsAreTrue, under: [.operations, .copies, .slowDisk], onlyIt: false
    ) { bug in
      bug.effects = { _, _, effects in
        effects.rewritten(in: cluster) { message, _ in
          message.sender.durability = .inMemory
          message.sender.stored = nil
        }
      }
    },
    plant("one voter stores no receipts", .decisionsAreFinal) { bug in
      bug.plant(votes: { for seat in $0.state.seats.indices { $0.state.seats[seat].batch = 0 } })
    },
    plant("two seats are swapped in one round", .seatsChangeSafely) { bug in
      bug.effects = { _, _, effects in
        effects.storing { votes in if votes.state.round == 5 { votes.state.seats.swapAt(0, 1) } }
      }
    },
    plant("a voter makes promises without looking at the cookie", .unverifiedPeersHaveNoVote, under: [.forgedVotes]) {
      bug in
      var cookies: [Address: UInt64] = [:]
      bug.plant(hearing: { event in
        guard case .received(let bytes, let source) = event, var message = try? Wire.decode(bytes, cluster: cluster)
        else { return event }
        if message.sender.cookie != 0 { cookies[message.sender.address] = message.sender.cookie }
        guard case .consensus(.prepare) = message.body, message.sender.cookie == 0,
          let cookie = cookies[message.sender.address]
        else { return event }
        message.sender.cookie = cookie
        return .received(Wire.encode(message, cluster: cluster), from: source)
      })
    },
    plant("operations wait too long", .completedInTime, under: [.operations, .outage]) { bug in
      bug.plant(setting: { $0.consensusTimeout *= 2 })
    },
    plant("a read completes with what its node showed", .historyIsLinearizable, under: [.operations, .outage]) {
      bug in
      var shown = Stamp.initial
      var reads: [RequestID: Stamp] = [:]
      bug.plant { event, effects in
        if case .operationRequested(ConsensusOperation(.read), let request, _) = event { reads[request] = shown }
        for case .publish(let stamp) in effects { shown = stamp }
        return effects.changingResults { reads[$0].map { .done($0) } ?? $1 }
      }
    },
    plant("an unknown outcome is reported as not applied", .notAppliedIsTrue, under: [.turmoil]) { bug in
      bug.effects = { _, _, effects in
        effects.changingResults { _, outcome in
          if case .unknown(let why) = outcome { .notApplied(why) } else { outcome }
        }
      }
    },
    plant("a restored voter completes writes with the stamp on its disk", .neverBelowShown, under: [.restoredDisk]) {
      bug in
      var stored: [Int: Stamp] = [:]
      var reads: Set<RequestID> = []
      bug.file = { host, file in
        stored[host] = (try? DiskFormat.reading(file, cluster: cluster))?.store.last.stamp
        return file
      }
      bug.effects = { host, event, effects in
        if case .operationRequested(ConsensusOperation(.read), let request, _) = event { reads.insert(request) }
        return effects.changingResults { request, outcome in
          guard case .done = outcome, !reads.contains(request), let old = stored[host] else { return outcome }
          return .done(old)
        }
      }
    },
    plant("a voter is ready without a seat", .readyOnlyWithSeat, under: [.operations, .wipedDisk]) { bug in
      bug.effects = { _, _, effects in
        effects.map { effect in
          guard case .publishState(var state) = effect else { return effect }
          state.awaitsSeat = false
          return .publishState(state)
        }
      }
    },
    plant("a read stores the votes again", .readsNeedNoSync, under: []) { bug in
      var last: [Effect] = []
      bug.plant { event, effects in
        if let store = effects.last(where: { $0.votes != nil }) { last = [store] }
        guard case .operationRequested(ConsensusOperation(.read), _, _) = event else { return effects }
        return effects + last
      }
    },
    plant("each live voter is shown as voting", .votersAreShownTruly, under: []) { bug in
      bug.status = { _, status in
        var status = status
        for (seat, voter) in (status.consensus?.voters ?? []).enumerated() where voter.state != .away {
          status.consensus?.voters[seat].state = .voting
        }
        return status
      }
    },
    plant("a member's time left is taken for half of it", .timersAreNeverEarly, under: [.timedWrites]) { bug in
      bug.event = { _, event in event.rewritten(in: cluster) { $0.timeLeft = $0.timeLeft.map { $0 / 2 } } }
    },
    plant("a new proposer tells of the whole duration again", .timeLeftIsTrue, under: [.timedWrites, .powerCut]) {
      bug in
      bug.effects = { _, _, effects in
        effects.rewritten(in: cluster) { message, _ in
          if case .consensus(.prepare) = message.body { message.timeLeft = nil }
        }
      }
    },
    plant("a round is sent only while a client waits", .timersEndWithQuorum, under: [.timedWrites]) { bug in
      var waiting: Set<[UInt64]> = []
      bug.effects = { host, event, effects in
        if case .operationRequested(_, let request, _) = event { waiting.insert([UInt64(host), request.number]) }
        for case .complete(let request, _) in effects { waiting.remove([UInt64(host), request.number]) }
        return effects
      }
      bug.event = { _, event in
        guard waiting.isEmpty, case .received(let bytes, _) = event,
          let message = try? Wire.decode(bytes, cluster: cluster),
          case .consensus(.accept(_, let state)) = message.body, state.stamp == message.stamp.end
        else { return event }
        return nil
      }
    },
    plant("a running timer is reported as a failed condition", .historyIsLinearizable, under: [.timedWrites]) { bug in
      bug.effects = { _, _, effects in
        effects.changingResults { _, outcome in
          if case .timerRunning(let stamp) = outcome { .conditionFailed(stamp) } else { outcome }
        }
      }
    },
    plant("a node that does not vote forwards nothing", .consensusResumes) { bug in
      bug.plant(on: 3) { _, effects in
        effects.filter { if case .send(let bytes, _) = $0 { DatagramPreview(bytes)?.kind != .consensus } else { true } }
      }
    },
  ]

  /// A store that seems to have promised the lowest ballot keeps its identity, and is otherwise blank.
  static let keptIdentity = plant(
    "a cloned disk keeps the identity of its image", .votesAreKept, under: [.operations, .clonedDisk], onlyIt: false
  ) { bug in
    bug.file = { _, file in
      guard var store = try? DiskFormat.reading(file, cluster: cluster).store, store.last.votes.promised == .zero
      else { return file }
      var votes = store.last.votes
      votes.promised = Ballot(counter: 0, proposer: 1)
      _ = store.next(store.last.stamp, store.last.lineage, votes: votes)
      return store.image
    }
  }

  /// The last host does not vote.
  private static let roles = ConsensusRoles(voters: [0, 1, 2], hosts: PlantedBug.hosts)

  private static let cluster = {
    var settings = Settings()
    settings.voters = roles.voterSet
    return Hash.of(settings.clusterIdentity)
  }()

  private static func plant(
    _ name: String, _ rule: ViolationError.Rule, under kinds: [FaultKind] = [.operations], onlyIt: Bool = true,
    _ plant: @escaping @Sendable (inout Mutation) -> Void
  ) -> PlantedBug {
    var bug = PlantedBug(name, rule, under: kinds, onlyIt: onlyIt, plant)
    bug.roles = roles
    return bug
  }
}

extension Effect {
  fileprivate var votes: VoterRecord? { if case .storeVotes(let votes, _, _) = self { votes } else { nil } }
}

extension [Effect] {
  /// The same with other votes for the disk.
  fileprivate func storing(_ change: (inout VoterRecord) -> Void) -> [Effect] {
    map { effect in
      guard case .storeVotes(var votes, let stamp, let left) = effect else { return effect }
      change(&votes)
      return .storeVotes(votes, stamp, timeLeft: left)
    }
  }

  /// The same with other outcomes for clients.
  fileprivate func changingResults(_ change: (RequestID, RequestResult) -> RequestResult) -> [Effect] {
    map { effect in
      guard case .complete(let request, let outcome) = effect else { return effect }
      return .complete(request, change(request, outcome))
    }
  }
}

extension Mutation {
  /// Changes the votes that one host stores.
  fileprivate mutating func plant(votes change: @escaping (inout VoterRecord) -> Void) {
    plant { _, effects in effects.storing(change) }
  }
}
