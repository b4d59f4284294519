/// Lays out rows of cells, for people at a terminal.
package enum Table {
  /// The number of spaces between two columns.
  private static let gap = 2

  /// Formats rows in columns that are as wide as their widest cell, and two spaces apart.
  package static func aligned(_ rows: [[String]]) -> String {
    let widths = widths(rows)
    var text = ""
    for row in rows {
      for (column, cell) in zip(widths.indices, row) {
        text += cell
        let isLastColumn = column == widths.count - 1
        if !isLastColumn { text += String(repeating: " ", count: widths[column] - cell.count + gap) }
      }
      text += "\n"
    }
    return text
  }

  /// The width of each column's widest cell, in characters.
  package static func widths(_ rows: [[String]]) -> [Int] {
    guard let firstRow = rows.first else { return [] }
    return firstRow.indices.map { column in
      rows.reduce(0) { width, row in max(width, row[column].count) }
    }
  }
}
