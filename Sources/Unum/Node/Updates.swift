// The sequences through which applications follow a node. Nothing is queued for a slow reader (see `StatePublisher`).

/// The current element, and then the newest one after each change.
public struct Updates<Element: Equatable & Sendable>: AsyncSequence, Sendable {
  private let topic: ChangeKinds
  private let published: StatePublisher
  /// Reads the current element; nil while there is none yet.
  private let read: @Sendable (StatePublisher) -> Element?

  init(of topic: ChangeKinds, in published: StatePublisher, _ read: @escaping @Sendable (StatePublisher) -> Element?) {
    self.topic = topic
    self.published = published
    self.read = read
  }

  /// Makes an iterator that begins with the current element.
  public func makeAsyncIterator() -> Iterator { Iterator(sequence: self, changes: published.changes(of: topic)) }

  /// One reader's position in the sequence.
  public struct Iterator: AsyncIteratorProtocol {
    fileprivate let sequence: Updates
    fileprivate let changes: ChangeSubscription
    fileprivate var last: Element?

    /// The newest element, once it differs from the last; nil at a graceful shutdown, the node's end or cancellation.
    public mutating func next(isolation actor: isolated (any Actor)? = #isolation) async -> Element? {
      while await changes.nextUntilShutdown() {
        guard let element = sequence.read(sequence.published), element != last else { continue }
        last = element
        return element
      }
      return nil
    }
  }
}

extension MemberEvent {
  /// The changes between two member lists. A member's round-trip time and its copy of the value are ignored, because
  /// they change all the time.
  package static func between(_ old: [Member], and new: [Member]) -> [MemberEvent] {
    var unmatched = Dictionary(old.map { ($0.address, $0) }) { first, _ in first }
    var events: [MemberEvent] = []
    for member in new {
      let previous = unmatched.removeValue(forKey: member.address)
      if let previous, isUnchanged(member, since: previous) { continue }
      events.append(.changed(member))
    }
    return events + unmatched.keys.sorted().map { .forgotten($0) }
  }

  private static func isUnchanged(_ member: Member, since previous: Member) -> Bool {
    member.status == previous.status && member.incarnation == previous.incarnation && member.name == previous.name
  }
}

/// The members of a node, and then their changes.
public struct MemberEvents: AsyncSequence, Sendable {
  let node: UnumNode

  /// Makes an iterator that begins with an event for each current member.
  public func makeAsyncIterator() -> Iterator { Iterator(node: node, changes: node.changes(of: .members)) }

  /// One reader's position in the sequence.
  public struct Iterator: AsyncIteratorProtocol {
    fileprivate let node: UnumNode
    fileprivate let changes: ChangeSubscription
    fileprivate var lastMembers: [Member] = []
    fileprivate var pendingEvents: ArraySlice<MemberEvent> = []

    /// The next event; nil at a graceful shutdown, after the node's end, or if the task is cancelled.
    public mutating func next(isolation actor: isolated (any Actor)? = #isolation) async -> MemberEvent? {
      while pendingEvents.isEmpty, await changes.nextUntilShutdown() {
        let members = node.members
        pendingEvents = MemberEvent.between(lastMembers, and: members)[...]
        lastMembers = members
      }
      return pendingEvents.popFirst()
    }
  }
}
