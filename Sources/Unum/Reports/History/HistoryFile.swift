// Keeps the history across restarts, in the file `history` of the data directory.
//
// The file has the entries of `/history` as JSON, and is replaced as a whole. Saving has its own thread, because on the
// disk's thread it would delay clients' writes. Rejected: appending, because the file would still have to be rewritten
// now and then, to keep it short.

import Dispatch
import NIOConcurrencyHelpers
import NIOPosix
import UnumCore
import UnumText

final class HistoryFile: Sendable {
  private struct Content: Codable {
    /// The `Settings.clusterIdentity`.
    let cluster: String
    let entries: [HistoryEntry]
  }

  private enum ContentError: String, Error, CustomStringConvertible {
    case damaged = "it is damaged, or is not a history"
    case otherCluster = "it belongs to another cluster"
    case valueRemoved = "it belongs to a value that was removed"

    var description: String { rawValue + ", so it becomes history.old and the history starts over" }
  }

  private struct State {
    var saved = History.Revision()
    var savedAt = Instant.sinceBoot
    var isSaving = false
  }

  private static let name = "history"
  /// How many bytes to read at most: about twice a full history with the longest names.
  private static let sizeLimit = 1 << 20
  /// How long to postpone a save if the only news is repetitions of the same value. A shorter time would let a lock's
  /// renewals wear the disk.
  private static let repetitionInterval: Duration = .seconds(60)

  /// The entries that the file held at the start.
  let restored: [HistoryEntry]
  private let disk: Disk
  private let node: String
  private let state = NIOLockedValueBox(State())
  private let saves: DispatchGroup = DispatchGroup()

  /// Reads the file, and blocks meanwhile.
  init(on disk: Disk, node: String) {
    self.disk = disk
    self.node = node
    let content = disk.load(HistoryFile.name, limit: HistoryFile.sizeLimit) { text in
      guard let content = JSON.value(Content.self, from: text) else { throw ContentError.damaged }
      guard content.cluster == disk.cluster else { throw ContentError.otherCluster }
      // A history without a stored value means that the file `value` was removed. Generations may then start over, and
      // the old entries would sort after the new ones.
      guard disk.restored.write != nil else { throw ContentError.valueRemoved }
      return content
    }
    restored = content?.entries ?? []
  }

  /// Starts a save if one is due and none is in progress.
  func saveIfDue(_ history: History, at now: Instant) {
    let state = state.withLockedValue { $0 }
    guard !state.isSaving else { return }
    let hasUnsavedChanges = history.revision.changes != state.saved.changes
    let areRepetitionsDue = now - state.savedAt >= HistoryFile.repetitionInterval
    if hasUnsavedChanges || areRepetitionsDue { save(history, at: now) }
  }

  /// Begins to save the history, unless the file has all of it.
  func save(_ history: History, at now: Instant) {
    guard history.revision != state.withLockedValue({ $0.saved }) else { return }
    state.withLockedValue { $0.isSaving = true }
    saves.enter()
    disk.historyThread.submit { [self] status in
      defer { saves.leave() }
      guard status == .active else { return }
      let text = JSON.text(Content(cluster: disk.cluster, entries: history.entriesByAge(of: node)), keepsNames: true)
      let isSaved = disk.replace(HistoryFile.name, with: text + "\n")
      state.withLockedValue { state in
        if isSaved { state = State(saved: history.revision, savedAt: now) } else { state.isSaving = false }
      }
    }
  }

  /// Blocks until all saves have ended.
  func wait() { saves.wait() }
}
