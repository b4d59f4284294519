// Tells whether a `join` is meant for this node, or only for its address, which another cluster may have used before.
//
// A replaced node whose seed is gone must still find its cluster. So each `join` names a node that its sender knows of,
// and the receiver compares that with its silent seeds.

extension AddressBook {
  /// How many of the last lost members a `join` may name. With more, the one that the receiver knows would come rarely.
  private static let namedLosses = 8

  /// What a `join` says about its sender's cluster. Its nonce is random, so each name has its turn.
  func referral(for join: Outgoing, _ context: Context) -> Message.Referral {
    let lost = lostMembers.suffix(AddressBook.namedLosses).map(\.address).filter { $0 != join.destination }
    var names = context.settings.seeds + lost.map(\.description)
    // Tombstones add the members that have left, and the names by which seeds are often given.
    if let member = context.members.tombstone(atOffset: join.nonce >> 32, except: join.destination) {
      names += [member.address.description, member.name]
    }
    let name = names.isEmpty ? "" : names[Int(join.nonce % UInt64(names.count))]
    return Message.Referral(isToSeed: isSeed(join.destination), knownNode: AddressBook.fingerprint(of: name))
  }

  /// Whether this is a `join` from a node that we have lost, that has us as a seed, or that knows a silent seed of ours.
  func isMeant(by message: Message, _ context: Context) -> Bool {
    guard message.body == .join else { return false }
    guard let referral = message.referral, !contains(message.sender.address) else { return true }
    // A trial must not take the place of the value that a silent seed may hold.
    let mayDisplaceValue = message.provenance.isWrittenAlone && firstSilentSeed(context) != nil
    if referral.isToSeed, !mayDisplaceValue { return true }
    return namesOfSilentSeeds(context).contains { AddressBook.fingerprint(of: $0) == referral.knownNode }
  }

  private static func fingerprint(of name: String) -> UInt32 { UInt32(truncatingIfNeeded: Hash.of(name)) }
}
