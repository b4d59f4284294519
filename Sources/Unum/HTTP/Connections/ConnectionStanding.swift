// What a connection is doing, as far as it matters for when it must end.
//
// Every second the server ends connections that have been in one state for too long. When there is no room for another
// one, it evicts the connection that has least to lose: first an idle one, then the slowest request. Rejected: refusing
// the newcomer instead. Then a thousand silent connections would keep out the probes of an orchestrator, which would
// kill the process, and the value with it.

/// The phase of a connection.
enum ConnectionPhase {
  /// Waits for a request, or the rest of one. Can move to: answering, closing.
  case reading
  /// Waits for the node, and keeps what the answer needs to know about the request. Can move to: reading, closing.
  case answering(isHead: Bool, Persistence)
  /// The last answer is written, and we throw away input until the client closes. Can move to: nothing.
  case closing(isFlushed: Bool)

  /// Whether to read from the socket now. Not while earlier bytes wait for the node or for the client to read.
  func isReading(hasBytes: Bool, isResting: Bool, isWritable: Bool) -> Bool {
    switch self {
    case .reading: !isResting && isWritable
    case .answering: !hasBytes && isWritable
    case .closing: true
    }
  }

  /// The standing in this phase, given the sweeps at which the current request began and something last happened.
  func standing(isWritable: Bool, requestBegan: Int?, lastMoved: Int) -> ConnectionStanding {
    switch self {
    case .closing(let isFlushed): isFlushed ? .answered(since: lastMoved) : .blocked(since: lastMoved)
    case _ where !isWritable: .blocked(since: lastMoved)
    case .answering: .busy
    case .reading: requestBegan.map { .unfinished(since: $0) } ?? .idle(since: lastMoved)
    }
  }
}

/// The state of a connection, and the sweep at which it began. The lowest is evicted first.
enum ConnectionStanding: Comparable {
  /// It has its last answer, and the client has not closed it yet.
  case answered(since: Int)
  /// It is between two requests, or before the first.
  case idle(since: Int)
  /// A request has begun to arrive.
  case unfinished(since: Int)
  /// The client does not read its answers.
  case blocked(since: Int)
  /// The client waits for a change, for as long as it takes.
  case watching(since: Int)
  /// The client waits for us.
  case busy

  /// How a connection is ended.
  enum Ending {
    /// Without an answer: the client has what it asked for.
    case silent
    /// With an answer that says why.
    case explained
  }

  /// How this connection must end at this sweep; nil if it may go on.
  func ending(at sweep: Int, _ limits: HTTPLimits) -> Ending? {
    switch self {
    case .answered(let since): sweep - since >= limits.lingerSeconds ? .silent : nil
    case .idle(let since), .blocked(let since): sweep - since >= limits.idleSeconds ? .silent : nil
    case .unfinished(let since): sweep - since >= limits.requestSeconds ? .explained : nil
    case .watching, .busy: nil
    }
  }
}
