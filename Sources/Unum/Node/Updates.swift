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
        guard let now = sequence.read(sequence.published), now != last else { continue }
        last = now
        return now
      }
      return nil
    }
  }
}

extension MemberEvent {
  /// The changes between two member lists. Round trips and copies do not count, because they change all the time.
  package static func between(_ old: [Member], and new: [Member]) -> [MemberEvent] {
    var before = Dictionary(old.map { ($0.address, $0) }) { first, _ in first }
    let changed = new.filter { member in
      guard let was = before.removeValue(forKey: member.address) else { return true }
      return (was.status, was.incarnation, was.name) != (member.status, member.incarnation, member.name)
    }
    return changed.map { .changed($0) } + before.keys.sorted().map { .forgotten($0) }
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
    fileprivate var known: [Member] = []
    fileprivate var due: ArraySlice<MemberEvent> = []

    /// The next event; nil at a graceful shutdown, after the node's end, or if the task is cancelled.
    public mutating func next(isolation actor: isolated (any Actor)? = #isolation) async -> MemberEvent? {
      while due.isEmpty, await changes.nextUntilShutdown() {
        let members = node.members
        due = MemberEvent.between(known, and: members)[...]
        known = members
      }
      return due.popFirst()
    }
  }
}
