// How the history folds repetitions, merges, and is kept in its file. Real processes are for `Tests/System`.

import Foundation
import NIOPosix
import TestHelpers
import Testing
import UnumCore
import UnumText

@testable import Unum

extension History {
  /// Records a client's write, one second after that of the generation before.
  fileprivate mutating func write(_ text: String, as token: String = "job", host: Int = 1, isForced: Bool = false) {
    let stamp = Stamp(text: text)!
    let address = Address(ipv4: 0x0A00_0000 + UInt32(host), port: UInt16(truncatingIfNeeded: stamp.generation))
    add(stamp, from: .client((address, token)), isForced: isForced, at: stamp.generation * 1_000_000)
  }

  fileprivate mutating func hear(_ text: String) { add(Stamp(text: text)!, from: .notifier("b", via: nil), at: 0) }

  fileprivate mutating func lose(_ report: Report) { _ = add(report, via: nil, at: 0) }

  fileprivate var list: [HistoryEntry] { entries(of: "a") }
}

extension [HistoryEntry] {
  /// Each entry's stamp, writer, and count of repetitions.
  fileprivate var brief: [String] {
    map { "\($0.stamp.text) \($0.token ?? $0.origin.rawValue) +\($0.repetitions.count)" }
  }
}

struct HistoryTests {
  @Test func `a notify without a name shows its sender, but only in the history`() {
    var history = History()
    let stamp = Stamp(generation: 20, value: 11)
    history.add(stamp, from: .notifier("", via: (Address(ipv4: 0x0A00_0001, port: 1), nil)), at: 0)
    #expect(HistoryEntry.table(history.list).contains(" sent by 10.0.0.1 "))
    #expect(history.origin(of: stamp) == "sent to /notify")
  }

  @Test(arguments: [HistoryEntry.WriteStatus.overwritten, .unknown, .replaced])
  func `the table shows only outcomes in which a write may be lost`(outcome: HistoryEntry.WriteStatus) {
    var entry = HistoryEntry(.initial, from: .application, isForced: false, at: 0, on: "a", repeated: nil)
    entry.outcome = outcome
    #expect(HistoryEntry.table([entry]).contains(outcome.rawValue) == (outcome != .replaced))
  }

  @Test func `an entry's times are dates, and are text for any encoder`() throws {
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
    for generation in stride(from: 2, to: 1802, by: 3) {
      history.write("\(generation).5")
      history.hear("\(generation + 1).5")
      history.write("\(generation + 2).5", as: "cron")
    }
    #expect(history.list.brief == ["1.5 alice +0", "2.5 job +599", "3.5 notifier +599", "4.5 cron +599"])
    #expect(HistoryEntry.table(history.list).contains("repeated 599 times until 1970-01-01T00:30:01.000Z"))
  }

  @Test(arguments: [false, true]) func `a job with ever new addresses is known by its token`(isForced: Bool) {
    var history = History()
    for turn in 1...600 { history.write("\(turn * 7).5", host: turn, isForced: isForced) }
    #expect(history.list.map(\.from) == ["10.0.0.1", "10.0.0.2", "10.0.0.3", "10.0.0.4", nil])
    #expect(history.list.brief.last == "35.5 job +595")
  }

  @Test(arguments: [["1.5", "3.5"], ["1.5", "3.5", "2.6", "4.6"], ["1.5", "2.5.1000.0", "4.5"]])
  func `a write that may have changed the value is not folded`(writes: [String]) {
    var history = History()
    for write in writes { history.write(write) }
    #expect(history.list.map(\.stamp.text) == writes.sorted())
  }

  @Test func `only a timed repetition is kept out of the log`() {
    var history = History()
    let stamps = ["1.5", "2.5", "3.5.1000.0", "5.5.1000.0"].map { Stamp(text: $0)! }
    let areQuiet = stamps.map { history.add($0, from: .application, at: 0) }
    #expect(areQuiet == [false, false, false, true])
  }

  @Test func `merging counts each repetition once, across nodes, restarts and copies`() {
    var (first, other) = (History(), History())
    other.write("1.5", as: "alice")
    for generation in 2...9 { other.hear("\(generation).5") }
    for generation in 2...4 { first.write("\(generation).5") }
    var second = History(restoring: first.list)
    second.begin(with: Stamp(generation: 4, value: 5), from: .disk, at: 0)
    for generation in 5...9 { second.write("\(generation).5") }
    #expect(second.list.brief == ["2.5 job +2", "5.5 job +4"])
    #expect(HistoryEntry.merged(first.list + second.list + other.list).brief == ["1.5 alice +0", "2.5 job +7"])
    #expect(HistoryEntry.merged(other.list).brief == ["1.5 alice +0", "9.5 notifier +0"])
  }

  @Test func `merging does not fold an overwritten write into one that was kept`() {
    var earlier = History()
    earlier.write("1.5")
    var history = History(restoring: earlier.list)
    history.write("2.5")
    history.lose(.writeOverwritten(Stamp(generation: 2, value: 5), by: Stamp(generation: 2, value: 6)))
    #expect(HistoryEntry.merged(history.list).map(\.outcome) == [nil, .overwritten])
  }

  @Test func `a repetition that wins over another side's write names its writer`() {
    var (ours, theirs) = (History(), History())
    for write in ["100.1", "300.1"] { ours.write(write, as: "alice", isForced: true) }
    theirs.hear("100.1")
    theirs.write("200.0", as: "bob", isForced: true)
    theirs.hear("300.1")
    #expect(HistoryEntry.merged(ours.list + theirs.list).brief == ["100.1 alice +0", "200.0 bob +0", "300.1 alice +0"])
  }

  @Test(arguments: ["a", "b"]) func `an earlier repetition names its writer only if it came from that node`(
    node: String
  ) {
    var (ours, theirs) = (History(), History())
    for write in ["100.1", "300.1", "400.1"] { ours.write(write, as: "alice", isForced: true) }
    theirs.write("200.0", as: "bob", isForced: true)
    for stamp in ["300.1", "400.1"] { theirs.hear(stamp) }
    let merged = HistoryEntry.merged(ours.entries(of: node) + theirs.entries(of: "c"))
    let expected = node == "b" ? "300.1 alice +1" : "300.1 notifier +1"
    #expect(merged.brief[2] == expected)
  }

  @Test func `a timed repetition by an unknown writer is credited to nobody`() {
    var history = History()
    history.write("2.1.1000.0", as: "alice")
    history.hear("4.1.1000.0")
    #expect(HistoryEntry.merged(history.list).brief == ["2.1.1000.0 alice +0", "4.1.1000.0 notifier +0"])
  }

  @Test func `a notify keeps its token whatever the clocks say, and gets no repetitions of others`() {
    var (ours, theirs) = (History(), History())
    ours.add(Stamp(generation: 1, value: 5), from: .notifier("x", via: (nil, "alice")), at: 9_000_000)
    ours.hear("2.5")
    theirs.hear("1.5")
    #expect(HistoryEntry.merged(ours.list + theirs.entries(of: "c")).brief == ["1.5 alice +0", "2.5 notifier +0"])
  }

  @Test func `the sender of a notify wins over members that passed it on, whatever the clocks say`() {
    var (first, byDatagram, byTicker) = (History(), History(), History())
    let stamp = Stamp(generation: 1, value: 5)
    first.add(stamp, from: .notifier("", via: (Address(ipv4: 0x0A00_0009, port: 1), nil)), at: 9_000_000)
    byDatagram.hear("1.5")
    byTicker.add(stamp, from: .notifier("b", via: (Address(ipv4: 0x0A00_0002, port: 1), nil)), at: 0)
    let merged = HistoryEntry.merged(byDatagram.list + first.entries(of: "b") + byTicker.entries(of: "c"))
    #expect(merged.map(\.via) == ["10.0.0.9"])
  }

  @Test func `the losses of a run neither displace older outcomes nor change restored ones`() {
    var earlier = History()
    earlier.write("1.1")
    var history = History(restoring: earlier.list)
    history.write("2.2")
    history.lose(.writeOverwritten(Stamp(generation: 2, value: 2), by: Stamp(generation: 2, value: 3)))
    for generation: UInt64 in 3...1200 {
      history.write("\(generation).5")
      let stamp = Stamp(generation: generation + 1, value: 5)
      history.lose(generation < 600 ? .writesUnknown(1, since: stamp) : .writesReplaced(through: stamp))
    }
    #expect(history.list.map(\.outcome) == [nil, .overwritten, .unknown])
  }

  @Test func `unknown outcomes of different runs stay with their writes`() {
    var history = History()
    history.write("2.0")
    history.lose(.writesUnknown(1, since: Stamp(generation: 50, value: 1)))
    for write in ["51.0", "52.1", "53.0"] { history.write(write) }
    history.lose(.writesUnknown(1, since: Stamp(generation: 90, value: 1)))
    #expect(history.list.map(\.outcome) == [.unknown, nil, nil, .unknown])
  }

  @Test func `rival writes are unknown until a node says which has lost`() {
    var (ours, theirs) = (History(), History())
    for write in ["1.20", "2.21"] { ours.write(write) }
    theirs.write("1.99")
    #expect(HistoryEntry.merged(ours.list + theirs.list).map(\.outcome) == [.unknown, .unknown, nil])
    theirs.lose(.writeOverwritten(Stamp(generation: 1, value: 99), by: Stamp(generation: 2, value: 21)))
    #expect(HistoryEntry.merged(ours.list + theirs.list).map(\.outcome) == [nil, .overwritten, nil])
  }

  @Test func `restored entries are listed by stamp and dropped by age`() {
    var earlier = History()
    for write in ["9000.0", "1.1"] { earlier.write(write) }
    var history = History(restoring: earlier.entriesByAge(of: "a"))
    for generation in 2...499 { history.write("\(generation).\(generation)") }
    #expect(history.list.map(\.stamp.generation) == Array(1...499) + [9000])
    history.write("500.500")
    #expect(history.list.map(\.stamp.generation) == Array(1...500))
    #expect(History(restoring: history.list + history.list).list.count == 500)
  }

  @Test func `a write is still the base of a bit's change if only its repetition was overwritten`() {
    var history = History()
    for write in ["1.0", "2.4", "3.4"] { history.write(write) }
    history.hear("3.5")
    history.lose(.writeOverwritten(Stamp(generation: 3, value: 4), by: Stamp(generation: 3, value: 5)))
    #expect(history.list.map(\.changedBit) == [nil, 2, 0])
  }

  @Test func `a change of one bit is named, against the value that it was written on`() {
    var history = History()
    for write in ["1.0", "2.\(1 << 40)", "3.0", "4.\(Int64.min)", "4.2", "5.3", "6.0"] { history.write(write) }
    history.lose(.writeOverwritten(Stamp(generation: 4, value: .min), by: Stamp(generation: 4, value: 2)))
    #expect(history.list.map(\.changedBit) == [nil, 40, 40, 63, 1, 0, nil])
    let table = HistoryEntry.table(history.list)
    for words in ["1099511627776 (bit 40 on)", " 0 (bit 40 off)", "(bit 63 on)"] { #expect(table.contains(words)) }
    #expect(!table.contains("(bit 0 on)"))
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
    await disk.close(with: nil, within: .unreached, on: Loopback.group.next())
    try result.get()
  }

  @Test func `a history of the first release keeps every field`() async throws {
    try await withDisk { disk in
      let text = try String(contentsOf: path, encoding: .utf8)
      let entries = HistoryFile(on: disk, node: "b").restored
      #expect(entries.brief == ["10.1.1800000.-7 alice +3", "17.-2 notifier +0"])
      #expect(text.contains(JSON.text(entries)))
    }
  }

  @Test func `a full history with long names and numbers is read back`() async throws {
    try await withDisk { disk in
      let name = String(repeating: "n", count: Wire.maximumNameLength)
      var history = History()
      for turn in 0..<1000 {
        history.write("\(1_000_000_000 + 2 * turn).\(Int.min + turn / 2).3600000.\(Int.min)", as: name, isForced: true)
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
      let saves = stride(from: 0, to: 500, by: 5).filter { second in
        if (100..<250).contains(second) { history.write("\(second / 5 * 2).1.10000.0") }
        if second == 300 { history.lose(.writesReplaced(through: .initial)) }
        file.saveIfDue(history, at: start + .seconds(second))
        file.wait()
        return (try? FileManager.default.removeItem(at: path)) != nil
      }
      #expect(saves == [100, 160, 220, 280, 300])
    }
  }

  @Test func `a file with any one wrong byte is refused, or is safe to show`() async throws {
    try await withDisk { disk in
      let bytes = try Data(contentsOf: path)
      for index in bytes.indices {
        for byte in Array("\0\u{1B}\"\\9-e".utf8) + [0xFF] {
          var damaged = bytes
          damaged[index] = byte
          try damaged.write(to: path)
          let entries = History(restoring: HistoryFile(on: disk, node: "a").restored).list
          let lines = HistoryEntry.table(HistoryEntry.merged(entries)).split(separator: "\n")
          #expect(lines.allSatisfy { UntrustedText.isVisible(String($0)) })
        }
      }
    }
  }
}
