// "Did you mean" suggestions for commands, options and variables.

enum Spelling {
  /// Fewer letters than this are the beginning of too many words.
  private static let shortestPrefix = 3

  /// The candidate with the closest spelling, or else one that only ends differently; nil if all are far off.
  static func nearest(to word: String, among candidates: [String]) -> String? {
    let distances = candidates.map { (candidate: $0, distance: distance(Array(word), Array($0))) }
    // A third of a short word is one letter, and people do get one letter wrong.
    let near = distances.filter { $0.distance <= max(1, $0.candidate.count / 3) }
    let related = distances.filter {
      word.count >= shortestPrefix && $0.candidate.hasPrefix(word) || word.hasPrefix($0.candidate)
    }
    return (near.isEmpty ? related : near).min { $0.distance < $1.distance }?.candidate
  }

  /// The edit distance: insertions, deletions, substitutions and transpositions of adjacent letters.
  private static func distance(_ one: [Character], _ other: [Character]) -> Int {
    var rows = [Array(0...other.count)]
    for i in one.indices {
      var row = [i + 1]
      for j in other.indices {
        let changed = rows[i][j] + (one[i] == other[j] ? 0 : 1)
        var least = min(changed, rows[i][j + 1] + 1, row[j] + 1)
        if i > 0, j > 0, one[i] == other[j - 1], one[i - 1] == other[j] { least = min(least, rows[i - 1][j - 1] + 1) }
        row.append(least)
      }
      rows.append(row)
    }
    return rows[one.count][other.count]
  }
}
