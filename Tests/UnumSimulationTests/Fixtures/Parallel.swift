// Many simulations at once, for tests that need the results of hundreds.

/// Runs work on several threads at once.
enum Parallel {
  /// Does this to each item, on the threads that the test runs on, and returns the results in the items' order.
  static func map<Item: Sendable, Result: Sendable>(
    _ items: [Item], _ work: @escaping @Sendable (Item) -> Result
  ) async -> [Result] {
    let results = await withTaskGroup(of: (Int, Result).self) { group in
      for (index, item) in items.enumerated() {
        group.addTask { (index, work(item)) }
      }
      return await group.reduce(into: []) { $0.append($1) }
    }
    return results.sorted { $0.0 < $1.0 }.map(\.1)
  }
}
