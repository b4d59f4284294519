// The limits on what a client may cost. Every bound of the HTTP server is here, with its reason.
//
// A node's HTTP port is open to anyone who can reach it, and it shares the machine's memory with others. Each limit has
// an answer that names it, because a closed connection teaches nobody anything.

import NIOHTTP1

/// The bounds of the HTTP server. Users set the share of each client; only tests change the others.
package struct HTTPLimits: Sendable {
  /// Bytes of the request line, including empty lines before it. Our longest line, a notify with a fully encoded name,
  /// has 300 bytes. This is half of what RFC 9112 (section 3) recommends, because our targets are numbers.
  package var requestLine = 4096
  /// Bytes of all fields. Browsers send 1 to 2 KiB, or up to 8 with cookies for other ports of the host.
  package var fields = 16_384
  /// Bytes of a body, including the framing of chunks. Only `/set` reads one, and needs twenty bytes. Clients may send
  /// one anywhere, but a larger one is a mistake.
  package var body = 65_536
  /// Seconds within which a request must have arrived in full. Slow radio links need two. An attacker who drips bytes
  /// can hold each connection for this long.
  package var requestSeconds = 10
  /// Seconds after which a silent connection is closed. Notifies come every two seconds, and monitors every 15 to 60. A
  /// shorter time makes them reconnect; a longer one keeps the connections of clients that are gone.
  package var idleSeconds = 60
  /// Seconds that a client has to read our last answer and close. If we closed with input unread, the kernel would
  /// reset the connection, and the answer might be lost on the way (RFC 9112, section 9.6).
  package var lingerSeconds = 2
  /// Open connections. A cluster of a hundred nodes and its monitors opens a few hundred. With more, one careless
  /// client could take the memory that the machine's other work needs.
  package var connections = HTTPLimits.mostConnections
  /// Connections that one machine may keep when others want to connect and there is no room. While there is room, this
  /// limit does not apply. It is more than a browser, a monitor or a peer opens, and leaves room for sixteen machines
  /// that open as many as they can. With more, fewer such machines could crowd out the rest. But if all clients come
  /// through one proxy, they count as one machine, which needs a higher limit (`--connections-per-client`).
  package var connectionsPerClient = HTTPLimits.mostConnections / 16
  /// Connections per second that machines with more than their share may open while there is no room. Each takes a
  /// tenth of a millisecond, so these take a tenth of a core. With more, a crowd delays all others; with fewer, a proxy
  /// that leaves its connections open cannot serve its clients.
  package var replacementsPerSecond = 1000
  /// Extra connections above the limit, for when all others are busy. They may ask `/livez` and `/readyz`, so that an
  /// orchestrator does not kill a node for being popular; anything else gets a 503. Beyond these, connections are
  /// closed without an answer, or the refusals themselves would become a flood.
  package var guests = 64
  /// Connections that wait for a change, in addition to the others. Each costs 8 KB, and we write to it only when
  /// something changes, so a node can have more of them; with this many, a change takes a tenth of a second to reach
  /// the last.
  package var watchers = HTTPLimits.mostWatchers
  /// Fields of one request, as a bound on allocations. Browsers send 15.
  package var fieldCount = 100

  /// How many of one connection's requests we answer before the others on its loop get a turn; a page about all members
  /// fills a turn by itself. Well-meaning clients pipeline fewer, and this many take the loop less than a millisecond.
  /// Between two turns there is a pause (`TurnQueue.pause`), so fewer would slow down a lone client.
  package var requestsPerTurn = 16

  /// Whether other machines may ask for traces, which say who said what to whom.
  package var showsTraces = false

  package init() {}

  /// The limits of each node in a process that runs this many nodes and may open this many files.
  /// - Parameter perClient: what the user allows each machine; nil for the usual share.
  package init(openFiles: Int, nodes: Int = 1, perClient: Int? = nil) {
    let files = openFiles / max(nodes, 1)
    let spare = max(files - HTTPLimits.ownFiles, 2)
    connections = min(HTTPLimits.mostConnections, max(spare - guests - HTTPLimits.room, spare / 2))
    guests = min(guests, spare - connections)
    // If files are scarce, watchers take their places from the ordinary connections.
    watchers = min(HTTPLimits.mostWatchers, max(spare - connections - guests - HTTPLimits.room, connections / 4))
    if watchers == connections / 4 { connections -= watchers }
    connectionsPerClient = perClient ?? max(connections / 16, 1)
  }

  private static let mostConnections = 1024
  private static let mostWatchers = 8192
  /// Files that a node needs for itself: some twenty for its sockets, loops, log, look-ups and notifies. If connections
  /// used these up, the system would refuse to accept the next one. That client would wait and never learn why, and the
  /// loop that accepts would wake up all the time.
  private static let ownFiles = 32
  /// Files to keep spare, if there are enough. If not, admitted connections and guests each get half of what is left.
  private static let room = 32
}

// The answers when a limit is exceeded, or the input is not a request at all.
extension HTTPLimits {
  var lineTooLong: HTTPError {
    HTTPError(.targetTooLong, "A request line has at most \(requestLine) bytes.")
  }

  var fieldsTooLong: HTTPError {
    HTTPError(.fieldsTooLarge, "The header fields of a request have at most \(fields) bytes.")
  }

  var bodyTooLong: HTTPError {
    HTTPError(.contentTooLarge, "A body has at most \(body) bytes; only POST /set needs one, with the value.")
  }

  var tooSlow: HTTPError {
    HTTPError(.requestTimeout, "The request did not arrive in full within \(requestSeconds) seconds.")
  }

  var tooManyConnections: HTTPError {
    HTTPError(
      .unavailable,
      "This node has \(connections) connections open, which is its limit; those that waited longest were closed.",
      retryAfter: 1)
  }

  /// For a newcomer when no connection can be evicted.
  var tooManyGuests: HTTPError {
    HTTPError(
      .unavailable,
      "This node has \(connections) connections open, which is its limit, and all of them wait for an answer; try again.",
      retryAfter: 1)
  }

  var tooManyWatchers: HTTPError {
    HTTPError(
      .unavailable,
      "\(watchers) clients wait for changes at this node, which is its limit; ask another node, or do not wait.",
      route: .watch, retryAfter: 1)
  }

  var otherProtocol: HTTPError {
    HTTPError(.versionNotSupported, "This server speaks only HTTP/1.1 and HTTP/1.0, in lines that end in CR and LF.")
  }

  var malformed: HTTPError {
    HTTPError(.badRequest, "This is not an HTTP request, whose lines end in CR and LF.")
  }

  /// If a body or its trailers have two faults, the decoder names one or the other, depending on how the bytes were
  /// split. The answer must not depend on that, so it names neither.
  var malformedBody: HTTPError {
    HTTPError(.badRequest, "The body of this request does not match its head.")
  }

  /// What an error of the decoder means to the client; nil if there is no client any more.
  func httpError(for error: HTTPParserError) -> HTTPError? {
    switch error {
    case .invalidVersion: otherProtocol
    // Where the decoder expects "HTTP/", it found another protocol, or the rest of a target that contains a space.
    case .invalidConstant:
      HTTPError(.badRequest, "After its target, a request says HTTP/1.1 or HTTP/1.0; a blank in a target is %20.")
    // The bytes were counted before the decoder saw them.
    case .headerOverflow: HTTPError(.fieldsTooLarge, "A request has at most \(fieldCount) header fields.")
    case .invalidEOFState: nil
    default: HTTPError(.badRequest, "This is not an HTTP request: \(error).")
    }
  }
}
