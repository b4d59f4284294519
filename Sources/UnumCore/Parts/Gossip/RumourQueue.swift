// News of members is piggybacked on every datagram: the least-sent first, each sent a number of times that grows with
// the logarithm of the cluster's size (SWIM, section 4.1).
//
// A queued rumour only identifies a claim, such as "this incarnation of that member is suspect". We look up the full
// record when the rumour's turn comes, and drop the rumour if the record has changed. So a newer claim need not search
// the queue for the one that it replaces.
//
// Rumours are kept in rows by how many times they were sent. So taking the least-sent ones costs the same however long
// the queue is. Rejected: one sorted queue, which needs a tree (as in memberlist) or a full scan for each change.

struct RumourQueue: Sendable {
  /// The claims in `rows[i]` were sent `i` times; the oldest is first.
  private var rows: [[Rumour]] = []
  private(set) var count = 0

  /// Adds a rumour, which goes out before all that were sent already. Above `limit`, the most-sent ones are dropped.
  mutating func add(_ claim: Rumour, limit: Int) {
    if rows.isEmpty { rows.append([]) }
    rows[0].append(claim)
    count += 1
    while count > limit, let lastRow = rows.lastIndex(where: { !$0.isEmpty }) {
      rows[lastRow].removeFirst()
      count -= 1
    }
  }

  /// Takes rumours for one datagram.
  /// - Parameters:
  ///   - transmissions: how many times each rumour is sent before it is dropped.
  ///   - currentRecord: the record to send for a claim; nil when the claim is outdated, which drops it.
  ///   - fits: whether this record still fits; the first that does not ends the datagram.
  mutating func take(
    transmissions: Int, record currentRecord: (Rumour) -> Record?, fits: (Record) -> Bool
  ) -> [Record] {
    guard count > 0 else { return [] }
    var taken: [Record] = []
    var toRequeue: [(row: Int, claims: ArraySlice<Rumour>)] = []
    var isFull = false
    for row in rows.indices where !isFull {
      var consumedCount = 0
      var sentClaims: [Rumour] = []
      for claim in rows[row] {
        if let record = currentRecord(claim) {
          guard fits(record) else {
            isFull = true
            break
          }
          taken.append(record)
          sentClaims.append(claim)
        }
        consumedCount += 1
      }
      rows[row].removeFirst(consumedCount)
      count -= consumedCount
      toRequeue.append((row: row + 1, claims: sentClaims[...]))
    }
    // Put the sent rumours back one row further on, unless they have been sent often enough.
    for (row, claims) in toRequeue where row < transmissions && !claims.isEmpty {
      while rows.count <= row { rows.append([]) }
      rows[row].append(contentsOf: claims)
      count += claims.count
    }
    return taken
  }
}
