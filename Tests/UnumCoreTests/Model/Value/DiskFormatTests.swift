// A store after every accident: torn writes, lost bits, lost ends. Whatever a crash leaves, the node finds the last
// stamp that was synced or the one that was on its way; or it refuses, and never guesses.
//
// `UNUM_IMAGES=2000000 swift test --filter DiskFormatTests` looks at that many images drawn at random.

import Dispatch
import Foundation
import TestHelpers
import Testing

@testable import UnumCore

struct DiskFormatTests {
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
    write(store.next(stamp, Lineage(recent: stamp.generation, older: 7)), to: &file)
  }

  private func write(_ record: (offset: Int, block: [UInt8]), to file: inout [UInt8]) {
    for start in places(of: record.offset) { file.replaceSubrange(start..<start + 4096, with: record.block) }
  }

  /// Where the two copies of a slot are in the file.
  private func places(of offset: Int) -> [Int] { DiskFormat.copyOffsets.map { $0 + offset } }

  /// Writes some of a record's words, in both copies.
  private func tear(_ record: (offset: Int, block: [UInt8]), in file: inout [UInt8], _ generator: inout Generator) {
    let share = Double(generator.below(9)) / 8
    for place in places(of: record.offset) {
      for start in stride(from: 0, to: record.block.count, by: 8) where generator.chance(share) {
        file.replaceSubrange(place + start..<place + start + 8, with: record.block[start..<start + 8])
      }
    }
  }

  private func read(_ file: [UInt8]) -> Result<DiskFormat.Entry, DiskFormat.ReadError> {
    do throws(DiskFormat.ReadError) {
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
      #expect(read.last == store.last)
      #expect(!isDamaged)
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
      let (offset, block) = after.next(stamp(records), .unknown)
      // The words of a copy that are not the same in all records: sequence, stamp, lineage, checksum.
      let words = [4, 5, 6, 7, 8, 63]
      for filling in Filling.allCases {
        for subset in 0..<(1 << (2 * words.count)) {
          var torn = file
          for (index, word) in (words + words).enumerated() {
            let place = DiskFormat.copyOffsets[index / words.count] + offset + word * 8
            if subset >> index & 1 == 1 {
              torn.replaceSubrange(place..<place + 8, with: block[word * 8..<word * 8 + 8])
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
      for record in [unsynced, starting.repeatLast(identityLow: 1, identityHigh: 2)] {
        tear(record, in: &torn, &generator)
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
    // Nobody reads the rest of a block, or what is between the copies.
    for byte in file.indices where byte % DiskFormat.blockSize < 1024 && byte % 65_536 < DiskFormat.copySize {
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

  @Test(arguments: [4096, 16_384, 65_536], [0, 0xFF] as [UInt8])
  func `the loss of any one aligned block loses nothing`(size: Int, filling: UInt8) {
    for records in 0..<4 {
      let (store, file) = store(records)
      for start in stride(from: 0, to: file.count, by: size) {
        let block = start..<min(start + size, file.count)
        var damaged = file
        damaged.replaceSubrange(block, with: repeatElement(filling, count: block.count))
        #expect(read(damaged) == .success(store.last))
      }
    }
  }

  @Test(arguments: 0..<4)
  func `a store that has not voted takes a new identity at each start, and keeps its value`(records: Int) throws {
    var (store, file) = store(records)
    let before = store.last
    for identity in [10, 20] as [UInt64] {
      write(store.repeatLast(identityLow: identity, identityHigh: 7), to: &file)
      let found = try read(file).get()
      #expect(found == store.last)
      #expect(found.votes == VoterRecord(identity: identity + 1))
      #expect(found.stamp == before.stamp)
    }
  }

  @Test func `a store keeps its identity from its first promise on`() throws {
    var (store, file) = store(0)
    var votes = store.last.votes
    votes.promised = Ballot(counter: 1, proposer: 0)
    write(store.next(.initial, .unknown, votes: votes), to: &file)
    write(store.repeatLast(identityLow: 10, identityHigh: 7), to: &file)
    #expect(try read(file).get().votes == votes)
  }

  @Test func `a file of another length is refused`() {
    let file = store(2).file
    for length in Array(stride(from: 0, to: file.count, by: 512)) + [file.count - 1] {
      #expect(read(Array(file[..<length])) == .failure(.length(length)))
    }
    #expect(read(file + [0]) == .failure(.length(file.count + 1)))
  }

  @Test func `a file without a whole record is refused, and so is another cluster's`() {
    #expect(read([UInt8](repeating: 0, count: DiskFormat.size)) == .failure(.unreadable))
    #expect(read([UInt8](repeating: 0xFF, count: DiskFormat.size)) == .failure(.unreadable))
    let otherCluster = DiskFormat(cluster: 1, identityLow: 2, identityHigh: 3).image
    #expect(read(otherCluster) == .failure(.otherCluster))
  }

  /// Any words of the whole slot are new, old or anything else.
  @Test func `images drawn at random are read or refused, and never guessed`() async {
    #expect(await beside { draw() } == nil)
  }

  private func draw() -> String? {
    let count = TestVariable.text("UNUM_IMAGES").flatMap(Int.init) ?? 5000
    var generator = Generator(seed: 15)
    for image in 0..<count {
      let (before, file) = store(image % 4)
      var after = before
      let record = after.next(stamp(image % 4), .unknown)
      var torn = file
      tear(record, in: &torn, &generator)
      for _ in 0..<generator.below(3) {
        let start = generator.pick(places(of: record.offset)) + generator.below(record.block.count / 8) * 8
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
