// The requests for `/watch` that one loop over a watch has open.
//
// The watch follows one stream for each address. Behind a load balancer, that stream may lead to a cut-off node while
// others are connected, so the watch also tries a second stream, a *candidate*. Rejected: a probe, which may reach
// another node than the stream that follows it. Also rejected: reopening the only stream, which may then wait at a
// vanished host while the last node has a new value.

struct StreamTable {
  enum Role {
    /// The watch takes its values from this stream.
    case followed
    /// The stream replaces the followed one if a connected node answers it.
    case candidate
  }

  struct Stream: Identifiable {
    let id: Int
    let node: Endpoint
    var role: Role
    /// The stream's `?failing=`.
    let failureReport: String?
    /// Whether the node has answered.
    var isEstablished = false
    /// Whether the address has asked for the token, of this stream or of one that was open when this one began.
    var needsToken = false
    /// The headers of the node's 401, while the stream waits for the watch to choose its cluster.
    var denial: NodeHeaders?
    var cancel: @Sendable () -> Void = {}
  }

  private var streams: [Stream.ID: Stream] = [:]
  private var idsByNode: [Endpoint.ID: Set<Stream.ID>] = [:]
  private var lastID = 0

  /// Nil once a stream has been removed. Its late parts and its end then mean nothing.
  subscript(id: Stream.ID) -> Stream? {
    get { streams[id] }
    set {
      guard let node = (newValue ?? streams[id])?.node.id else { return }
      streams[id] = newValue
      if newValue == nil { idsByNode[node]?.remove(id) } else { idsByNode[node, default: []].insert(id) }
      if idsByNode[node]?.isEmpty == true { idsByNode[node] = nil }
    }
  }

  private func streams(to node: Endpoint) -> [Stream] { idsByNode[node.id, default: []].compactMap { streams[$0] } }

  func hasStream(to node: Endpoint, as role: Role) -> Bool { streams(to: node).contains { $0.role == role } }

  var hasDeniedStreams: Bool { streams.values.contains { $0.denial != nil } }

  mutating func add(to node: Endpoint, as role: Role, failureReport: String?) -> Stream {
    lastID += 1
    // A try without the token would take a turn at a balancer, so each repetition could reach the same cut-off node.
    let needsToken = streams(to: node).contains { $0.isEstablished && $0.needsToken }
    let stream = Stream(id: lastID, node: node, role: role, failureReport: failureReport, needsToken: needsToken)
    self[stream.id] = stream
    return stream
  }

  /// Follows a stream that its node has answered. Returns the stream that this replaces, which the caller must cancel.
  mutating func establish(_ stream: Stream) -> Stream? {
    let replaced = streams(to: stream.node).filter { $0.id != stream.id && $0.role == .followed }
    for other in replaced { self[other.id] = nil }
    streams[stream.id]?.role = .followed
    streams[stream.id]?.isEstablished = true
    return replaced.first
  }

  /// Ends the wait of the streams that have a denial, and returns them for the caller to start again. Only those whose
  /// node is of this cluster carry the token at once.
  mutating func releaseDeniedStreams(in cluster: String) -> [Stream] {
    streams.values.filter { $0.denial != nil }.map { stream in
      var released = stream
      released.needsToken = released.denial.take()?.cluster == cluster
      streams[stream.id] = released
      return released
    }
  }

  /// Removes and returns these streams, which the caller must cancel.
  mutating func remove(where shouldRemove: (Stream) -> Bool) -> [Stream] {
    let removed = streams.values.filter(shouldRemove)
    for stream in removed { self[stream.id] = nil }
    return removed
  }
}
