extension Task where Success == Never, Failure == Never {
  /// Sleeps, and returns whether the whole time has passed. It returns false as soon as the task is cancelled.
  static func sleepUnlessCancelled(for time: Duration) async -> Bool {
    do {
      try await Task.sleep(for: time)
      return true
    } catch {
      return false
    }
  }

  /// Runs the work and returns its result, or cancels it after this time and returns nil.
  static func withTimeout<Value: Sendable>(
    _ time: Duration?, sleep: @escaping @Sendable (Duration) async throws -> Void = { try await Task.sleep(for: $0) },
    _ work: @escaping @Sendable () async throws -> Value
  ) async throws -> Value? {
    try await withThrowingTaskGroup(of: Value?.self) { tasks in
      tasks.addTask { try await work() }
      if let time {
        tasks.addTask {
          try await sleep(time)
          return nil
        }
      }
      defer { tasks.cancelAll() }
      guard let firstResult = try await tasks.next() else { return nil }
      return firstResult
    }
  }
}
