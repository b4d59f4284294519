// How the history folds repetitions, merges, and is saved. `Tests/System` tests it with real processes.
//
// Stamps are written as in an ETag: `generation.value`, or `generation.value.milliseconds.then` for a timed write.
//
// A repetition is a stamp with the same value and timer as the previous one. Folding counts it in an existing entry:
// the summary "2.5 job +7" is the stamp 2.5, written with the token "job" and repeated 7 times. The writer of a stamp
// from another node shows as "notifier".

import Foundation
import NIOPosix
import TestHelpers
import Testing
import UnumCore
import UnumText

@testable import Unum

extension History {
  /// Records a client's write. Its time in seconds equals its generation.
  fileprivate mutating func write(_ text: String, as token: String = "job", host: Int = 1, isForced: Bool = false) {
    let stamp = Stamp(text: text)!
    // The client is at 10.0.0.`host`, and has another port for each write.
    let address = Address(ipv4: 0x0A00_0000 + UInt32(host), port: UInt16(truncatingIfNeeded: stamp.generation))
    add(stamp, from: .client((address, token)), isForced: isForced, at: stamp.generation * 1_000_000)
  }

  /// Records a stamp that a member has gossiped.
  fileprivate mutating func receive(_ text: String, from member: String = "b") {
    add(Stamp(text: text)!, from: .notifier(member, via: nil), at: 0)
  }

  /// Records a stamp that an HTTP client has sent to `/notify`.
  fileprivate mutating func notify(
    _ text: String, notifier: String = "", ip: String? = nil, token: String? = nil, atSecond second: UInt64 = 0
  ) {
    let address = ip.flatMap { Address(ip: $0, port: 1) }
    add(Stamp(text: text)!, from: .notifier(notifier, via: (address, token)), at: second * 1_000_000)
  }

  fileprivate mutating func record(_ report: Report) { _ = add(report, via: nil, at: 0) }

  /// Reports that a stamp of unknown age has replaced this write.
  fileprivate mutating func markUnknown(_ text: String) {
    let write = Stamp(text: text)!
    record(.writeUnknown(write, by: Stamp(generation: write.generation + 1, value: 9)))
  }

  /// The entries, as the node "a" lists them.
  fileprivate var list: [HistoryEntry] { entries(of: "a") }
}

extension String {
  /// The cells of each row of a table.
  fileprivate var cells: [[String]] { split(separator: "\n").map { $0.split(separator: /\s{2,}/).map(String.init) } }
}

extension [HistoryEntry] {
  /// Each entry's stamp, writer, and count of repetitions.
  fileprivate var summaries: [String] {
    map { entry in
      let writer = entry.token ?? entry.origin.rawValue
      return "\(entry.stamp.text) \(writer) +\(entry.repetitions.count)"
    }
  }
}

struct HistoryTests {
  @Test func `a notify without a name shows its sender, but only in the history`() {
    var history = History()
    let stamp = Stamp(generation: 20, value: 11)

    history.notify(stamp.text, ip: "10.0.0.1")

    #expect(HistoryEntry.table(history.list, hasVoters: false).contains(" sent by 10.0.0.1 "))
    #expect(history.origin(of: stamp) == "sent to /notify")
  }

  @Test func `the table shows which writes are overwritten or unknown`() {
    var history = History()
    for write in ["1.0", "3.1", "5.0"] { history.write(write) }
    history.record(.writeOverwritten(Stamp(generation: 1, value: 0), by: Stamp(generation: 2, value: 1)))
    history.markUnknown("3.1")

    let outcomes = HistoryEntry.table(history.list, hasVoters: false).cells.map(\.last)

    #expect(outcomes == ["OUTCOME", "overwritten by 1, generation 2", "unknown", "-"])
  }

  @Test func `an entry's times are dates, and are encoded as ISO 8601 text`() throws {
    let entry = HistoryEntry(
      .initial, from: .disk, isForced: false, at: 1_500_000, on: "a",
      repeated: (count: 1, generation: 1, time: 2_250_000))

    #expect(entry.time == Date(timeIntervalSince1970: 1.5))
    #expect(entry.repeatedUntil?.time == Date(timeIntervalSince1970: 2.25))
    let json = String(decoding: try JSONEncoder().encode(entry), as: UTF8.self)
    #expect(json.contains(#""time":"1970-01-01T00:00:01.500Z""#))
    #expect(json.contains(#""time":"1970-01-01T00:00:02.250Z""#))
  }

  @Test func `writers and nodes that take turns at repeating a value get one entry each`() {
    var history = History()
    history.write("1.5", as: "alice")

    for turn in 0..<600 {
      let generation = 2 + 3 * turn
      history.write("\(generation).5")
      history.receive("\(generation + 1).5")
      history.write("\(generation + 2).5", as: "cron")
    }

    #expect(history.list.summaries == ["1.5 alice +0", "2.5 job +599", "3.5 notifier +599", "4.5 cron +599"])
    // The last write has generation 1801, so its time is 1801 s.
    #expect(
      HistoryEntry.table(history.list, hasVoters: false).contains("repeated 599 times until 1970-01-01T00:30:01.000Z"))
  }

  @Test(arguments: [false, true])
  func `repetitions from more than four addresses are folded by their token`(hasVoters: Bool) {
    var history = History(hasVoters: hasVoters)
    // Each write comes from a new host, and skips six generations.
    for turn in 1...600 { history.write("\(turn * 7).5", host: turn) }

    #expect(history.list.map(\.from) == ["10.0.0.1", "10.0.0.2", "10.0.0.3", "10.0.0.4", nil])
    // The fifth write, of generation 5 * 7, begins the entry that the other 595 share.
    #expect(history.list.summaries.last == "35.5 job +595")
  }

  /// Each case skips a generation, in which another node may have written another value.
  @Test(arguments: [
    ["1.5", "3.5"],  // Skips generation 2.
    ["1.5", "3.5", "2.6", "4.6"],  // Each value skips a generation, which holds the other value.
    ["1.5", "2.5.1000.0", "4.5"],  // Skips generation 3, in which the timer may have ended.
  ])
  func `with voters, a write that may have changed the value is not folded`(writes: [String]) {
    var history = History(hasVoters: true)
    for write in writes { history.write(write) }

    #expect(history.list.map(\.stamp.text) == writes.sorted())
  }

  @Test func `without voters, a gap between generations does not keep a repetition from being folded`() {
    var history = History()
    for write in ["100.1", "200.1", "300.0", "400.1"] { history.write(write) }

    #expect(history.list.summaries == ["100.1 job +1", "300.0 job +0", "400.1 job +0"])
  }

  @Test func `only a timed repetition is kept out of the log`() {
    var history = History()
    let writes = [
      (stamp: "1.5", isSilent: false),
      (stamp: "2.5", isSilent: false),
      (stamp: "3.5.1000.0", isSilent: false),
      // Generation 4 is reserved for the end of the timer, so this write follows without a gap.
      (stamp: "5.5.1000.0", isSilent: true),
    ]

    for write in writes {
      let isSilent = history.add(Stamp(text: write.stamp)!, from: .application, at: 0)
      #expect(isSilent == write.isSilent, "\(write.stamp)")
    }
  }

  @Test func `merging counts each repetition once, across nodes, restarts and copies`() {
    var beforeRestart = History()
    var other = History()
    other.write("1.5", as: "alice")
    for generation in 2...9 { other.receive("\(generation).5") }
    for generation in 2...4 { beforeRestart.write("\(generation).5") }
    var afterRestart = History(restoring: beforeRestart.list)
    afterRestart.begin(with: Stamp(generation: 4, value: 5), from: .disk, at: 0)
    for generation in 5...9 { afterRestart.write("\(generation).5") }
    #expect(afterRestart.list.summaries == ["2.5 job +2", "5.5 job +4"])

    let merged = HistoryEntry.merged(beforeRestart.list + afterRestart.list + other.list)

    // Generations 3 to 9 are the seven repetitions.
    #expect(merged.summaries == ["1.5 alice +0", "2.5 job +7"])
  }

  @Test func `merging shows only the last of the repetitions whose writer is unknown`() {
    var history = History()
    history.write("1.5", as: "alice")
    for generation in 2...9 { history.receive("\(generation).5") }

    #expect(HistoryEntry.merged(history.list).summaries == ["1.5 alice +0", "9.5 notifier +0"])
  }

  @Test func `merging does not fold an overwritten write into one that was kept`() {
    var earlier = History()
    earlier.write("1.5")
    var history = History(restoring: earlier.list)
    history.write("2.5")
    history.record(.writeOverwritten(Stamp(generation: 2, value: 5), by: Stamp(generation: 2, value: 6)))

    #expect(HistoryEntry.merged(history.list).map(\.outcome) == [nil, .overwritten])
  }

  @Test func `a repetition that wins over another side's write names its writer`() {
    var ours = History()
    var theirs = History()
    for write in ["100.1", "300.1"] { ours.write(write, as: "alice") }
    theirs.receive("100.1")
    theirs.write("200.0", as: "bob")
    theirs.receive("300.1")

    let merged = HistoryEntry.merged(ours.list + theirs.list)

    #expect(merged.summaries == ["100.1 alice +0", "200.0 bob +0", "300.1 alice +0"])
  }

  @Test(arguments: [(writerNode: "a", expected: "300.1 notifier +1"), (writerNode: "b", expected: "300.1 alice +1")])
  func `a received repetition names its writer only if it came from the writer's node`(
    writerNode: String, expected: String
  ) {
    var ours = History()
    var theirs = History()
    for write in ["100.1", "300.1", "400.1"] { ours.write(write, as: "alice") }
    theirs.write("200.0", as: "bob")
    for stamp in ["300.1", "400.1"] { theirs.receive(stamp, from: "b") }

    let merged = HistoryEntry.merged(ours.entries(of: writerNode) + theirs.entries(of: "c"))

    #expect(merged.summaries[2] == expected)
  }

  @Test func `a received repetition is not credited to a writer if another one on its node may have made it`() {
    var ours = History()
    var theirs = History()
    ours.write("100.1", as: "alice")
    ours.write("300.1", as: "bob")
    ours.write("400.1", as: "alice")
    theirs.write("200.0", as: "carol")
    theirs.receive("300.1", from: "a")

    let merged = HistoryEntry.merged(ours.list + theirs.entries(of: "c"))

    #expect(merged.summaries == ["100.1 alice +0", "200.0 carol +0", "300.1 bob +0", "400.1 alice +0"])
  }

  @Test func `a timed repetition by an unknown writer is credited to nobody`() {
    var history = History()
    history.write("2.1.1000.0", as: "alice")
    history.receive("4.1.1000.0")

    let merged = HistoryEntry.merged(history.list)

    #expect(merged.summaries == ["2.1.1000.0 alice +0", "4.1.1000.0 notifier +0"])
  }

  @Test func `merging keeps a notify's token despite clock skew, and does not fold gossip into the notify`() {
    var ours = History()
    var theirs = History()
    // Our clock is ahead, so the notify looks later than its gossip, which `receive` records at second 0.
    ours.notify("1.5", notifier: "x", token: "alice", atSecond: 9)
    ours.receive("2.5")
    theirs.receive("1.5")

    let merged = HistoryEntry.merged(ours.list + theirs.entries(of: "c"))

    #expect(merged.summaries == ["1.5 alice +0", "2.5 notifier +0"])
  }

  @Test func `merging names the original sender of a notify despite clock skew`() {
    var original = History()
    original.notify("1.5", ip: "10.0.0.9", atSecond: 9)
    var relayedByUDP = History()
    relayedByUDP.receive("1.5")
    var relayedByHTTP = History()
    relayedByHTTP.notify("1.5", notifier: "b", ip: "10.0.0.2")

    let merged = HistoryEntry.merged(relayedByUDP.list + original.entries(of: "b") + relayedByHTTP.entries(of: "c"))

    #expect(merged.map(\.via) == ["10.0.0.9"])
  }

  @Test func `a loss marks neither a restored write nor a stamp from another node`() {
    var earlier = History()
    earlier.write("1.1")
    var history = History(restoring: earlier.list)
    history.receive("2.0")
    history.write("3.1")

    for write in ["1.1", "2.0", "3.1"] { history.markUnknown(write) }

    #expect(history.list.map(\.outcome) == [nil, nil, .unknown])
  }

  @Test func `a loss that is recorded before its write still marks it`() {
    var history = History()
    history.markUnknown("1.1")
    history.write("1.1")

    #expect(history.list.map(\.outcome) == [.unknown])
  }

  @Test func `the loss of the last repetition marks its entry`() {
    var history = History()
    for write in ["1.1", "2.1"] { history.write(write) }
    let winner = Stamp(generation: 3, value: 0)

    history.record(.writeOverwritten(Stamp(generation: 2, value: 1), by: winner))

    #expect(history.list.summaries == ["1.1 job +1"])
    #expect(history.list.map(\.overwrittenBy) == [winner])
  }

  @Test func `an unknown outcome marks only the writes that it was reported for`() {
    var history = History()
    history.write("2.0")
    history.receive("3.9")
    history.markUnknown("2.0")
    for write in ["51.0", "52.1", "53.0"] { history.write(write) }
    history.markUnknown("53.0")

    #expect(history.list.map(\.outcome) == [.unknown, nil, nil, nil, .unknown])
  }

  @Test func `merging marks no write of an equal generation until a node reports that it has lost`() {
    var ours = History()
    var theirs = History()
    for write in ["1.20", "2.21"] { ours.write(write) }
    theirs.write("1.99")
    // The merged order is 1.20, 1.99, 2.21.
    #expect(HistoryEntry.merged(ours.list + theirs.list).map(\.outcome) == [nil, nil, nil])

    theirs.record(.writeOverwritten(Stamp(generation: 1, value: 99), by: Stamp(generation: 2, value: 21)))
    #expect(HistoryEntry.merged(ours.list + theirs.list).map(\.outcome) == [nil, .overwritten, nil])
  }

  @Test func `restored entries are listed by stamp and dropped by age`() {
    var earlier = History()
    for write in ["9000.0", "1.1"] { earlier.write(write) }
    var history = History(restoring: earlier.entriesByAge(of: "a"))
    for generation in 2...499 { history.write("\(generation).\(generation)") }
    #expect(history.list.map(\.stamp.generation) == Array(1...499) + [9000])

    // The history is full at 500 entries, and generation 9000 is the oldest.
    history.write("500.500")
    #expect(history.list.map(\.stamp.generation) == Array(1...500))
    #expect(History(restoring: history.list + history.list).list.count == 500)
  }

  @Test func `an overwritten repetition does not hide the next write's changed bit`() {
    var history = History()
    for write in ["1.0", "2.4", "3.4"] { history.write(write) }
    history.receive("3.5")
    history.record(.writeOverwritten(Stamp(generation: 3, value: 4), by: Stamp(generation: 3, value: 5)))

    // From 0 to 4 changes bit 2, and from 4 to 5 changes bit 0.
    #expect(history.list.map(\.changedBit) == [nil, 2, 0])
  }

  @Test func `a write that changes one bit of the previous value names that bit`() {
    var history = History()
    let writes: [(stamp: String, changedBit: Int?)] = [
      ("1.0", nil),
      ("2.\(1 << 40)", 40),
      ("3.0", 40),
      ("4.\(Int64.min)", 63),
      ("4.2", 1),  // Concurrent with the previous write, so it is compared with 3.0.
      ("5.3", 0),
      ("6.0", nil),
    ]

    for write in writes { history.write(write.stamp) }
    history.record(.writeOverwritten(Stamp(generation: 4, value: .min), by: Stamp(generation: 4, value: 2)))

    #expect(history.list.map(\.changedBit) == writes.map(\.changedBit))
    let table = HistoryEntry.table(history.list, hasVoters: false)
    for words in ["1099511627776 (bit 40 on)", " 0 (bit 40 off)", "(bit 63 on)"] { #expect(table.contains(words)) }
    #expect(!table.contains("(bit 0 on)"), "the table names a bit only for values of over three digits")
  }
}

/// The times in the table. The node gets every stamp in 1970, so a time in 2027 can only come from a generation.
struct HistoryTableTests {
  /// 2027-01-05T12:00:00.123456Z.
  private let noon: UInt64 = 1_799_150_400_123_456
  private let second: UInt64 = 1_000_000

  private func rows(_ history: History, hasVoters: Bool = false) -> [[String]] {
    HistoryEntry.table(history.list, hasVoters: hasVoters).cells
  }

  @Test func `without voters, the table has the time of each write, and no generation`() {
    var history = History()
    history.receive("7.0")
    history.receive("\(noon).1")

    let expected = [
      ["TIME", "VALUE", "NODE", "ORIGIN", "OUTCOME"],
      ["1970-01-01T00:00:00.000Z", "0", "a", "brought by b", "-"],
      ["2027-01-05T12:00:00.123Z", "1", "a", "brought by b", "-"],
    ]
    #expect(rows(history) == expected)
  }

  @Test func `with voters, a generation is a count, even if it is as large as a time`() {
    var history = History(hasVoters: true)
    history.receive("\(noon).1")

    let expected = [
      ["TIME", "GENERATION", "VALUE", "NODE", "ORIGIN", "OUTCOME"],
      ["1970-01-01T00:00:00.000Z", "\(noon)", "1", "a", "brought by b", "-"],
    ]
    #expect(rows(history, hasVoters: true) == expected)
  }

  @Test func `the last repetition and the winner of a lost write have the times of their writes`() {
    var history = History()
    let writes = [noon, noon + second].map { Stamp(generation: $0, value: 1) }
    for write in writes { history.add(write, from: .application, at: 0) }

    history.record(.writeOverwritten(writes[1], by: Stamp(generation: noon + 2 * second, value: 0)))

    let outcome = "repeated once until 2027-01-05T12:00:01.123Z, overwritten by 0, written 2027-01-05T12:00:02.123Z"
    #expect(rows(history).last?.last == outcome)
  }

  @Test func `the end of a timer has the time at which it came`() {
    var history = History()
    let timed = Stamp(generation: noon, value: 1, timer: .init(duration: .seconds(60), then: 0))
    history.add(timed, from: .application, at: 0)

    _ = history.add(.timerEnded(timed), via: nil, at: noon + 60 * second)

    #expect(rows(history).map(\.first) == ["TIME", "2027-01-05T12:00:00.123Z", "2027-01-05T12:01:00.123Z"])
  }
}

@Suite(.ownThreads, .timeLimit(.minutes(20))) struct HistoryFileTests {
  private static let golden = repositoryRoot + "/Tests/Golden/0.1.0/plain"
  private let directory = FileManager.default.temporaryDirectory.appendingPathComponent("unum-\(UUID().uuidString)")
  private var path: URL { directory.appendingPathComponent("history") }

  /// Runs `body` on a copy of a data directory of 0.1.0.
  private func withDisk(_ body: (Disk) throws -> Void) async throws {
    try FileManager.default.copyItem(atPath: Self.golden, toPath: directory.path)
    defer { try? FileManager.default.removeItem(at: directory) }
    let disk = try Disk(directory.path, cluster: "unum")
    let result = Result { try body(disk) }
    await disk.close(with: nil, within: .longerThanAnyTest, on: Loopback.group.next())
    try result.get()
  }

  @Test func `a history of the first release keeps every field`() async throws {
    try await withDisk { disk in
      let text = try String(contentsOf: path, encoding: .utf8)
      let entries = HistoryFile(on: disk, node: "b").restored
      #expect(entries.summaries == ["10.1.1800000.-7 alice +3", "17.-2 notifier +0"])
      #expect(text.contains(JSON.text(entries)))
    }
  }

  @Test func `a write that the first release has marked as replaced is read without that mark`() async throws {
    try await withDisk { disk in
      let text = try String(contentsOf: path, encoding: .utf8)
      let replaced = text.replacing(/"outcome":"overwritten","overwritten_by":\{.*?\}/, with: #""outcome":"replaced""#)
      try #require(replaced != text)
      try replaced.write(to: path, atomically: false, encoding: .utf8)

      let entries = HistoryFile(on: disk, node: "a").restored

      #expect(entries.summaries == ["10.1.1800000.-7 alice +3", "17.-2 notifier +0"])
      #expect(entries.map(\.outcome) == [nil, nil])
    }
  }

  @Test func `a full history with long names and numbers is read back`() async throws {
    try await withDisk { disk in
      let name = String(repeating: "n", count: Wire.maximumNameLength)
      var history = History()
      let longestValue = Int.min
      var generation = 1_000_000_000
      for value in longestValue..<longestValue + 500 {
        // Each value is written twice, so that every entry has a repetition.
        for _ in 0..<2 {
          history.write("\(generation).\(value).3600000.\(longestValue)", as: name, isForced: true)
          generation += 2  // A timed write reserves the next generation for the end of its timer.
        }
      }
      let file = HistoryFile(on: disk, node: name)
      file.save(history, at: .sinceBoot)
      file.wait()
      #expect(HistoryFile(on: disk, node: name).restored.count == 500)
    }
  }

  @Test func `a change is saved at once, renewals once a minute, and nothing while idle`() async throws {
    try await withDisk { disk in
      let file = HistoryFile(on: disk, node: "a")
      try FileManager.default.removeItem(at: path)
      var history = History()
      history.begin(with: .initial, from: .initial, at: 0)
      let start = Instant.sinceBoot
      let secondsWithRenewals = 100..<250
      var savedSeconds: [Int] = []

      for step in 0..<100 {
        let second = 5 * step
        // A renewal skips one generation, which is reserved for the end of the timer.
        if secondsWithRenewals.contains(second) { history.write("\(2 * step).1.10000.0") }
        // This report counts as a change.
        if second == 300 { history.record(.writeUnknown(.initial, by: .initial)) }
        file.saveIfDue(history, at: start + .seconds(second))
        file.wait()
        if FileManager.default.fileExists(atPath: path.path) {
          savedSeconds.append(second)
          try FileManager.default.removeItem(at: path)
        }
      }

      // The first timed write is a change. The save at 280 has the last renewals.
      #expect(savedSeconds == [100, 160, 220, 280, 300])
    }
  }

  @Test func `a file with any one wrong byte is refused, or is safe to show`() async throws {
    try await withDisk { disk in
      let bytes = try Data(contentsOf: path)
      let controlCharacters: [UInt8] = [0x00, 0x1B]
      let jsonSyntax: [Unicode.Scalar] = ["\"", "\\", "9", "-", "e"]
      let invalidUTF8: [UInt8] = [0xFF]
      let wrongBytes = controlCharacters + jsonSyntax.map(UInt8.init(ascii:)) + invalidUTF8

      for index in bytes.indices {
        for byte in wrongBytes {
          var damaged = bytes
          damaged[index] = byte
          try damaged.write(to: path)
          let entries = History(restoring: HistoryFile(on: disk, node: "a").restored).list
          let lines = HistoryEntry.table(HistoryEntry.merged(entries), hasVoters: false).split(separator: "\n")
          #expect(lines.allSatisfy { UntrustedText.isVisible(String($0)) })
        }
      }
    }
  }
}
