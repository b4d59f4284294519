// The file of keys, and the signatures that its keys make.
//
// `ring(2, 1)` has the test keys number 2 and 1, and encrypts with the first of them.

import TestHelpers
import Testing
import UnumCore
import UnumText

@testable import Unum

@Suite(.ownThreads) struct KeyFileTests {
  private static let keyTexts = [keyText(1), keyText(2)]

  /// A fixed key in base64, which differs for each number.
  private static func keyText(_ number: UInt8) -> String {
    let bytes: [UInt8] = (0..<32).map { index in index * 7 + number }
    return Base64.text(bytes)
  }

  private func parse(_ text: String, mode: EncryptionMode = .require) throws(SecretError) -> KeyRing<ClusterKey> {
    try ClusterKeys.ring(in: text, mode: mode)
  }

  @Test func `a file has a key on each line, and may name the mode`() throws {
    let byteOrderMark = "\u{FEFF}"
    let lines = "# ours\n\n \(Self.keyTexts[0])\t\r\n\(Self.keyTexts[1])\n"
    let text = byteOrderMark + lines

    let keys = try parse(text)

    let first = try parse(Self.keyTexts[0]).first
    #expect(keys.keys.count == 2)
    #expect(keys.mode == .require)
    #expect(keys.first == first)
    #expect(try parse(text + "prefer\n").mode == .prefer)
    #expect(try parse(text, mode: .accept).mode == .accept)
    // A mode in the file wins over the caller's.
    #expect(try parse("require\n" + lines, mode: .accept).mode == .require)
  }

  @Test func `a malformed file is refused without being quoted`() throws {
    let key = Self.keyTexts[0]
    let cases = [
      ("", "has no key"),
      ("# nothing\naccept\n", "has no key"),
      (String(key.dropLast()), "line 1 is not a key"),
      (String(key.dropFirst(4)), "line 1 is not a key"),
      ("\n" + key + key, "line 2 is not a key"),
      ("write " + key, "line 1 is not a single word"),
      (key + "\n" + key, "line 2 repeats a key"),
      ("accept\n" + key + "\nrequire", "line 3 names a second mode"),
      ("Accept\n" + key, "line 1 is not a key"),
      // Without its padding, the text decodes to 33 bytes instead of 32.
      (key.replacing("=", with: "A"), "line 1 is not a key"),
    ]

    for (text, problem) in cases {
      let error = #expect(throws: SecretError.self, "\(text)") { try parse(text) }
      #expect(error?.problem.hasPrefix(problem) == true, "\(text): \(String(describing: error))")
      #expect(!String(describing: error).contains(key.prefix(8)))
    }
  }

  /// The vectors of RFC 4648, section 10.
  @Test func `base64 accepts only the canonical encoding`() {
    let vectors = ["": "", "f": "Zg==", "fo": "Zm8=", "foo": "Zm9v", "foob": "Zm9vYg==", "foobar": "Zm9vYmFy"]
    for (bytes, text) in vectors {
      #expect(Base64.text(Array(bytes.utf8)) == text)
      #expect(Base64.bytes(Array(text.utf8)) == Array(bytes.utf8))
    }

    // These have wrong padding, unused bits that are not zero, or characters outside the alphabet.
    for text in ["Zg", "Zg=", "Zh==", "Z===", "====", "Zm9v\n", "Zm9=", "Z=9v", "Zm-v", "=m9v"] {
      #expect(Base64.bytes(Array(text.utf8)) == nil, "\(text)")
    }
  }

  @Test func `each new key is different`() throws {
    #expect(ClusterKey.random() != ClusterKey.random())
    #expect(try parse(Base64.text(ClusterKey.random())).keys.count == 1)
  }
}

@Suite(.ownThreads) struct NotifyKeysTests {
  private static let stamp = Stamp(generation: 7, value: -5)

  @Test(arguments: [(EncryptionMode.accept, false), (.prefer, true), (.require, true)])
  func `notifies are encrypted in the same modes as datagrams`(mode: EncryptionMode, encrypts: Bool) throws {
    #expect(NotifyKeys(try EncryptionFixtures.ring(1, mode: mode), cluster: "unum").encrypts == encrypts)
  }

  @Test func `a signature is for exactly one notify, one cluster and one key`() throws {
    let ours = NotifyKeys(try EncryptionFixtures.ring(1), cluster: "unum")
    let signature = ours.signature(of: NotifyContent(Self.stamp, by: "n1"))
    func isValid(
      _ signature: String, keys: NotifyKeys = ours, stamp: Stamp = Self.stamp, notifier: String = "n1"
    ) -> Bool {
      keys.isValidSignature(signature, for: NotifyContent(stamp, by: notifier))
    }
    let rotated = NotifyKeys(try EncryptionFixtures.ring(2, 1), cluster: "unum")
    let otherCluster = NotifyKeys(try EncryptionFixtures.ring(1), cluster: "other")
    let otherKey = NotifyKeys(try EncryptionFixtures.ring(2), cluster: "unum")

    #expect(isValid(signature))
    #expect(isValid(signature, keys: rotated))
    #expect(!isValid(signature, keys: otherCluster))
    #expect(!isValid(signature, keys: otherKey))
    #expect(!isValid(signature, stamp: Stamp(generation: 8, value: -5)))
    #expect(!isValid(signature, stamp: Stamp(generation: 7, value: 5)))
    #expect(!isValid(signature, notifier: "n2"))
    #expect(!isValid(signature, notifier: ""))
    for damaged in ["", "x", String(signature.dropLast()), signature + "=", flippingOneBit(of: signature)] {
      #expect(!isValid(damaged))
    }
  }

  /// Each identity and mark, and an outsider's lack of both.
  private static let provenances: [Provenance?] = [
    nil, Provenance(), Provenance(identity: 1), Provenance(identity: 1 << 24), Provenance(identity: .max),
    Provenance(isWrittenAlone: true), Provenance(identity: 1, isWrittenAlone: true),
  ]

  @Test(arguments: provenances)
  func `a signature covers the identity and the mark`(signed: Provenance?) throws {
    let keys = NotifyKeys(try EncryptionFixtures.ring(1), cluster: "unum")
    let signature = keys.signature(of: NotifyContent(Self.stamp, by: "n1", provenance: signed))

    let accepted = Self.provenances.filter {
      keys.isValidSignature(signature, for: NotifyContent(Self.stamp, by: "n1", provenance: $0))
    }

    #expect(accepted == [signed])
  }

  @Test func `a member's signature does not pass for an outsider whose name ends with the identity's bytes`() throws {
    let keys = NotifyKeys(try EncryptionFixtures.ring(1), cluster: "unum")
    // The identity's bytes are the letters "abcd".
    let signature = keys.signature(of: NotifyContent(Self.stamp, by: "n1", provenance: .init(identity: 0x6162_6364)))

    #expect(!keys.isValidSignature(signature, for: NotifyContent(Self.stamp, by: "n1abcd\0")))
  }

  @Test(arguments: provenances)
  func `an encrypted notify keeps the identity and the mark, and its size shows neither`(provenance: Provenance?) throws
  {
    let keys = NotifyKeys(try EncryptionFixtures.ring(1), cluster: "unum")
    let notify = NotifyContent(Self.stamp, by: "n1", provenance: provenance)

    let body = try #require(keys.encrypt(notify))

    #expect(keys.decrypt(body) == notify)
    #expect(body.count == (provenance == nil ? 167 : 172))
  }

  private func flippingOneBit(of signature: String) -> String {
    var bytes = Base64.bytes(Array(signature.utf8))!
    bytes[0] ^= 0b1000
    return Base64.text(bytes)
  }
}
