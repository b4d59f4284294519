// A store after every accident: torn writes, lost bits, lost ends. Whatever a crash leaves, the node finds the last
// stamp that was synced or the one that was on its way; or it refuses, and never guesses.
//
// `UNUM_IMAGES=2000000 swift test --filter DiskFormatTests` looks at that many images drawn at random.

import Dispatch
import Foundation
import Testing

@testable import UnumCore

@Suite struct DiskFormatTests {
  private static let cluster = Hash.of("unum")

  /// A store with so many records, its last stamp, and its content.
  private func store(_ records: Int) -> (store: DiskFormat, file: [UInt8]) {
    var store = DiskFormat(cluster: DiskFormatTests.cluster, identityLow: 0xFEED, identityHigh: 0xBEEF)
    var file = store.image
    for number in 0..<records { write(stamp(number), to: &file, &store) }
    return (store, file)
  }

  private func stamp(_ number: Int) -> Stamp {
    Stamp(generation: UInt64(number) + 1, value: number.isMultiple(of: 2) ? Int64.min + Int64(number) : Int64(number))
  }

  private func write(_ stamp: Stamp, to file: inout [UInt8], _ store: inout DiskFormat) {
    let (offset, slot) = store.next(stamp, Lineage(recent: stamp.generation, older: 7))
    file.replaceSubrange(offset..<offset + slot.count, with: slot)
  }

  private func read(_ file: [UInt8]) -> Result<DiskFormat.Entry, DiskFormat.Damage> {
    do throws(DiskFormat.Damage) {
      return .success(try DiskFormat.reading(file, cluster: DiskFormatTests.cluster).store.last)
    } catch {
      return .failure(error)
    }
  }

  /// Runs what computes for seconds beside all other tests, which share as many threads as the machine has cores.
  /// - Returns: the first image that was read wrongly.
  private func beside(_ work: @escaping @Sendable () -> String?) async -> String? {
    await withCheckedContinuation { continuation in
      DiskFormatTests.queue.async { continuation.resume(returning: work()) }
    }
  }

  private static let queue = DispatchQueue(label: "images")

  @Test func `the last record written is read back, with its lineage`() throws {
    for records in 0..<5 {
      let (store, file) = store(records)
      #expect(file.count == DiskFormat.size)
      let (read, isDamaged) = try DiskFormat.reading(file, cluster: DiskFormatTests.cluster)
      #expect(read.last == store.last && !isDamaged)
      #expect(read.last.stamp == (records == 0 ? .initial : stamp(records - 1)))
      #expect(read.last.lineage == (records == 0 ? .unknown : Lineage(recent: UInt64(records), older: 7)))
    }
  }

  /// What the disk has of a word whose write was cut off.
  private enum Filling: CaseIterable {
    case old, zeros, ones, noise

    func byte(_ noise: Int) -> UInt8 { self == .zeros ? 0 : self == .ones ? 0xFF : UInt8(truncatingIfNeeded: noise) }
  }

  /// Every subset of the words that a record has, in one copy, with every other half of the other copy.
  @Test func `a write that is cut off leaves the stamp before it, or its own`() async {
    #expect(await beside { cutOff() } == nil)
  }

  private func cutOff() -> String? {
    var images = 0
    for records in 0..<3 {
      let (before, file) = store(records)
      var after = before
      let (offset, slot) = after.next(stamp(records), .unknown)
      // The words of a copy that are not the same in all records: sequence, stamp, lineage, checksum.
      let words = [4, 5, 6, 7, 8, 63]
      for filling in Filling.allCases {
        for subset in 0..<(1 << (2 * words.count)) {
          var torn = file
          for (index, word) in (words + words.map { $0 + DiskFormat.blockSize / 8 }).enumerated() {
            let place = offset + word * 8
            if subset >> index & 1 == 1 {
              torn.replaceSubrange(place..<place + 8, with: slot[word * 8..<word * 8 + 8])
            } else if filling != .old {
              for byte in place..<place + 8 { torn[byte] = filling.byte(byte &* 193 ^ subset) }
            }
          }
          images += 1
          guard case .success(let found) = read(torn), found == before.last || found == after.last else {
            return "\(records) records, \(filling), subset \(subset): \(read(torn))"
          }
        }
      }
    }
    return images >= 49_000 ? nil : "only \(images) images"
  }

  /// A process was killed before the disk had its last record, and the power fails while the next one writes that
  /// record again.
  @Test func `a power cut during a start takes no stamp that was synced`() async {
    #expect(await beside { cutAgain() } == nil)
  }

  private func cutAgain() -> String? {
    var generator = Generator(seed: 16)
    for image in 0..<5000 {
      let (synced, file) = store(image % 5)
      var killed = synced
      let unsynced = killed.next(stamp(image % 5), .unknown)
      var starting = killed
      var torn = file
      for (offset, slot) in [unsynced, starting.again()] {
        let share = Double(generator.below(9)) / 8
        for start in stride(from: 0, to: slot.count, by: 8) where generator.chance(share) {
          torn.replaceSubrange(offset + start..<offset + start + 8, with: slot[start..<start + 8])
        }
      }
      guard case .success(let found) = read(torn), [synced.last.stamp, killed.last.stamp].contains(found.stamp) else {
        return "image \(image): \(read(torn))"
      }
    }
    return nil
  }

  @Test func `no flipped bit brings back an older stamp`() async {
    #expect(await beside { loseBits() } == nil)
  }

  private func loseBits() -> String? {
    let (store, file) = store(5)
    // Nobody reads the rest of a block.
    for byte in file.indices where byte % DiskFormat.blockSize < 1024 {
      for bit in 0..<8 {
        var damaged = file
        damaged[byte] ^= 1 << UInt8(bit)
        guard read(damaged) == .success(store.last) else {
          return "bit \(bit) of byte \(byte): \(read(damaged))"
        }
      }
    }
    return nil
  }

  @Test(arguments: [0, 0xFF] as [UInt8])
  func `the loss of any one aligned block of 4 KiB loses nothing`(filling: UInt8) {
    for records in 0..<4 {
      let (store, file) = store(records)
      for start in stride(from: 0, to: file.count, by: 4096) {
        var damaged = file
        damaged.replaceSubrange(start..<start + 4096, with: repeatElement(filling, count: 4096))
        #expect(read(damaged) == .success(store.last))
      }
    }
  }

  @Test func `a file of another length is refused`() {
    let file = store(2).file
    for length in 0..<file.count { #expect(read(Array(file[..<length])) == .failure(.length(length))) }
    #expect(read(file + [0]) == .failure(.length(file.count + 1)))
  }

  @Test func `a file without a whole record is refused, and so is another cluster's`() {
    #expect(read([UInt8](repeating: 0, count: DiskFormat.size)) == .failure(.unreadable))
    #expect(read([UInt8](repeating: 0xFF, count: DiskFormat.size)) == .failure(.unreadable))
    let foreign = DiskFormat(cluster: 1, identityLow: 2, identityHigh: 3).image
    #expect(read(foreign) == .failure(.otherCluster))
  }

  /// Any words of the whole slot are new, old or anything else.
  @Test func `images drawn at random are read or refused, and never guessed`() async {
    #expect(await beside { draw() } == nil)
  }

  private func draw() -> String? {
    let count = ProcessInfo.processInfo.environment["UNUM_IMAGES"].flatMap(Int.init) ?? 5000
    var generator = Generator(seed: 15)
    for image in 0..<count {
      let (before, file) = store(image % 4)
      var after = before
      let (offset, slot) = after.next(stamp(image % 4), .unknown)
      var torn = file
      let share = Double(generator.below(9)) / 8
      for start in stride(from: 0, to: slot.count, by: 8) where generator.chance(share) {
        torn.replaceSubrange(offset + start..<offset + start + 8, with: slot[start..<start + 8])
      }
      for _ in 0..<generator.below(3) {
        let start = offset + generator.below(slot.count / 8) * 8
        for byte in start..<start + 8 { torn[byte] = UInt8(truncatingIfNeeded: generator.next()) }
      }
      guard case .success(let found) = read(torn), found == before.last || found == after.last else {
        return "image \(image): \(read(torn))"
      }
    }
    return nil
  }

  @Test func `a record is zero where later versions will write more`() {
    #expect(store(3).file[72..<504].allSatisfy { $0 == 0 })
  }
}
