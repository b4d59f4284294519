// What a machine's disk holds of its node's file, and what is left after a power cut.
//
// Unsynced data survives or is lost in pieces of eight bytes, because disks promise no more. A new file may be lost
// altogether until its directory is synced. Now and then a bit or a whole block is lost as well. The file and its
// recovery are the real ones (`DiskFormat`).

internal import UnumCore

/// A system call that a process makes to its disk.
package enum DiskCall: Equatable, Sendable {
  /// Writes into the file, and creates it if there is none.
  case write([UInt8], at: Int)
  /// Flushes written data to the disk.
  case sync
  /// Flushes the name of a new file to the disk.
  case syncDirectory

  /// The two writes that store a record. The file keeps two copies of each record (see `DiskFormat`).
  static func writes(_ record: (offset: Int, block: [UInt8])) -> [DiskCall] {
    DiskFormat.copyOffsets.map { .write(record.block, at: $0 + record.offset) }
  }
}

/// A disk with a node's file, or without.
struct SimulatedDisk: Sendable {
  /// Whether syncs work.
  private enum Health {
    /// Syncs work. Can move to: failing.
    case healthy
    /// The next sync fails. Can move to: losingWrites, healthy.
    case failing
    /// A sync failed. The kernel treats those pages as written, so later syncs succeed although nothing reached the
    /// disk. Can move to: healthy.
    case losingWrites
  }

  /// The synced content of the file; nil if there is no file.
  private var file: [UInt8]?
  /// The writes that are not synced yet.
  private var unsyncedWrites: [(offset: Int, bytes: [UInt8])] = []
  /// Whether the file's name is synced.
  private var isNameSynced = false
  private var health = Health.healthy
  /// Whether the disk is full. Even overwriting fails then, as on copy-on-write file systems.
  var isFull = false
  /// The seeds of the last start, and whether any member is stored. These files decide whether a start marks the stamp
  /// as written alone. No fault damages them.
  var seeds: [String] = []
  var hasMembers = false

  /// A disk from a machine image in which a node has run once, without voting. All such disks have the same bytes.
  static func image(cluster: UInt64) -> SimulatedDisk {
    var disk = SimulatedDisk()
    disk.file = DiskFormat(cluster: cluster, identityLow: 1, identityHigh: 0).image
    disk.isNameSynced = true
    return disk
  }

  /// The file as a process reads it: with all unsynced writes, even those of a killed process.
  var content: [UInt8]? {
    guard var content = file else { return nil }
    for (offset, bytes) in unsyncedWrites { SimulatedDisk.put(bytes, at: offset, into: &content) }
    return content
  }

  /// Makes the next sync fail, and later ones do nothing.
  mutating func fail() { health = .failing }

  mutating func repair() { health = .healthy }

  /// Performs a call, and returns the error, if any.
  mutating func perform(_ call: DiskCall) -> String? {
    switch (call, health) {
    case (.write, _) where isFull: return "No space left on device"
    case (.write(let bytes, let offset), _):
      if file == nil {
        file = []
        isNameSynced = false
      }
      unsyncedWrites.append((offset, bytes))
    case (.sync, .healthy):
      // `take()` lets us change the bytes in place. A copy for each sync would be a tenth of a voter trial's work.
      guard var synced = file.take() else { break }
      for (offset, bytes) in unsyncedWrites { SimulatedDisk.put(bytes, at: offset, into: &synced) }
      file = synced
      unsyncedWrites = []
    case (.sync, .failing):
      health = .losingWrites
      return "Input/output error"
    case (.sync, .losingWrites): break
    case (.syncDirectory, _): isNameSynced = true
    }
    return nil
  }

  /// Cuts the power: unsynced data may be lost, and synced data may be damaged.
  mutating func cutPower(using generator: inout Generator) {
    guard var survivingBytes = file else { return }
    let damagesSyncedData = generator.chance(0.4)
    if damagesSyncedData, !survivingBytes.isEmpty { SimulatedDisk.damage(&survivingBytes, using: &generator) }
    let atomicWriteSize = 8
    for (offset, bytes) in unsyncedWrites {
      // The share of the pieces of this write that reach the disk.
      let survivalRate = generator.pick([0, 0.25, 0.5, 0.75, 1])
      for start in stride(from: 0, to: bytes.count, by: atomicWriteSize) where generator.chance(survivalRate) {
        SimulatedDisk.put(bytes[start..<start + atomicWriteSize], at: offset + start, into: &survivingBytes)
      }
    }
    unsyncedWrites = []
    let nameSurvives = isNameSynced || generator.chance(0.5)
    file = nameSurvives ? survivingBytes : nil
  }

  /// Picks a byte of the stored records. Flips one of its bits, or zeroes the aligned 4, 16 or 64 KiB block around it.
  private static func damage(_ file: inout [UInt8], using generator: inout Generator) {
    let offsetInBothCopies = generator.below(2 * DiskFormat.copySize)
    let (copy, offsetInCopy) = offsetInBothCopies.quotientAndRemainder(dividingBy: DiskFormat.copySize)
    let position = DiskFormat.copyOffsets[copy] + offsetInCopy
    let losesBlock = generator.chance(0.5)
    if losesBlock {
      let blockSize = generator.pick([4096, 16_384, 65_536])
      let blockStart = position - position % blockSize
      let zeroCount = min(blockSize, file.count - blockStart)
      put(repeatElement(0, count: zeroCount), at: blockStart, into: &file)
    } else {
      let bit = UInt8(generator.below(8))
      file[position] ^= 1 << bit
    }
  }

  /// Writes bytes into a file, which grows if they reach past its end.
  private static func put(_ bytes: some Collection<UInt8>, at offset: Int, into file: inout [UInt8]) {
    let end = offset + bytes.count
    if file.count < end { file.append(contentsOf: repeatElement(0, count: end - file.count)) }
    file.replaceSubrange(offset..<end, with: bytes)
  }
}
