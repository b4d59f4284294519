// Runs processes that were paused or wait for a processor. Meanwhile their datagrams wait in the socket.

internal import UnumCore

extension Cluster {
  /// Makes these hosts share one processor.
  mutating func share(_ id: FaultID, _ processor: CPUModel, among sharers: [Int]) {
    runQueues[id] = RunQueue(processor)
    for host in sharers where hosts[host].sharedProcessor == nil { hosts[host].sharedProcessor = id }
  }

  /// Releases the hosts of this processor from its run queue.
  mutating func endSharing(_ id: FaultID) {
    guard runQueues[id] != nil else { return }
    runQueues[id] = nil
    for host in hosts.indices where hosts[host].sharedProcessor == id {
      hosts[host].sharedProcessor = nil
      hosts[host].isInRunQueue = false
      catchUp(host)
    }
  }

  /// Lets a process read the datagrams that waited in its socket, before any timer runs.
  mutating func catchUp(_ host: Int) {
    guard hosts[host].sharedProcessor == nil else { return waitForCore(host) }
    while canReadSocket(host) { readSocket(of: host) }
    // Forget the old deadline, so that `scheduleWakeUp` sets a new wake-up.
    hosts[host].scheduledDeadline = .distantFuture
    scheduleWakeUp(host)
  }

  /// Puts a process that has work into its processor's run queue.
  mutating func waitForCore(_ host: Int) {
    guard let id = hosts[host].sharedProcessor else { return }
    guard hosts[host].activity == .running, !hosts[host].isInRunQueue else { return }
    hosts[host].isInRunQueue = true
    guard let processor = runQueues[id]?.processor else { return }
    let wakesIdleCore = runQueues[id]?.add(host) == true
    if wakesIdleCore { queue.add(.coreIsFree(id), at: time + processor.perTurn) }
  }

  /// Lets the next process in the run queue use a core. We simulate all its work at once, so its datagrams leave at the
  /// start of its turn. The core then stays busy for as long as the work would have taken.
  mutating func useCore(of id: FaultID) {
    guard let processor = runQueues[id]?.processor, let host = runQueues[id]?.takeNextHost() else { return }
    hosts[host].isInRunQueue = false
    let sentBefore = hosts[host].sent.datagrams
    var readCost = 0
    var timeUsed = Duration.zero
    // With nothing to read, the process was woken for its timers.
    if hosts[host].activity == .running, hosts[host].socket.isEmpty { handle(.timePassed, on: host) }
    repeat {
      if hosts[host].activity == .running { readCost += readSocket(of: host) }
      let sentCount = hosts[host].sent.datagrams - sentBefore
      timeUsed = processor.perDatagram * (readCost + sentCount)
    } while canReadSocket(host) && timeUsed < CPUModel.timeSlice
    if !hosts[host].socket.isEmpty { waitForCore(host) }
    queue.add(.coreIsFree(id), at: time + timeUsed + processor.perTurn)
  }

  private func canReadSocket(_ host: Int) -> Bool { hosts[host].activity == .running && !hosts[host].socket.isEmpty }

  /// Reads one batch from a socket, as `DatagramHandler` does. Returns the work done, as a number of datagrams.
  @discardableResult
  private mutating func readSocket(of host: Int) -> Int {
    let batch = Array(hosts[host].socket.prefix(LoadShedder.batchSize))
    hosts[host].socket.removeFirst(batch.count)
    let newestArrival = batch.last?.arrived ?? time
    let age = time - newestArrival
    let now = time
    let isStale = hosts[host].loadShedder.isStale(count: batch.count, age: age, at: now)
    for (number, datagram) in batch.enumerated() where hosts[host].activity == .running {
      if isStale {
        handle(.datagramDropped(.stale, from: datagram.packet.source), on: host, moreFollow: true)
      } else {
        receive(datagram.packet, on: host, moreFollow: number < batch.count - 1)
      }
    }
    // The drops said that more events follow, so the node has not run its timers yet.
    if isStale, hosts[host].activity == .running { handle(.timePassed, on: host) }
    // Dropping a whole batch costs about as much as handling one datagram.
    return isStale ? 1 : batch.count
  }
}
