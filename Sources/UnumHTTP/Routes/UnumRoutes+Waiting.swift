// What handlers wait for: the node's start, its first value, and a stamp that the client has seen elsewhere.
//
// A handler passes in the rest of its work as `next`. Usually there is nothing to wait for, and no task is needed.

import Unum
import UnumCore
import UnumText

extension UnumRoutes {
  /// The rest of a handler's work, given the stamp to respond with.
  typealias StampStep = @Sendable (Stamp) throws(RouteError) -> ResponseOrWait
  /// The rest of a handler's work, after `catchUp`. `agreedStamp` is what the voters hold; nil if they were not asked.
  typealias CaughtUpStep = @Sendable (_ agreedStamp: Stamp?) throws(RouteError) -> ResponseOrWait

  /// Starts an operation on the node, and continues with its result. An application starts its server and its node at
  /// the same time, so a request may arrive before the node has started. It then waits briefly.
  func perform(_ start: @escaping ResponseOrWait.Operation, then next: @escaping ResponseOrWait.Step) -> ResponseOrWait
  {
    let operation = ResponseOrWait.operation(start, then: next)
    if node.hasBegun { return operation }
    return .task { [node] () async throws(RouteError) in
      await node.waitBrieflyForStart()
      return operation
    }
  }

  /// Continues with the node's stamp. A node that does not know the value yet waits briefly, and then refuses, because
  /// clients would mistake its initial value for the cluster's.
  func withCurrentStamp(then next: @escaping StampStep) throws(RouteError) -> ResponseOrWait {
    if let stamp = node.current { return try next(stamp) }
    return .task { [node] () async throws(RouteError) in
      await node.waitBrieflyForValue()
      if let stamp = node.current { return try next(stamp) }
      throw RouteError(node.notReadyError(.notRead), of: node.name)
    }
  }

  /// Continues with a stamp that is as recent as the request demands with `seen=` or `linearizable`.
  func withUpToDateStamp(for request: RouteRequest, then next: @escaping StampStep) throws(RouteError) -> ResponseOrWait
  {
    try catchUp(for: request) { [self] agreedStamp throws(RouteError) in
      if let agreedStamp { return try next(agreedStamp) }
      return try withCurrentStamp(then: next)
    }
  }

  /// Continues once this node is as up to date as the request demands with `seen=` or `linearizable`.
  func catchUp(for request: RouteRequest, then next: @escaping CaughtUpStep) throws(RouteError) -> ResponseOrWait {
    let missingStamp = try missingStamp(seenBy: request)
    let timeout = try request.timeout(hasVoters: node.hasVoters)
    if try request.isLinearizable() { return readFromVoters(timeout: timeout, then: next) }

    guard let missingStamp else { return try next(nil) }
    guard node.hasVoters else { return try waitForGossip(of: missingStamp, for: request, then: next) }
    // The voters place a new write after all earlier ones, even if this node is behind. So only a read has to catch up.
    if request.isWrite { return try next(nil) }
    return readFromVoters(timeout: timeout, then: next)
  }

  /// The stamp of `seen=`, if this node is behind it.
  private func missingStamp(seenBy request: RouteRequest) throws(RouteError) -> Stamp? {
    guard let seen = try request.stamp("seen") else { return nil }
    // Generation 0 is another node's initial value, which this node will never hold.
    guard seen.generation > 0, seen > node.heldStamp else { return nil }
    return seen
  }

  /// Does a linearizable read, after which this node holds the result.
  private func readFromVoters(timeout: Duration?, then next: @escaping CaughtUpStep) -> ResponseOrWait {
    let startRead: ResponseOrWait.Operation = { [node] completion in
      node.submitRead(timeout: timeout, completion: completion)
    }
    return perform(startRead) { [node] result throws(RouteError) in
      switch result {
      case .success(let read): return try next(read.stamp)
      case .failure(let error): throw RouteError(error, of: node.name)
      }
    }
  }

  /// Waits briefly until this stamp or a newer one has arrived, and otherwise refuses the request.
  private func waitForGossip(
    of stamp: Stamp, for request: RouteRequest, then next: @escaping CaughtUpStep
  ) throws(RouteError) -> ResponseOrWait {
    let registry = request.isWrite ? waitingWrites : waitingReads
    // Without a free slot the request cannot wait, so it gets the same error as after a wait in vain.
    guard let slot = try? registry.takeSlot(for: request.client) else { throw behindError }
    return .task { [self] () async throws(RouteError) in
      let changes = node.changes(of: .value)
      slot.cancellation.whenCancelled(changes.wakeup.finish)
      let hasCaughtUp = await changes.wait(atMost: WaitTime.forSeen) { node.heldStamp >= stamp }
      slot.release()
      guard hasCaughtUp else { throw behindError }
      // If the request is much older than the longest wait, the process has stalled. The client may have given up and
      // written something else since, so its old write must not begin now.
      guard request.age < WaitTime.forSeen * 2 else { throw behindError }
      return try next(nil)
    }
  }

  private var behindError: RouteError {
    let cause = "\(UntrustedText.name(node.name)) is behind the stamp that you have seen"
    var problem = RouteError(.behind, cause, remedy: "Try again")
    problem.node = node.name
    return problem
  }

  /// Takes a watcher's slot, and authorizes the request again. New access tokens cancel only requests that already have
  /// a slot. This request had none until now, so its token may have been revoked unnoticed.
  func takeWatcherSlot(for request: RouteRequest) throws(RouteError) -> WatcherRegistry.Slot {
    let promisesHeartbeats = try request.isOn("heartbeats")
    let stream = request["name"].map { ExpectedWatches.Stream(name: $0, promisesHeartbeats: promisesHeartbeats) }
    let slot = try watchers.takeSlot(for: request.client, stream: stream, failingAs: request["failing"])
    try authorize(request)
    return slot
  }
}
