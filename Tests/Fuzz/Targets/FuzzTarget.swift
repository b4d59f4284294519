// The entry functions of the fuzzer, by name: bytes in, a broken rule or nothing out.
//
// A broken rule throws and does not trap, so that the same functions serve libFuzzer, which wants a crash, and `swift
// test`, which wants to go on with the next file of the corpus. A trap in the code under test is a finding in both.
// All targets share one program, because each program would take a minute to link.

/// The targets. The raw value names one on the command line, in the corpus and in the directory of crashes.
package enum FuzzTarget: String, CaseIterable, Sendable {
  /// Any bytes as a datagram.
  case decoder
  /// Datagrams that are decoded and encoded again, and messages that are encoded and decoded.
  case roundtrip
  /// A node, a history of events and its clocks.
  case node
  /// The same for a node in a cluster with voters.
  case voters
  /// Pages of members and queues of rumours.
  case pages
  /// Options, variables, hosts and addresses.
  case options
  /// Encrypted datagrams, and what clients send as a token.
  case encryption
  /// Encrypted notifies, and their plaintext.
  case notify
  /// What a client sends to the HTTP server.
  case server

  /// Runs the code under test on these bytes.
  package func run(_ bytes: [UInt8]) throws(BrokenRule) {
    switch self {
    case .decoder: try WireTarget.runDecoder(bytes)
    case .roundtrip: try WireTarget.runRoundTrip(bytes)
    case .node: try NodeTarget.run(bytes)
    case .voters: try VotersTarget.run(bytes)
    case .pages: try PagesTarget.run(bytes)
    case .options: try OptionsTarget.run(bytes)
    case .encryption: try EncryptionTarget.run(bytes)
    case .notify: try NotifyBodyTarget.run(bytes)
    case .server: try ServerTarget.run(bytes)
    }
  }
}

/// Something happened that must never happen.
package struct BrokenRule: Error, CustomStringConvertible {
  package let description: String
  init(_ description: String) { self.description = description }
}

/// Throws `failure` unless the condition holds.
func expect(_ condition: Bool, _ failure: @autoclosure () -> String) throws(BrokenRule) {
  if !condition { throw BrokenRule(failure()) }
}
