// Performs the effects of nodes: datagrams go through the network, notifies over HTTP, names to the name server, and
// stamps to the disk, as `Unum/IO/Disk.swift` does with a real one.

internal import UnumCore

extension Cluster {
  mutating func perform(_ effect: Effect, of host: Int) {
    switch effect {
    case .send(let ours, let to):
      let bytes = encrypted(hosts[host].speaksLaterVersion ? FutureWireFormat.rewritten(ours) : ours, by: host)
      hosts[host].sent.add(bytes: bytes.count)
      transmit(bytes, from: mappings.source(of: host, at: hosts[host].address, to: to), host, to: to)
    case .notify(.member(let member, let http), let stamp, let lineage):
      post(stamp, lineage, from: host, to: http, of: member)
    case .notify(.peer, _, _): break
    case .keepConnections(let members): connections.monitor(members, by: host)
    case .dial(let member, let http): dial(http, from: host, of: member)
    case .resolve(let seed): lookUp(seed, for: host)
    case .store(let stamp, let lineage, let left): store(stamp, lineage, timeLeft: left, on: host)
    case .storeVotes(let votes, let stamp, let left):
      store(stamp, .unknown, timeLeft: left, votes: votes, on: host)
      triggerPowerCut(on: host)
    case .left: end(host)
    case .report(.memberChanged(_, let address, let from, let to, let reason)):
      let wasRunning = owner(of: address).map { hosts[$0].activity == .running } ?? false
      membershipLog.append(
        MembershipLog.Change(
          time: time, observer: host, address: address, from: from, to: to, reason: reason, wasRunning: wasRunning))
    case .answer(_, .copied(let receipt)):
      lastReceipt = receipt
      if receipt.outcome == .copied { confirmedWaits += 1 }
    case .publishStatus(let round): statusRounds[host] = round
    case .publish, .retract, .answer, .readiness, .report, .publishMembers, .confirmFresh: break
    }
  }

  func owner(of address: Address) -> Int? {
    Host.slot(of: address).flatMap { $0 < owners.count ? owners[$0] : nil }
  }

  /// The host that a datagram to this address reaches.
  private func receiver(at address: Address) -> Int? {
    owner(of: address) ?? mappings.host(at: address) { owner(of: $0) }
  }

  mutating func transmit(_ bytes: [UInt8], from: Address, _ sender: Int?, to: Address) {
    network.carry(bytes, from: from, sender, to: to, receiver(at: to), at: time, into: &arrivals)
    for arrival in arrivals {
      lastArrival = max(lastArrival, time + arrival.after)
      queue.add(.datagram(arrival.bytes, from: arrival.from, to: arrival.to), at: time + arrival.after)
    }
    arrivals.removeAll(keepingCapacity: true)
  }

  /// Delivers a datagram to the machine at this address. A busy host reads it late.
  mutating func arrived(_ bytes: [UInt8], from: Address, to: Address) {
    guard let host = receiver(at: to) else { return }
    hosts[host].arrivals += 1
    guard hosts[host].activity != .down else { return }
    let lateness = hosts[host].lateness
    guard lateness > .zero, hosts[host].activity == .running else { return read(bytes, from: from, on: host) }
    let wait = Duration.microseconds(latenessGenerator.below(Int(lateness.microseconds)))
    queue.add(.read(bytes, from: from, host: host, process: hosts[host].process), at: time + wait)
  }

  /// Lets the process read a datagram, or queues the datagram in its socket until the process runs again.
  mutating func read(_ bytes: [UInt8], from: Address, on host: Int) {
    switch hosts[host].activity {
    case .running where hosts[host].processor == nil: take(bytes, from: from, on: host)
    case .running, .paused:
      if hosts[host].socket.count < Host.socketCapacity { hosts[host].socket.append((bytes, from, time)) }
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
  mutating func take(_ bytes: [UInt8], from source: Address, on host: Int, moreFollow: Bool = false) {
    let effects = handle(decrypted(bytes, from: source, on: host), on: host, moreFollow: moreFollow)
    if hosts[host].encryption != nil, effects.contains(.confirmFresh) { hosts[host].encryption?.prove(bytes, at: time) }
  }

  /// The event that the process gives its node for this datagram.
  private mutating func decrypted(_ bytes: [UInt8], from source: Address, on host: Int) -> Event {
    let isFromHere = source == hosts[host].address
    do throws(DecodeError) {
      let plain = try hosts[host].encryption?.decrypt(bytes, isFromHere: isFromHere, at: time) ?? bytes
      if hosts[host].encryption?.ring.mode == .require, !EncryptedDatagram.isEncrypted(bytes) {
        breaks(.encryptionHolds, host, "requires encryption, and accepted an unencrypted datagram")
      }
      return .received(plain, from: source)
    } catch {
      return .dropped(error.reason, from: source)
    }
  }

  /// Checks that a dropped datagram changed nothing. `before` is the node's state before the drop.
  mutating func check(_ before: NodeSnapshot, of host: Int, after reason: DropReason) {
    guard NodeSnapshot(of: nodes[host]).hasLearnt(since: before) else { return }
    breaks(.encryptionHolds, host, "a datagram that was refused as \(reason.rawValue) changed the value or the members")
  }

  // MARK: HTTP

  /// Sends a notify over TCP, which retransmits lost packets. So only a cut stops it; other faults delay it.
  private mutating func post(_ stamp: Stamp, _ lineage: Lineage, from host: Int, to http: Address, of member: Address) {
    let process = hosts[host].process
    let trip = network.delay() + network.delay()
    let resends = httpGenerator.chance(network.conditions.loss) ? Cluster.resend : .zero
    guard let peer = httpPeer(at: http, of: host) else { return }
    switch hosts[peer].activity {
    case _ where hosts[peer].refusesHTTP, .down, .paused: break
    case .running:
      if let forgotten = connections.takeForgotten(from: host, of: member, at: time) { return end([forgotten]) }
      connections.open(from: (host, process), to: (peer, hosts[peer].process), of: member, at: time)
      lastArrival = max(lastArrival, time + trip + resends)
      queue.add(.post(stamp, lineage, by: host, to: http.with(port: DefaultPort.gossip)), at: time + trip + resends)
      queue.add(.event(.notifyDelivered(member), host: host, process: process), at: time + trip + trip + resends)
    }
  }

  /// The host whose kernel answers at this address, if this host's packets get there and back.
  private func httpPeer(at http: Address, of host: Int) -> Int? {
    guard let peer = owner(of: http.with(port: DefaultPort.gossip)), !hosts[peer].isGone || hosts[peer].isBehindProxy,
      !network.isCut(from: host, to: peer), !network.isCut(from: peer, to: host)
    else { return nil }
    return peer
  }

  /// Checks whether a port accepts connections. The attempt is soon repeated if a packet gets lost (see `PortProbe`).
  private mutating func dial(_ http: Address, from host: Int, of member: Address) {
    guard let peer = httpPeer(at: http, of: host) else { return }
    var wait = network.delay() + network.delay()
    var tries = 1
    while tries < 6, httpGenerator.chance(2 * network.conditions.loss) { tries += 1 }
    wait += .milliseconds(30) * (tries - 1)
    let isOpen = hosts[peer].isBehindProxy || hosts[peer].activity != .down && !hosts[peer].refusesHTTP
    queue.add(
      .event(.portAnswered(member, isOpen: isOpen), host: host, process: hosts[host].process), at: time + wait)
  }

  /// Performs an action on the connections to a host: a reset, a firewall or a proxy.
  mutating func disturbConnections(_ action: Action) {
    switch action {
    case .reset(let host): end(connections.reset(to: host, at: time))
    case .forget(let host): _ = connections.reset(to: host, at: time)
    case .setIdleTimeout(let host, let limit): connections.setIdleTimeout(to: host, limit, at: time)
    case .proxy(let host, let isThere):
      // Open connections end, because the port now leads elsewhere.
      end(connections.reset(to: host, at: time))
      hosts[host].isBehindProxy = isThere
    default: break
    }
  }

  /// Tells the processes that opened these connections that they have ended. A lost packet is sent again.
  mutating func end(_ ended: [Connections.Connection]) {
    for connection in ended {
      let host = connection.from.host
      let peer = connection.to.host
      guard !network.isCut(from: peer, to: host) else { continue }
      let resends = httpGenerator.chance(network.conditions.loss) ? Cluster.resend : .zero
      queue.add(
        .event(.connectionEnded(connection.member), host: host, process: connection.from.process),
        at: time + network.delay() + resends)
    }
  }

  mutating func posted(_ stamp: Stamp, _ lineage: Lineage, by notifier: Int, to address: Address) {
    guard let host = owner(of: address), hosts[host].activity == .running else { return }
    handle(.notified(stamp, lineage, by: "n\(notifier)", nextRequest()), on: host)
  }

  /// The delay of TCP's first retransmission.
  private static let resend: Duration = .milliseconds(200)

  // MARK: Names

  mutating func disturbNames(_ action: Action) {
    switch action {
    case .name(let naming): nameServer.naming = naming
    case .loseNames(let id): nameServer.fallSilent(id)
    case .slowNames(let id, let delay): nameServer.slowDown(id, to: delay)
    case .misname(let id, let lie): nameServer.lie(id, lie)
    default: break
    }
  }

  private mutating func lookUp(_ seed: Int, for host: Int) {
    let peers = hosts[host].seeds.indices.contains(seed) ? hosts[host].seeds[seed] : []
    let listed = nameServer.resolve(peers.map { hosts[$0].address })
    let failure = listed == nil ? "no answer from the name server" : nil
    let event = Event.resolved(seed: seed, listed ?? [], failure: failure)
    queue.add(.event(event, host: host, process: hosts[host].process), at: time + nameServer.delay)
  }

  // MARK: Disks

  /// Gives a host a new disk: an empty one, or a clone of the machine image if the cluster has one.
  package mutating func addDisk(to host: Int) {
    hosts[host].settings.hasDisk = true
    let cluster = Hash.of(hosts[host].settings.clusterIdentity)
    hosts[host].disk = roles?.usesImage == true ? .image(cluster: cluster) : SimulatedDisk()
    hosts[host].store = nil
    invariants.markSynced(.initial, on: host)
  }

  /// Reads and rewrites the record on a new process's disk, or creates the file. Returns nil if that fails.
  mutating func openStore(on host: Int) -> StampWithLineage? {
    let initial = StampWithLineage(roles?.initial ?? .initial)
    guard let disk = hosts[host].disk else { return initial }
    hosts[host].disk?.repair()
    let cluster = Hash.of(hosts[host].settings.clusterIdentity)
    // Only voters need to tell disks apart.
    let identity = roles == nil ? UInt64(host) : diskGenerator.next()
    var store = DiskFormat(cluster: cluster, identityLow: identity, identityHigh: 0)
    var writes = [DiskCall.write(store.image, at: 0)]
    if let content = disk.content {
      guard let (found, _) = try? DiskFormat.reading(mutation?.file(host, content) ?? content, cluster: cluster) else {
        breaks(.writesAreStored, host, "the disk's file cannot be read")
        return nil
      }
      store = found
      writes = DiskCall.writes(store.again(identityLow: identity, identityHigh: 0))
    }
    for call in writes + [.sync, .syncDirectory] {
      guard ask(call, on: host) == nil else { return nil }
    }
    hosts[host].store = store
    reportSynced(store.last.stamp, on: host)
    return roles != nil && store.last.stamp.generation == 0
      ? initial : StampWithLineage(store.last.stamp, store.last.lineage)
  }

  /// Tells the rules that the disk has the last record of the host's process.
  private mutating func reportSynced(_ stamp: Stamp, on host: Int) {
    invariants.markSynced(stamp, on: host)
    guard let votes = votes(on: host) else { return }
    let broken = invariants.check(synced: votes, on: host, at: time)
    violation = violation ?? broken
  }

  /// Writes a record and schedules its sync, which takes longer on a busy machine.
  private mutating func store(
    _ stamp: Stamp, _ lineage: Lineage, timeLeft: Duration?, votes: VoterRecord? = nil, on host: Int
  ) {
    guard let record = hosts[host].store?.next(stamp, lineage, timeLeft: timeLeft, votes: votes) else { return }
    let failure = DiskCall.writes(record).compactMap { ask($0, on: host) }.first
    let most = hosts[host].lateness.microseconds + (diskGenerator.chance(0.01) ? 300_000 : 1000)
    let end = time + hosts[host].syncDelay + .microseconds(50 + diskGenerator.below(Int(most)))
    lastSync = max(lastSync, end)
    let process = hosts[host].process
    queue.add(
      failure.map { .event(.storeFailed($0), host: host, process: process) }
        ?? .synced(stamp, host: host, process: process), at: end)
  }

  /// Completes a sync. A paused process gets the result when it resumes.
  mutating func synced(_ stamp: Stamp, on host: Int, process: Int) {
    guard hosts[host].process == process, hosts[host].activity != .down else { return }
    if let failure = ask(.sync, on: host) { return bring(.storeFailed(failure), to: host, process: process) }
    reportSynced(stamp, on: host)
    bring(.stored, to: host, process: process)
  }

  /// Makes a call to the host's disk, and returns the error, if any.
  private mutating func ask(_ call: DiskCall, on host: Int) -> String? {
    var failure: String?
    for call in mutation?.disk(host, call) ?? [call] { failure = hosts[host].disk?.perform(call) }
    return failure
  }
}
