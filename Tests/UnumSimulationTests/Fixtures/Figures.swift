// Helpers for tests that measure figures and print them.

import TestHelpers
import UnumSimulation

/// Whether to measure with many seeds and sizes, which is slow unless the build is a release build.
let isFullRun = TestVariable.isOn("UNUM_FIGURES")

/// The random seeds from 1 up to `quick`, or up to `full` in a full run.
func randomSeeds(quick: UInt64, full: UInt64) -> ClosedRange<UInt64> {
  isFullRun ? 1...full : 1...quick
}

func formatted(_ value: Double) -> String { Distribution.formatted(value) }

/// A table for the log of a test run. It is printed in one piece when it is released, because other tests print
/// meanwhile.
final class Table {
  private static let columnWidth = 14
  private var lines: [String] = []

  func row(_ cells: String...) {
    let paddedCells = cells.map { cell in
      let padding = max(0, Table.columnWidth - cell.count)
      return cell + String(repeating: " ", count: padding)
    }
    lines.append(paddedCells.joined(separator: "  "))
  }

  deinit { print(lines.joined(separator: "\n")) }
}
