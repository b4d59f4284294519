// What is done to a cluster, in words: one short sentence for each action, for traces.

internal import UnumCore

extension Action {
  var inWords: String {
    switch self {
    case .start(let host): "n\(host) starts"
    case .crash(let host): "n\(host) is killed"
    case .vanish(let host): "n\(host) vanishes with its machine"
    case .reset(let host): "connections to n\(host) are reset"
    case .forget(let host): "a firewall forgets the connections to n\(host)"
    case .setIdleTimeout(let host, let limit):
      limit.map { "connections to n\(host) are forgotten after \($0.inWords) without use" }
        ?? "idle connections to n\(host) stay open again"
    case .proxy(let host, let isThere): "n\(host)'s HTTP port is \(isThere ? "behind a proxy" : "its own again")"
    case .move(let host), .renumber(let host): "n\(host) gets another address"
    case .detect(let host): "n\(host) looks for its address"
    case .pause(let host): "n\(host) is stopped"
    case .resume(let host): "n\(host) resumes"
    case .leave(let host): "n\(host) is asked to leave"
    case .set(let host, let value): "a client sets \(value) on n\(host)"
    case .write(let host, let change, let isForced):
      "a client asks n\(host) to \(change.inWords)\(isForced ? ", forced" : "")"
    case .askStatus(let host): "a client asks n\(host) for the status"
    case .setAlarms(let host, let alarms): "n\(host) has the alarms \(alarms.names)"
    case .awaitCopies(let host, let goal): "a client waits for copies of n\(host)'s value (\(goal))"
    case .notify(let host, let ahead, let value):
      "somebody outside notifies n\(host) of \(value), \(ahead) generations ahead"
    case .notifyNearCeiling(let host, let below, let value):
      "somebody outside notifies n\(host) of \(value), "
        + "\(abs(below)) generations \(below < 0 ? "above" : "below") its ceiling"
    case .turnClock(let host, let duration): "n\(host)'s wall clock is turned by \(duration.inWords)"
    case .drift(let host, let drift): "n\(host)'s clocks run \(abs(drift)) ppm too \(drift < 0 ? "slow" : "fast")"
    case .slow(let host, .zero): "n\(host) is not busy"
    case .slow(let host, let duration): "n\(host) is busy: up to \(duration.inWords) late"
    case .share(let id, let processor, let hosts):
      "\(id.inWords): \(hosts.map { "n\($0)" }.joined(separator: ", ")) "
        + "take \(processor.perDatagram.inWords) a datagram"
    case .refuseHTTP(let host, let isRefusing): "n\(host)'s HTTP port \(isRefusing ? "refuses" : "listens")"
    case .breakDisk(let host): "n\(host)'s disk fails"
    case .fillDisk(let host, let isFull): "n\(host)'s disk \(isFull ? "is full" : "has room again")"
    case .slowDisk(let host, let delay): "n\(host)'s syncs take \(delay.inWords) longer than usual"
    case .rekey(let host, let keys):
      "n\(host) has the keys \(keys.keys.map { "\($0.number)" }.joined(separator: " and ")) (\(keys.mode))"
    case .map(let id, let host, let mapping): "\(id.inWords): n\(host) is behind a gateway (\(mapping))"
    case .advertise(let host, let other?): "n\(host) will advertise n\(other)'s address"
    case .upgrade(let host, let isUpgraded): "n\(host) will speak \(isUpgraded ? "a later version" : "our version")"
    case .advertise(let host, nil): "n\(host) will advertise its own address"
    case .impair(let id, let list): "\(id.inWords): \(Impairment.words(list))"
    case .worsen(let id, let conditions): "\(id.inWords): \(conditions.inWords)"
    case .name(let naming): "the name server \(naming.inWords)"
    case .misname(let id, let lie): "\(id.inWords): names stand for \(lie.inWords)"
    case .slowNames(let id, let delay): "\(id.inWords): look-ups take \(delay.microseconds / 1000) ms"
    case .loseNames(let id): "\(id.inWords): no name resolves"
    case .end(let id): "\(id.inWords) ends"
    case .flood(let id, let host, let flood): "\(id.inWords): n\(host) is flooded \(flood.inWords)"
    case .noise(let host): "the adversary sends n\(host) random bytes"
    case .lie(let host): "the adversary sends n\(host) a well-formed lie"
    case .forge(let host, let liar): "the adversary sends n\(host) a lie from n\(liar)'s address"
    case .operate(let host, let change, let expectation, let timeout):
      "a client asks n\(host) to \(ConsensusOperation(change).inWords)"
        + (expectation.map { " if \($0.inWords)" } ?? "")
        + (timeout.map { " within \($0.inWords)" } ?? "")
    case .writeTogether(let host, let changes): "\(changes.count) clients ask n\(host) to write, all at once"
    case .wipe(let host): "n\(host)'s disk is wiped"
    case .mount(let host, let isMounted): "n\(host) has \(isMounted ? "its disk again" : "an empty directory")"
    case .backUp(let host): "n\(host)'s disk is copied"
    case .restore(let host): "n\(host)'s disk is put back from the copy"
    case .rename(let host, let namesake): "n\(host) will run as n\(namesake), with an empty disk"
    case .powerCut(let powerCut?): "a power cut waits for \(powerCut.votes + 1) more votes"
    case .powerCut(nil): "no power cut waits"
    case .forgeVote(let host, let voter): "the adversary sends n\(host) what the voter n\(voter) might say"
    }
  }
}

extension OperationCondition {
  fileprivate var inWords: String {
    switch self {
    case .shown: "the stamp is the one that it shows"
    case .committed: "the stamp is the last committed one"
    case .wrongValue: "the value is -1"
    }
  }
}

extension FaultID {
  /// The ID as a trace shows it, such as `partition 2`.
  fileprivate var inWords: String {
    let kind = number / FaultID.perKind
    return FaultKind.allCases.indices.contains(kind)
      ? "\(FaultKind.allCases[kind]) \(number % FaultID.perKind)" : "fault \(number)"
  }
}

extension Impairment {
  /// Describes impairments. A partition names each of its groups once, not every pair of them twice.
  fileprivate static func words(_ list: [Impairment]) -> String {
    let groups = list.reduce(into: [HostSet]()) { groups, entry in
      if !groups.contains(entry.from) { groups.append(entry.from) }
    }
    guard let first = list.first, groups.count > 1, list.count == groups.count * (groups.count - 1) else {
      return list.map { "\($0.lossInWords) from \($0.from.inWords) to \($0.to.inWords)" }.joined(separator: ", ")
    }
    return "\(first.lossInWords) between \(groups.map(\.inWords).joined(separator: " | "))"
  }

  private var lossInWords: String {
    if above > 0 { return "nothing above \(above) bytes passes" }
    return loss < 1 ? "\(loss.inPercent) is lost" : sparesHTTP ? "only HTTP passes" : "nothing passes"
  }
}

extension NameServerBehaviour {
  fileprivate var inWords: String {
    var words = ["lists \(order)"]
    if let most { words.append("\(most) at most") }
    if strays > 0 { words.append("\(strays) addresses that nobody has") }
    return words.joined(separator: ", ")
  }
}

extension Flood {
  fileprivate var inWords: String {
    let whom =
      switch source {
      case .one: "one address outside"
      case .some(let count): "\(count) addresses outside"
      case .many: "another address outside each time"
      case .neighbour(let host): "n\(host)'s IP address"
      case .impostor(let host): "n\(host)'s address"
      case .anyHost: "any host's address"
      }
    return "with \(content) by \(whom), \(perSecond) a second"
  }
}

extension NameLie {
  fileprivate var inWords: String {
    switch self {
    case .stale: "stale addresses"
    case .foreign: "addresses of another network"
    }
  }
}

extension HostSet {
  fileprivate var inWords: String { hosts.map { "n\($0)" }.joined(separator: " ") }
}

extension NetworkConditions {
  fileprivate var inWords: String {
    var words: [String] = []
    if loss > 0 { words.append("\(loss.inPercent) is lost") }
    if burst > 0 { words.append("\(burst.inPercent) starts an outage of \(burstLength.inWords)") }
    if delay > .zero || jitter > .zero {
      words.append("takes \(delay.inWords) to \((delay + jitter).inWords)")
    }
    if !sites.isEmpty { words.append("travels between hosts at \(sites.map(\.inWords).joined(separator: ", "))") }
    if tail > 0 { words.append("\(tail.inPercent) is held up for \(tailDelay.inWords) or far longer") }
    if duplication > 0 { words.append("\(duplication.inPercent) comes twice") }
    if reordering > 0 { words.append("\(reordering.inPercent) waits up to \(reorderDelay.inWords) more") }
    if corruption > 0 { words.append("\(corruption.inPercent) is corrupted") }
    if truncation > 0 { words.append("\(truncation.inPercent) is cut short") }
    if replay > 0 { words.append("\(replay.inPercent) is followed by a replay") }
    return words.joined(separator: ", ")
  }
}
