// Performs the effects of nodes: datagrams go through the network, notifies over HTTP, names to the name server, and
// stamps to the disk, as `Unum/IO/Disk` does in production.

internal import UnumCore

extension Cluster {
  mutating func perform(_ effect: Effect, of host: Int) {
    switch effect {
    case .send(let bytes, let destination): send(bytes, from: host, to: destination)
    case .notify(let target, let stamp, let provenance): post(stamp, provenance, from: host, to: target)
    case .keepConnections(let members): connections.monitor(members, by: host)
    case .dial(let member, let http): dial(http, from: host, of: member)
    case .resolve(let seed): lookUp(seed, for: host)
    case .store(let stamp, let timeLeft, let provenance):
      store(stamp, timeLeft: timeLeft, provenance: provenance, on: host)
    case .storeVotes(let votes, let stamp, let timeLeft):
      store(stamp, timeLeft: timeLeft, votes: votes, on: host)
      countVoteForPowerCut(on: host)
    case .left: endProcess(on: host)
    case .report(.memberChanged(_, let address, let from, let to, let reason)):
      if to == .alive, let member = owner(of: address), member != host { recordMeeting(of: member, by: host) }
      let wasRunning = isProcessRunning(at: address)
      membershipLog.append(
        MembershipLog.Change(
          time: time, observer: host, address: address, from: from, to: to, reason: reason, wasRunning: wasRunning))
    case .complete(_, .copied(let receipt)):
      lastReceipt = receipt
      if receipt.outcome == .copied { confirmedWaits += 1 }
      if receipt.outcome == .overwritten { overwrittenWaits += 1 }
    case .publishStatus(let round): statusRounds[host] = round
    case .publish, .retract, .accepted, .complete, .publishState, .report, .publishMembers, .confirmFresh: break
    }
  }

  private mutating func recordMeeting(of member: Int, by host: Int) {
    if hosts[host].firstMemberAt == nil { hosts[host].firstMemberAt = time }
    if invariants.checksPairwiseRules { invariants.foundings.recordMeeting(of: member, by: host) }
  }

  private mutating func send(_ datagram: [UInt8], from host: Int, to destination: Address) {
    let plain = hosts[host].speaksLaterVersion ? FutureWireFormat.rewritten(datagram) : datagram
    let bytes = encrypted(plain, by: host)
    hosts[host].sent.add(bytes: bytes.count)
    let source = mappings.source(of: host, at: hosts[host].address, to: destination)
    let transitStart = invariants.transitTime(of: nodes[host].stamp, to: host).map { time - $0 }
    transmit(Packet(bytes: bytes, source: source, transitStart: transitStart), sender: host, to: destination)
  }

  /// The host that has this address now.
  func owner(of address: Address) -> Int? {
    guard let slot = Host.slot(of: address), slot < owners.count else { return nil }
    return owners[slot]
  }

  private func isProcessRunning(at address: Address) -> Bool {
    guard let host = owner(of: address) else { return false }
    return hosts[host].activity == .running
  }

  /// The host that a datagram to this address reaches.
  private func receiver(at address: Address) -> Int? {
    owner(of: address) ?? mappings.host(at: address) { owner(of: $0) }
  }

  /// Puts a datagram on the network. `sender` is the sending host, or nil for the adversary.
  mutating func transmit(_ packet: Packet, sender: Int?, to: Address) {
    network.carry(packet, sender: sender, to: to, receiver: receiver(at: to), at: time, into: &arrivals)
    for arrival in arrivals {
      lastArrival = max(lastArrival, time + arrival.delay)
      queue.add(.datagram(arrival.packet, to: arrival.to), at: time + arrival.delay)
    }
    arrivals.removeAll(keepingCapacity: true)
  }

  /// Delivers a datagram to the machine at this address. A busy host reads it late.
  mutating func datagramArrived(_ packet: Packet, to: Address) {
    guard let host = receiver(at: to) else { return }
    hosts[host].arrivals += 1
    guard hosts[host].activity != .down else { return }
    let readsLate = hosts[host].isBusy && hosts[host].activity == .running
    guard readsLate else { return read(packet, on: host) }
    let wait = latenessGenerator.duration(below: hosts[host].lateness)
    queue.add(.read(packet, host: host, process: hosts[host].process), at: time + wait)
  }

  /// Lets the process read a datagram, or queues the datagram in its socket until the process runs again.
  mutating func read(_ packet: Packet, on host: Int) {
    switch hosts[host].activity {
    case .running where hosts[host].sharedProcessor == nil: receive(packet, on: host)
    case .running, .paused:
      if hosts[host].socket.count < Host.socketCapacity { hosts[host].socket.append((packet, time)) }
      waitForCore(host)
    case .down: break
    }
  }

  // MARK: Encryption

  /// Encrypts a datagram if the host's process has keys.
  mutating func encrypted(_ plain: [UInt8], by host: Int) -> [UInt8] {
    hosts[host].encryption?.encrypt(plain, salt: 0) ?? plain
  }

  /// Decrypts a datagram and hands it to the host's node, as `Agent.received` does.
  mutating func receive(_ packet: Packet, on host: Int, moreFollow: Bool = false) {
    let event = decrypted(packet.bytes, from: packet.source, on: host)
    let effects = handle(event, on: host, moreFollow: moreFollow, transitStart: packet.transitStart)
    if hosts[host].encryption != nil, effects.contains(.confirmFresh) {
      hosts[host].encryption?.markFresh(packet.bytes, at: time)
    }
  }

  /// The event that the process gives its node for this datagram.
  private mutating func decrypted(_ bytes: [UInt8], from source: Address, on host: Int) -> Event {
    let isFromHere = source == hosts[host].address
    do throws(DecodeError) {
      let plain = try hosts[host].encryption?.decrypt(bytes, isFromHere: isFromHere, at: time) ?? bytes
      if hosts[host].encryption?.ring.mode == .require, !EncryptedDatagram.isEncrypted(bytes) {
        recordViolation(.encryptionHolds, on: host, "requires encryption, and accepted an unencrypted datagram")
      }
      return .received(plain, from: source)
    } catch {
      return .datagramDropped(error.reason, from: source)
    }
  }

  /// Checks that a dropped datagram changed nothing. `before` is the node's state before the drop.
  mutating func checkNothingLearnt(since before: NodeSnapshot, on host: Int, dropReason reason: DropReason) {
    guard NodeSnapshot(of: nodes[host]).hasLearnt(since: before) else { return }
    recordViolation(
      .encryptionHolds, on: host, "a datagram that was refused as \(reason.rawValue) changed the value or the members")
  }

  // MARK: HTTP

  /// Sends a notify over TCP, which retransmits lost packets. So only a cut path stops the notify; other network faults
  /// just delay it. Whichever process listens at the address responds, even if it advertises another one.
  private mutating func post(_ stamp: Stamp, _ provenance: Provenance, from host: Int, to target: NotifyTarget) {
    let (http, member) = (target.http, target.member)
    let process = hosts[host].process
    let roundTrip = network.drawDelay() + network.drawDelay()
    let retransmissionDelay = drawRetransmissionDelay()
    guard let peer = httpPeer(at: http, of: host) else { return }
    guard hosts[peer].activity == .running, !hosts[peer].refusesHTTP else { return }
    if let forgotten = connections.takeForgotten(from: host, of: member, at: time) {
      reportEnded([forgotten])
      return
    }
    connections.recordNotify(from: (host, process), to: (peer, hosts[peer].process), of: member, at: time)
    let arrivalTime = time + roundTrip + retransmissionDelay
    lastArrival = max(lastArrival, arrivalTime)
    queue.add(.post(stamp, provenance, by: host, to: http.with(port: DefaultPort.gossip)), at: arrivalTime)
    let response = Event.notifyDelivered(member, receiver: target.asksForAddress ? nodes[peer].identity.address : nil)
    queue.add(.event(response, host: host, process: process), at: arrivalTime + roundTrip)
  }

  /// Draws whether a TCP packet is lost, and returns the delay that this causes.
  private mutating func drawRetransmissionDelay() -> Duration {
    let isLost = httpGenerator.chance(network.conditions.loss)
    return isLost ? Cluster.retransmissionTimeout : .zero
  }

  /// The host that `host` reaches by TCP at this address, even if no process listens there. Returns nil if the machine
  /// is gone, or the path is cut in either direction.
  private func httpPeer(at http: Address, of host: Int) -> Int? {
    guard let peer = owner(of: http.with(port: DefaultPort.gossip)) else { return nil }
    if hosts[peer].isGone, !hosts[peer].isBehindProxy { return nil }
    if network.isCut(from: host, to: peer) || network.isCut(from: peer, to: host) { return nil }
    return peer
  }

  /// Tells a process whether a port accepts connections. Each lost packet costs a retry, as in `PortProbe`.
  private mutating func dial(_ http: Address, from host: Int, of member: Address) {
    guard let peer = httpPeer(at: http, of: host) else { return }
    let roundTrip = network.drawDelay() + network.drawDelay()
    let roundTripLoss = 2 * network.conditions.loss
    var retries = 0
    while retries < Cluster.maximumDialRetries, httpGenerator.chance(roundTripLoss) { retries += 1 }
    let wait = roundTrip + Cluster.dialRetryInterval * retries
    let isListening = hosts[peer].activity != .down && !hosts[peer].refusesHTTP
    let isOpen = isListening || hosts[peer].isBehindProxy
    queue.add(
      .event(.dialCompleted(member, isOpen: isOpen), host: host, process: hosts[host].process), at: time + wait)
  }

  /// Performs an action on the connections to a host: a reset, a firewall or a proxy.
  mutating func disturbConnections(_ action: Action) {
    switch action {
    case .reset(let host): reportEnded(connections.reset(to: host, at: time))
    // Unlike a reset, this is not reported to the other ends.
    case .forget(let host): _ = connections.reset(to: host, at: time)
    case .setIdleTimeout(let host, let limit): connections.setIdleTimeout(to: host, limit, at: time)
    case .proxy(let host, let isBehindProxy):
      // Open connections end, because the port now leads elsewhere.
      reportEnded(connections.reset(to: host, at: time))
      hosts[host].isBehindProxy = isBehindProxy
    default: break
    }
  }

  /// Reports the end of each connection to the process that opened it. Packet loss only delays the report.
  mutating func reportEnded(_ ended: [Connections.Connection]) {
    for connection in ended {
      let host = connection.from.host
      let peer = connection.to.host
      guard !network.isCut(from: peer, to: host) else { continue }
      let retransmissionDelay = drawRetransmissionDelay()
      queue.add(
        .event(.connectionEnded(connection.member), host: host, process: connection.from.process),
        at: time + network.drawDelay() + retransmissionDelay)
    }
  }

  mutating func notifyArrived(_ stamp: Stamp, _ provenance: Provenance, by notifier: Int, to address: Address) {
    guard let host = owner(of: address), hosts[host].activity == .running else { return }
    handle(.notified(stamp, by: "n\(notifier)", nextRequest(), provenance: provenance), on: host)
  }

  /// The delay of TCP's first retransmission.
  private static let retransmissionTimeout: Duration = .milliseconds(200)
  private static let maximumDialRetries = 5
  private static let dialRetryInterval: Duration = .milliseconds(30)

  // MARK: Names

  mutating func disturbNameServer(_ action: Action) {
    switch action {
    case .name(let behaviour): nameServer.behaviour = behaviour
    case .loseNames(let id): nameServer.beginOutage(id)
    case .slowNames(let id, let delay): nameServer.slowDown(id, to: delay)
    case .misname(let id, let lie): nameServer.lie(id, lie)
    default: break
    }
  }

  private mutating func lookUp(_ seed: Int, for host: Int) {
    let peers = hosts[host].seeds.indices.contains(seed) ? hosts[host].seeds[seed] : []
    let addresses = nameServer.resolve(peers.map { hosts[$0].address })
    let failure = addresses == nil ? "no answer from the name server" : nil
    let event = Event.resolved(seed: seed, addresses ?? [], failure: failure)
    queue.add(.event(event, host: host, process: hosts[host].process), at: time + nameServer.delay)
  }

  // MARK: Disks

  /// Gives a host a new disk: an empty one, or a clone of the machine image if the cluster has one.
  package mutating func addDisk(to host: Int) {
    hosts[host].settings.hasDisk = true
    let cluster = Hash.of(hosts[host].settings.clusterIdentity)
    let usesImage = roles?.usesImage == true
    hosts[host].disk = usesImage ? .image(cluster: cluster) : SimulatedDisk()
    hosts[host].store = nil
    invariants.diskReplaced(on: host)
  }

  /// Opens the file of a new process: reads and rewrites the last record, or creates the file. Returns the stamp that
  /// the process starts with, or nil if the disk fails and the process cannot start.
  mutating func openStore(on host: Int) -> Stamp? {
    let initial = roles?.initial ?? .initial
    guard let disk = hosts[host].disk else { return initial }
    hosts[host].disk?.repair()
    let cluster = Hash.of(hosts[host].settings.clusterIdentity)
    // A voter's seat belongs to its disk, so each new disk needs a unique identity. Without voters any number will do.
    let identity = roles == nil ? UInt64(host) : diskGenerator.next()
    var store = DiskFormat(cluster: cluster, identityLow: identity, identityHigh: 0)
    // Prepare a new file. If the disk already has one, we continue that file instead.
    var writes = [DiskCall.write(store.image, at: 0)]
    if let content = disk.content {
      let file = mutation?.file(host, content) ?? content
      guard let (existingStore, _) = try? DiskFormat.reading(file, cluster: cluster) else {
        recordViolation(.writesAreStored, on: host, "the disk's file cannot be read")
        return nil
      }
      store = existingStore
      writes = DiskCall.writes(store.repeatLast(identityLow: identity, identityHigh: 0))
    }
    for call in writes + [.sync, .syncDirectory] {
      let failure = callDisk(call, on: host)
      guard failure == nil else { return nil }
    }
    guard storeSeeds(in: &store, on: host) else { return nil }
    hosts[host].store = store
    reportSynced(store.last.stamp, on: host)
    let isBlank = store.last.stamp.generation == 0
    if roles != nil, isBlank { return initial }
    return store.last.stamp
  }

  /// Stores the seeds of a new process. As in production, the stamp is marked first if it was written alone and a seed
  /// is new. Returns whether the disk worked.
  private mutating func storeSeeds(in store: inout DiskFormat, on host: Int) -> Bool {
    guard let disk = hosts[host].disk else { return true }
    let seeds = hosts[host].settings.seeds
    let last = store.last
    let wasWrittenAlone = roles == nil && last.stamp.generation > 0 && !disk.hasMembers
    if wasWrittenAlone, !seeds.allSatisfy(disk.seeds.contains) {
      let marked = Provenance(identity: last.provenance.identity, isWrittenAlone: true)
      let record = store.next(last.stamp, timeLeft: last.timeLeft, provenance: marked, votes: nil)
      for call in DiskCall.writes(record) + [.sync] where callDisk(call, on: host) != nil { return false }
      invariants.origins.recordMark(of: last.stamp)
    }
    hosts[host].disk?.seeds = seeds
    return true
  }

  /// Tells the rules that the disk has the last record of the host's process.
  private mutating func reportSynced(_ stamp: Stamp, on host: Int) {
    invariants.markSynced(stamp, on: host)
    guard let votes = votes(on: host) else { return }
    let newViolation = invariants.check(synced: votes, on: host, at: time)
    violation = violation ?? newViolation
  }

  /// Writes a record and schedules its sync, which takes longer on a busy machine.
  private mutating func store(
    _ stamp: Stamp, timeLeft: Duration?, provenance: Provenance = Provenance(), votes: VoterRecord? = nil, on host: Int
  ) {
    let record = hosts[host].store?.next(stamp, timeLeft: timeLeft, provenance: provenance, votes: votes)
    guard let record else { return }
    var firstFailure: String?
    for write in DiskCall.writes(record) {
      let failure = callDisk(write, on: host)
      if firstFailure == nil { firstFailure = failure }
    }
    let syncEnd = time + hosts[host].syncDelay + drawSyncDuration(on: host)
    lastSync = max(lastSync, syncEnd)
    let process = hosts[host].process
    if let firstFailure {
      queue.add(.event(.storeFailed(firstFailure), host: host, process: process), at: syncEnd)
    } else {
      queue.add(.synced(stamp, host: host, process: process), at: syncEnd)
    }
  }

  /// Draws how long a sync takes on a healthy disk.
  private mutating func drawSyncDuration(on host: Int) -> Duration {
    let minimum = Duration.microseconds(50)
    let isOutlier = diskGenerator.chance(0.01)
    let jitter: Duration = isOutlier ? .milliseconds(300) : .milliseconds(1)
    return minimum + diskGenerator.duration(below: jitter + hosts[host].lateness)
  }

  /// Completes a sync. A paused process gets the result when it resumes.
  mutating func syncFinished(_ stamp: Stamp, on host: Int, process: Int) {
    guard hosts[host].process == process, hosts[host].activity != .down else { return }
    if let failure = callDisk(.sync, on: host) {
      deliver(.storeFailed(failure), to: host, process: process)
      return
    }
    reportSynced(stamp, on: host)
    deliver(.stored, to: host, process: process)
  }

  /// Makes a call to the host's disk, and returns the error, if any. A planted bug may replace the call with several;
  /// only the last result counts.
  private mutating func callDisk(_ call: DiskCall, on host: Int) -> String? {
    var failure: String?
    let actualCalls = mutation?.disk(host, call) ?? [call]
    for actualCall in actualCalls { failure = hosts[host].disk?.perform(actualCall) }
    return failure
  }
}
