// The addresses of one seed, as the last successful look-up gave them.
//
// Each contact tries a few of them, in random order until all have had their turn, so it does not matter how many
// addresses a name server lists, or in which order. With only the first few, two halves whose name servers list their
// own first would never meet; with all at once, one look-up would cause hundreds of datagrams.

struct SeedAddresses: Equatable, Sendable {
  private struct Known: Equatable, Sendable {
    var address: Address
    /// The node that last answered there. It has another address if the seed has several, or is a load balancer.
    var answerer: Address?
  }

  /// The known addresses, in address order; empty until a look-up has given some.
  private var known: [Known] = []
  /// The addresses that are still to come in this round; the next one is last.
  private var order: [Address] = []
  /// Whether a look-up is under way.
  private(set) var isAwaited = false
  /// Whether the last look-up was only to see whether the name has new addresses.
  private var isRefreshing = false
  /// How many look-ups in a row gave nothing.
  private var failures = 0
  /// How many addresses may still be tried in quick succession.
  private var quickTries = SeedAddresses.capacity

  /// Whether to try the next addresses soon: there are more than we contact at a time, and we have just started.
  var isQuick: Bool { quickTries > 0 && !order.isEmpty }

  func contains(_ address: Address) -> Bool { index(of: address) != nil }

  /// Whether a look-up has ended, with or without addresses.
  var hasBeenLookedUp: Bool { !known.isEmpty || failures > 0 }

  /// The addresses that lead to no active member, as far as we know; nil before the name was resolved.
  func missing(_ context: Context) -> [Address]? {
    guard !known.isEmpty else { return nil }
    return known.filter { !context.isActive($0.address) && $0.answerer.map(context.isActive) != true }.map(\.address)
  }

  /// Whether all addresses satisfy the condition; false before the name was resolved.
  func allListed(_ condition: (Address) -> Bool) -> Bool {
    !known.isEmpty && known.allSatisfy { condition($0.address) }
  }

  /// Records which node answered at this address, if the address is one of this seed's.
  mutating func met(_ node: Address, at address: Address) {
    if let index = index(of: address) { known[index].answerer = node }
  }

  mutating func lookedUp() { isAwaited = true }

  mutating func refreshed() { isRefreshing = true }

  /// Whether to contact the seed after a look-up that gave these addresses.
  func wantsContact(at addresses: [Address]) -> Bool { isAwaited || !isRefreshing || !addresses.allSatisfy(contains) }

  /// Takes the result of a look-up. Returns why it gave nothing, if that is to be reported: at the first failure, the
  /// second, the fourth and so on, because a name that stays wrong must not fill the log.
  mutating func resolved(_ addresses: [Address], failure: String?, using generator: inout Generator) -> String? {
    isAwaited = false
    isRefreshing = false
    guard addresses.isEmpty else {
      failures = 0
      learnt(addresses, using: &generator)
      return nil
    }
    failures += 1
    return failures & (failures - 1) == 0 ? failure ?? "it has no address" : nil
  }

  /// Replaces the known addresses. If there are more than `capacity`, each look-up keeps another random sample.
  mutating func learnt(_ addresses: [Address], using generator: inout Generator) {
    var addresses = addresses
    generator.shuffle(&addresses)
    let listed = addresses.prefix(SeedAddresses.capacity)
    // New addresses have their turn in this round.
    if !order.isEmpty { order = listed.filter { !contains($0) } + order }
    known = listed.sorted().map { address in index(of: address).map { known[$0] } ?? Known(address: address) }
    order = order.filter(contains)
  }

  /// Up to `count` wanted addresses to try next. Each has its turn before any gets a second one.
  mutating func next(
    _ count: Int, using generator: inout Generator, where isWanted: (Address) -> Bool
  ) -> [Address] {
    var chosen: [Address] = []
    for _ in 0..<known.count where chosen.count < count {
      if order.isEmpty {
        order = known.map(\.address)
        generator.shuffle(&order)
      }
      let address = order.removeLast()
      if isWanted(address), !chosen.contains(address) { chosen.append(address) }
    }
    quickTries -= min(quickTries, chosen.count)
    return chosen
  }

  private func index(of address: Address) -> Int? {
    let index = BinarySearch.first(below: known.count) { known[$0].address >= address }
    return index < known.count && known[index].address == address ? index : nil
  }

  /// The most addresses per seed, at 48 bytes each. A larger cluster needs only some of its addresses as seeds.
  static let capacity = 1024
  /// How many addresses we contact at a time: four datagrams of 500 bytes. If a name has two hundred addresses, all
  /// have had their turn after fifty contacts; more would heal sooner if most of them lead nowhere.
  static let perContact = 4
  /// How many addresses we contact at a time while joining, and until each has had its first turn: a burst of 8 KB.
  static let perQuickContact = 16
  /// The time between two quick contacts: 500 addresses take three seconds, at 80 KB/s, and twelve nodes among as many
  /// unused addresses find each other in 0.2 s. Quick contacts end after `capacity` tries, even if look-ups differ.
  static let quickInterval: Duration = .milliseconds(100)
}
