// What changed in the list of members, for clients that watch it.
//
// The node does not say what changed since each client's last look, so we compare the whole list, once for all clients
// of a loop. Rejected: passing on the node's reports. A client that reads slowly would miss some, or make us keep them
// all.

import UnumCore

/// The members as last shown, and how they differ from those before.
struct MemberNews {
  /// What counts as news of a member. Round trips and copies do not: they change all the time.
  private struct Shown: Equatable {
    var status: MemberStatus
    var incarnation: UInt64
    var name: String

    init(_ member: Member) { (status, incarnation, name) = (member.status, member.incarnation, member.name) }
  }

  /// Rises with each change.
  private(set) var version = 0
  /// The events of the last change.
  private(set) var changes = ""
  private var members: [Member] = []
  private var shown: [Address: Shown] = [:]

  /// An event for each member.
  var all: String { members.map(EventText.member).joined() }
  /// The same for a client that missed some changes, and so may not know that members were forgotten.
  var allAndForgotten: String { all + forgotten.map(EventText.forgotten).joined() }
  /// The last few members that are no longer listed.
  private var forgotten: [Address] = []

  /// How many forgotten members we keep. A client that missed more should ask `/members`.
  private static let kept = 100

  mutating func look(at members: [Member]) {
    let changed = members.filter { shown[$0.address] != Shown($0) }
    let addresses = Set(members.map(\.address))
    let gone = shown.keys.filter { !addresses.contains($0) }.sorted()
    self.members = members
    guard !changed.isEmpty || !gone.isEmpty else { return }
    for member in changed { shown[member.address] = Shown(member) }
    for address in gone { shown[address] = nil }
    forgotten = (forgotten.filter { shown[$0] == nil } + gone).suffix(MemberNews.kept)
    changes = changed.map(EventText.member).joined() + gone.map(EventText.forgotten).joined()
    version += 1
  }
}
