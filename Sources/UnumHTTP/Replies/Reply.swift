// An answer as a plain value. The router makes a response of it, and the fast path its bytes.

import HTTPTypes
import Hummingbird
import Unum

/// An answer that is not yet tied to a connection.
struct Reply: Sendable {
  typealias Fields = [(name: HTTPField.Name, value: String)]

  var status = HTTPResponse.Status.ok
  var fields: Fields
  var body = ""
  /// Writes a body whose length nobody knows yet, in place of `body`.
  var stream: (@concurrent @Sendable (inout any ResponseBodyWriter) async throws -> Void)?

  static let plainText = "text/plain; charset=utf-8"

  /// - Parameter caching: by default no cache may keep an answer, least of all the answer to a GET that writes.
  init(_ body: String = "", type: String? = nil, caching: String = "no-store") {
    self.body = body
    fields = []
    // Room for those that every answer gets.
    fields.reserveCapacity(8)
    if let type { fields.append((.contentType, type)) }
    fields.append((.cacheControl, caching))
  }

  /// Text for people or JSON for programs. A value comes bare, as in the original; sentences end with a newline.
  init(
    _ format: Format, caching: String = "no-store", text: @autoclosure () -> String,
    json: @autoclosure () -> some Encodable
  ) {
    switch format {
    case .text: self.init(text(), type: Reply.plainText, caching: caching)
    case .json: self.init(JSON.text(json()) + "\n", type: "application/json", caching: caching)
    }
  }

  /// The same answer with another status and no body.
  func emptied(_ status: HTTPResponse.Status) -> Reply {
    var reply = self
    (reply.status, reply.body) = (status, "")
    reply.fields.removeAll { $0.name == .contentType }
    return reply
  }

  var response: Response {
    let headers = HTTPFields(fields.map { HTTPField(name: $0.name, value: $0.value) })
    if let stream { return Response(status: status, headers: headers, body: ResponseBody(contentLength: nil, stream)) }
    return Response(status: status, headers: headers, body: ResponseBody(byteBuffer: ByteBuffer(string: body)))
  }

  /// The whole answer in HTTP/1.1. Rejected: NIO's encoder, which costs the fast path a third of its throughput.
  var bytes: ByteBuffer {
    var bytes: [UInt8] = []
    bytes.reserveCapacity(320 + body.utf8.count)
    // Appending to a string or to a buffer takes several times as long.
    func add(_ text: consuming String) { text.withUTF8 { unsafe bytes.append(contentsOf: $0) } }
    add(status == .ok ? "HTTP/1.1 200 OK" : "HTTP/1.1 \(status.code) \(status.reasonPhrase)")
    for (name, value) in fields {
      add("\r\n")
      add(name.rawName)
      add(": ")
      add(value)
    }
    add("\r\nContent-Length: ")
    add(String(body.utf8.count))
    add("\r\n\r\n")
    add(body)
    return ByteBuffer(bytes: bytes)
  }
}
