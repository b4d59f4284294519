// What is done to a cluster from outside: processes started and killed, clients' writes, faults switched on and off.

package import UnumCore

extension Cluster {
  // MARK: Hosts

  /// Builds a cluster and starts all its hosts at once.
  package init(
    _ configuration: ClusterConfiguration, tracing: Trace.Options? = nil, mutation: Mutation? = nil,
    ignoring ignored: Set<ViolationError.Rule> = []
  ) {
    self.init(seed: configuration.seed, conditions: configuration.conditions, tracing: tracing)
    self.mutation = mutation
    domain = configuration.domain
    invariants.ignored = ignored
    for seeds in configuration.seeds { addHost(seeds: seeds, settings: configuration.settings) }
    if let roles = configuration.roles { assignRoles(roles) }
    for host in configuration.disks { addDisk(to: host) }
    for (host, offset) in configuration.clockOffsets.enumerated() { perform(.turnClock(host, by: offset)) }
    for host in hosts.indices { hosts[host].keys = configuration.keys }
    for host in hosts.indices { perform(.start(host)) }
  }

  /// Allows thousands of hosts, by switching off everything whose cost is quadratic in their number: the log of
  /// membership changes, and the rules that track each node's view of each member. The rules about stamps, results and
  /// load remain. Call it before the first host is added.
  package mutating func checkOnlyStampsAndLoad() {
    invariants.checksPairwiseRules = false
    membershipLog.keepsChanges = false
  }

  /// Adds a host that is down. `seeds` lists the hosts that each of its seeds' names resolves to.
  @discardableResult
  package mutating func addHost(seeds: [[Int]] = [], settings: Settings = Settings()) -> Int {
    let number = hosts.count
    let maximumUptimeMicroseconds = 1_000_000_000_000
    let origin = Int64(seedGenerator.below(maximumUptimeMicroseconds))
    var host = Host(slot: owners.count, clock: HostClock(origin: origin), settings: settings)
    host.setSeeds(seeds, in: domain)
    hosts.append(host)
    owners.append(number)
    wakeUps.addHost()
    network.addHost()
    connections.addHost()
    invariants.addHost()
    // A placeholder: starting a process replaces this node.
    nodes.append(makeNode(on: number, restored: .initial))
    return number
  }

  /// Adds the hosts of `Guests`, which are down. They have disks and the first host's settings, but no size.
  mutating func addGuests() {
    var settings = hosts[0].settings
    settings.size = nil
    let guests = Guests(after: hosts.count)
    for guest in guests.all {
      addHost(seeds: guest == guests.second ? [[guests.first]] : [], settings: settings)
      addDisk(to: guest)
      hosts[guest].keys = hosts[0].keys
    }
    invariants.guestCount = guests.all.count
  }

  /// Gives these keys to a host's next process. Unlike `Action.rekey`, this also works on a host that had no keys.
  package mutating func setKeys(_ host: Int, with keys: KeyRing<SimulatedKey>) { hosts[host].keys = keys }

  /// Adds this many hosts, with host 0 as the seed of the others, and starts them all at once.
  package mutating func startHosts(_ count: Int, settings: Settings = Settings()) {
    for seeds in ClusterConfiguration.joiningFirst(count) { addHost(seeds: seeds, settings: settings) }
    for number in 0..<count { perform(.start(number)) }
  }

  /// Like `startHosts`, but the nodes know each other from the start (see `Node.preload`).
  package mutating func startAcquainted(_ count: Int, settings: Settings = Settings()) {
    precondition(hosts.isEmpty, "others are there that would not be known")
    for seeds in ClusterConfiguration.joiningFirst(count) { addHost(seeds: seeds, settings: settings) }
    let records = hosts.indices.map { host in
      Record(identity(of: host), incarnation: hosts[host].clock.now(at: time).wall, clusterSize: settings.size)
    }
    guard let members = Membership(of: records) else { return }
    for number in 0..<count { perform(.start(number)) }
    for number in 0..<count {
      let address = hosts[number].address
      let cookies = hosts.indices.map { peer in
        nodes.read(peer) { node in node.cookie(for: address) }
      }
      nodes[number].preload(members, cookies: cookies)
      invariants.recordPreloaded(number, at: address, with: records)
    }
  }

  private func identity(of host: Int) -> Identity {
    let address = hosts[host].borrowedAddress ?? hosts[host].address
    let version = hosts[host].speaksLaterVersion ? FutureWireFormat.release : FutureWireFormat.earlierRelease
    return Identity(address: address, name: name(of: host), httpPort: DefaultPort.http, version: version)
  }

  private mutating func makeNode(on host: Int, restored: Stamp) -> Node {
    let settings = mutation?.settings(host, hosts[host].settings) ?? hosts[host].settings
    let provenance = mutation?.provenance(host, hosts[host].provenanceOnDisk) ?? hosts[host].provenanceOnDisk
    let key = SecretKey(low: seedGenerator.next(), high: seedGenerator.next())
    return Node(
      identity: identity(of: host), settings: settings, seed: seedGenerator.next(), key: key, now: readClock(of: host),
      restored: restored, timeLeft: hosts[host].timeLeftOnDisk, provenance: provenance,
      votes: votes(on: host))
  }

  /// The generation that is `distance` below the highest one that a host accepts from outside.
  private func generation(_ distance: Int64, belowTheCeilingOf host: Int) -> UInt64 {
    let ceiling = GenerationCeiling(wall: readClock(of: host).wall, released: hosts[host].settings.released)
      .forUnverifiedPeers
    return UInt64(clamping: Int64(clamping: ceiling) - distance)
  }

  private mutating func endFault(_ id: FaultID) {
    network.end(id)
    nameServer.end(id)
    floods.end(id)
    mappings.end(id)
    endSharing(id)
  }

  /// Performs an action at this time.
  package mutating func schedule(_ action: Action, at time: Instant) { queue.add(.action(action), at: time) }

  /// Performs an action now.
  package mutating func perform(_ action: Action) {
    let isSkipped = !isApplicable(action)
    trace.append(action, at: time, isSkipped: isSkipped)
    if isSkipped { return }
    apply(action)
    if changesPaths(action) { updatePaths() }
  }

  private mutating func apply(_ action: Action) {
    switch action {
    case .start(let host): start(host)
    case .crash(let host): endProcess(on: host)
    case .vanish(let host): vanish(host)
    case .reset, .forget, .setIdleTimeout, .proxy: disturbConnections(action)
    case .move, .renumber, .detect, .swapAddresses: changeAddress(action)
    case .configure(let host, let seeds, let startsAlone): configure(host, seeds: seeds, startsAlone: startsAlone)
    case .pause(let host): pause(host)
    case .resume(let host): resume(host)
    case .leave(let host): leave(host)
    case .set(let host, let value): handle(.setRequested(value, nextRequest()), on: host)
    case .write(let host, let write): handle(.writeRequested(write, nextRequest()), on: host)
    case .askStatus(let host): handle(.statusRequested, on: host)
    case .setAlarms(let host, let alarms): handle(.alarmsChanged(alarms), on: host)
    case .notify(let host, let ahead, let value): notify(host, of: value, in: nodes[host].stamp.generation + ahead)
    case .notifyNearCeiling(let host, let gap, let value):
      notify(host, of: value, in: generation(gap, belowTheCeilingOf: host))
    case .turnClock(let host, let duration): disturbClock(of: host) { $0.turn(by: duration) }
    case .shiftUptime(let host, let duration): disturbClock(of: host) { $0.shiftUptime(by: duration) }
    case .drift(let host, let drift): disturbClock(of: host) { $0.set(drift: drift) }
    case .slow(let host, let duration): hosts[host].lateness = duration
    case .share(let id, let processor, let sharers): share(id, processor, among: sharers)
    case .refuseHTTP(let host, let isRefusing): hosts[host].refusesHTTP = isRefusing
    case .breakDisk, .fillDisk, .slowDisk, .wipe, .mount, .backUp, .restore: disturbDisk(action)
    case .rekey(let host, let keys): hosts[host].replaceKeys(with: keys)
    case .map(let id, let host, let mapping): mappings.begin(id, host, mapping)
    case .advertise(let host, let other): hosts[host].borrowedAddress = other.map { hosts[$0].address }
    case .upgrade(let host, let isUpgraded): hosts[host].speaksLaterVersion = isUpgraded
    case .impair(let id, let impairments): network.impair(id, impairments)
    case .worsen(let id, let conditions): network.worsen(id, conditions)
    case .name, .loseNames, .slowNames, .misname: disturbNameServer(action)
    case .end(let id): endFault(id)
    case .flood(let id, let host, let flood):
      floods.begin(id, of: host, flood)
      queue.add(.flood(id), at: time)
    case .noise(let host): transmit(adversary.noise(), to: host)
    case .lie(let host): transmit(adversary.lie(to: host, holding: stamp(of: host), adversaryView), to: host)
    case .forge(let host, let liar): forge(to: host, as: liar)
    case .operate(let host, let change, let expectation, let timeout):
      operate(change, if: expectation, within: timeout, on: host)
    case .writeTogether(let host, let changes): writeTogether(changes, on: host)
    case .rename(let host, let namesake): rename(host, as: namesake)
    case .armPowerCut(let cut): powerCut = cut
    case .disarmPowerCut: powerCut = nil
    case .forgeVote(let host, let voter): forgeVote(to: host, as: voter)
    }
  }

  private mutating func changeAddress(_ action: Action) {
    switch action {
    case .move(let host): move(host)
    case .renumber(let host): renumber(host)
    case .detect(let host): deliver(.moved(to: identity(of: host)), to: host, process: hosts[host].process)
    case .swapAddresses(let host, let other): swapAddresses(host, other)
    default: preconditionFailure("\(action) is not about an address")
    }
  }

  private mutating func configure(_ host: Int, seeds: [[Int]], startsAlone: Bool) {
    hosts[host].setSeeds(seeds, in: domain)
    hosts[host].settings.startsAlone = startsAlone
  }

  private mutating func disturbClock(of host: Int, _ change: (inout HostClock) -> Void) {
    change(&hosts[host].clock)
    invariants.clockChanged(to: hosts[host].clock)
    // The node's deadline may come at another true time.
    hosts[host].scheduledDeadline = .distantFuture
    scheduleWakeUp(host)
  }

  private mutating func disturbDisk(_ action: Action) {
    switch action {
    case .breakDisk(let host): hosts[host].disk?.fail()
    case .fillDisk(let host, let isFull): hosts[host].disk?.isFull = isFull
    case .slowDisk(let host, let delay): hosts[host].syncDelay = delay
    case .wipe(let host): addDisk(to: host)
    case .mount(let host, let isMounted): mount(host, isMounted)
    case .backUp(let host): hosts[host].backup = hosts[host].disk
    case .restore(let host): restore(host)
    default: preconditionFailure("\(action) is not about a disk")
    }
  }

  private mutating func vanish(_ host: Int) {
    hosts[host].isGone = true
    endProcess(on: host)
  }

  private mutating func notify(_ host: Int, of value: Int64, in generation: UInt64) {
    handle(.notified(Stamp(generation: generation, value: value), by: OrderRule.outsider, nextRequest()), on: host)
  }

  /// Whether an action makes sense now. A crash of a host that is down, for example, does not.
  private func isApplicable(_ action: Action) -> Bool {
    switch action {
    case .start(let host), .move(let host), .drift(let host, _), .advertise(let host, _), .upgrade(let host, _),
      .configure(let host, _, _):
      hosts[host].activity == .down
    case .swapAddresses(let host, let other): hosts[host].activity == .down && hosts[other].activity == .down
    case .crash(let host), .vanish(let host), .reset(let host), .forget(let host): hosts[host].activity != .down
    case .breakDisk(let host): hosts[host].activity != .down && hosts[host].disk != nil
    case .fillDisk(let host, let isFull): hosts[host].disk != nil && hosts[host].disk?.isFull != isFull
    case .slowDisk(let host, let delay): canSetSyncDelay(of: host, to: delay)
    case .pause(let host), .set(let host, _), .notify(let host, _, _),
      .askStatus(let host), .setAlarms(let host, _), .writeTogether(let host, _),
      .notifyNearCeiling(let host, _, _), .write(let host, _), .operate(let host, _, _, _),
      .forgeVote(let host, _):
      hosts[host].activity == .running
    case .renumber(let host):
      hosts[host].activity == .running && hosts[host].borrowedAddress == nil && !hosts[host].advertisesOldAddress
    case .detect(let host): hosts[host].activity != .down && hosts[host].advertisesOldAddress
    case .resume(let host): hosts[host].activity == .paused
    case .leave(let host): hosts[host].activity == .running && !hosts[host].isLeaving
    case .slow(let host, let lateness): hosts[host].lateness != lateness
    case .refuseHTTP(let host, let isRefusing):
      hosts[host].activity != .down && hosts[host].refusesHTTP != isRefusing
    case .proxy(let host, let isBehindProxy): hosts[host].isBehindProxy != isBehindProxy
    case .rekey(let host, let keys): hosts[host].keys != nil && hosts[host].keys != keys
    case .wipe(let host): hosts[host].activity == .down && mayWipe(host)
    case .mount(let host, let isMounted): canMount(host, isMounted)
    case .restore(let host): hosts[host].activity == .down && hosts[host].backup != nil
    case .rename(let host, let namesake): canRename(host, as: namesake)
    case .turnClock, .shiftUptime, .map, .impair, .worsen, .name, .loseNames, .misname, .end, .flood, .noise, .lie,
      .forge,
      .setIdleTimeout, .slowNames, .share, .armPowerCut, .disarmPowerCut, .backUp:
      true
    }
  }

  private func canSetSyncDelay(of host: Int, to delay: Duration) -> Bool {
    guard hosts[host].syncDelay != delay else { return false }
    let endsFault = delay == .zero
    return endsFault || hosts[host].disk != nil
  }

  private func mayWipe(_ host: Int) -> Bool { roles == nil ? hosts[host].disk != nil : mayUnseat(host) }

  private func canMount(_ host: Int, _ shouldBeMounted: Bool) -> Bool {
    guard hosts[host].activity == .down else { return false }
    let isMounted = hosts[host].unmountedDisk == nil
    if shouldBeMounted { return !isMounted }
    return isMounted && mayUnseat(host)
  }

  private func canRename(_ host: Int, as namesake: Int) -> Bool {
    guard hosts[host].activity == .down else { return false }
    let restoresOwnName = namesake == host
    if restoresOwnName { return hosts[host].namesake != nil }
    return roles == nil || mayUnseat(namesake)
  }

  /// Whether an action may change which hosts reach each other, or how quickly.
  private func changesPaths(_ action: Action) -> Bool {
    switch action {
    case .start, .crash, .vanish, .move, .pause, .resume, .leave, .slow, .map, .advertise, .impair, .worsen, .name,
      .loseNames, .slowNames, .misname, .end, .flood, .renumber, .detect, .share, .swapAddresses:
      true
    case .set, .notify, .notifyNearCeiling, .turnClock, .shiftUptime, .drift, .reset, .forget, .setIdleTimeout, .proxy,
      .askStatus, .setAlarms, .refuseHTTP, .write, .writeTogether,
      .breakDisk, .fillDisk, .rekey, .upgrade, .noise, .lie, .forge, .operate, .wipe, .rename, .armPowerCut,
      .disarmPowerCut, .forgeVote,
      .slowDisk, .mount, .backUp, .restore, .configure:
      false
    }
  }

  /// Tells the invariants which hosts can reach each other now.
  private mutating func updatePaths() {
    invariants.updatePaths(hostsSnapshot, network, isFlooded: !floods.isEmpty, namesAreCorrect: nameServer.isHealthy)
  }

  // MARK: Processes

  /// Starts a process on a host, unless the process cannot use its disk.
  private mutating func start(_ host: Int) {
    guard let restored = openStore(on: host) else { return }
    hosts[host].activity = .running
    hosts[host].process += 1
    hosts[host].isLeaving = false
    hosts[host].refusesHTTP = false
    hosts[host].isGone = false
    hosts[host].advertisesOldAddress = false
    hosts[host].socket = []
    hosts[host].stampSince = time
    hosts[host].scheduledDeadline = .distantFuture
    hosts[host].firstMemberAt = nil
    hosts[host].hasHeldMark = false
    nodes[host] = makeNode(on: host, restored: restored)
    hosts[host].show(nodes[host].provenance(of: restored))
    hosts[host].encryption = hosts[host].keys.map { keys in
      let boot = BootID(high: UInt64(host), low: UInt64(hosts[host].process))
      return Encryption(keys, cluster: Hash.of(hosts[host].settings.clusterIdentity), boot: boot)
    }
    let newViolation = invariants.checkStart(of: host, with: nodes[host].stamp, at: time)
    violation = violation ?? newViolation
    invariants.processStarted(host, nodes[host], on: hosts[host], at: time)
    scheduleWakeUp(host)
  }

  /// Ends a host's process.
  mutating func endProcess(on host: Int) {
    guard hosts[host].activity != .down else { return }
    hosts[host].activity = .down
    // A proxy keeps its connections, whatever happens to the process behind it.
    let ended = connections.endAll(of: host, isBehindProxy: hosts[host].isBehindProxy, at: time)
    if !hosts[host].isGone { reportEnded(ended) }
    storeMembers(of: host)
    // Usually the machine loses power too; sometimes only the process is killed.
    let losesPower = diskGenerator.chance(0.7)
    if losesPower { hosts[host].disk?.cutPower(using: &diskGenerator) }
    hosts[host].socket = []
    wakeUps.set(host, to: .distantFuture)
    updatePaths()
  }

  /// Notes on the disk of a process that ends whether the process has had the time to store a member.
  private mutating func storeMembers(of host: Int) {
    guard let firstMemberAt = hosts[host].firstMemberAt else { return }
    let isStored = hosts[host].isLeaving || time - firstMemberAt >= Cluster.memberStoreDelay
    if isStored { hosts[host].disk?.hasMembers = true }
  }

  /// How long after a change a real node stores its members.
  private static let memberStoreDelay: Duration = .milliseconds(100)

  private mutating func swapAddresses(_ host: Int, _ other: Int) {
    let (slot, otherSlot) = (hosts[host].slot, hosts[other].slot)
    hosts[host].slot = otherSlot
    hosts[other].slot = slot
    owners.swapAt(slot, otherSlot)
    // An address that a host has borrowed may have become its own.
    for swapped in [host, other] where hosts[swapped].borrowedAddress == hosts[swapped].address {
      hosts[swapped].borrowedAddress = nil
    }
  }

  /// Gives a host an address that no host has had before.
  private mutating func move(_ host: Int) {
    owners[hosts[host].slot] = nil
    hosts[host].slot = owners.count
    owners.append(host)
  }

  private mutating func renumber(_ host: Int) {
    move(host)
    hosts[host].advertisesOldAddress = true
  }

  private mutating func pause(_ host: Int) {
    hosts[host].activity = .paused
    wakeUps.set(host, to: .distantFuture)
  }

  private mutating func resume(_ host: Int) {
    hosts[host].activity = .running
    // A node must notice so long a stall, and may not take the ages in the waiting datagrams at face value.
    for index in hosts[host].socket.indices where time - hosts[host].socket[index].arrived > Cluster.obviousStall {
      hosts[host].socket[index].packet.transitStart = nil
    }
    catchUp(host)
  }

  /// A node has something to do every second, and calls it a stall if it is a fifth of a second late.
  private static let obviousStall: Duration = .milliseconds(1500)

  private mutating func leave(_ host: Int) {
    hosts[host].isLeaving = true
    if mutation?.closesBeforeLeaving(host) == true {
      hosts[host].refusesHTTP = true
      reportEnded(connections.reset(to: host, at: time))
    }
    handle(.leaveRequested, on: host)
  }

  // MARK: The adversary

  var adversaryView: AdversaryView { AdversaryView(hosts: hosts, incarnations: invariants.incarnations, time: time) }

  private mutating func forge(to host: Int, as liar: Int) {
    let cookie = nodes[liar].cookie(for: hosts[host].address)
    invariants.allowForgery(as: hosts[liar].address, on: liar)
    var forgery = adversary.forgery(to: host, as: liar, cookie: cookie, adversaryView)
    // A lying member has the encryption key.
    forgery.bytes = encrypted(forgery.bytes, by: liar)
    transmit(forgery, to: host)
  }

  private mutating func transmit(_ datagram: Adversary.Datagram, to host: Int) {
    if let claim = datagram.claim { invariants.allowClaim(claim) }
    transmit(Packet(bytes: datagram.bytes, source: datagram.source), sender: nil, to: hosts[host].address)
  }

  /// Sends the next datagram of a flood, unless the flood has ended.
  mutating func continueFlood(_ id: FaultID) {
    guard let (host, flood, sent) = floods.advance(id) else { return }
    queue.add(.flood(id), at: time + adversary.gap(in: flood))
    transmit(adversary.floodDatagram(of: flood, to: host, sent: sent, adversaryView), to: host)
  }
}
