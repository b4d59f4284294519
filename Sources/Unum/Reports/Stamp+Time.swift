// A generation as people read it. Without voters it is the time of the write, which says more than its 16 digits.

import UnumCore
import UnumText

extension Stamp {
  /// When the value was written, in RFC 3339; nil if the generation is a count. Voters count, even from a generation
  /// that looks like a time.
  package func writeTime(hasVoters: Bool) -> String? {
    guard !hasVoters, generation >= Stamp.earliestTime else { return nil }
    return Timestamp.text(microseconds: generation)
  }

  /// `written 2027-01-05T12:00:00.123Z`, or `generation 7`.
  package func generationClause(hasVoters: Bool) -> String {
    writeTime(hasVoters: hasVoters).map { "written \($0)" } ?? "generation \(generation)"
  }

  /// The cell of a table's column "generation", or without voters "written"; nil there if nobody has written.
  package func generationCell(hasVoters: Bool) -> String? {
    guard hasVoters || generation > 0 else { return nil }
    return writeTime(hasVoters: hasVoters) ?? String(generation)
  }
}
