// Which identities were founded apart: the ground truth for the splits that Unum accepts.
//
// A node *founds* its identity when it gets its first written stamp from a client, and not from a member. Two
// identities are apart unless the founder of the later one had listed a member that holds a value of the earlier one.
// Those two nodes had met, so they should have agreed on one identity.
//
// The identities of `Guests` are *foreign*. They are apart from all others, whoever takes them later.

internal import UnumCore

struct FoundingLedger {
  /// The time from a host's start without a stored value or identity until its next such start.
  private struct Life {
    /// The lives that it has listed as members, as indices into `lives`.
    var met: Set<Int> = []
    /// The identities with which it has held a written stamp.
    var identities: Set<UInt32> = []
  }

  private var lives: [Life] = []
  /// The index of each host's current life.
  private var current: [Int: Int] = [:]
  /// The pairs of identities that are not apart.
  private var acquainted: Set<Set<UInt32>> = []
  private var founded: Set<UInt32> = []
  /// The identities that a guest was the first to found.
  private(set) var foreign: Set<UInt32> = []

  mutating func processStarted(_ host: Int, isEmpty: Bool) {
    guard isEmpty || current[host] == nil else { return }
    current[host] = lives.count
    lives.append(Life())
  }

  mutating func recordMeeting(of member: Int, by host: Int) {
    guard let life = current[host], let other = current[member] else { return }
    lives[life].met.insert(other)
  }

  mutating func record(_ step: Step, isGuest: Bool) {
    let identity = step.provenance.identity
    let isFirstWrite = step.previouslyShown.generation == 0
    guard step.shownStamp.generation > 0, isFirstWrite || identity != step.previousProvenance.identity else { return }
    guard identity != 0, let life = current[step.host] else { return }
    lives[life].identities.insert(identity)
    guard isFirstWrite, !step.isFromMember(step.shownStamp) else { return }
    if founded.insert(identity).inserted, isGuest { foreign.insert(identity) }
    for other in lives[life].met {
      for earlier in lives[other].identities { acquainted.insert([earlier, identity]) }
    }
  }

  func wereApart(_ one: UInt32, _ other: UInt32) -> Bool {
    !foreign.isDisjoint(with: [one, other]) || !acquainted.contains([one, other])
  }
}
