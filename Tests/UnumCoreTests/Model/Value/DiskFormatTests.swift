// Reading a store after torn writes, flipped bits and truncation. Whatever a crash leaves, the node finds the last
// stamp that was synced or the one that was being written. Otherwise it refuses the file, and never guesses.
//
// `UNUM_IMAGES=2000000 swift test --filter DiskFormatTests` looks at that many images drawn at random.
//
// The file has three slots, which records use in turn, and a second copy of all slots at 64 KiB. `DiskFormat.next` only
// makes a record's bytes; the tests write them into the file. An *image* is one possible content of the file.

import Dispatch
import Foundation
import TestHelpers
import Testing

@testable import UnumCore

struct DiskFormatTests {
  private typealias BlockWrite = (offset: Int, block: [UInt8])

  private static let cluster = Hash.of("unum")
  private let wordSize = 8

  /// A store to which so many records have been written, and the bytes of its file.
  private func makeStore(records: Int) -> (store: DiskFormat, file: [UInt8]) {
    var store = DiskFormat(cluster: Self.cluster, identityLow: 0xFEED, identityHigh: 0xBEEF)
    var file = store.image
    for number in 0..<records { write(stamp(number), to: &file, &store) }
    return (store, file)
  }

  /// The stamp of the record with this index. The sign alternates, so that consecutive values differ at both ends.
  private func stamp(_ number: Int) -> Stamp {
    let value = number.isMultiple(of: 2) ? Int64.min + Int64(number) : Int64(number)
    return Stamp(generation: UInt64(number) + 1, value: value)
  }

  private func write(_ stamp: Stamp, to file: inout [UInt8], _ store: inout DiskFormat) {
    write(store.next(stamp), to: &file)
  }

  private func write(_ record: BlockWrite, to file: inout [UInt8]) {
    for start in copyOffsets(of: record) {
      file.replaceSubrange(start..<start + DiskFormat.blockSize, with: record.block)
    }
  }

  /// Where the two copies of a record are in the file.
  private func copyOffsets(of record: BlockWrite) -> [Int] { DiskFormat.copyOffsets.map { $0 + record.offset } }

  /// The bytes of a word in the block that starts at `offset`.
  private func range(ofWord word: Int, from offset: Int = 0) -> Range<Int> {
    let start = offset + word * wordSize
    return start..<start + wordSize
  }

  /// Writes a random share of a record's words, in both copies.
  private func tear(_ record: BlockWrite, in file: inout [UInt8], _ generator: inout Generator) {
    // From none of the words to all of them, in eighths.
    let share = Double(generator.below(9)) / 8
    let wordCount = record.block.count / wordSize
    for offset in copyOffsets(of: record) {
      for word in 0..<wordCount where generator.chance(share) {
        file.replaceSubrange(range(ofWord: word, from: offset), with: record.block[range(ofWord: word)])
      }
    }
  }

  private func read(_ file: [UInt8]) -> Result<DiskFormat.Entry, DiskFormat.ReadError> {
    do throws(DiskFormat.ReadError) {
      return .success(try DiskFormat.reading(file, cluster: Self.cluster).store.last)
    } catch {
      return .failure(error)
    }
  }

  /// Runs a search that takes seconds on its own queue, so that it does not block a thread that other tests share.
  /// - Returns: a description of the first image that was misread.
  private func inBackground(_ work: @escaping @Sendable () -> String?) async -> String? {
    await withCheckedContinuation { continuation in
      Self.queue.async { continuation.resume(returning: work()) }
    }
  }

  private static let queue = DispatchQueue(label: "images")

  @Test func `the last record written is read back`() throws {
    for records in 0..<5 {
      let (store, file) = makeStore(records: records)
      #expect(file.count == DiskFormat.size)
      let (reopened, isDamaged) = try DiskFormat.reading(file, cluster: Self.cluster)
      #expect(reopened.last == store.last)
      #expect(!isDamaged)
      if records == 0 {
        #expect(reopened.last.stamp == .initial)
      } else {
        #expect(reopened.last.stamp == stamp(records - 1))
      }
    }
  }

  /// What the disk has of a word whose write was cut off.
  private enum Filling: CaseIterable {
    case old, zeros, ones, noise

    func byte(old: UInt8, noise: Int) -> UInt8 {
      switch self {
      case .old: old
      case .zeros: 0
      case .ones: 0xFF
      case .noise: UInt8(truncatingIfNeeded: noise)
      }
    }
  }

  /// The indices of the words that may differ between records: sequence (4), stamp (5, 6), two that only version 0.1.0
  /// uses (7, 8), and checksum (63).
  private let varyingWords = [4, 5, 6, 7, 8, 63]

  /// Writes part of a record. `subset` has a bit for each varying word of each copy, which is set if it is written.
  private func tear(_ record: BlockWrite, in file: inout [UInt8], subset: Int, filling: Filling) {
    var bit = 1
    for offset in copyOffsets(of: record) {
      for word in varyingWords {
        let bytes = range(ofWord: word, from: offset)
        if subset & bit != 0 {
          file.replaceSubrange(bytes, with: record.block[range(ofWord: word)])
        } else {
          for index in bytes {
            let arbitraryNumber = (index &* 193) ^ subset
            file[index] = filling.byte(old: file[index], noise: arbitraryNumber)
          }
        }
        bit <<= 1
      }
    }
  }

  @Test func `a write that is cut off leaves the stamp before it, or its own`() async {
    #expect(await inBackground { firstMisreadTornWrite() } == nil)
  }

  private func firstMisreadTornWrite() -> String? {
    let subsetCount = 1 << (DiskFormat.copyOffsets.count * varyingWords.count)
    var images = 0
    for records in 0..<3 {
      let (before, file) = makeStore(records: records)
      var after = before
      let record = after.next(stamp(records))
      for filling in Filling.allCases {
        for subset in 0..<subsetCount {
          var torn = file
          tear(record, in: &torn, subset: subset, filling: filling)
          images += 1
          guard case .success(let found) = read(torn), found == before.last || found == after.last else {
            return "\(records) records, \(filling), subset \(subset): \(read(torn))"
          }
        }
      }
    }
    // Guards against a search that has shrunk: 3 stores, 4 fillings and 4,096 subsets make 49,152 images.
    return images >= 49_000 ? nil : "only \(images) images"
  }

  /// A process is killed before its last record is synced. The power then fails while the next process writes that
  /// record again.
  @Test func `a power cut during a start loses no stamp that was synced`() async {
    #expect(await inBackground { firstMisreadTornRestart() } == nil)
  }

  private func firstMisreadTornRestart() -> String? {
    var generator = Generator(seed: 16)
    for image in 0..<5000 {
      let records = image % 5
      let (synced, file) = makeStore(records: records)
      var killed = synced
      let unsynced = killed.next(stamp(records))
      var restarted = killed
      let repeated = restarted.repeatLast(identityLow: 1, identityHigh: 2)

      var torn = file
      tear(unsynced, in: &torn, &generator)
      tear(repeated, in: &torn, &generator)

      guard case .success(let found) = read(torn), [synced.last.stamp, killed.last.stamp].contains(found.stamp) else {
        return "image \(image): \(read(torn))"
      }
    }
    return nil
  }

  @Test func `no flipped bit brings back an older stamp`() async {
    #expect(await inBackground { firstMisreadBitFlip() } == nil)
  }

  private func firstMisreadBitFlip() -> String? {
    let (store, file) = makeStore(records: 5)
    let copyDistance = 65_536
    let testedBytesPerBlock = 1024
    for byte in file.indices {
      // Skip most of what is never read: a block's padding after its record of 512 bytes, and the gap between the
      // copies.
      guard byte % DiskFormat.blockSize < testedBytesPerBlock else { continue }
      guard byte % copyDistance < DiskFormat.copySize else { continue }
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
      let (store, file) = makeStore(records: records)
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
    var (store, file) = makeStore(records: records)
    let before = store.last

    for identity in [10, 20] as [UInt64] {
      write(store.repeatLast(identityLow: identity, identityHigh: 7), to: &file)
      let found = try read(file).get()
      #expect(found == store.last)
      #expect(found.votes == VoterRecord(identity: identity | 1), "a voter's identity is made odd, so it is never 0")
      #expect(found.stamp == before.stamp)
    }
  }

  @Test func `a store keeps its identity from its first promise on`() throws {
    var (store, file) = makeStore(records: 0)
    var votes = store.last.votes
    votes.promised = Ballot(counter: 1, proposer: 0)
    write(store.next(Stamp.initial, votes: votes), to: &file)

    write(store.repeatLast(identityLow: 10, identityHigh: 7), to: &file)

    #expect(try read(file).get().votes == votes)
  }

  @Test(arguments: [0, 0xA1A2_A3A4, .max] as [UInt32], [false, true])
  func `the provenance is read back, also after a start has repeated the record`(identity: UInt32, isAlone: Bool) throws
  {
    let provenance = Provenance(identity: identity, isWrittenAlone: isAlone)
    var (store, file) = makeStore(records: 1)

    write(store.next(stamp(1), provenance: provenance), to: &file)
    #expect(try read(file).get().provenance == provenance)

    write(store.repeatLast(identityLow: 10, identityHigh: 7), to: &file)
    #expect(try read(file).get().provenance == provenance)

    write(store.next(stamp(2)), to: &file)
    #expect(try read(file).get().provenance == Provenance())
  }

  @Test func `the provenance takes only the bytes that 0.1.0 wrote as zeros`() {
    var plain = makeStore(records: 1).store
    var marked = plain
    var expected = plain.next(stamp(1)).block
    // The disk's words are little-endian.
    expected.replaceSubrange(456..<465, with: [0xA4, 0xA3, 0xA2, 0xA1, 0, 0, 0, 0, 1])

    let block = marked.next(stamp(1), provenance: Provenance(identity: 0xA1A2_A3A4, isWrittenAlone: true)).block

    let checksumOffset = 504
    #expect(block[..<checksumOffset] == expected[..<checksumOffset])
  }

  @Test func `a file of another length is refused`() {
    let file = makeStore(records: 2).file
    let wholeSectors = Array(stride(from: 0, to: file.count, by: 512))
    for length in wholeSectors + [file.count - 1] {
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

  /// Each word of the slot may be new, old or garbage.
  @Test func `images drawn at random are read or refused, and never guessed`() async {
    #expect(await inBackground { firstMisreadRandomImage() } == nil)
  }

  private func firstMisreadRandomImage() -> String? {
    let count = TestVariable.text("UNUM_IMAGES").flatMap(Int.init) ?? 5000
    var generator = Generator(seed: 15)
    for image in 0..<count {
      let records = image % 4
      let (before, file) = makeStore(records: records)
      var after = before
      let record = after.next(stamp(records))

      var torn = file
      tear(record, in: &torn, &generator)
      let garbageWords = generator.below(3)
      for _ in 0..<garbageWords {
        let offset = generator.pick(copyOffsets(of: record))
        let word = generator.below(record.block.count / wordSize)
        for byte in range(ofWord: word, from: offset) { torn[byte] = UInt8(truncatingIfNeeded: generator.next()) }
      }

      guard case .success(let found) = read(torn), found == before.last || found == after.last else {
        return "image \(image): \(read(torn))"
      }
    }
    return nil
  }

  @Test func `a record is zero where later versions will write more`() {
    // The bytes between the stamp and the checksum. This record has no votes, no timer and no provenance.
    let file = makeStore(records: 3).file
    let reservedBytes = file[56..<504]
    #expect(reservedBytes.allSatisfy { $0 == 0 })
  }
}
