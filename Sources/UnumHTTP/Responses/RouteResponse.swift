// A response as a plain value. `UnumServer` writes its bytes, and a router converts it to Hummingbird's `Response`.

import HTTPTypes
import Hummingbird
import NIOCore
import Unum
import UnumText

/// A response that is not yet tied to a connection.
struct RouteResponse: Sendable {
  var status = HTTPResponse.Status.ok
  var fields: ResponseFields
  /// The headers shared by all responses, cached for a second.
  var commonFields = ResponseFields()
  var body = ""
  /// Writes a body whose length nobody knows yet, in place of `body`.
  var stream: (@concurrent @Sendable (inout any ResponseBodyWriter) async throws -> Void)?

  static let plainText = "text/plain; charset=utf-8"

  /// - Parameter caching: by default no cache may keep a response, least of all the response to a GET that writes.
  init(_ body: String = "", status: HTTPResponse.Status = .ok, type: String? = nil, caching: String = "no-store") {
    self.body = body
    self.status = status
    fields = ResponseFields()
    if let type { fields.add("Content-Type", type) }
    fields.add("Cache-Control", caching)
  }

  /// Text for people or JSON for programs. Sentences end with a newline.
  init(_ format: Format, text: @autoclosure () -> String, json: @autoclosure () -> some Encodable) {
    switch format {
    case .text: self.init(text(), type: RouteResponse.plainText)
    case .json: self.init(JSON.text(json()) + "\n", type: "application/json")
    }
  }

  /// A stamp. As text it is the bare value, as in the Go tutorial. Without a timer we write its JSON by hand,
  /// because `Codable` would take longer than the whole write.
  init(_ stamp: Stamp, _ format: Format, timeLeft: Duration? = nil, caching: String = "no-store") {
    let value = String(stamp.value)
    switch format {
    case .text: self.init(value, type: RouteResponse.plainText, caching: caching)
    case .json where stamp.timer != nil:
      self.init(JSON.text(JSON.WithTimeLeft(stamp, timeLeft)) + "\n", type: "application/json", caching: caching)
    case .json:
      let json = #"{"generation":\#(String(stamp.generation)),"text":"\#(value)","value":\#(value)}\#n"#
      self.init(json, type: "application/json", caching: caching)
    }
  }

  /// The response for Hummingbird.
  func response(isHead: Bool) -> Response {
    let headers = fields.parsed + commonFields.parsed
    if let stream, !isHead {
      return Response(status: status, headers: headers, body: .init(contentLength: nil, stream))
    }
    let whole = Response(status: status, headers: headers, body: ResponseBody(byteBuffer: ByteBuffer(string: body)))
    return isHead ? whole.createHeadResponse() : whole
  }

  /// The response encoded as HTTP/1.1. Rejected: NIO's encoder, which costs a read a third of its throughput.
  func bytes(isHead: Bool) -> ByteBuffer {
    var bytes: [UInt8] = []
    bytes.reserveCapacity(512 + body.utf8.count)
    bytes.add(status.code == 200 ? "HTTP/1.1 200 OK\r\n" : "HTTP/1.1 \(status.code) \(status.reasonPhrase)\r\n")
    bytes += fields.bytes
    bytes += commonFields.bytes
    // These two have no body, and so no length (RFC 9110, section 8.6).
    if status.code != 204 && status.code != 304 { bytes.add("Content-Length", String(body.utf8.count)) }
    bytes.add("\r\n")
    if !isHead { bytes.add(body) }
    return ByteBuffer(bytes: bytes)
  }
}

extension [UInt8] {
  /// Appending `text.utf8`, or writing to a `ByteBuffer`, takes several times as long.
  fileprivate mutating func add(_ text: consuming String) { text.withUTF8 { unsafe append(contentsOf: $0) } }

  fileprivate mutating func add(_ name: String, _ value: String) {
    add(name)
    add(": ")
    add(value)
    add("\r\n")
  }
}

/// The header fields of a response, as the lines that HTTP/1.1 sends. So prepared fields cost one copy.
struct ResponseFields: Sendable {
  private(set) var bytes: [UInt8] = []

  /// The headers of a typical response fit into this many bytes.
  private static let usualSize = 192

  /// - Parameter value: must not contain CR or LF. Values taken from a request never do.
  mutating func add(_ name: String, _ value: String) {
    if bytes.isEmpty { bytes.reserveCapacity(Self.usualSize) }
    bytes.add(name, value)
  }

  mutating func add(_ other: ResponseFields) { if !other.bytes.isEmpty { bytes += other.bytes } }

  fileprivate var parsed: HTTPFields {
    let fields = bytes.split(separator: UInt8(ascii: "\n")).compactMap { line in
      let name = line.prefix { $0 != UInt8(ascii: ":") }
      let value = line.dropFirst(name.count + 2).dropLast()
      return HTTPField.Name(String(decoding: name, as: UTF8.self)).map { HTTPField(name: $0, value: value) }
    }
    return HTTPFields(fields)
  }
}

extension ResponseFields: ExpressibleByDictionaryLiteral {
  init(dictionaryLiteral fields: (String, String)...) { for (name, value) in fields { add(name, value) } }
}
