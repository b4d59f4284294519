// How often values occur, in a few rows that fit a terminal.
//
// Rows of one round width run from the smallest value to the 95th percentile, and one more holds the rest: the few
// stragglers of a lossy network would otherwise squeeze everything else into one row.

/// Counts of values in rows.
package struct Histogram: Equatable, Sendable {
  /// The number of values from `from` up to the next row; the last row has no upper end.
  package struct Row: Equatable, Sendable {
    package var from: Double
    package var count: Int
  }

  package private(set) var rows: [Row] = []
  /// The width of each row but the last.
  package private(set) var width = 0.0

  /// - Parameter most: the most rows, including the open one. Ten show the shape and leave room on the screen for the
  ///   rest.
  package init(_ values: [Double], most: Int = 10) {
    let sorted = values.sorted()
    guard let least = sorted.first, let greatest = sorted.last, most >= 3 else { return }
    let top = sorted[min(sorted.count - 1, sorted.count * 95 / 100)]
    // Two rows fewer, because the start of the first is rounded down, and the last is open.
    width = Histogram.round(above: max(top - least, greatest * 0.001, 0.001) / Double(most - 2))
    let first = (least / width).rounded(.down)
    let closed = min(most - 1, Int((top / width).rounded(.down) - first) + 1)
    rows = (0..<closed).map { Row(from: (first + Double($0)) * width, count: 0) }
    if greatest >= (first + Double(closed)) * width {
      rows.append(Row(from: (first + Double(closed)) * width, count: 0))
    }
    for value in sorted {
      let row = Int((value / width).rounded(.down) - first)
      rows[min(max(row, 0), rows.count - 1)].count += 1
    }
  }

  /// The least of …, 0.1, 0.2, 0.5, 1, 2, 5, 10, … that is not below this.
  package static func round(above value: Double) -> Double {
    var power = 1.0
    while power < value { power *= 10 }
    while power / 10 >= value, power > 1e-6 { power /= 10 }
    // Now power / 10 < value <= power.
    return [0.2, 0.5].map { $0 * power }.first { $0 >= value } ?? power
  }
}
