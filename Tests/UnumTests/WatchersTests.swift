// A client may wait many times on one connection. Nothing of an earlier wait may affect a later one.

import NIOConcurrencyHelpers
import NIOCore
import NIOEmbedded
import Testing
import UnumCore

@testable import Unum

@Suite(.ownThreads) struct WatchersTests {
  private let backend = FakeBackend()
  private let loop = EmbeddedEventLoop()
  private let table = ConnectionTable(wall: { 1_800_000_000_000_000 })

  /// A connection whose poll of ten seconds was answered at once, by a change to the stamp 1.5.
  private func afterPoll() throws -> TestConnection {
    let connection = try TestConnection(backend, table: table, loop: loop)
    #expect(try connection.exchange(request("GET /get?after=0.42&wait=10s")) == "")
    backend.change { $0.stamp = Stamp(generation: 1, value: 5) }
    loop.advanceTime(by: TurnQueue.pause)
    #expect(statuses(try connection.answers()) == [200])
    return connection
  }

  @Test func `the deadline of an answered poll does not end the next one`() throws {
    let connection = try afterPoll()
    #expect(try connection.exchange(request("GET /get?after=1.5&wait=30s")) == "")
    loop.advanceTime(by: .seconds(29))
    #expect(try connection.answers() == "")
    loop.advanceTime(by: .seconds(1))
    #expect(statuses(try connection.answers()) == [304])
  }

  @Test func `a stream that follows a poll ends when the tokens change`() throws {
    let connection = try afterPoll()
    #expect(try connection.exchange(request("GET /watch")).contains("id: 1.5"))
    table.change(AccessRules(tokens: [AccessToken(.read, Array("a token that it does not have".utf8))]))
    #expect(try connection.answers().hasSuffix("0\r\n\r\n"))
  }
}
