// Columns of text, for people at a terminal.

/// Lays out rows of cells.
public enum Table {
  /// Columns as wide as their widest cell, two spaces apart.
  public static func aligned(_ rows: [[String]]) -> String {
    let widths = widths(rows)
    return rows.map { row in
      zip(row, widths).enumerated().map { column, cell in
        let isLast = column == widths.count - 1
        return isLast ? cell.0 : cell.0 + String(repeating: " ", count: cell.1 - cell.0.count + 2)
      }.joined() + "\n"
    }.joined()
  }

  /// The widest cell of each column, in characters.
  public static func widths(_ rows: [[String]]) -> [Int] {
    (rows.first ?? []).indices.map { column in rows.reduce(0) { max($0, $1[column].count) } }
  }
}
