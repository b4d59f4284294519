// Notices that the reader of a watch's output hangs. No write would show that, because a pipe holds thousands of values.
//
// The monitor looks for progress, not for an empty pipe: under steady writes, a slow reader may never empty the pipe.
// It sees only the first reader of a pipeline.

import SystemPackage

struct PipeMonitor: Sendable {
  /// How long output may wait while the reader takes none of it: one interval between heartbeats. A longer time would
  /// delay the node's alarm.
  private static let stallTimeout: Duration = .seconds(15)

  private let output: FileDescriptor
  /// How many bytes the pipe holds if the reader has taken none since the last check.
  private var expectedByteCount = 0
  private var lastProgressAt: ContinuousClock.Instant

  init(of output: FileDescriptor, at now: ContinuousClock.Instant) {
    self.output = output
    lastProgressAt = now
  }

  /// Records that this line and a line feed were written.
  mutating func linePrinted(_ line: String) { expectedByteCount += line.utf8.count + 1 }

  /// Returns whether the reader hangs. Call it regularly. An output that is no pipe never stalls.
  mutating func checkForStall(at now: ContinuousClock.Instant) -> Bool {
    let unreadByteCount = output.unreadByteCount
    let hasRead = unreadByteCount < expectedByteCount
    if hasRead || unreadByteCount == 0 { lastProgressAt = now }
    expectedByteCount = unreadByteCount
    return now - lastProgressAt >= Self.stallTimeout
  }
}
