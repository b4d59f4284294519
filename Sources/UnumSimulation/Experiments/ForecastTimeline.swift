// The part of a forecast that we draw: how many nodes listed which member as suspect or dead, over time.

internal import UnumCore

/// How the views of each member changed over the time that is drawn.
package struct ForecastTimeline: Sendable {
  /// From this moment on, this many other nodes listed the member as suspect, and as dead.
  package struct Point: Equatable, Sendable {
    /// Counted from the beginning of what is drawn.
    package var time: Duration
    package var suspect: Int
    package var dead: Int
  }

  /// A member that some node listed as suspect or dead.
  package struct Row: Sendable {
    package var node: Int
    package var points: [Point]
  }

  /// In the order of nodes. A member that all nodes listed as alive throughout has no row.
  package internal(set) var rows: [Row] = []
  package internal(set) var duration = Duration.zero

  package init() {}

  /// The seconds for which others listed a member as suspect or dead, summed over those nodes.
  package func doubt(of row: Row) -> Double {
    row.points.indices.reduce(0.0) { sum, index in
      let point = row.points[index]
      let end = index + 1 < row.points.count ? row.points[index + 1].time : duration
      return sum + Double(point.suspect + point.dead) * (end - point.time).inSeconds
    }
  }
}
