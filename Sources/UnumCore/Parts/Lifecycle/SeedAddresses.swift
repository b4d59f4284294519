// The addresses of one seed, as the last successful look-up gave them.
//
// Each contact tries a few of them, in random order until all have had their turn, so it does not matter how many
// addresses a name server lists, or in which order. If we tried only the first few, two halves of a cluster might never
// meet, because each half's name server may list the local nodes first. If we tried all at once, one look-up would
// cause hundreds of datagrams.

struct SeedAddresses: Sendable {
  private struct Entry: Sendable {
    var address: Address
    /// The node that last responded there. Its advertised address may differ, as behind a load balancer.
    var responder: Address?

    func leadsToActiveMember(_ context: Context) -> Bool {
      if context.isActive(address) { return true }
      guard let responder else { return false }
      return context.isActive(responder)
    }
  }

  /// The known addresses, in address order; empty until a look-up has given some.
  private var entries: [Entry] = []
  /// The addresses that are still to come in this round; the next one is last.
  private var remaining: [Address] = []
  /// Whether a look-up is under way after which we contact the seed in any case.
  private(set) var isLookingUp = false
  /// Whether a look-up is under way that only checks for new addresses.
  private var isRefreshing = false
  /// How many look-ups in a row gave nothing.
  private var failures = 0
  /// How many addresses may still be tried in quick succession.
  private var quickTriesLeft = SeedAddresses.capacity

  /// Whether the next batch follows after `quickInterval`: the round is unfinished, and quick tries are left.
  var needsQuickContact: Bool { quickTriesLeft > 0 && !remaining.isEmpty }

  func contains(_ address: Address) -> Bool { index(of: address) != nil }

  /// Whether one of the addresses has this IP address, with whichever port.
  func containsHost(of address: Address) -> Bool {
    let host = address.with(port: 0)
    let index = BinarySearch.first(below: entries.count) { entries[$0].address >= host }
    return index < entries.count && entries[index].address.with(port: 0) == host
  }

  /// Whether the name does not resolve, or an address leads to no active member.
  ///
  /// A loopback address with our own port is this node: many systems resolve their own name to one, at which a node
  /// that is bound to another address cannot answer. But nodes that are on loopback themselves may share a port.
  func isSilent(_ context: Context) -> Bool {
    let local = context.localAddress
    return entries.isEmpty
      || entries.contains { entry in
        let isThisNode = entry.address.isLoopback && !local.isLoopback && entry.address.port == local.port
        return !isThisNode && !entry.leadsToActiveMember(context)
      }
  }

  /// Whether a look-up has ended, with or without addresses.
  var hasBeenLookedUp: Bool { !entries.isEmpty || failures > 0 }

  /// The addresses that lead to no active member, as far as we know; nil before the name was resolved.
  func missingAddresses(_ context: Context) -> [Address]? {
    guard !entries.isEmpty else { return nil }
    return entries.filter { !$0.leadsToActiveMember(context) }.map(\.address)
  }

  /// Whether all addresses satisfy the condition; false before the name was resolved.
  func allAddressesSatisfy(_ condition: (Address) -> Bool) -> Bool {
    !entries.isEmpty && entries.allSatisfy { condition($0.address) }
  }

  /// Records which node responded at this address, if the address is one of this seed's.
  mutating func recordResponder(_ node: Address, at address: Address) {
    if let index = index(of: address) { entries[index].responder = node }
  }

  mutating func lookUpStarted() { isLookingUp = true }

  mutating func refreshStarted() { isRefreshing = true }

  /// Whether to contact the seed after a look-up that gave these addresses.
  func wantsContact(at addresses: [Address]) -> Bool {
    let isOnlyRefresh = isRefreshing && !isLookingUp
    guard isOnlyRefresh else { return true }
    let hasNewAddress = !addresses.allSatisfy(contains)
    return hasNewAddress
  }

  /// Takes the result of a look-up. Returns the failure to log, if any. Only the 1st, 2nd, 4th, 8th … failure in a row
  /// is logged, because a name that stays wrong must not fill the log.
  mutating func lookUpFinished(_ addresses: [Address], failure: String?, using generator: inout Generator) -> String? {
    isLookingUp = false
    isRefreshing = false
    if !addresses.isEmpty {
      failures = 0
      replaceAddresses(with: addresses, using: &generator)
      return nil
    }
    failures += 1
    let isPowerOfTwo = failures.nonzeroBitCount == 1
    guard isPowerOfTwo else { return nil }
    return failure ?? "it has no address"
  }

  /// Replaces the known addresses. If there are more than `capacity`, each look-up keeps another random sample.
  mutating func replaceAddresses(with addresses: [Address], using generator: inout Generator) {
    var addresses = addresses
    generator.shuffle(&addresses)
    let sample = addresses.prefix(SeedAddresses.capacity)
    // New addresses have their turn in this round.
    if !remaining.isEmpty {
      let newAddresses = sample.filter { !contains($0) }
      remaining = newAddresses + remaining
    }
    entries = sample.sorted().map { address in
      guard let index = index(of: address) else { return Entry(address: address) }
      return entries[index]
    }
    remaining = remaining.filter(contains)
  }

  /// Up to `count` wanted addresses to try next. Each has its turn before any gets a second one.
  mutating func next(
    _ count: Int, using generator: inout Generator, where isWanted: (Address) -> Bool
  ) -> [Address] {
    var chosen: [Address] = []
    for _ in 0..<entries.count where chosen.count < count {
      if remaining.isEmpty {
        remaining = entries.map(\.address)
        generator.shuffle(&remaining)
      }
      let address = remaining.removeLast()
      if isWanted(address), !chosen.contains(address) { chosen.append(address) }
    }
    quickTriesLeft -= min(quickTriesLeft, chosen.count)
    return chosen
  }

  private func index(of address: Address) -> Int? {
    let index = BinarySearch.first(below: entries.count) { entries[$0].address >= address }
    guard index < entries.count, entries[index].address == address else { return nil }
    return index
  }

  /// How many addresses we keep per seed, at 48 bytes each. A larger cluster needs only some of its addresses as seeds.
  static let capacity = 1024
  /// How many addresses we contact at a time: four datagrams of 500 bytes. If a name has two hundred addresses, all
  /// have had their turn after fifty contacts. A larger batch would heal a partition sooner if most addresses lead
  /// nowhere.
  static let perContact = 4
  /// How many addresses we contact at a time while joining, and until each has had its first turn: a burst of 8 KB.
  static let perQuickContact = 16
  /// The time between two quick contacts. At this pace (80 KB/s), 500 addresses take three seconds, and twelve nodes
  /// scattered among them find each other in 0.2 s. Quick contacts end after `capacity` tries, even if look-ups keep
  /// giving new addresses.
  static let quickInterval: Duration = .milliseconds(100)
}
