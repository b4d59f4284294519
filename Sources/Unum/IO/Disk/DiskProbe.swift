// A periodic test write. It finds a read-only, slow or hung disk before a client needs that disk.
//
// `StampFile.check` only reads, so it misses those faults. The probe has its own file and thread, so its errors only
// raise an alarm, and no write waits for it.
//
// Commands write to other nodes first while this one has the alarm. If a write is the first to meet a hung disk, the
// alarm takes about 15 s, and writes fail here meanwhile.

import NIOConcurrencyHelpers
import SystemPackage
import UnumCore
import UnumSystem

/// Overwrites and syncs one block of the file `probe`.
final class DiskProbe: Sendable {
  /// The time between two probes. At this rate, probes write 12 MB a day. A shorter time would wear a memory card
  /// sooner.
  private static let interval: Duration = .seconds(30)
  /// A probe that takes longer is slow, because a write would have timed out.
  static let slowThreshold = Write.defaultTimeout
  /// How many slow probes in a row make a slow disk. A single one may have met a burst of load, or a pause.
  private static let slowProbeLimit = 2

  private let path: String
  private let errors: TransientErrors
  private let mayWrite: @Sendable () -> Bool
  private let worker: BlockingWorker
  /// When the last probe began. The node's start counts as a probe, because it writes and syncs the store.
  private let lastStart = NIOLockedValueBox(Instant.sinceBoot)
  /// How many probes in a row have been slow.
  private let slowProbeCount = NIOLockedValueBox(0)

  /// - Parameter mayWrite: whether the directory is still this node's. It is called on the probe's thread.
  init(
    in directory: DataDirectory, on worker: BlockingWorker, errors: TransientErrors,
    mayWrite: @escaping @Sendable () -> Bool
  ) {
    self.worker = worker
    path = directory.path(of: "probe")
    self.errors = errors
    self.mayWrite = mayWrite
  }

  /// Whether the last probe has failed.
  var isFailing: Bool { errors[path] != nil }

  var isHung: Bool { worker.isHung }

  var isSlow: Bool { slowProbeCount.withLockedValue { $0 >= Self.slowProbeLimit } }

  /// Starts a probe if one is due, or if the last one failed or was slow.
  func startIfDue(at now: Instant) {
    let dueAt = lastStart.withLockedValue { $0 + Self.interval }
    let wasSlow = slowProbeCount.withLockedValue { $0 > 0 }
    guard now >= dueAt || isFailing || wasSlow else { return }
    let hasStarted = worker.startIfIdle { [self] in
      guard mayWrite() else { return }
      let duration = SuspendingClock().measure { errors.track(path) { try writeBlock() } }
      probeEnded(after: duration)
    }
    if hasStarted { lastStart.withLockedValue { $0 = now } }
  }

  func probeEnded(after duration: Duration) {
    slowProbeCount.withLockedValue { count in count = duration > Self.slowThreshold ? count + 1 : 0 }
  }

  private func writeBlock() throws {
    // Open the file anew for each probe, because its ownership is checked only on opening.
    let file = try FileDescriptor.openPrivate(path, creates: true)
    try file.closeAfter {
      // Write a random byte other than zero, because some file systems skip a block that is unchanged or all zeros.
      try file.overwrite([UInt8](repeating: UInt8.random(in: 1...255), count: DiskFormat.blockSize), at: 0)
      try file.sync()
    }
  }
}
