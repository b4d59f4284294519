// Many simulations at once, for tests that need the results of hundreds.

/// Runs work on several threads at once.
enum Parallel {
  /// Calls `work` for each item, on the test's threads, and returns the results in the order of the items.
  static func map<Item: Sendable, Result: Sendable>(
    _ items: [Item], _ work: @escaping @Sendable (Item) -> Result
  ) async -> [Result] {
    let results = await withTaskGroup(of: (index: Int, result: Result).self) { group in
      for (index, item) in items.enumerated() {
        group.addTask { (index, work(item)) }
      }
      return await group.reduce(into: []) { $0.append($1) }
    }
    return results.sorted { $0.index < $1.index }.map(\.result)
  }
}
