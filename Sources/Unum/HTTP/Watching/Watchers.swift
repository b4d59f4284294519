// The clients on one loop that wait for a change, with a request that is answered late (a long poll) or with a stream
// of events.
//
// The node wakes a loop once for all of them, and not again before the loop has looked. So a thousand writes a second
// cost no more wake-ups than the loop has time for, and nothing at all while nobody watches. Rejected: a list of
// watchers next to the node, under its lock.

import NIOCore
import UnumCore

/// The watchers of one loop. Used only on that loop.
final class Watchers {
  /// The identity of a client's connection. Nothing else about the connection matters here.
  typealias Client = ObjectIdentifier

  /// A request that waits for its answer.
  private struct Poll {
    let after: Stamp
    let resume: () -> Void
    let deadline: Scheduled<Void>
  }

  private let wall: () -> UInt64
  private var polls: [Client: Poll] = [:]
  private var streams: [Client: EventStream] = [:]
  private var withdrawals: [Client: Withdrawal] = [:]
  private var news = MemberNews()
  /// The last lines of the log, if somebody wants them.
  private var lines: [LoggedLine] = []
  private var isListening = false
  /// Whether we are writing to the streams, which we do in batches.
  private var isSending = false
  /// Whether something changed while we were writing.
  private var isDue = false

  /// - Parameter wall: microseconds since 1970.
  init(wall: @escaping () -> UInt64) { self.wall = wall }

  /// Calls `resume` once a greater stamp than this is published, or after this time.
  func wait(
    _ client: Client, after stamp: Stamp, for time: Duration, on loop: any EventLoop, _ backend: any Backend,
    _ resume: @escaping () -> Void
  ) {
    let bound = NIOLoopBound(self, eventLoop: loop)
    let deadline = loop.scheduleTask(in: .microseconds(time.microseconds)) { bound.value.resume(client) }
    polls[client] = Poll(after: stamp, resume: resume, deadline: deadline)
    listen(on: loop, backend)
    // The stamp may have changed before we began to listen.
    if backend.published > stamp { self.resume(client) }
  }

  /// Returns a handle that tells the node when this client has gone, or has finished sending.
  func withdrawal(of client: Client) -> Withdrawal {
    let withdrawal = Withdrawal()
    withdrawals[client] = withdrawal
    return withdrawal
  }

  /// Whether this client waits for copies of its write.
  func hasWritten(_ client: Client) -> Bool { withdrawals[client] != nil }

  /// This client has its answer, so it has nothing left to withdraw.
  func answered(_ client: Client) { withdrawals[client] = nil }

  /// Sends this client what is new, from now on.
  func add(_ stream: EventStream, of client: Client, on loop: any EventLoop, _ backend: any Backend) {
    streams[client] = stream
    listen(on: loop, backend)
    look(backend, for: stream.wanted)
    catchUp(client, backend)
  }

  /// Sends a client what it missed, now that it is reading again.
  func catchUp(_ client: Client, _ backend: any Backend) {
    streams[client]?.catchUp(with: backend.published, ceiling: ceiling, news, lines)
  }

  /// Finds out what is new besides the value.
  private func look(_ backend: any Backend, for wanted: Command.News) {
    if wanted.contains(.members) { news.look(at: backend.status().members) }
    if wanted.contains(.log) { lines = backend.recentLines() }
  }

  /// Ends what the client waits for: a poll is answered now, and a stream gets its end.
  /// - Returns: whether it was a stream.
  func end(_ client: Client) -> Bool {
    resume(client)
    withdrawals.removeValue(forKey: client)?.withdraw()
    guard let stream = streams.removeValue(forKey: client) else { return false }
    stream.end()
    return true
  }

  /// The client is gone.
  func remove(_ client: Client) {
    withdrawals.removeValue(forKey: client)?.withdraw()
    polls.removeValue(forKey: client)?.deadline.cancel()
    streams[client] = nil
  }

  /// Another second has passed.
  func sweep() {
    // All streams last sent something at the same change, so their heartbeats are due together. The last of them wait
    // some seconds longer, so that the loop can serve others.
    var beats = 0
    for stream in streams.values where stream.sweep(mayBeat: beats < Watchers.beatsAtOnce) { beats += 1 }
  }

  /// Heartbeats per sweep. At this rate, the last watcher of a full node gets its heartbeat after 23 s; proxies wait
  /// 30 s or more.
  private static let beatsAtOnce = 1024

  private func resume(_ client: Client) {
    guard let poll = polls.removeValue(forKey: client) else { return }
    poll.deadline.cancel()
    poll.resume()
  }

  private func listen(on loop: any EventLoop, _ backend: any Backend) {
    guard !isListening, !polls.isEmpty || !streams.isEmpty else { return }
    isListening = true
    let bound = NIOLoopBound(self, eventLoop: loop)
    // Use a pause, not `execute`, which would let the loop go on without checking its sockets (see `TurnQueue`).
    backend.atNextChange {
      _ = loop.scheduleTask(in: TurnQueue.pause) { bound.value.changed(on: loop, backend) }
    }
  }

  private func changed(on loop: any EventLoop, _ backend: any Backend) {
    isListening = false
    // This comes first: what changes from now on wakes us again.
    listen(on: loop, backend)
    guard !isSending else { return isDue = true }
    isSending = true
    look(backend, for: streams.values.reduce(into: []) { $0.formUnion($1.wanted) })
    catchUp((Array(polls.keys) + Array(streams.keys))[...], on: loop, backend)
  }

  /// Tells the clients what is new, in batches. The last ones get what is newest by then.
  private func catchUp(_ clients: ArraySlice<Client>, on loop: any EventLoop, _ backend: any Backend) {
    let (stamp, ceiling) = (backend.published, ceiling)
    for client in clients.prefix(Watchers.atOnce) {
      if let poll = polls[client], poll.after < stamp { resume(client) }
      streams[client]?.catchUp(with: stamp, ceiling: ceiling, news, lines)
    }
    let bound = NIOLoopBound((watchers: self, rest: clients.dropFirst(Watchers.atOnce)), eventLoop: loop)
    if !bound.value.rest.isEmpty {
      loop.scheduleTask(in: TurnQueue.pause) { bound.value.watchers.catchUp(bound.value.rest, on: loop, backend) }
    } else {
      isSending = false
      guard isDue else { return }
      isDue = false
      loop.scheduleTask(in: TurnQueue.pause) { bound.value.watchers.changed(on: loop, backend) }
    }
  }

  /// How many clients we update before the rest of the loop gets a turn. That takes a few milliseconds.
  private static let atOnce = 256

  /// The highest generation that a node can hold.
  var ceiling: UInt64 { Ceiling(wall: wall(), released: Settings().released).forMembers }
}
