// Planted bugs in consensus, at least one for each rule about voters.
//
// Each entry names a mistake and the rule that must catch it, `under` the faults that expose it. The closure imitates
// the mistake by changing a node's events, effects or file. A seat is a voter's place, and is held by its disk.

import UnumCore
import UnumSimulation

enum VoterBugs {
  static let all: [PlantedBug] = [
    withVoters("a stamp is sent to peers before it is committed", breaks: .onlyCommittedIsShown) { bug in
      var lastTargets: [Int: NotifyTarget] = [:]
      bug.effects = { host, _, effects in
        for case .notify(let target, _, _) in effects { lastTargets[host] = target }
        guard let target = lastTargets[host] else { return effects }
        let acceptedStamps = effects.compactMap { $0.votes?.state.stamp }
        return effects + acceptedStamps.map { .notify(target, max($0, Stamp.initial)) }
      }
    },
    withVoters(
      "a promise is not stored until its ballot is accepted", breaks: .votesAreKept, under: [.operations, .powerCut]
    ) { bug in
      bug.changeStoredVotes { votes in
        if votes.promised > votes.accepted { votes.promised = .zero }
      }
    },
    keptIdentity,
    withVoters(
      "voters say that they have no disks",
      breaks: .receiptsAreTrue, noOtherRule: false, under: [.operations, .copies, .slowDisk]
    ) { bug in
      bug.effects = { _, _, effects in
        effects.rewritten(in: clusterHash) { message, _ in
          message.sender.durability = .inMemory
          message.sender.storedGeneration = nil
        }
      }
    },
    withVoters("one voter does not store which batches were applied", breaks: .decisionsAreFinal) { bug in
      bug.changeStoredVotes { votes in
        for seat in votes.state.seats.indices { votes.state.seats[seat].batch = 0 }
      }
    },
    withVoters("two seats are swapped in one round", breaks: .seatsChangeSafely) { bug in
      bug.effects = { _, _, effects in
        effects.changingStoredVotes { votes in
          if votes.state.round == 5 { votes.state.seats.swapAt(0, 1) }
        }
      }
    },
    withVoters(
      "a voter makes promises without looking at the cookie",
      breaks: .unverifiedPeersHaveNoVote, under: [.forgedVotes]
    ) { bug in
      var cookies: [Address: UInt64] = [:]
      // A forged prepare has no cookie. Give it the cookie of the voter that it claims to come from.
      bug.changeReceivedMessages(in: clusterHash) { message in
        if message.sender.cookie != 0 {
          cookies[message.sender.address] = message.sender.cookie
        } else if case .consensus(.prepare) = message.body, let cookie = cookies[message.sender.address] {
          message.sender.cookie = cookie
        }
      }
    },
    withVoters("operations wait too long", breaks: .completedInTime, under: [.operations, .outage]) { bug in
      bug.changeSettingsOnAllHosts { $0.consensusTimeout *= 2 }
    },
    withVoters(
      "a read completes with what its node showed",
      breaks: .historyIsLinearizable, under: [.operations, .outage]
    ) { bug in
      var shown = Stamp.initial
      var reads: [RequestID: Stamp] = [:]
      bug.changeEffects { event, effects in
        if let request = event.readRequest { reads[request] = shown }
        for case .publish(let stamp) in effects { shown = stamp }
        return effects.changingResults { request, outcome in
          guard let shownAtRequest = reads[request] else { return outcome }
          return .done(shownAtRequest)
        }
      }
    },
    withVoters("an unknown outcome is reported as not applied", breaks: .notAppliedIsTrue, under: [.turmoil]) { bug in
      bug.effects = { _, _, effects in
        effects.changingResults { _, outcome in
          if case .unknown(let why) = outcome { .notApplied(why) } else { outcome }
        }
      }
    },
    withVoters(
      "a restored voter completes writes with the stamp on its disk",
      breaks: .neverBelowShown, under: [.restoredDisk]
    ) { bug in
      var stored: [Int: Stamp] = [:]
      var reads: Set<RequestID> = []
      bug.file = { host, file in
        let reading = try? DiskFormat.reading(file, cluster: clusterHash)
        stored[host] = reading?.store.last.stamp
        return file
      }
      bug.effects = { host, event, effects in
        if let request = event.readRequest { reads.insert(request) }
        return effects.changingResults { request, outcome in
          guard case .done = outcome, !reads.contains(request), let old = stored[host] else { return outcome }
          return .done(old)
        }
      }
    },
    withVoters("a voter is ready without a seat", breaks: .readyOnlyWithSeat, under: [.operations, .wipedDisk]) { bug in
      bug.mapEffectsOnAllHosts { effect in
        guard case .publishState(var state) = effect else { return effect }
        state.awaitsSeat = false
        return .publishState(state)
      }
    },
    withVoters(
      "a restarted voter is ready with the stamp on its disk",
      breaks: .votersConfirmFirst, under: [.operations, .turmoil, .partition]
    ) { bug in
      bug.mapEffectsOnAllHosts { effect in
        guard case .publishState(var state) = effect else { return effect }
        state.connectivity = .synchronised
        return .publishState(state)
      }
    },
    withVoters("a read stores the votes again", breaks: .readsNeedNoSync, under: []) { bug in
      var lastStore: Effect?
      bug.changeEffects { event, effects in
        for effect in effects where effect.votes != nil { lastStore = effect }
        guard event.readRequest != nil, let lastStore else { return effects }
        return effects + [lastStore]
      }
    },
    withVoters("each live voter is shown as voting", breaks: .votersAreShownTruly, under: []) { bug in
      bug.changeStatusOnAllHosts { status in
        guard let voters = status.consensus?.voters else { return }
        for (seat, voter) in voters.enumerated() where voter.state != .away {
          status.consensus?.voters[seat].state = .voting
        }
      }
    },
    withVoters(
      "the time left that a member sends is halved",
      breaks: .timersAreNeverEarly, under: [.timedWrites]
    ) { bug in
      bug.changeReceivedMessagesOnAllHosts(in: clusterHash) { $0.timeLeft? /= 2 }
    },
    withVoters(
      "a new proposer sends a timer's whole duration as the time left",
      breaks: .timeLeftIsTrue, under: [.timedWrites, .powerCut]
    ) { bug in
      bug.effects = { _, _, effects in
        effects.rewritten(in: clusterHash) { message, _ in
          // Without a time left, the encoder sends the timer's duration.
          if case .consensus(.prepare) = message.body { message.timeLeft = nil }
        }
      }
    },
    withVoters(
      "the round that ends a timer is sent only while a client waits",
      breaks: .timersEndWithQuorum, under: [.timedWrites]
    ) { bug in
      // Request IDs are unique across all hosts of a simulation.
      var pendingRequests: Set<RequestID> = []
      bug.effects = { _, event, effects in
        if case .writeRequested(_, let request) = event { pendingRequests.insert(request) }
        if let request = event.readRequest { pendingRequests.insert(request) }
        for case .complete(let request, _) in effects { pendingRequests.remove(request) }
        return effects
      }
      bug.event = { _, event in
        guard pendingRequests.isEmpty, let message = event.message(in: clusterHash) else { return event }
        guard case .consensus(.accept(_, let state)) = message.body else { return event }
        let endsTimer = state.stamp == message.stamp.end
        return endsTimer ? nil : event
      }
    },
    withVoters(
      "a running timer is reported as a failed condition",
      breaks: .historyIsLinearizable, under: [.timedWrites]
    ) { bug in
      bug.effects = { _, _, effects in
        effects.changingResults { _, outcome in
          if case .timerRunning(let stamp) = outcome { .conditionFailed(stamp) } else { outcome }
        }
      }
    },
    withVoters("a node that does not vote forwards nothing", breaks: .consensusResumes) { bug in
      bug.changeEffects(on: follower) { _, effects in
        effects.filter { effect in
          guard case .send(let bytes, _) = effect else { return true }
          return DatagramPreview(bytes)?.kind != .consensus
        }
      }
    },
  ]

  /// A voter gives its disk a new identity if the disk has made no promise yet. The bug prevents that, by adding a
  /// promise of the lowest ballot.
  static let keptIdentity = withVoters(
    "a cloned disk keeps the identity of its image",
    breaks: .votesAreKept, noOtherRule: false, under: [.operations, .clonedDisk]
  ) { bug in
    bug.file = { _, file in
      guard var store = try? DiskFormat.reading(file, cluster: clusterHash).store, store.last.votes.promised == .zero
      else { return file }
      var votes = store.last.votes
      votes.promised = Ballot(counter: 0, proposer: 1)
      // Append a record with these votes, and return the file's new bytes.
      _ = store.next(store.last.stamp, votes: votes)
      return store.image
    }
  }

  private static let follower = 3
  private static let roles = ConsensusRoles(voters: [0, 1, 2], hosts: PlantedBug.hosts)

  private static let clusterHash = {
    var settings = Settings()
    settings.voters = roles.voterSet
    return Hash.of(settings.clusterIdentity)
  }()

  private static func withVoters(
    _ name: String, breaks rule: ViolationError.Rule, noOtherRule: Bool = true,
    under kinds: [FaultKind] = [.operations],
    _ plant: @escaping @Sendable (inout Mutation) -> Void
  ) -> PlantedBug {
    var bug = PlantedBug(name, breaks: rule, noOtherRule: noOtherRule, under: kinds, plant)
    bug.roles = roles
    return bug
  }
}

extension Event {
  /// The request's ID, if the event is a client's read.
  fileprivate var readRequest: RequestID? {
    guard case .readRequested(let request, _) = self else { return nil }
    return request
  }
}

extension Effect {
  fileprivate var votes: VoterRecord? { if case .storeVotes(let votes, _, _) = self { votes } else { nil } }
}

extension [Effect] {
  fileprivate func changingStoredVotes(_ change: (inout VoterRecord) -> Void) -> [Effect] {
    map { effect in
      guard case .storeVotes(var votes, let stamp, let left) = effect else { return effect }
      change(&votes)
      return .storeVotes(votes, stamp, timeLeft: left)
    }
  }
}

extension Mutation {
  /// Changes the votes that the buggy host stores.
  fileprivate mutating func changeStoredVotes(_ change: @escaping (inout VoterRecord) -> Void) {
    changeEffects { _, effects in effects.changingStoredVotes(change) }
  }
}
