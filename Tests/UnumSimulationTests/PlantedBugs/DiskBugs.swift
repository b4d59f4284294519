// Planted bugs in storage: a write completes or is published too early, or the file is mishandled.
//
// The file has three slots, which records fill in turn, and a second copy of all three.
//
// Each entry names a mistake and the rule that must catch it, `under` the faults that expose it. The closure imitates
// the mistake: `bug.disk` replaces a call to the disk, and `bug.file` changes what a restarted node reads.

import UnumCore
import UnumSimulation

enum DiskBugs {
  static let all: [PlantedBug] = [
    PlantedBug(
      "a write completes before the disk has it",
      breaks: .writesAreStored, noOtherRule: true, under: [.writes], onDisk: true
    ) { bug in
      var completedEarly: Set<RequestID> = []
      bug.changeEffects { event, effects in
        // Drop the real completions of the writes that the bug has already completed.
        let kept = effects.filter { effect in
          guard case .complete(let request, _) = effect else { return true }
          return !completedEarly.contains(request)
        }
        guard case .writeRequested(_, let request) = event else { return kept }
        guard !effects.contains(where: \.isCompletion), let stamp = effects.storedStamps.first else { return kept }
        completedEarly.insert(request)
        return kept + [.complete(request, .done(stamp))]
      }
    },
    PlantedBug(
      "a write is shown before the disk has it",
      breaks: .writesAreStored, under: [.writes], onDisk: true
    ) { bug in
      bug.changeEffects { event, effects in
        guard case .writeRequested = event else { return effects }
        return effects + effects.storedStamps.map { .publish($0) }
      }
    },
    onAllDisks("a failed sync is taken for a good one", under: .brokenDisk) { bug in
      bug.event = { _, event in
        if case .storeFailed = event { return .stored }
        return event
      }
    },
    onAllDisks("a failed sync is tried again", under: .brokenDisk) { bug in
      // The node sees only the second result, so a failure of the first sync is hidden.
      bug.disk = { _, call in call == .sync ? [.sync, .sync] : [call] }
    },
    onAllDisks("every record is written to the first slot", under: .brokenDisk, for: .seconds(120)) { bug in
      bug.disk = { _, call in
        guard case .write(let block, let offset) = call else { return [call] }
        let copy = offset < DiskFormat.copySize ? 0 : 1
        return [.write(block, at: DiskFormat.copyOffsets[copy])]
      }
    },
    onAllDisks("both copies of a record are in one block", under: .restartOfAll, for: .seconds(200)) { bug in
      bug.file = { _, file in
        // Whatever damaged the first copy would have damaged the second too.
        let firstCopy = Array(file.prefix(DiskFormat.copySize))
        return DiskFormat.file(of: [firstCopy, firstCopy])
      }
    },
    onAllDisks(
      "a sync that ends late is not noticed",
      breaks: .writable, under: .hangingDisk, for: .seconds(60)
    ) { bug in
      var failedHosts: Set<Int> = []
      bug.effects = { host, _, effects in
        for case .publishState(let state) in effects where state.diskFailure != nil { failedHosts.insert(host) }
        return effects
      }
      bug.event = { host, event in
        if event == .stored, failedHosts.contains(host) { return nil }
        return event
      }
    },
    onAllDisks("the first record is read, not the newest", under: .crash) { bug in
      bug.file = { _, file in
        let copies = DiskFormat.copyOffsets.map { offset in
          let firstSlot = file[offset..<offset + DiskFormat.blockSize]
          return Array(repeatElement(firstSlot, count: DiskFormat.slots).joined())
        }
        return DiskFormat.file(of: copies)
      }
    },
    onAllDisks("checksums are not looked at", under: .brokenDisk, for: .seconds(200)) { bug in
      bug.file = { _, file in recomputingChecksums(of: file) }
    },
    onAllDisks("the name of a new file is not synced", under: .crash) { bug in
      bug.disk = { _, call in call == .syncDirectory ? [] : [call] }
    },
  ]

  /// Gives each record a valid checksum, even if the record is damaged. `DiskFormat` describes the layout.
  private static func recomputingChecksums(of file: [UInt8]) -> [UInt8] {
    let magic = "unum".utf8
    let checksumOffset = 504
    var file = file
    for start in stride(from: 0, to: file.count, by: DiskFormat.blockSize) where file[start...].starts(with: magic) {
      let checksumStart = start + checksumOffset
      // This is the format's fixed key. The checksum is stored in little-endian order.
      let checksum = SipHash.hash(of: file[start..<checksumStart], key: SecretKey(low: 1, high: 2))
      for byte in 0..<8 { file[checksumStart + byte] = UInt8(truncatingIfNeeded: checksum >> (8 * byte)) }
    }
    return file
  }

  /// A bug that shows only when a machine stops at the wrong moment. All hosts have a disk and the bug, so that a few
  /// seeds are enough. The fault `brokenDisk` is useful here because it often leaves a torn write.
  private static func onAllDisks(
    _ name: String, breaks rule: ViolationError.Rule = .writesAreStored, under kind: FaultKind,
    for duration: Duration = .seconds(40),
    _ plant: @escaping @Sendable (inout Mutation) -> Void
  ) -> PlantedBug {
    var bug = PlantedBug(name, breaks: rule, under: [kind, .writes], for: duration, plant)
    bug.disks = Array(0..<PlantedBug.hosts)
    return bug
  }
}

extension [Effect] {
  fileprivate var storedStamps: [Stamp] {
    compactMap { effect in
      guard case .store(let stamp, _, _) = effect else { return nil }
      return stamp
    }
  }
}
