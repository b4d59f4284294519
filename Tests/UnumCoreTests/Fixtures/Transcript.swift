// A readable account of what nodes do. It leaves out nonces and digests, which are noise to a reader and have other
// tests. Incarnations, and generations that are times, are shown as microseconds since the start of the test's clock.

@testable import UnumCore

/// Runs the commands of a scenario, and writes down the result of each.
struct Transcript {
  private var harness = Harness()
  /// The kinds of effects that the transcript includes. The command `show` replaces them.
  private var shown: Set<String> = ["report", "publish", "answer", "left"]

  /// Runs a scenario, and returns its text with the indented output below each command replaced by the actual output.
  static func rewritten(_ text: String) -> String {
    var transcript = Transcript()
    var lines: [String] = []
    for line in text.split(separator: "\n", omittingEmptySubsequences: false) {
      let isOldOutput = line.hasPrefix("  ")
      if isOldOutput { continue }
      lines.append(String(line))
      guard !line.isEmpty, !line.hasPrefix("#") else { continue }
      let words = line.split(separator: " ").map(String.init)
      let output = transcript.perform(words[0], arguments: Array(words.dropFirst()))
      lines += output.map { "  " + $0 }
    }
    return lines.joined(separator: "\n")
  }

  private mutating func perform(_ command: String, arguments: [String]) -> [String] {
    let logStart = harness.log.count
    switch command {
    case "show": shown = Set(arguments)
    case "set-seconds": configure(setting: arguments[0], seconds: Int64(arguments[1])!)
    case "allow-alone": harness.configure = { $0.startsAlone = true }
    case "voters": harness.configure = { $0.voters = VoterSet(arguments) }
    case "start": start(arguments[0], options: arguments.dropFirst())
    case "wipe": harness.wipe(arguments[0])
    case "crash": harness.crash(arguments[0])
    case "pause": harness.pause(arguments[0])
    case "resume": harness.resume(arguments[0])
    case "leave": harness.handle(arguments[0], .leaveRequested)
    case "set": harness.set(arguments[0], Int64(arguments[1])!)
    case "add":
      let amount = Int64(arguments[1])!
      harness.handle(arguments[0], .writeRequested(Write(.add(amount)), RequestID(0)))
    // For example, "cut a b | c" separates c from a and b.
    case "cut", "mend":
      let sides = arguments.split(separator: "|").map { Array($0) }
      harness.link(sides[0], sides[1], isCut: command == "cut")
    case "forge": forge(arguments)
    case "run":
      let milliseconds = Int64(arguments[0].dropLast("ms".count))!
      harness.run(.milliseconds(milliseconds))
    case "status": return arguments.map(status)
    case "seats": return arguments.map(seats)
    default: return ["no such command"]
    }
    return harness.log[logStart...].compactMap(line)
  }

  /// start <name> [seed <name> …] [clock ±<milliseconds>]
  private mutating func start(_ name: String, options: ArraySlice<String>) {
    let seedOptions = options.prefix { $0 != "clock" }
    let seeds: [String] = seedOptions.filter { $0 != "seed" }
    var clockError = Duration.zero
    if let keyword = options.firstIndex(of: "clock") { clockError = .milliseconds(Int64(options[keyword + 1])!) }
    harness.start(name, seeds: seeds, clockError: clockError.microseconds)
  }

  private mutating func configure(setting: String, seconds: Int64) {
    precondition(setting == "tombstone-lifetime")
    harness.configure = { $0.tombstoneLifetime = .seconds(seconds) }
  }

  /// forge <sender> from <source> to <receiver> says <subject> <state> [+<increase of the incarnation>]
  private mutating func forge(_ arguments: [String]) {
    let keywords = ["from", "to", "says"]
    var values = arguments.filter { !keywords.contains($0) }
    let sender = values.removeFirst()
    let source = values.removeFirst()
    let receiver = values.removeFirst()
    let subject = values.removeFirst()
    let state = values.removeFirst()

    var rumour = record(of: subject, on: receiver)
    rumour.state = Record.State.allCases.first { "\($0)" == state }!
    let isAccusation = rumour.state == .suspect || rumour.state == .dead
    rumour.accuser = isAccusation ? Harness.address(sender) : nil
    if let increase = values.first { rumour.incarnation += UInt64(increase)! }

    var message = Peer(Harness.number(of: sender)).message(.gossip, rumours: [rumour])
    message.sender.incarnation = record(of: sender, on: receiver).incarnation
    harness.forge(message, from: Harness.address(source), to: receiver)
  }

  /// The observer's record of a node, or an invented record if the observer does not know that node.
  private func record(of name: String, on observer: String) -> Record {
    let members = harness[observer].context.members
    guard let index = members.index(of: Harness.address(name)) else { return Peer(Harness.number(of: name)).record() }
    return members[index].record
  }

  private func status(_ name: String) -> String {
    let status = harness.status(on: name)
    let members = status.members.map { "\(self.name($0.address)) \($0.status.rawValue)" }
    let readiness = status.state.waitReason == nil ? "\(status.state.connectivity)" : "not ready"
    let losses = status.overwrittenWrites > 0 ? ", \(status.overwrittenWrites) overwritten" : ""
    return "\(name): \(text(status.stamp)), \(readiness)\(losses): \(members.joined(separator: ", "))"
  }

  private func seats(_ name: String) -> String {
    let status = harness[name].consensusStatus!
    let voters = status.voters.map { "\($0.name) \($0.state.rawValue)" }
    let proposer = status.proposer ?? "none"
    return "\(name): \(voters.joined(separator: ", ")); proposer \(proposer)"
  }

  // MARK: Formatting

  private func line(_ entry: Harness.LogEntry) -> String? {
    guard let description = text(entry.effect) else { return nil }
    let timeColumnWidth = 6
    let milliseconds = String(entry.at / 1000)
    let padding = String(repeating: " ", count: max(0, timeColumnWidth - milliseconds.count))
    return "\(padding)\(milliseconds) \(entry.name)  \(description)"
  }

  private func ifShown(_ kind: String, _ text: String?) -> String? { shown.contains(kind) ? text : nil }

  /// Nil if the transcript leaves out this effect.
  private func text(_ effect: Effect) -> String? {
    switch effect {
    case .send(let bytes, let destination): text(datagram: bytes, to: destination)
    case .publish(let stamp): ifShown("publish", "publishes \(text(stamp))")
    case .retract(let stamp): ifShown("publish", "retracts to \(text(stamp))")
    case .complete(_, let result): ifShown("answer", "answers \(text(result))")
    case .left(let confirmed): ifShown("left", "has left, \(confirmed) know it")
    case .publishState(let state): ifShown("seat", text(state))
    case .report(.summary): nil
    case .report(let report): ifShown("report", text(report))
    case .store(let stamp, _, _): ifShown("store", "stores \(text(stamp))")
    case .storeVotes(let record, _, _): shown.contains("store") ? "syncs \(text(record))" : nil
    case .notify, .keepConnections, .dial, .resolve, .accepted, .publishMembers, .publishStatus, .confirmFresh: nil
    }
  }

  private func text(datagram: [UInt8], to destination: Address) -> String? {
    let cluster = Hash.of(harness.hosts[0].node.settings.clusterIdentity)
    guard let message = try? Wire.decode(datagram, cluster: cluster) else { return "sends garbage" }
    if case .consensus(let body) = message.body {
      guard shown.contains(name(of: body)) else { return nil }
      return "to \(name(destination)): \(text(body))"
    }
    guard shown.contains(message.body.kind.name) else { return nil }
    let summary = "\(text(message.body)) to \(name(destination)), \(text(message.stamp))"
    if message.rumours.isEmpty { return summary }
    return summary + ": " + message.rumours.map(text).joined(separator: ", ")
  }

  private func text(_ state: NodeState) -> String? {
    switch state.unreadyReason {
    case nil: "is ready"
    case .withoutSeat: "is not ready, because it has no seat" + (state.isCutOff ? ", and is cut off" : "")
    default: nil
    }
  }

  private func text(_ report: Report) -> String {
    switch report {
    case .valueChanged(let from, let to, let notifier): "\(text(from)) becomes \(text(to)), says \(notifier)"
    case .timerEnded(let stamp): "ends \(text(stamp))"
    case .writeOverwritten(let lost, let winner): "sees its write \(text(lost)) give way to \(text(winner))"
    case .writeUnknown(let write, let other): "does not know if its write \(text(write)) came before \(text(other))"
    case .notifyIgnored(let stamp): "ignores the notify of \(text(stamp))"
    case .stampGivenUp(let stamp, let other): "gives up \(text(stamp)) for \(text(other))"
    case .note(.clocksDiffer(_, let address, _)): "finds the clock of \(name(address)) far ahead"
    case .memberChanged(_, let address, let old, let new, let reason):
      if let old {
        "\(name(address)) is \(new.rawValue), was \(old.rawValue): \(text(reason))"
      } else {
        "\(name(address)) is \(new.rawValue): \(text(reason))"
      }
    case .memberElsewhere(_, let address, let source): "sees \(name(address)) send from \(name(source))"
    case .memberForgotten(_, let address): "forgets \(name(address))"
    case .ready(let readiness): "is ready: \(readiness)"
    case .summary: "summary"
    case .stalled(let duration): "was stopped for \(duration.microseconds / 1000) ms"
    case .seedUnresolved(let seed, let failure): "seed \(seed) does not resolve: \(failure)"
    case .peerRefused(let address): "stays apart from \(name(address))"
    case .peerIgnored(let address, _): "ignores \(name(address))"
    case .note(.sizeTooSmall(let size)): "has more than \(size) members"
    case .consensus(.seated): "has its seat"
    case .consensus(.proposing(let ballot)): "is the proposer of ballot \(ballot)"
    case .refuted(let status, let incarnation): "refutes \(status.rawValue), now #\(text(incarnation))"
    }
  }

  private func text(_ reason: StatusChangeReason) -> String {
    switch reason {
    case .localNode: "itself"
    case .joined: "joined"
    case .reported(let by), .presumed(let by): "told by \(name(by))"
    case .refuted: "refuted"
    case .probeFailed: "probe failed"
    case .suspicionExpired(let pings): "suspicion expired, \(pings) pings unanswered"
    case .announced: "announced"
    case .connectionLost: "connection lost, port refuses"
    case .portRefused(let pings): "port refuses, \(pings) pings unanswered"
    }
  }

  private func text(_ body: Message.Body) -> String {
    switch body {
    case .ping(let target): "ping \(name(target))"
    case .pingRequest(let target, let deadline): "ping-req \(name(target)) within \(deadline) ms"
    case .indirectAck(let target, _): "indirect ack for \(name(target))"
    case .page(let more): more ? "page and more" : "page"
    case .notice(let refused): "notice \(refused)"
    case .pull(let after, _): if let after { "pull after \(name(after))" } else { "pull" }
    case .consensus(let message): text(message)
    case .ack, .misdirected, .join, .nack, .gossip, .directMail: body.kind.name
    }
  }

  /// The name of a message's case, such as "accept".
  private func name(of message: ConsensusMessage) -> String { Mirror(reflecting: message).children.first!.label! }

  private func text(_ message: ConsensusMessage) -> String {
    switch message {
    case .prepare(let ballot): "prepare ballot \(text(ballot))"
    case .accept(let ballot, let state): "accept in ballot \(text(ballot)): \(text(state))"
    case .vote(let record): "vote, \(text(record))"
    case .commit(let state): "commit round \(state.round)"
    // A voter claims its seat with a batch that follows no round.
    case .submit(_, let batch) where batch.after == 0: "submit a claim to its seat"
    case .submit(_, let batch): "submit \(batch.operations.map(text)) after round \(batch.after)"
    case .forwardingTokenWanted: "wants a forwarding token"
    case .forwardingToken(let token, _, _) where token.problem == nil: "gives a forwarding token"
    case .forward(let forward): "forwards its batch \(forward.id.number), of \(forward.operations.count)"
    case .verdict(let id, .applied(let before), _): "batch \(id.number) was applied to \(before.description)"
    default: "\(message)"
    }
  }

  private func text(_ operation: ConsensusOperation) -> String {
    switch (operation.change, operation.condition) {
    case (.set(let value)?, nil): "set \(value)"
    case (.add(let amount)?, nil): "add \(amount)"
    default: "\(operation)"
    }
  }

  /// "3b" is ballot 3 of voter b.
  private func text(_ ballot: Ballot) -> String { "\(ballot.counter)\(harness.hosts[ballot.seat].name)" }

  private func text(_ record: VoterRecord) -> String {
    let accepted = record.state.round == 0 ? "nothing" : "round \(record.state.round) of \(text(record.accepted))"
    return "promised \(text(record.promised)), accepted \(accepted)"
  }

  private func text(_ state: ConsensusState) -> String {
    let disks = state.holders.map(diskName)
    return "round \(state.round), \(text(state.stamp)), disks \(disks.joined(separator: " "))"
  }

  /// "b2" is the disk that was made at the second start of b.
  private func diskName(_ identity: UInt64) -> String {
    for host in harness.hosts {
      for restarts in 0...host.restarts where identity == Harness.diskIdentity(of: host.name, restarts: restarts) {
        return "\(host.name)\(restarts + 1)"
      }
    }
    return "vacant"
  }

  private func text(_ record: Record) -> String {
    let accuser = record.accuser.map { " by \(name($0))" } ?? ""
    return "\(name(record.address))#\(text(record.incarnation)) \(record.state)\(accuser)"
  }

  private func text(_ result: RequestResult) -> String {
    switch result {
    case .done(let stamp): text(stamp)
    case .notReady(.silentSeed(.own(let seed))): "that its seed \(seed) is silent"
    default: "\(result)"
    }
  }

  /// "7@3" is the value 7 of generation 3. In "7@t2000", the generation is 2000 microseconds after the start.
  private func text(_ stamp: Stamp) -> String {
    let isTime = stamp.generation >= Settings().released
    return isTime ? "\(stamp.value)@t\(text(stamp.generation))" : "\(stamp.value)@\(stamp.generation)"
  }

  private func text(_ incarnation: UInt64) -> String { String(Int64(incarnation) - Int64(NodeFixture.wall)) }

  private func name(_ address: Address) -> String {
    let host = harness.hosts.first { $0.address == address }
    return host?.name ?? address.description
  }
}
