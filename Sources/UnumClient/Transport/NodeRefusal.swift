// A node's error response, decoded once.

/// An error response from a node, with its problem details (RFC 9457).
public struct NodeRefusal: Hashable, Sendable {
  /// The members of the problem details that the client uses.
  struct Details: Decodable, Hashable {
    let reason: String?
    let detail: String
    /// The message without its outcome and its remedy.
    let cause: String?
    /// The node's name, if the cause names the node.
    let node: String?
    let remedy: String?
    let missingOptions: [String]?

    private enum CodingKeys: String, CodingKey {
      case reason, detail, cause, node, remedy
      case missingOptions = "missing_options"
    }
  }

  /// The HTTP status.
  public let status: Int
  /// The response as the node sent it.
  package let body: String
  let head: NodeHeaders
  /// Nil if the response was not JSON.
  let details: Details?

  init(status: Int, body: String, head: NodeHeaders) {
    self.status = status
    self.body = body
    self.head = head
    details = Details(json: body)
  }

  /// Why the node has refused; nil if the response gives no reason that this release knows.
  public var reason: ErrorReason? { details?.reason.flatMap(ErrorReason.init(rawValue:)) }
  /// A sentence for people.
  public var detail: String { details?.detail ?? String(body.prefix { !$0.isNewline }) }

  var code: StoreError.Code { reason?.code ?? .refused }
  var receipt: Receipt? { Receipt(json: body) }
  var shortfalls: [Shortfall] { ShortfallReport(json: body)?.knownShortfalls ?? [] }
  /// The node's present stamp, if the refusal depends on it.
  var currentStamp: Stamp? {
    guard code.wasWritten == false else { return nil }
    return head.tag ?? Stamp(json: body)
  }
}

/// The field in which an error says that a value was written, but not as asked.
private struct ShortfallReport: Decodable {
  private let shortfalls: [String]?

  /// The shortfalls that this release knows.
  var knownShortfalls: [Shortfall] { shortfalls?.compactMap(Shortfall.init(rawValue:)) ?? [] }
}
