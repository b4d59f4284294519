// The file of keys, and the signatures that its keys make.

import TestHelpers
import Testing
import UnumCore
import UnumText

@testable import Unum

@Suite(.ownThreads) struct KeyFileTests {
  private static let texts = (1...3).map { number in Base64.text((0..<32).map { $0 &* 7 &+ UInt8(number) }) }

  private func ring(_ text: String, mode: EncryptionMode = .require) throws(SecretError) -> KeyRing<ClusterKey> {
    try ClusterKeys.ring(in: Array(text.utf8), mode: mode)
  }

  @Test func `a file has a key on each line, and may name the mode`() throws {
    let text = "\u{FEFF}# ours\n\n \(Self.texts[0])\t\r\n\(Self.texts[1])\n"
    let keys = try ring(text)
    let first = try ring(Self.texts[0]).first
    #expect(keys.keys.count == 2)
    #expect(keys.mode == .require)
    #expect(keys.first == first)
    #expect(try ring(text + "prefer\n").mode == .prefer)
    #expect(try ring(text, mode: .accept).mode == .accept)
    #expect(try ring("require\n" + text.dropFirst(), mode: .accept).mode == .require)
  }

  @Test func `a malformed file is refused without being quoted`() throws {
    let key = Self.texts[0]
    let cases = [
      ("", "has no key"), ("# nothing\naccept\n", "has no key"), (String(key.dropLast()), "line 1 is not a key"),
      (String(key.dropFirst(4)), "line 1 is not a key"), ("\n" + key + key, "line 2 is not a key"),
      ("write " + key, "line 1 is not a single word"), (key + "\n" + key, "line 2 repeats a key"),
      ("Accept\n" + key, "line 1 is not a key"), (key.replacing("=", with: "A"), "line 1 is not a key"),
    ]
    for (text, problem) in cases {
      let found = #expect(throws: SecretError.self, "\(text)") { try ring(text) }
      #expect(found?.problem.hasPrefix(problem) == true, "\(text): \(String(describing: found))")
      #expect(!"\(String(describing: found))".contains(key.prefix(8)))
    }
  }

  /// The vectors of RFC 4648, section 10.
  @Test func `base64 has one text for each key`() {
    let vectors = ["": "", "f": "Zg==", "fo": "Zm8=", "foo": "Zm9v", "foob": "Zm9vYg==", "foobar": "Zm9vYmFy"]
    for (bytes, text) in vectors {
      #expect(Base64.text(Array(bytes.utf8)) == text)
      #expect(Base64.bytes(Array(text.utf8)) == Array(bytes.utf8))
    }
    for text in ["Zg", "Zg=", "Zh==", "Z===", "====", "Zm9v\n", "Zm9=", "Z=9v", "Zm-v", "=m9v"] {
      #expect(Base64.bytes(Array(text.utf8)) == nil, "\(text)")
    }
  }

  @Test func `each new key is different`() throws {
    #expect(ClusterKey.random() != ClusterKey.random())
    #expect(try ring(Base64.text(ClusterKey.random())).keys.count == 1)
  }
}

@Suite(.ownThreads) struct NotifyKeysTests {
  private static let stamp = Stamp(generation: 7, value: -5)
  private static let lineage = Lineage(recent: 1, older: 2)

  @Test(arguments: [(EncryptionMode.accept, false), (.prefer, true), (.require, true)])
  func `notifies are encrypted in the same modes as datagrams`(mode: EncryptionMode, encrypts: Bool) throws {
    #expect(NotifyKeys(try EncryptionFixtures.ring(1, mode: mode), cluster: "unum").encrypts == encrypts)
  }

  @Test func `a signature is for exactly one notify, one cluster and one key`() throws {
    let ours = NotifyKeys(try EncryptionFixtures.ring(1), cluster: "unum")
    let text = ours.signature(of: Self.stamp, Self.lineage, by: "n1")
    let rotated = NotifyKeys(try EncryptionFixtures.ring(2, 1), cluster: "unum")
    #expect(ours.isValidSignature(text, for: Self.stamp, Self.lineage, by: "n1"))
    #expect(rotated.isValidSignature(text, for: Self.stamp, Self.lineage, by: "n1"))
    let others = [
      (Stamp(generation: 8, value: -5), Self.lineage, "n1"), (Stamp(generation: 7, value: 5), Self.lineage, "n1"),
      (Self.stamp, .unknown, "n1"), (Self.stamp, Self.lineage, "n2"), (Self.stamp, Self.lineage, ""),
    ]
    for (stamp, lineage, name) in others { #expect(!ours.isValidSignature(text, for: stamp, lineage, by: name)) }
    for strange in ["", "x", String(text.dropLast()), text + "=", Self.text(of: text, withoutBit: 3)] {
      #expect(!ours.isValidSignature(strange, for: Self.stamp, Self.lineage, by: "n1"))
    }
    for other in [
      NotifyKeys(try EncryptionFixtures.ring(1), cluster: "other"),
      NotifyKeys(try EncryptionFixtures.ring(2), cluster: "unum"),
    ] {
      #expect(!other.isValidSignature(text, for: Self.stamp, Self.lineage, by: "n1"))
    }
  }

  private static func text(of signature: String, withoutBit bit: Int) -> String {
    var bytes = Base64.bytes(Array(signature.utf8)) ?? []
    bytes[bit / 8] ^= 1 << (bit % 8)
    return Base64.text(bytes)
  }
}
