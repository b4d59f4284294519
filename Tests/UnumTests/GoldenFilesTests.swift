// What releases wrote on their disks, encrypted and signed. The files are in `Tests/Golden`. The data directories never
// change, and must open in every later version. `GoldenDatagramsTests` has the meaning of the plain datagrams.
//
// The expected values are those that the files were written with. `ring(1)` has their key, the test key number 1.

import Foundation
import TestHelpers
import Testing

@testable import Unum
@testable import UnumCore

@Suite(.ownThreads, .timeLimit(.minutes(20))) struct GoldenFilesTests {
  private static let folder = repositoryRoot + "/Tests/Golden"
  private let plain = Stamp(generation: 17, value: -2)
  private let timed = Stamp(generation: 17, value: -2, timer: .init(duration: .seconds(1800), then: -7))

  private let provenance = Provenance(identity: 0x8182_8384, isWrittenAlone: true)

  /// Copies a data directory of a release, and returns the path of the copy.
  private func copy(_ name: String, of release: String = "0.1.0") throws -> String {
    let copy = FileManager.default.temporaryDirectory.appendingPathComponent("unum-\(UUID().uuidString)").path
    try FileManager.default.copyItem(atPath: "\(Self.folder)/\(release)/\(name)", toPath: copy)
    return copy
  }

  /// Opens a copy of a data directory of 0.1.0, as a starting node does. That writes the newest record again, which
  /// must keep its meaning.
  private func open(_ name: String, voters: [String]? = nil) async throws -> Disk {
    let copy = try copy(name)
    defer { try? FileManager.default.removeItem(atPath: copy) }
    var settings = Settings()
    settings.voters = voters.map { VoterSet($0) }
    let cluster = Hash.of(settings.clusterIdentity)

    let bytes = Array(try #require(FileManager.default.contents(atPath: copy + "/value")))
    let store = try DiskFormat.reading(bytes, cluster: cluster).store
    #expect(try DiskFormat.reading(store.image, cluster: cluster).store.last == store.last)

    let disk = try Disk(copy, cluster: settings.clusterIdentity)
    await disk.close()
    #expect(!disk.restored.wasTorn)
    #expect(disk.provenance == Provenance(), "that release knows no identity and no mark")
    return disk
  }

  @Test func `a directory of the first release keeps its value and its members`() async throws {
    let disk = try await open("plain")
    #expect(disk.restored.stamp == plain)
    #expect(disk.restored.timeLeft == nil)
    // The node has never voted, so its record has nothing but an identity.
    #expect(disk.restored.votes == VoterRecord(identity: disk.restored.votes.identity))
    #expect(disk.lastSeen.map(\.address.description) == ["10.0.0.1:7946", "[fd00::1234]:65535"])
    #expect(disk.lastSeen.map(\.lost) == [nil, 1_795_300_020_000_000])
  }

  @Test func `a directory of the first release keeps its timer`() async throws {
    let disk = try await open("timed")
    #expect(disk.restored.stamp == timed)
    #expect(disk.restored.timeLeft == .milliseconds(61_500))
  }

  @Test func `a voter's directory of the first release keeps its promise and its vote`() async throws {
    let disk = try await open("voter", voters: ["c", "a", "b"])
    let earlier = Stamp(generation: 15, value: 150, timer: .init(duration: .seconds(2), then: 3))
    let seats = [
      Seat(holder: 0x1111, round: 30, batch: 41, before: Stamp(generation: 16, value: 160)),
      Seat(holder: Seat.vacant, round: 28), Seat(holder: 0x3333, round: 29, batch: 43, before: earlier),
    ]
    #expect(disk.restored.stamp == timed)
    #expect(disk.restored.votes.identity == 0x1111)
    // The top byte of a proposer is its seat.
    #expect(disk.restored.votes.promised == Ballot(counter: 9, proposer: 0x0200_0000_0000_0005))
    #expect(disk.restored.votes.accepted == Ballot(counter: 8, proposer: 0x0100_0000_0000_0006))
    #expect(disk.restored.votes.state == ConsensusState(round: 30, stamp: timed, seats: seats))
  }

  @Test func `a directory of the first release is not marked by the seeds that it has never stored, if it has members`()
    async throws
  {
    let copy = try copy("plain")
    defer { try? FileManager.default.removeItem(atPath: copy) }

    let disk = try Disk(copy, cluster: "unum", seeds: ["seed-1"])
    await disk.close()

    #expect(disk.provenance == Provenance())
    #expect(disk.lastSeen.count == 2)
  }

  @Test func `a directory of 0.2.0 keeps its identity, its mark and its seeds`() async throws {
    let copy = try copy("marked", of: "0.2.0")
    defer { try? FileManager.default.removeItem(atPath: copy) }
    let directory = try DataDirectory(copy, errors: TransientErrors()) { _, _ in }
    #expect(directory.loadSeeds() == ["seed-1", "[fd00::1234]:65535"])
    #expect(directory.loadSharedGeneration() == 10)
    directory.unlock()

    // The first start writes the record again, which the second one reads.
    for _ in 1...2 {
      let disk = try Disk(copy, cluster: "unum")
      await disk.close()

      #expect(!disk.restored.wasTorn)
      #expect(disk.restored.stamp == timed)
      #expect(disk.restored.timeLeft == .milliseconds(61_500))
      #expect(disk.provenance == provenance)
    }
  }

  @Test(arguments: [(name: "plain", history: [10, 17]), (name: "timed", history: [17])] as [(String, [UInt64])])
  func `a new write wins over a directory of the first release, and extends its history`(
    name: String, history: [UInt64]
  ) async throws {
    let copy = try copy(name)
    defer { try? FileManager.default.removeItem(atPath: copy) }
    // The node must not call the made-up members of the directory.
    if name == "plain" { try FileManager.default.removeItem(atPath: copy + "/members") }
    let first = try await TestNode.start { $0.dataDirectory = copy }
    #expect(first.node.current == (name == "timed" ? timed : plain))

    let written = try await first.node.set(1).stamp
    try await first.stop()

    let second = try await TestNode.start { $0.dataDirectory = copy }
    #expect(written.generation >= Stamp.earliestTime)
    #expect(second.node.current == written)
    #expect(second.node.timeLeft == nil)
    #expect(second.node.history.map(\.stamp.generation) == history + [written.generation])
    try await second.stop()
  }

  @Test func `the first release's history keeps its losses and repetitions`() async throws {
    let copy = try copy("plain")
    defer { try? FileManager.default.removeItem(atPath: copy) }
    try FileManager.default.removeItem(atPath: copy + "/members")
    let one = try await TestNode.start { $0.dataDirectory = copy }

    let entry = try #require(one.node.history.first)

    #expect(entry.overwrittenBy == Stamp(generation: 17, value: -2))
    #expect(entry.repeatedUntil?.count == 3)
    #expect(entry.stamp.timer == Stamp.Timer(duration: .seconds(1800), then: -7))
    try await one.stop()
  }

  @Test func `the encrypted datagrams of every release decrypt to its plain ones`() throws {
    for release in try FileManager.default.contentsOfDirectory(atPath: Self.folder) {
      let encrypted = try datagrams(in: "\(release)/encrypted.txt")
      for (name, plain) in try datagrams(in: "\(release)/datagrams.txt") {
        let ring = try EncryptionFixtures.ring(1)
        // Only the failure message uses this, to show the line that a new release must add.
        let suggestion = try EncryptedNode(ring).send(plain).hexadecimal
        let golden = try #require(encrypted[name], "\(release)/encrypted.txt lacks the line: \(name) \(suggestion)")

        // The receiver needs another boot id than the sender's 1, or it would take the datagram for its own.
        let decrypted = EncryptedNode(ring, boot: 2).receive(golden)

        #expect(decrypted == .success(plain), "\(name) of \(release)")
      }
    }
  }

  @Test(arguments: [
    (isOfMember: false, golden: "SiCHfcePD/4bXsfTiw1RLluEZkEtbXqtqdCp6Vd4GLQ="),
    (isOfMember: true, golden: "o1pmhFLCYvSUSwDwBSfJedzh7M5RdgIyazd0qsshzrI="),
  ])
  func `a notify is signed as in 0.2.0`(isOfMember: Bool, golden: String) throws {
    let notifyKeys = NotifyKeys(try EncryptionFixtures.ring(1), cluster: "unum")
    let notify = NotifyContent(timed, by: "n1", provenance: isOfMember ? provenance : nil)

    #expect(notifyKeys.isValidSignature(golden, for: notify))
    #expect(notifyKeys.signature(of: notify) == golden)
  }

  @Test func `the encrypted notifies of 0.2.0 decrypt, with their identity and their mark`() throws {
    let golden = try datagrams(in: "0.2.0/notifies.txt")
    let ring = try EncryptionFixtures.ring(1)
    let notifies = [
      "untimed": NotifyContent(plain, by: "n1", provenance: Provenance()),
      "marked": NotifyContent(timed, by: "n1", provenance: provenance),
    ]
    for (name, notify) in notifies {
      let body = try #require(golden[name])

      #expect(NotifyKeys(ring, cluster: "unum").decrypt(body) == notify)
      #expect(NotifyBody.decrypt(body, with: ring.first, cluster: Hash.of("unum")) == NotifyBody.encode(notify))
    }
  }

  @Test func `the encrypted notifies of the first release decrypt, and differ from ours only in unused bytes`() throws {
    let golden = try datagrams(in: "0.1.0/notifies.txt")
    let ring = try EncryptionFixtures.ring(1)
    for (name, stamp) in [("untimed", plain), ("timed", timed)] {
      let body = try #require(golden[name])
      let notify = try #require(NotifyKeys(ring, cluster: "unum").decrypt(body))

      #expect(notify == NotifyContent(stamp, by: "n1", provenance: nil))
      var plaintext = try #require(NotifyBody.decrypt(body, with: ring.first, cluster: Hash.of("unum")))
      for unused in [16..<32, 48..<50].joined() { plaintext[unused] = 0 }
      #expect(plaintext == NotifyBody.encode(notify))
    }
  }

  /// Reads a file that has a name and a datagram in hexadecimal on each line.
  private func datagrams(in file: String) throws -> [String: [UInt8]] {
    let text = try String(contentsOfFile: "\(Self.folder)/\(file)", encoding: .utf8)
    let entries = try text.split(separator: "\n").map { line in
      let words = line.split(separator: " ")
      let name = String(words[0])
      return (name, try [UInt8](hexadecimal: words[1]))
    }
    return Dictionary(uniqueKeysWithValues: entries)
  }
}
