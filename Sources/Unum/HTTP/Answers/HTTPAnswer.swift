// An answer, and its bytes.
//
// An answer is one buffer, written at once: status line, fields and body. The answer to `GET /get` is made once for
// each value that a client asks for (see `PreparedAnswer`). Rejected: response parts through NIO's encoder, which
// allocates for each field and costs a third of the throughput.

import NIOCore
package import UnumCore

/// What happens to the connection after an answer.
package enum Persistence: Equatable, Sendable {
  /// It stays open, which is the default of HTTP/1.1.
  case keep
  /// It stays open, and the answer says so: an HTTP/1.0 client asked for it.
  case keepExplicitly
  /// It is closed.
  case close
}

/// An answer that is not yet tied to a connection.
package struct HTTPAnswer: Equatable, Sendable {
  package var status: HTTPStatus
  /// The media type; nil for an answer without a body.
  package var type: String?
  /// The stamp that the answer is about, which becomes its entity tag. Numbers are cheaper to serialize than a string.
  package var tag: Stamp?
  /// More fields, each with its line end.
  package var fields = ""
  package var body = ""

  private static let plainText = "text/plain; charset=utf-8"
  /// The media type of an event stream.
  static let eventStream = "text/event-stream"
  /// No cache may keep an answer, least of all the answer to a GET that writes.
  static let noStore = "Cache-Control: no-store\r\n"

  /// Text for people. A value comes bare, as in the original; sentences end with a newline.
  package static func text(_ text: String, status: HTTPStatus = .ok, fields: String = "") -> HTTPAnswer {
    HTTPAnswer(status: status, type: plainText, fields: fields, body: text)
  }

  /// JSON for programs.
  package static func json(_ json: String, status: HTTPStatus = .ok, fields: String = "") -> HTTPAnswer {
    HTTPAnswer(status: status, type: "application/json", fields: fields, body: json + "\n")
  }

  /// An error: a sentence, or problem details (RFC 9457) for programs.
  package init(_ httpError: HTTPError) {
    status = httpError.status
    fields = HTTPAnswer.noStore
    if let allow = httpError.allow { fields += "Allow: \(allow)\r\n" }
    if let challenge = httpError.challenge { fields += "WWW-Authenticate: \(challenge)\r\n" }
    if let seconds = httpError.retryAfter { fields += "Retry-After: \(seconds)\r\n" }
    switch httpError.form {
    case .text:
      type = HTTPAnswer.plainText
      body = httpError.sentence + "\n"
    case .json:
      type = HTTPAnswer.problemType
      body = HTTPAnswer.problem(status, httpError.sentence, reason: httpError.reason)
    }
  }

  static let problemType = "application/problem+json"

  /// Problem details, with extra members. `about:blank` means that the status says it all (RFC 9457, section 4.2.1).
  static func problem(
    _ status: HTTPStatus, _ sentence: String, reason: String? = nil, _ more: [(String, String)] = []
  ) -> String {
    var members = [
      ("type", JSON.string("about:blank")), ("title", JSON.string(status.reason)), ("status", "\(status.rawValue)"),
      ("detail", JSON.string(sentence)),
    ]
    if let reason { members.append(("reason", JSON.string(reason))) }
    return JSON.object(members + more) + "\n"
  }

  package init(
    status: HTTPStatus, type: String? = nil, tag: Stamp? = nil, fields: String = "", body: String = ""
  ) {
    self.status = status
    self.type = type
    self.tag = tag
    self.fields = fields
    self.body = body
  }

  /// The size of the longest head, without the added fields. With less, the buffer would be copied once; more is never
  /// used.
  private static let headRoom = 192

  /// The fields that every answer has, for answers of this second.
  /// - Parameter wall: microseconds since 1970.
  static func commonFields(at wall: UInt64) -> String {
    // RFC 9110 (section 6.6.1) requires the date. The other two keep browsers from taking an answer for a script, and
    // from giving it to a page of another site.
    "Date: \(Timestamp.http(microseconds: wall))\r\nX-Content-Type-Options: nosniff\r\n"
      + "Cross-Origin-Resource-Policy: same-origin\r\n"
  }

  /// The bytes of the answer. A HEAD request gets the fields that GET would have given, and no body.
  /// - Parameter commonFields: the fields that the connection table has prepared for this second.
  func serialized(_ persistence: Persistence, isHead: Bool = false, commonFields: String) -> ByteBuffer {
    var bytes = AnswerBytes(
      capacity: HTTPAnswer.headRoom + commonFields.utf8.count + fields.utf8.count + body.utf8.count)
    if status == .ok, type == HTTPAnswer.plainText {
      // Nearly every answer that is not prebuilt answers a write.
      bytes.add("HTTP/1.1 200 OK\r\nContent-Type: text/plain; charset=utf-8")
    } else {
      addHead(to: &bytes)
    }
    // RFC 9110 (section 8.6) requires the length that the answer to a plain GET would have, or none. A 304 does not
    // know it, and a stream has no length.
    if status != .notModified, !isHead || type != HTTPAnswer.eventStream {
      bytes.add("\r\nContent-Length: ")
      bytes.add(body.utf8.count)
    }
    bytes.add("\r\n")
    if let tag {
      bytes.add("ETag: \"")
      bytes.add(String(tag.generation))
      bytes.add(".")
      bytes.add(String(tag.value))
      bytes.add("\"\r\n")
    }
    bytes.add(fields)
    bytes.add(commonFields)
    switch persistence {
    case .keep: bytes.add("\r\n")
    case .keepExplicitly: bytes.add("Connection: keep-alive\r\n\r\n")
    case .close: bytes.add("Connection: close\r\n\r\n")
    }
    if !isHead { bytes.add(body) }
    return bytes.buffer
  }

  /// The status line and the media type.
  private func addHead(to bytes: inout AnswerBytes) {
    bytes.add("HTTP/1.1 ")
    bytes.add(status.rawValue)
    bytes.add(" ")
    bytes.add(status.reason)
    guard let type else { return }
    bytes.add("\r\nContent-Type: ")
    bytes.add(type)
  }
}

extension HTTPAnswer {
  /// The value itself. Caches may keep it, but must revalidate it before each use.
  package static func value(_ stamp: Stamp, form: Form) -> HTTPAnswer {
    about(stamp, form: form, fields: "Cache-Control: no-cache\r\n")
  }

  /// The answer to a write. No cache may keep it.
  static func written(_ stamp: Stamp, form: Form) -> HTTPAnswer { about(stamp, form: form, fields: HTTPAnswer.noStore) }

  private static func about(_ stamp: Stamp, form: Form, fields: String) -> HTTPAnswer {
    var answer: HTTPAnswer =
      switch form {
      case .text: .text(String(stamp.value), fields: fields)
      case .json: .json(JSON.stamp(stamp), fields: fields)
      }
    answer.tag = stamp
    return answer
  }

  /// The entity tag of a stamp, which is a strong validator.
  package static func entityTag(_ stamp: Stamp) -> String { "\"" + stamp.text + "\"" }
}
