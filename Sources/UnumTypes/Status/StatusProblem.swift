// The faults in a status that no alarm covers, and their wording. A node finds some of them, and a client adds those of
// its addresses.

/// A reason why a cluster is not healthy, where no alarm says so.
public struct StatusProblem: Codable, Equatable, Sendable, CustomStringConvertible {
  /// The problems of this release. The raw value is the `kind` in JSON.
  @nonexhaustive public enum Kind: String, CaseIterable, Codable, Sendable {
    /// A node is not ready.
    case notReady = "not_ready"
    /// A node is cut off from the majority.
    case cutOff = "cut_off"
    /// The voters cannot agree on a node's writes.
    case noQuorum = "no_quorum"
    /// The cluster lacks nodes. They are named as far as they are known.
    case missing
    /// Active members hold an older value.
    case behind
    /// Active members hold the value, but a watch that they expect has not applied it.
    case notApplied = "not_applied"
    /// Active members have not said what they hold.
    case unheard
    /// Active members state different cluster sizes.
    case sizesDiffer = "sizes_differ"
    /// A node responds at one of the client's addresses, but the reporting node does not list it as active.
    case apart
    /// One of the client's addresses leads to another cluster.
    case otherCluster = "other_cluster"
    /// A node denies the client access, although the reporting node does not.
    case denied
    /// One of the client's addresses fails in another way.
    case addressFails = "address_fails"
    /// A problem that only a later release knows.
    case other

    /// Decodes a kind from its name. An unknown name becomes ``other``.
    public init(from decoder: any Swift.Decoder) throws {
      self = Kind(rawValue: try decoder.singleValueContainer().decode(String.self)) ?? .other
    }
  }

  private enum CodingKeys: String, CodingKey {
    case kind, nodes
    case description = "detail"
  }

  /// What is wrong.
  public let kind: Kind
  /// The names of the nodes that have the problem, or the client's address of a node whose name is unknown.
  public let nodes: [String]
  /// The cause and the remedy, for people, without the last full stop.
  public let description: String
}

extension StatusProblem {
  /// A problem with its facts. `reporter` is the name of the node that has made the status.
  package enum Fault {
    case reporterNotReady(reporter: String, cause: String)
    case reporterCutOff(reporter: String)
    case writesFail(reporter: String, cause: String)
    /// `sizeSetting` is what messages call that setting; nil if an alarm may know a better remedy.
    case missing(from: ClusterStatus, sizeSetting: String?)
    case behind([String])
    case notApplied([String])
    case unheard([String], reporter: String)
    case sizesDiffer(namesBySize: [Int: [String]])

    case notReady(node: String, address: String)
    case cutOff(node: String, address: String)
    case apart(node: String, address: String, reporter: String)
    case otherCluster(address: String)
    case wantsToken(address: String, reporter: String)
    case refusesToken(address: String, reporter: String)
    /// `member` is the active member that the address seems to stand for.
    case addressFails(address: String, member: String?, cause: String, remedy: String?)
  }

  /// Words a fault. `list` escapes and joins names, which come from the network.
  package init(_ fault: Fault, list: ([String]) -> String) {
    func name(_ name: String) -> String { list([name]) }
    let askThere = "To see why, run unum status with only that address"
    let compareTokens = "Compare their token files"
    switch fault {
    case .reporterNotReady(let reporter, let cause):
      self.init(.notReady, [reporter], "\(name(reporter)) is not ready: \(cause)")
    case .reporterCutOff(let reporter):
      self.init(.cutOff, [reporter], "\(name(reporter)) is cut off, so its value may be out of date")
    case .writesFail(let reporter, let cause):
      self.init(.noQuorum, [reporter], "Writes to \(name(reporter)) fail: \(cause)")
    case .missing(let status, let sizeSetting):
      let remedy = sizeSetting.map(status.remedyForMissingNodes)
      self.init(.missing, status.missingNodes.names, status.causeOfMissingNodes(list: list), remedy: remedy)
    case .behind(let nodes): self.init(.behind, nodes, "The value has not reached \(list(nodes))")
    case .notApplied(let nodes):
      let cause = "An expected watch on \(list(nodes)) has not applied the value"
      self.init(.notApplied, nodes, cause, remedy: "If that lasts, check that the watch runs and its command ends")
    case .unheard(let nodes, let reporter):
      let cause = "\(list(nodes)) did not answer \(name(reporter))"
      self.init(.unheard, nodes, cause, remedy: "If that lasts, let UDP pass between them")
    case .sizesDiffer(let namesBySize):
      let groups = namesBySize.sorted { $0.key < $1.key }
      let sizes = groups.map { size, names in "\(size) on \(list(names))" }.joined(separator: "; ")
      let cause = "Members state different cluster sizes: \(sizes)"
      self.init(.sizesDiffer, groups.flatMap(\.value), cause, remedy: "Give all nodes the same size")
    case .notReady(let node, let address):
      self.init(.notReady, [node], "\(name(node)) at \(address) is not ready", remedy: askThere)
    case .cutOff(let node, let address):
      self.init(.cutOff, [node], "\(name(node)) at \(address) is cut off", remedy: askThere)
    case .apart(let node, let address, let reporter):
      let cause = "\(name(node)) at \(address) runs apart from \(name(reporter))"
      self.init(.apart, [node], cause, remedy: "Check its seeds and its advertised address")
    case .otherCluster(let address):
      let remedy = "If the address is right, correct that node's cluster name"
      self.init(.otherCluster, [address], "\(address) belongs to another cluster", remedy: remedy)
    case .wantsToken(let address, let reporter):
      self.init(.denied, [address], "\(address) wants a token, unlike \(name(reporter))", remedy: compareTokens)
    case .refusesToken(let address, let reporter):
      self.init(.denied, [address], "\(address) refused a token that \(name(reporter)) accepts", remedy: compareTokens)
    case .addressFails(_, let member?, let cause, let remedy):
      self.init(.addressFails, [member], "\(name(member)) is a member, but \(cause)", remedy: remedy)
    case .addressFails(let address, nil, let cause, let remedy):
      self.init(.addressFails, [address], "An address fails: \(cause)", remedy: remedy)
    }
  }

  private init(_ kind: Kind, _ nodes: [String], _ cause: String, remedy: String? = nil) {
    self.kind = kind
    self.nodes = nodes
    description = remedy.map { "\(cause). \($0)" } ?? cause
  }
}

extension ClusterStatus {
  fileprivate func causeOfMissingNodes(list: ([String]) -> String) -> String {
    let missing = missingNodes
    let total = activeCount + missing.count
    if missing.names.isEmpty, size == nil {
      return "\(missing.count) of the \(total) nodes \(Self.areDown(missing.count))"
    }
    if missing.names.isEmpty { return "\(list([reporterName])) expects \(total) nodes, but knows only \(activeCount)" }
    if missing.mayIncludeRetired {
      let predicate = missing.areAllStopped ? Self.wereStopped(missing.count) : Self.areDown(missing.count)
      return "\(missing.count) of the \(total) nodes \(predicate) (\(missing.description(list: list)))"
    }
    var clauses: [String] = []
    let stopped = missing.stopped
    if !stopped.isEmpty { clauses.append("\(list(stopped)) \(Self.wereStopped(stopped.count))") }
    var down: [String] = []
    let downNames = missing.names.filter { !stopped.contains($0) }
    if !downNames.isEmpty { down.append(list(downNames)) }
    let unnamedCount = missing.count - missing.names.count
    if unnamedCount > 0 { down.append("another \(unnamedCount) of the \(total) nodes") }
    let subject = down.joined(separator: ", and ")
    if !down.isEmpty { clauses.append("\(subject) \(Self.areDown(missing.count - stopped.count))") }
    return clauses.joined(separator: "; ")
  }

  private static func wereStopped(_ count: Int) -> String { count == 1 ? "was stopped" : "were stopped" }

  private static func areDown(_ count: Int) -> String {
    count == 1 ? "is down or unreachable" : "are down or unreachable"
  }

  fileprivate func remedyForMissingNodes(sizeSetting: String) -> String {
    let missing = missingNodes
    if size == nil, missing.names.count < missing.count {
      return "For the names, run unum status on the other nodes"
    }
    if missing.names.isEmpty { return MissingNodes.startOrCorrect(sizeSetting) }
    if missing.mayIncludeRetired { return MissingNodes.startUnlessRetired }
    if missing.areAllStopped { return missing.startOrRetire }
    guard size == nil else { return "\(missing.start), or check the network" }
    let resize = "back up the value, and set \(sizeSetting) to \(activeCount) on all nodes"
    return "\(missing.start). If gone for good, \(resize)"
  }
}
