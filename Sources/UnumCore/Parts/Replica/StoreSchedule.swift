// When the next store begins. A sync costs the same for one write as for a thousand, so it pays to wait for more.
//
// Clients that write in a loop tend to form two groups, of which one always waits for the other's sync. So after a
// sync, the next one waits until the clients that were just answered have written again, for half a sync at most. It
// does so only if most clients came back that soon the last time, because otherwise the wait would gain nothing.
//
// If a member with a disk sends us a stamp, another disk has that stamp already, or is about to sync it. So we store a
// stream of such stamps only once in each `streamInterval`.
//
// Rejected: two syncs in flight. That gains less, takes more syncs, and needs a fourth slot in the file.

struct StoreSchedule: Sendable {
  private var lastStart: Instant
  /// When the last store ended. No later store is due before then.
  private(set) var lastEnd: Instant
  /// How many writes the last store answered, and how many new ones have arrived by `returnDeadline`.
  private var answeredCount: Int = 0
  private var returnedCount: Int = 0
  /// Whether two thirds of the clients came back in time after the store before the last.
  private var areClientsQuick: Bool = false
  private var returnDeadline: Instant

  /// The least time between two stores that nobody waits for. A power cut of all nodes may take that much of a stream
  /// from every disk but the writer's. At 20 syncs a second, a longer interval would save little.
  private static let streamInterval: Duration = .milliseconds(50)
  /// The longest wait for clients. It limits the delay after a sync that was unusually slow.
  private static let maximumWaitForClients: Duration = .milliseconds(2)

  init(at now: Instant) {
    lastStart = now - StoreSchedule.streamInterval
    lastEnd = now
    returnDeadline = now
  }

  /// When to store a stamp that nobody waits for.
  var streamDeadline: Instant { lastStart + StoreSchedule.streamInterval }

  /// When to store clients' writes.
  var writeDeadline: Instant { areClientsQuick && returnedCount < answeredCount ? returnDeadline : lastEnd }

  mutating func writeArrived(at now: Instant) {
    if now <= returnDeadline { returnedCount += 1 }
  }

  mutating func storeBegan(at now: Instant) { lastStart = now }

  mutating func storeCompleted(answering count: Int, at now: Instant) {
    areClientsQuick = answeredCount > 0 && returnedCount * 3 >= answeredCount * 2
    answeredCount = count
    returnedCount = 0
    lastEnd = now
    returnDeadline = now + min((now - lastStart) / 2, StoreSchedule.maximumWaitForClients)
  }
}
