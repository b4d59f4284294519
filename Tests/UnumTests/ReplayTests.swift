// `/trace`, from the request to a real node's past.

import NIOConcurrencyHelpers
import Testing
import UnumCore

@testable import Unum

@Suite(.ownThreads) struct ReplayTests {
  private static func replay(_ agent: Agent, about: String? = nil) async throws -> Replay {
    let answers = Collected<ReplayAnswer>()
    agent.replay(ReplayWanted(last: .seconds(600), about: about)) { answers.add($0) }
    try await Support.eventually("the replay is done") { !answers.all.isEmpty }
    guard case .done(let replay) = answers.all[0] else {
      Issue.record("\(answers.all[0])")
      throw CancellationError()
    }
    return replay
  }

  @Test func `a node reports what it did, and the replay ends in the node's state`() async throws {
    let one = try await Support.start(name: "n1")
    let two = try await Support.start(name: "n2", seeds: ["\(one.identity.address)"])
    try await Support.eventually("they know each other") { one.status().members.count == 2 }
    let answers = Collected<Answer>()
    one.set(5) { answers.add($0) }
    try await Support.eventually("it arrives") { two.published.value == 5 }
    let replay = try await Self.replay(one)
    #expect(replay.isExact && replay.events > 5)
    let texts = replay.lines.map { "\($0.mark) \($0.text)" }
    #expect(texts.contains { $0.hasPrefix("<< request ") && $0.hasSuffix(": set 5") }, "\(texts)")
    // Usually a push brings it. On a busy machine the answer to a ping may be quicker.
    #expect(texts.contains { $0.hasPrefix(">> ") && $0.contains("holds 5 of generation 1") }, "\(texts)")
    #expect(texts.contains { $0.contains("Member: n2") }, "\(texts)")

    let about = try await Self.replay(one, about: "n2")
    #expect(about.isExact && !about.lines.isEmpty && !about.lines.contains { $0.text.hasSuffix(": set 5") })
    #expect(about.lines.allSatisfy { $0.text.contains("n2") || $0.text.contains("\(two.identity.address)") })
    #expect(try await Self.replay(one, about: "n").lines.isEmpty, "a part of a name is none")
    let counted = one.replayer.metrics.map(\.value)
    #expect(counted == [3, 0])
    await two.stop()
    await one.stop()
  }

  @Test func `an answer has the time, the direction and how it ended, as text and as JSON`() throws {
    let backend = FakeBackend()
    var replay = Replay()
    replay.lines = [
      Replay.Line(time: 1_795_300_000_000_000, mark: "<<", text: "ping"),
      Replay.Line(time: 1_795_300_000_000_001, mark: "", text: "holds \u{1B}"),
    ]
    (replay.events, replay.time) = (7, .milliseconds(2))
    backend.state.withLockedValue { $0.replay = .done(replay) }
    let text = try Self.answer(backend, "/trace?last=5s&about=n%203")
    #expect(text.hasPrefix("HTTP/1.1 200 OK"))
    #expect(text.contains("Z << ping\n") && !text.contains("\u{1B}"), "\(text)")
    #expect(text.contains("7 events, replayed in 2.000 ms; the replay ended in the node's own state."), "\(text)")
    #expect(backend.state.withLockedValue { $0.replayed } == [ReplayWanted(last: .seconds(5), about: "n 3")])
    let json = try Self.answer(backend, "/trace?format=json")
    #expect(json.contains("\"direction\":\"in\"") && json.contains("\"exact\":true"), "\(json)")
    replay.isExact = false
    backend.state.withLockedValue { $0.replay = .done(replay) }
    #expect(try Self.answer(backend, "/trace").contains("A DIFFERENT STATE"))
  }

  @Test func `a trace is served only to this machine, one at a time, and only if it was recorded`() throws {
    let backend = FakeBackend()
    #expect(try Self.answer(backend, "/trace").hasPrefix("HTTP/1.1 503 "))
    backend.state.withLockedValue { $0.replay = .busy }
    let busy = try Self.answer(backend, "/trace")
    #expect(busy.hasPrefix("HTTP/1.1 429 ") && busy.contains("Retry-After: 1"), "\(busy)")
    #expect(try Self.answer(backend, "/trace?last=11m").hasPrefix("HTTP/1.1 400 "))
    let before = backend.state.withLockedValue { $0.replayed.count }
    let stranger = try Self.answer(backend, "/trace", from: "10.0.0.1")
    #expect(stranger.hasPrefix("HTTP/1.1 403 ") && stranger.contains("--trace-from any"), "\(stranger)")
    #expect(backend.state.withLockedValue { $0.replayed.count } == before)
    var limits = HTTPLimits()
    limits.showsTraces = true
    #expect(try Self.answer(backend, "/trace", from: "10.0.0.1", limits).hasPrefix("HTTP/1.1 429 "))
  }

  private static func answer(
    _ backend: FakeBackend, _ target: String, from client: String = "127.0.0.1", _ limits: HTTPLimits = HTTPLimits()
  ) throws -> String {
    let connection = try TestConnection(backend, limits: limits, from: client)
    return try connection.exchange("GET \(target) HTTP/1.1\r\nHost: localhost\r\n\r\n")
  }
}
