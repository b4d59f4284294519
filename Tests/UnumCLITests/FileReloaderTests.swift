// What reloaders do while a read hangs.
//
// A reloader reads the files of one secret again, and applies them if they have changed.

import Dispatch
import NIOConcurrencyHelpers
import TestHelpers
import Testing

@testable import UnumCLI

@Suite(.timeLimit(.minutes(20))) struct FileReloaderTests {
  private let release = DispatchSemaphore(value: 0)
  private let reads = Collected<String>()
  private let messages = Collected<String>()

  /// A reloader that needs no real file. It starts with one file and then chooses none, which counts as a change.
  private func reloader(_ name: String, firstReadHangs: Bool) -> FileReloader {
    let file = SecretFile(kind: .tokens, given: "/share/\(name)", path: "/share/\(name)")
    let choose: FileReloader.Choice = { _ in
      let isFirst = !reads.all.contains(name)
      reads.add(name)
      if isFirst, firstReadHangs { release.wait() }
      return []
    }
    var reloader = FileReloader(name, inUse: [SecretFile.Content(file: file, text: "")], choose: choose) { _ in }
    reloader.readTimeout = .longerThanAnyTest
    return reloader
  }

  /// Polls quickly while the body runs, and then waits until the polling has ended.
  private func following(_ reloaders: [FileReloader], _ body: () async throws -> Void) async throws {
    try await withThrowingTaskGroup(of: Void.self) { tasks in
      tasks.addTask {
        // Each element stands for a SIGHUP, which makes the reloaders read their files.
        let endlessHangUps = AsyncStream<Void>(unfolding: { try? await Task.sleep(for: .milliseconds(100)) })
        await FileReloader.follow(reloaders, hangUps: endlessHangUps) { _, message in messages.add(message) }
      }
      defer { tasks.cancelAll() }
      try await body()
    }
  }

  @Test func `a hung read holds up neither another secret nor the exit`() async throws {
    defer { release.signal() }
    try await following([reloader("keys", firstReadHangs: true), reloader("tokens", firstReadHangs: false)]) {
      try await eventually("the hung read") { reads.all.contains("keys") }
      try await eventually("a message") { !messages.all.isEmpty }
    }
    #expect(messages.all == ["Reloaded the tokens"])
  }

  @Test func `one SIGHUP applies a change without the timer, after two readings`() async throws {
    var tokens = reloader("tokens", firstReadHangs: false)
    tokens.interval = .longerThanAnyTest
    let oneHangUp = AsyncStream<Void> { $0.yield() }

    try await withThrowingTaskGroup(of: Void.self) { [tokens] tasks in
      tasks.addTask { await FileReloader.follow([tokens], hangUps: oneHangUp) { _, message in messages.add(message) } }
      defer { tasks.cancelAll() }
      try await eventually("the reload") { messages.all == ["Reloaded the tokens"] }
    }

    #expect(reads.all.count == 2)
  }

  @Test func `an overdue read counts as failed until reads work again`() async throws {
    var keys = reloader("keys", firstReadHangs: true)
    keys.readTimeout = .seconds(1)
    try await following([keys]) {
      try await eventually("the refusal") { keys.isRefused.withLockedValue { $0 } }
      let problem = "cannot be read (a read has hung for 1 s); check its file system"
      #expect(messages.all == ["Keeping the old keys: /share/keys: \(problem)"])
      release.signal()
      try await eventually("the recovery") { keys.isRefused.withLockedValue { !$0 } }
    }
    #expect(messages.all.contains("Reloaded the keys"))
  }
}
