// An answer as a plain value. `UnumServer` writes its bytes, and a router makes a response of it.

import HTTPTypes
import Hummingbird
import NIOCore
import Unum

/// An answer that is not yet tied to a connection.
struct Reply: Sendable {
  var status = HTTPResponse.Status.ok
  var fields: ResponseFields
  /// Those that every answer of this second has.
  var commonFields = ResponseFields()
  var body = ""
  /// Writes a body whose length nobody knows yet, in place of `body`.
  var stream: (@concurrent @Sendable (inout any ResponseBodyWriter) async throws -> Void)?

  static let plainText = "text/plain; charset=utf-8"

  /// - Parameter caching: by default no cache may keep an answer, least of all the answer to a GET that writes.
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
    case .text: self.init(text(), type: Reply.plainText)
    case .json: self.init(JSON.text(json()) + "\n", type: "application/json")
    }
  }

  /// A stamp. As text it is the bare value, as in the Go tutorial. Its JSON is what `Codable` makes, which would take
  /// longer than the whole write.
  init(_ stamp: Stamp, _ format: Format, caching: String = "no-store") {
    let value = String(stamp.value)
    switch format {
    case .text: self.init(value, type: Reply.plainText, caching: caching)
    case .json:
      let json = #"{"generation":\#(String(stamp.generation)),"text":"\#(value)","value":\#(value)}\#n"#
      self.init(json, type: "application/json", caching: caching)
    }
  }

  /// The answer for Hummingbird.
  func response(isHead: Bool) -> Response {
    let headers = fields.parsed + commonFields.parsed
    if let stream, !isHead {
      return Response(status: status, headers: headers, body: .init(contentLength: nil, stream))
    }
    let whole = Response(status: status, headers: headers, body: ResponseBody(byteBuffer: ByteBuffer(string: body)))
    return isHead ? whole.createHeadResponse() : whole
  }

  /// The answer in HTTP/1.1. Rejected: NIO's encoder, which costs a read a third of its throughput.
  func bytes(isHead: Bool) -> ByteBuffer {
    let line = status.code == 200 ? "HTTP/1.1 200 OK\r\n" : "HTTP/1.1 \(status.code) \(status.reasonPhrase)\r\n"
    // The last two lines of the head have 40 bytes at most.
    let size = line.utf8.count + fields.bytes.count + commonFields.bytes.count + 40 + body.utf8.count
    var bytes = ByteBufferAllocator().buffer(capacity: size)
    unsafe bytes.writeWithUnsafeMutableBytes(minimumWritableBytes: size) { space in
      var writer = unsafe ByteWriter(space: space)
      unsafe writer.add(line.utf8)
      unsafe writer.add(fields.bytes)
      unsafe writer.add(commonFields.bytes)
      // These two have no body, and so no length (RFC 9110, section 8.6).
      if status.code != 204 && status.code != 304 {
        unsafe writer.add("Content-Length: ".utf8)
        unsafe writer.add(String(body.utf8.count).utf8)
        unsafe writer.add("\r\n".utf8)
      }
      unsafe writer.add("\r\n".utf8)
      if !isHead { unsafe writer.add(body.utf8) }
      return unsafe writer.count
    }
    return bytes
  }
}

/// Copies bytes one after the other, and checks that they fit. A write to a `ByteBuffer` costs ten times as much.
@unsafe private struct ByteWriter {
  let space: UnsafeMutableRawBufferPointer
  var count = 0

  mutating func add(_ bytes: some Collection<UInt8>) {
    unsafe precondition(count + bytes.count <= space.count)
    unsafe UnsafeMutableRawBufferPointer(rebasing: space[count...]).copyBytes(from: bytes)
    unsafe count += bytes.count
  }
}

/// The header fields of an answer, as the lines that HTTP/1.1 sends. So prepared fields cost one copy.
struct ResponseFields: Sendable {
  private(set) var bytes: [UInt8] = []

  /// Those of a usual answer fit into this many bytes.
  private static let usualSize = 192

  /// - Parameter value: without line ends, which no value of a request has either.
  mutating func add(_ name: String, _ value: String) {
    if bytes.isEmpty { bytes.reserveCapacity(Self.usualSize) }
    append(name)
    bytes.append(UInt8(ascii: ":"))
    bytes.append(UInt8(ascii: " "))
    append(value)
    bytes.append(UInt8(ascii: "\r"))
    bytes.append(UInt8(ascii: "\n"))
  }

  mutating func add(_ other: ResponseFields) { if !other.bytes.isEmpty { bytes += other.bytes } }

  /// Appending `text.utf8` takes several times as long.
  private mutating func append(_ text: consuming String) { text.withUTF8 { unsafe bytes.append(contentsOf: $0) } }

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
