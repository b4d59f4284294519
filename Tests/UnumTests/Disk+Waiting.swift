// Calls to a disk that return once its thread has done the work.

import NIOPosix
import TestHelpers
import UnumCore

@testable import Unum

extension Disk {
  /// Stores a stamp, and waits for the result.
  func storeAndWait(_ stamp: Stamp, timeLeft: Duration? = nil, provenance: Provenance = Provenance())
    async throws(DiskError)
  {
    let failure = await withCheckedContinuation { continuation in
      store(stamp, timeLeft: timeLeft, provenance: provenance) { continuation.resume(returning: $0) }
    }
    if let failure { throw failure }
  }

  func close(with latest: Stamp? = nil, provenance: Provenance = Provenance()) async {
    let loop = MultiThreadedEventLoopGroup.singleton.next()
    await close(with: latest, provenance: provenance, within: .longerThanAnyTest, on: loop)
  }
}
