// Planted bugs in what a node keeps: completing and showing too early, and what programs do wrong with files.

import UnumCore
import UnumSimulation

enum DiskBugs {
  static let all: [PlantedBug] = [
    PlantedBug(
      "a write completes before the disk has it", .writesAreStored, under: [.writes], onDisk: true, onlyIt: true
    ) {
      bug in
      var completed: [RequestID] = []
      bug.plant { event, effects in
        let late = effects.filter { effect in
          guard case .complete(let request, _) = effect else { return true }
          return !completed.contains(request)
        }
        guard case .writeRequested(_, let request, _) = event, !effects.contains(where: \.isCompletion) else {
          return late
        }
        for case .store(let stamp, _, _) in effects {
          completed.append(request)
          return late + [.complete(request, .done(stamp))]
        }
        return late
      }
    },
    PlantedBug("a write is shown before the disk has it", .writesAreStored, under: [.writes], onDisk: true) { bug in
      bug.plant { event, effects in
        guard case .writeRequested = event else { return effects }
        return effects + effects.compactMap { if case .store(let stamp, _, _) = $0 { .publish(stamp) } else { nil } }
      }
    },
    onAllDisks("a failed sync is taken for a good one", under: .brokenDisk) { bug in
      bug.event = { _, event in if case .storeFailed = event { .stored } else { event } }
    },
    onAllDisks("a failed sync is tried again", under: .brokenDisk) { bug in
      bug.disk = { _, call in call == .sync ? [.sync, .sync] : [call] }
    },
    onAllDisks("there is one slot", under: .brokenDisk) { bug in
      bug.disk = { _, call in
        guard case .write(let block, let offset) = call else { return [call] }
        return [.write(block, at: offset < DiskFormat.copySize ? 0 : DiskFormat.copyOffsets[1])]
      }
    },
    onAllDisks("both copies of a record are in one block", under: .restartOfAll, for: .seconds(200)) { bug in
      bug.file = { _, file in
        // The second copies would have been lost with the first.
        DiskFormat.file(of: Array(repeating: Array(file.prefix(DiskFormat.copySize)), count: 2))
      }
    },
    onAllDisks("a sync that ends late is not noticed", .writable, under: .hangingDisk, for: .seconds(60)) { bug in
      var failed: Set<Int> = []
      bug.effects = { host, _, effects in
        for case .publishState(let state) in effects where state.diskFailure != nil { failed.insert(host) }
        return effects
      }
      bug.event = { host, event in failed.contains(host) && event == .stored ? nil : event }
    },
    onAllDisks("the first record is read, not the newest", under: .crash) { bug in
      bug.file = { _, file in
        let firsts = DiskFormat.copyOffsets.map { Array(file[$0..<$0 + DiskFormat.blockSize]) }
        return DiskFormat.file(of: firsts.map { $0 + $0 + $0 })
      }
    },
    onAllDisks("checksums are not looked at", under: .brokenDisk, for: .seconds(200)) { bug in
      bug.file = { _, file in
        var file = file
        for start in stride(from: 0, to: file.count, by: DiskFormat.blockSize) where file[start..<start + 4] == magic {
          // As if it fitted.
          let sum = SipHash.hash(of: file[start..<start + 504], key: SecretKey(low: 1, high: 2))
          for byte in 0..<8 { file[start + 504 + byte] = UInt8(truncatingIfNeeded: sum >> UInt64(8 * byte)) }
        }
        return file
      }
    },
    onAllDisks("the name of a new file is not synced", under: .crash) { bug in
      bug.disk = { _, call in call == .syncDirectory ? [] : [call] }
    },
  ]

  /// The bytes with which each record begins.
  private static let magic = Array("unum".utf8)[...]

  /// A bug that shows only when a machine ends at the wrong moment. All hosts have a disk and the bug, so that a few
  /// seeds are enough. A disk that has failed often leaves half of a write.
  private static func onAllDisks(
    _ name: String, _ rule: ViolationError.Rule = .writesAreStored, under kind: FaultKind,
    for duration: Duration = .seconds(40),
    _ plant: @escaping @Sendable (inout Mutation) -> Void
  ) -> PlantedBug {
    var bug = PlantedBug(name, rule, under: [kind, .writes], for: duration, plant)
    bug.disks = Array(0..<PlantedBug.hosts)
    return bug
  }
}
