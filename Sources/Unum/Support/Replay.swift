// What a node did lately, for `/trace`.

/// The part of the past that a client wants to see.
package struct ReplayWanted: Equatable, Sendable {
  package var last: Duration
  /// A member's name or address; everything if nil.
  package var about: String?

  package init(last: Duration, about: String? = nil) { (self.last, self.about) = (last, about) }
}

/// A replay of the recent past.
package struct Replay: Equatable, Sendable {
  /// Something that the node received, sent or decided.
  package struct Line: Equatable, Sendable {
    /// Microseconds since 1970.
    package var time: UInt64
    /// `<<` for input, `>>` for output; empty for the node's decisions.
    package var mark: String
    package var text: String
  }

  package var lines: [Line] = []
  /// How many events were run again, and how long that took.
  package var events = 0
  package var time = Duration.zero
  /// Whether the replay ended in exactly the node's state.
  package var isExact = true

  package init() {}
}

/// The answer to a request for a replay.
package enum ReplayAnswer: Equatable, Sendable {
  case done(Replay)
  /// Another replay is running.
  case busy
  /// This node records nothing.
  case off
}
