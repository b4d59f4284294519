// Records a node's recent events, so that an operator can ask later why the node did what it did.
//
// A node is a value, and the same events give the same effects. So an earlier copy of it and the events since then are
// enough to replay each datagram and each decision. The copy shares its storage until the node changes, and recording
// an event only retains its bytes. A detailed log would instead spend time on formatting all day.

package struct EventRecorder: Sendable {
  package struct Entry: Sendable {
    package let now: Now
    fileprivate let stored: StoredEvent
    /// Whether the node knew that another event was waiting.
    package let moreFollow: Bool

    package var event: Event {
      switch stored {
      case .timePassed: .timePassed
      case .received(let bytes, let sender): .received(bytes, from: sender)
      case .setRequested(let value, let request): .setRequested(value, request)
      case .other(let event): event
      }
    }
  }

  /// A compact `Event`, a quarter of its size. An enum is as large as its largest case, so the three small cases that
  /// make up nearly all events are stored inline, and the others on the heap.
  fileprivate enum StoredEvent: Sendable {
    case timePassed
    case received([UInt8], from: Address)
    case setRequested(Int64, RequestID)
    indirect case other(Event)

    /// The bytes that an allocation takes besides its content: Swift's header, and the allocator's.
    private static let overhead = 48

    init(_ event: Event) {
      self =
        switch event {
        case .timePassed: .timePassed
        case .received(let bytes, let sender): .received(bytes, from: sender)
        case .writeRequested(.set(let value), let request, isForced: false): .setRequested(value, request)
        default: .other(event)
        }
    }

    var heapSize: Int {
      switch self {
      case .timePassed, .setRequested: 0
      case .received(let bytes, _): bytes.count + StoredEvent.overhead
      case .other: MemoryLayout<Event>.stride + StoredEvent.overhead
      }
    }
  }

  /// The node at the start of a segment. A class, because a node is large and segments move around in their array.
  private final class Start: Sendable {
    let node: Node

    init(_ node: Node) { self.node = node }
  }

  /// A copy of the node, and the events that followed.
  private struct Segment: Sendable {
    let start: Start
    let startedAt: Instant
    /// The bytes that the copy of the node takes.
    let startSize: Int
    var entries: [Entry] = []
    var entriesSize = 0

    var size: Int { startSize + entriesSize }
  }

  private var segments: [Segment] = []
  /// About how many bytes to use; 0 records nothing.
  private let limit: Int

  /// How far back the recording reaches at most. For earlier events, read the log.
  private static let maximumAge: Duration = .seconds(600)
  /// How often a new segment begins, so that old ones can be dropped. Each costs a copy of the member list.
  private static let segmentDuration: Duration = .seconds(60)
  /// How many full segments of events fit into `limit`.
  private static let segmentsPerLimit = 8

  package init(limit: Int) { self.limit = limit }

  package var isOn: Bool { limit > 0 }

  /// Whether to call `begin` before the next event. This check is separate from `begin`, because passing the node at
  /// every event would copy it.
  package func needsNewSegment(at now: Instant) -> Bool {
    guard limit > 0 else { return false }
    guard let last = segments.last else { return true }
    // Leave out `startSize`: a long member list would fill each segment by itself, and be copied at every event.
    let isFull = last.entriesSize >= limit / EventRecorder.segmentsPerLimit
    let isOld = now - last.startedAt >= EventRecorder.segmentDuration
    return isFull || isOld
  }

  /// Records what the node is about to handle.
  package mutating func append(_ event: Event, at now: Now, moreFollow: Bool = false) {
    guard !segments.isEmpty else { return }
    let last = segments.count - 1
    let stored = StoredEvent(event)
    segments[last].entriesSize += MemoryLayout<Entry>.stride + stored.heapSize
    segments[last].entries.append(Entry(now: now, stored: stored, moreFollow: moreFollow))
  }

  /// Begins a new segment with the node as it is now, and drops segments that are too old or take too much room.
  /// Finished segments never change, so a copy of this recorder can share their storage.
  package mutating func begin(_ node: Node, at now: Instant) {
    // Free the finished segment's spare capacity, which may be half of its array: `map` makes an exact copy.
    if let last = segments.indices.last { segments[last].entries = segments[last].entries.map { $0 } }
    let startSize = MemoryLayout<Node>.stride + node.memberCount * MemoryLayout<MemberEntry>.stride
    segments.append(Segment(start: Start(node), startedAt: now, startSize: startSize))
    var size = segments.reduce(0) { $0 + $1.size }
    // The previous segment always stays, or a member list of half the limit would leave no history at all.
    while segments.count > 2 {
      let oldestEndedAt = segments[1].startedAt
      let isExpired = now - oldestEndedAt > EventRecorder.maximumAge
      guard size > limit || isExpired else { break }
      size -= segments.removeFirst().size
    }
  }

  /// Replays what happened, and calls `visit` with each event since that time and its effects.
  /// - Returns: the node as it is after the last event; nil if nothing is recorded.
  package func replay(since time: Instant, _ visit: (Entry, [Effect]) -> Void) -> Node? {
    guard var replay = replay(since: time) else { return nil }
    while let (entry, effects) = replay.next() { visit(entry, effects) }
    return replay.node
  }

  /// Starts a replay that the caller steps through; nil if nothing is recorded.
  package func replay(since time: Instant) -> Replay? {
    guard !segments.isEmpty else { return nil }
    let startIndex = segments.lastIndex { $0.startedAt <= time } ?? 0
    let entries = segments[startIndex...].map { ArraySlice($0.entries) }
    return Replay(node: segments[startIndex].start.node, remaining: entries, since: time)
  }

  package struct Replay: Sendable {
    /// The node after the events so far.
    package fileprivate(set) var node: Node
    /// The events that are still to replay, by segment.
    fileprivate var remaining: [ArraySlice<Entry>]
    fileprivate let since: Instant

    /// The next event, with its effects; nil after the last.
    package mutating func next() -> (Entry, [Effect])? {
      while !remaining.isEmpty {
        guard let entry = remaining[0].popFirst() else {
          remaining.removeFirst()
          continue
        }
        let effects = node.handle(entry.event, at: entry.now, moreFollow: entry.moreFollow)
        if entry.now.monotonic >= since { return (entry, effects) }
      }
      return nil
    }
  }
}
