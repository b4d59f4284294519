// What a machine's disk holds of its node's file, and what is left after a power cut.
//
// Each eight bytes of unsynced data either survive or do not: disks promise no more. The same goes for the name of a
// new file, until its directory is synced. Now and then a bit or a whole block is lost as well. The file and its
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

  /// The writes that put a record into both copies of the slots.
  static func writes(_ record: (offset: Int, block: [UInt8])) -> [DiskCall] {
    DiskFormat.copyOffsets.map { .write(record.block, at: $0 + record.offset) }
  }
}

/// A disk with one file, or none.
struct SimulatedDisk: Sendable {
  /// Whether syncs work.
  private enum Health {
    /// Syncs work. Can move to: failing.
    case sound
    /// The next sync fails. Can move to: forgetful, sound.
    case failing
    /// A sync failed. The kernel treats those pages as written, so later syncs succeed although nothing reached the
    /// disk. Can move to: sound.
    case forgetful
  }

  /// The synced content of the file; nil if there is no file.
  private var file: [UInt8]?
  /// The writes that are not synced yet.
  private var written: [(offset: Int, bytes: [UInt8])] = []
  /// Whether the file's name is synced.
  private var isNamed = false
  private var health = Health.sound
  /// Whether the disk is full. Even overwriting fails then, as on copy-on-write file systems.
  var isFull = false

  /// A disk from a machine image in which a node has run once, without voting. All such disks have the same bytes.
  static func image(cluster: UInt64) -> SimulatedDisk {
    var disk = SimulatedDisk()
    disk.file = DiskFormat(cluster: cluster, identityLow: 1, identityHigh: 0).image
    disk.isNamed = true
    return disk
  }

  /// The file as a process reads it: with all unsynced writes, even those of a killed process.
  var content: [UInt8]? {
    guard var content = file else { return nil }
    for (offset, bytes) in written { SimulatedDisk.put(bytes, at: offset, into: &content) }
    return content
  }

  /// Makes the next sync fail, and later ones do nothing.
  mutating func fail() { health = .failing }

  mutating func repair() { health = .sound }

  /// Performs a call, and returns the error, if any.
  mutating func perform(_ call: DiskCall) -> String? {
    switch (call, health) {
    case (.write, _) where isFull: return "No space left on device"
    case (.write(let bytes, let offset), _):
      if file == nil {
        file = []
        isNamed = false
      }
      written.append((offset, bytes))
    case (.sync, .sound):
      // In place: to copy the file for each sync would be a tenth of the work of a trial with voters.
      guard var synced = file.take() else { break }
      for (offset, bytes) in written { SimulatedDisk.put(bytes, at: offset, into: &synced) }
      file = synced
      written = []
    case (.sync, .failing):
      health = .forgetful
      return "Input/output error"
    case (.sync, .forgetful): break
    case (.syncDirectory, _): isNamed = true
    }
    return nil
  }

  /// Cuts the power: unsynced data may be lost.
  mutating func cut(using generator: inout Generator) {
    guard var left = file else { return }
    if generator.chance(0.4), !left.isEmpty { SimulatedDisk.damage(&left, using: &generator) }
    for (offset, bytes) in written {
      // Often all of the write survives, or none of it.
      let share = Double(generator.below(5)) / 4
      for start in stride(from: 0, to: bytes.count, by: 8) where generator.chance(share) {
        SimulatedDisk.put(bytes[start..<start + 8], at: offset + start, into: &left)
      }
    }
    written = []
    file = isNamed || generator.chance(0.5) ? left : nil
  }

  /// Flips a bit of the slots, or fills an aligned block of 4, 16 or 64 KiB around it with zeros.
  private static func damage(_ file: inout [UInt8], using generator: inout Generator) {
    let (copy, offset) = generator.below(2 * DiskFormat.copySize).quotientAndRemainder(dividingBy: DiskFormat.copySize)
    let place = DiskFormat.copyOffsets[copy] + offset
    guard generator.chance(0.5) else { return file[place] ^= 1 << UInt8(generator.below(8)) }
    let size = generator.pick([4096, 16_384, 65_536])
    let start = place / size * size
    put(repeatElement(0, count: min(size, file.count - start)), at: start, into: &file)
  }

  /// Writes bytes into a file, which grows if they reach past its end.
  private static func put(_ bytes: some Collection<UInt8>, at offset: Int, into file: inout [UInt8]) {
    let end = offset + bytes.count
    if file.count < end { file.append(contentsOf: repeatElement(0, count: end - file.count)) }
    file.replaceSubrange(offset..<end, with: bytes)
  }
}
