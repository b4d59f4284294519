// What is done to a cluster, in words: one short sentence for each action, for traces.

internal import UnumCore

extension Action {
  var description: String {
    switch self {
    case .start(let host): "n\(host) starts"
    case .crash(let host): "n\(host) is killed"
    case .vanish(let host): "n\(host) vanishes with its machine"
    case .reset(let host): "connections to n\(host) are reset"
    case .forget(let host): "a firewall forgets the connections to n\(host)"
    case .setIdleTimeout(let host, let limit?):
      "connections to n\(host) are forgotten after \(limit.formatted) without use"
    case .setIdleTimeout(let host, nil): "idle connections to n\(host) stay open again"
    case .proxy(let host, true): "n\(host)'s HTTP port is behind a proxy"
    case .proxy(let host, false): "n\(host)'s HTTP port is its own again"
    case .move(let host), .renumber(let host): "n\(host) gets another address"
    case .swapAddresses(let host, let other): "n\(host) and n\(other) exchange their addresses"
    case .configure(let host, let seeds, let startsAlone):
      "n\(host) will start with the seeds \(seeds)\(startsAlone ? " and --alone" : "")"
    case .detect(let host): "n\(host) looks for its address"
    case .pause(let host): "n\(host) is stopped"
    case .resume(let host): "n\(host) resumes"
    case .leave(let host): "n\(host) is asked to leave"
    case .set(let host, let value): "a client sets \(value) on n\(host)"
    case .write(let host, let write): "a client asks n\(host) to \(write.description)"
    case .askStatus(let host): "a client asks n\(host) for the status"
    case .setAlarms(let host, let alarms): "n\(host) has the alarms \(alarms.names)"
    case .notify(let host, let ahead, let value):
      "somebody outside notifies n\(host) of \(value), \(ahead) generations ahead"
    case .notifyNearCeiling(let host, let below, let value) where below < 0:
      "somebody outside notifies n\(host) of \(value), \(-below) generations above its ceiling"
    case .notifyNearCeiling(let host, let below, let value):
      "somebody outside notifies n\(host) of \(value), \(below) generations below its ceiling"
    case .turnClock(let host, let duration): "n\(host)'s wall clock is turned by \(duration.formatted)"
    case .shiftUptime(let host, let duration): "n\(host)'s uptime jumps by \(duration.formatted)"
    case .drift(let host, let drift) where drift < 0: "n\(host)'s clocks run \(-drift) ppm too slow"
    case .drift(let host, let drift): "n\(host)'s clocks run \(drift) ppm too fast"
    case .slow(let host, .zero): "n\(host) is not busy"
    case .slow(let host, let duration): "n\(host) is busy: up to \(duration.formatted) late"
    case .share(let id, let processor, let hosts):
      "\(id.description): \(hosts.map(Host.name).joined(separator: ", ")) "
        + "take \(processor.perDatagram.formatted) a datagram"
    case .refuseHTTP(let host, true): "n\(host)'s HTTP port refuses"
    case .refuseHTTP(let host, false): "n\(host)'s HTTP port listens"
    case .breakDisk(let host): "n\(host)'s disk fails"
    case .fillDisk(let host, true): "n\(host)'s disk is full"
    case .fillDisk(let host, false): "n\(host)'s disk has room again"
    case .slowDisk(let host, let delay): "n\(host)'s syncs take \(delay.formatted) longer than usual"
    case .rekey(let host, let keys):
      "n\(host) has the keys \(Action.describe(keys.keys)) (\(keys.mode))"
    case .map(let id, let host, let mapping): "\(id.description): n\(host) is behind a gateway (\(mapping))"
    case .advertise(let host, nil): "n\(host) will advertise its own address"
    case .advertise(let host, let other?): "n\(host) will advertise n\(other)'s address"
    case .upgrade(let host, true): "n\(host) will speak a later version"
    case .upgrade(let host, false): "n\(host) will speak our version"
    case .impair(let id, let list): "\(id.description): \(Impairment.describe(list))"
    case .worsen(let id, let conditions): "\(id.description): \(conditions.description)"
    case .name(let behaviour): "the name server \(behaviour.description)"
    case .misname(let id, let lie): "\(id.description): names stand for \(lie.description)"
    case .slowNames(let id, let delay): "\(id.description): look-ups take \(delay.microseconds / 1000) ms"
    case .loseNames(let id): "\(id.description): no name resolves"
    case .end(let id): "\(id.description) ends"
    case .flood(let id, let host, let flood): "\(id.description): n\(host) is flooded \(flood.description)"
    case .noise(let host): "the adversary sends n\(host) random bytes"
    case .lie(let host): "the adversary sends n\(host) a well-formed lie"
    case .forge(let host, let liar): "the adversary sends n\(host) a lie from n\(liar)'s address"
    case .operate(let host, let change, let expectation, let timeout):
      "a client asks n\(host) to \(Action.describe(change, if: expectation, within: timeout))"
    case .writeTogether(let host, let changes): "\(changes.count) clients ask n\(host) to write, all at once"
    case .wipe(let host): "n\(host)'s disk is wiped"
    case .mount(let host, true): "n\(host) has its disk again"
    case .mount(let host, false): "n\(host) has an empty directory"
    case .backUp(let host): "n\(host)'s disk is copied"
    case .restore(let host): "n\(host)'s disk is put back from the copy"
    case .rename(let host, let namesake): "n\(host) will run as n\(namesake), with an empty disk"
    case .armPowerCut(let powerCut): "a power cut waits for \(powerCut.votes + 1) more votes"
    case .disarmPowerCut: "no power cut waits"
    case .forgeVote(let host, let voter): "the adversary sends n\(host) what the voter n\(voter) might say"
    }
  }

  private static func describe(_ keys: [SimulatedKey]) -> String {
    keys.map { String($0.number) }.joined(separator: " and ")
  }

  private static func describe(
    _ change: ConsensusOperation.Change, if expectation: OperationCondition?, within timeout: Duration?
  ) -> String {
    var text = ConsensusOperation(change).description
    if let expectation { text += " if \(expectation.description)" }
    if let timeout { text += " within \(timeout.formatted)" }
    return text
  }
}

extension OperationCondition {
  fileprivate var description: String {
    switch self {
    case .shown: "the stamp is the one that it shows"
    case .committed: "the stamp is the last committed one"
    case .wrongValue: "the value is -1"
    }
  }
}

extension FaultID {
  /// The ID as a trace shows it, such as `partition 2`.
  fileprivate var description: String {
    let kind = number / FaultID.perKind
    let episode = number % FaultID.perKind
    guard FaultKind.allCases.indices.contains(kind) else { return "fault \(number)" }
    return "\(FaultKind.allCases[kind]) \(episode)"
  }
}

extension Impairment {
  /// Describes impairments. A partition is shown as a list of its groups, instead of one cut for each direction.
  fileprivate static func describe(_ list: [Impairment]) -> String {
    var groups: [HostSet] = []
    for impairment in list where !groups.contains(impairment.from) { groups.append(impairment.from) }
    let orderedPairs = groups.count * (groups.count - 1)
    let isPartition = groups.count > 1 && list.count == orderedPairs
    guard isPartition, let first = list.first else {
      return list.map { "\($0.lossDescription) from \($0.from.description) to \($0.to.description)" }.joined(
        separator: ", ")
    }
    return "\(first.lossDescription) between \(groups.map(\.description).joined(separator: " | "))"
  }

  private var lossDescription: String {
    if maximumSize > 0 { return "nothing above \(maximumSize) bytes passes" }
    if loss < 1 { return "\(loss.inPercent) is lost" }
    return sparesHTTP ? "only HTTP passes" : "nothing passes"
  }
}

extension NameServerBehaviour {
  fileprivate var description: String {
    var parts = ["lists \(order)"]
    if let limit = maximumAddresses { parts.append("\(limit) at most") }
    if strays > 0 { parts.append("\(strays) addresses that nobody has") }
    return parts.joined(separator: ", ")
  }
}

extension Flood {
  fileprivate var description: String {
    let sourceDescription =
      switch source {
      case .one: "one address outside"
      case .some(let count): "\(count) addresses outside"
      case .many: "another address outside each time"
      case .neighbour(let host): "n\(host)'s IP address"
      case .impostor(let host): "n\(host)'s address"
      case .anyHost: "any host's address"
      }
    return "with \(content) by \(sourceDescription), \(perSecond) a second"
  }
}

extension NameLie {
  fileprivate var description: String {
    switch self {
    case .stale: "stale addresses"
    case .otherNetwork: "addresses of another network"
    }
  }
}

extension HostSet {
  fileprivate var description: String { hosts.map(Host.name).joined(separator: " ") }
}

extension NetworkConditions {
  fileprivate var description: String {
    var parts: [String] = []
    if loss > 0 { parts.append("\(loss.inPercent) is lost") }
    if burst > 0 { parts.append("\(burst.inPercent) starts an outage of \(burstLength.formatted)") }
    if delay > .zero || jitter > .zero {
      parts.append("takes \(delay.formatted) to \((delay + jitter).formatted)")
    }
    if !sites.isEmpty { parts.append("travels between hosts at \(sites.map(\.formatted).joined(separator: ", "))") }
    if tail > 0 { parts.append("\(tail.inPercent) is held up for \(tailDelay.formatted) or far longer") }
    if duplication > 0 { parts.append("\(duplication.inPercent) comes twice") }
    if reordering > 0 { parts.append("\(reordering.inPercent) waits up to \(reorderDelay.formatted) more") }
    if corruption > 0 { parts.append("\(corruption.inPercent) is corrupted") }
    if truncation > 0 { parts.append("\(truncation.inPercent) is cut short") }
    if replay > 0 { parts.append("\(replay.inPercent) is followed by a replay") }
    return parts.joined(separator: ", ")
  }
}
