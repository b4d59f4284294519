import Unum

/// The limits on what a client may cost `UnumServer`. Anyone who can reach the port can use it, and the node shares the
/// machine's memory. Each limit has an error response that names it; a closed connection would not say why.
package struct HTTPLimits: Sendable {
  /// Bytes of a request's target (its path and query). Our longest, a notify with percent-encoded names, has 500. The
  /// limit is half of what RFC 9112 (section 3) recommends, because our targets are numbers.
  static let maximumTargetSize = 4096
  /// Bytes of the target and all fields. Browsers send 1 to 2 KiB, or up to 8 KiB if other services on the host have
  /// set cookies.
  static let maximumHeadSize = 16_384
  /// Fields of one request, as a bound on allocations. Browsers send 15.
  static let maximumFieldCount = 100
  /// Bytes of a body. A notify needs a few hundred. Routes that need no body ignore one of up to this size.
  static let maximumBodySize = 4096
  /// Bytes of the body of a write or a flag evaluation. A webhook that writes may describe a hundred alerts, and an
  /// application's description of its user may list hundreds of groups.
  static let maximumLargeBodySize = 65_536
  /// Bytes of memory for all large request bodies that are still arriving, and all responses that the kernel has not
  /// taken. That is 16 KiB per connection, or 256 of the largest bodies. Without this limit, requests and responses
  /// could take 64 MiB each.
  static let maximumLargeBodyMemory = 16 * 1024 * 1024
  /// Bytes of a request besides its body, including blanks and the framing of chunks, which no other limit counts.
  static let maximumRequestOverhead = 32_768
  /// Bytes of one socket read, after which other connections get their turn. They hold at most 70 requests, which take
  /// the loop less than a millisecond.
  static let maximumReadSize = 2048
  /// Bytes of responses that may wait for the kernel: about sixty responses to `/get`. Above this, the connection's
  /// next request waits.
  static let maximumUnsentBytes = 16_384
  /// The sizes of a connection's kernel buffers, which Linux doubles. The defaults are megabytes, which count against a
  /// container's memory. With these sizes, at most a hundred events queue up for a watcher that does not read.
  static let receiveBuffer = 8192
  static let sendBuffer = 16_384
  /// How many connections the listener accepts before the loop serves the others. With NIO's default of 4, a request on
  /// a new connection takes some 3 % more CPU time under load.
  static let acceptsPerWakeUp: UInt = 16
  /// How long requests in progress may take at a stop: as long as a write waits for voters or copies by default.
  package static let finishingTime: Duration = .seconds(2)
  /// Seconds within which a request must have arrived in full. Slow radio links need two. An attacker who drips bytes
  /// can hold each connection for this long.
  static let requestSeconds = 10
  /// Seconds after which an idle connection is closed. Common balancers and our client reuse one for 60 s. If we closed
  /// it before they do, their next request might fail. A longer time keeps the connections of clients that are gone.
  static let idleSeconds = 75
  /// Seconds after which we close a connection whose client reads or acknowledges nothing. Until then, a watcher that
  /// has vanished still counts as connected. A shorter time would end streams during a brief outage.
  static let blockedSeconds = 60
  /// Seconds between a stream's heartbeats, which keep proxies from closing the connection and reveal a dead one. The
  /// Python client httpx gives up after five seconds of silence, so we promise a heartbeat at least every four.
  static let heartbeatSeconds = 3
  /// Seconds that a client has to read our last response and close. If we closed with input unread, the kernel would
  /// reset the connection, and the response might be lost on the way (RFC 9112, section 9.6).
  static let lingerSeconds = 2
  /// Connections per second that machines with more than their share may open while there is no room. Each evicts
  /// another connection. A higher rate would let a flood delay all other clients. A lower rate would starve the clients
  /// of a proxy that leaves its old connections open.
  static let replacementsPerSecond = 1000
  /// Open connections, excluding watchers. A cluster of a hundred nodes and its monitors opens a few hundred. With a
  /// higher limit, one careless client could take the memory that the machine's other work needs.
  static let defaultConnections = 1024
  /// By default, a machine's ``share`` is one of this many equal parts of a limit.
  static let shareCount = 16
  private static let maximumSpareConnections = 64
  /// File descriptors for the node itself, besides the notifier's idle connections. Sockets, event loops, the log, DNS
  /// lookups and notifies in flight take about 26.
  private static let reservedFiles = 28
  /// File descriptors that stay unused, if there are enough.
  private static let fileHeadroom = 32

  /// File descriptors for the node and all its connections.
  let openFiles: Int
  /// ``defaultConnections``, or fewer if file descriptors are scarce.
  let connections: Int
  /// Connections allowed beyond ``connections``. They let health probes in without evicting a busy or well-behaved
  /// client.
  let spare: Int
  /// Connections that wait for a change.
  let watchers: Int
  /// Connections that one machine may keep when there is no room. A sixteenth is more than a browser, a monitor or a
  /// peer opens. A machine has a second share for connections that post notifies, so there is room for at least eight
  /// machines that open as many as they can.
  let share: Int

  /// Fits the limits into the available file descriptors. If connections used up all of them, the system would refuse
  /// to accept the next one, and that client would never learn why. With 1,024 open files, clients get about 600
  /// connections and 200 streams.
  init(openFiles: Int, watchers requestedWatchers: Int, share: Int?) {
    self.openFiles = openFiles
    let filesForNode = Self.reservedFiles + Notifier.idleConnectionLimit(openFiles: openFiles)
    let availableFiles = max(openFiles - filesForNode, 2)
    // Ordinary connections come first. They leave room for the spare ones and the headroom, but get at least half of
    // the available files.
    let filesAfterMargins = availableFiles - Self.maximumSpareConnections - Self.fileHeadroom
    let filesForConnections = max(filesAfterMargins, availableFiles / 2)
    let ordinaryConnections = min(Self.defaultConnections, filesForConnections)
    spare = min(Self.maximumSpareConnections, availableFiles - ordinaryConnections)

    // Watchers get the remaining files. If those are too few, watchers take up to a quarter of the ordinary
    // connections.
    let remainingFiles = availableFiles - ordinaryConnections - spare - Self.fileHeadroom
    let maximumWatchers = max(remainingFiles, ordinaryConnections / 4)
    watchers = min(requestedWatchers, maximumWatchers)
    if watchers > remainingFiles {
      connections = ordinaryConnections - watchers
    } else {
      connections = ordinaryConnections
    }
    self.share = share ?? max(connections / Self.shareCount, 1)
  }
}
