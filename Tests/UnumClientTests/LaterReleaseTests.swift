// How a client decodes enum values that only a later release of the nodes has.

import Foundation
import Testing
import UnumClient

struct LaterReleaseTests {
  @Test func `a member with an unknown role has none`() throws {
    let json = #"{"name":"a","address":"10.0.0.1:7946","status":"alive","incarnation":1,"self":false,"role":"witness"}"#
    #expect(try JSONDecoder().decode(Member.self, from: Data(json.utf8)).role == nil)
  }

  @Test func `an unknown state of a voter counts as away`() throws {
    let json = #"["no_seat", "asleep"]"#
    #expect(try JSONDecoder().decode([VoterState].self, from: Data(json.utf8)) == [.noSeat, .away])
  }
}
