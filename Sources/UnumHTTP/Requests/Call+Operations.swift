// Reads from a request what the node is to do: a write with its condition, or a linearizable read, and how long that may take.

import HTTPTypes
import Hummingbird
import Unum

extension Call {
  /// The write that `/set` or `/add` asks for.
  func write(hasVoters: Bool) async throws(Refusal) -> AgreedOperation {
    let fields = request.headers
    // A client that sends this believes that it may try again, and would add twice.
    guard !hasVoters || !fields.contains(.idempotencyKey) else {
      throw Refusal(
        .badRequest, "idempotency_key",
        "Nothing was written: a node remembers no Idempotency-Key, so leave it out. If-Match with the "
          + "ETag that you read makes a write safe to repeat.")
    }
    guard !fields.contains(.ifNoneMatch) else {
      throw .badRequest(
        "Nothing was written: there is always a value, so a write takes no If-None-Match; leave it out.")
    }
    guard hasVoters || route == .set && !fields.contains(.ifMatch) else { throw Refusal(.noVoters) }
    let number = try await value()
    return AgreedOperation(
      route == .add ? .add(number) : .set(number), if: try Call.condition(in: fields[values: .ifMatch]))
  }

  /// The stamp that must be the present one; nil if any will do.
  /// - Parameter tags: the values of the If-Match fields.
  static func condition(in tags: [String]) throws(Refusal) -> Stamp? {
    guard !tags.isEmpty, tags != ["*"] else { return nil }
    guard tags.count == 1, !tags[0].utf8.contains(UInt8(ascii: ",")), let stamp = Stamp(text: tags[0]) else {
      throw .badRequest(
        "Nothing was written: If-Match is one ETag, as in \"7.5\", or *, and "
          + "\(ForeignText.visible(tags.joined(separator: ", "))) is not.")
    }
    return stamp
  }

  /// How long the node may wait for other nodes, which are the voters and then the holders of copies; nil if the client
  /// does not say.
  func timeout(hasVoters: Bool) throws(Refusal) -> Duration? {
    guard let time = try time("timeout", longest: hasVoters ? Settings.longestAgreementTimeout : WaitTime.longest)
    else { return nil }
    guard try isLinearizable() || route.isWrite else {
      throw .badRequest(
        "Nothing was done: a read takes timeout= only with linearizable. To wait for a change, give after= and wait=.")
    }
    guard !route.isWrite || hasVoters || self["wait"] != nil else {
      throw .badRequest(
        "Nothing was written: without --voters (VOTERS), timeout= is only for copies; say how many too, as in wait=majority."
      )
    }
    return time
  }

  /// Whether the client wants a read that is never behind.
  func isLinearizable() throws(Refusal) -> Bool {
    try parameter("linearizable", is: "true, false or empty") { $0.isEmpty ? true : Bool($0) } ?? false
  }
}
