/// Lays out rows of cells, for people at a terminal.
package enum Table {
  /// Formats rows in columns that are as wide as their widest cell, and two spaces apart.
  package static func aligned(_ rows: [[String]]) -> String {
    let widths = widths(rows)
    return rows.map { row in
      zip(row, widths).enumerated().map { column, cell in
        let isLast = column == widths.count - 1
        return isLast ? cell.0 : cell.0 + String(repeating: " ", count: cell.1 - cell.0.count + 2)
      }.joined() + "\n"
    }.joined()
  }

  /// The width of each column's widest cell, in characters.
  package static func widths(_ rows: [[String]]) -> [Int] {
    (rows.first ?? []).indices.map { column in rows.reduce(0) { max($0, $1[column].count) } }
  }
}
