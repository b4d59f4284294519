package import HTTPTypes
import Unum
import UnumText

/// A response as a plain value. `UnumServer` writes its bytes, and `UnumHummingbird` converts it for a router.
package struct RouteResponse: Sendable {
  /// Sends a piece of a stream, and returns when the connection has room for more.
  package typealias Writer = @concurrent (String) async throws -> Void
  package typealias Stream = @concurrent @Sendable (Writer) async throws -> Void

  package var status = HTTPResponse.Status.ok
  var fields: ResponseFields
  /// The headers that do not depend on the request, cached for a second.
  var commonFields = ResponseFields()
  package var body = ""
  /// Writes a body of unknown length, in place of `body`.
  package var stream: Stream?

  static let plainText = "text/plain; charset=utf-8"
  private static let plainTextFields: ResponseFields = ["Content-Type": plainText]
  private static let jsonFields: ResponseFields = ["Content-Type": "application/json"]

  init(_ body: String = "", status: HTTPResponse.Status = .ok, type: String? = nil) {
    self.body = body
    self.status = status
    if let type {
      fields = ["Content-Type": type]
    } else {
      fields = ResponseFields()
    }
  }

  /// A response in text or JSON. A newline is appended to the JSON, but not to the text.
  /// - Parameter keepsNames: as for `JSON.text`.
  init(
    _ format: ResponseFormat, text: @autoclosure () -> String, json: @autoclosure () -> some Encodable,
    keepsNames: Bool = false
  ) {
    switch format {
    case .text: self.init(text(), type: RouteResponse.plainText)
    case .json: self.init(JSON.text(json(), keepsNames: keepsNames) + "\n", type: "application/json")
    }
  }

  /// A response with a stamp. As text it is the bare value, as in the Go tutorial. Without a timer we write the JSON by
  /// hand, because `Codable` would take longer than the whole write.
  init(_ stamp: Stamp, _ format: ResponseFormat, timeLeft: Duration? = nil) {
    let value = String(stamp.value)
    fields = format == .text ? Self.plainTextFields : Self.jsonFields
    body =
      switch format {
      case .text: value
      case .json where stamp.timer != nil: JSON.text(JSON.WithTimeLeft(stamp, timeLeft)) + "\n"
      // For example, {"generation":7,"text":"5","value":5} and a newline.
      case .json: #"{"generation":\#(String(stamp.generation)),"text":"\#(value)","value":\#(value)}\#n"#
      }
  }

  /// All header fields except those that frame the body.
  package var headerFields: HTTPFields { fields.parsed + commonFields.parsed }

  /// Appends the response as HTTP/1.1. For a stream, it appends only the head. NIO's encoder would cut read throughput
  /// by a third.
  func write(to bytes: inout [UInt8], isHead: Bool) {
    if status.code == 200 {
      // The usual status line needs no interpolation.
      bytes.add("HTTP/1.1 200 OK\r\n")
    } else {
      bytes.add("HTTP/1.1 \(status.code) \(status.reasonPhrase)\r\n")
    }
    bytes += fields.bytes
    bytes += commonFields.bytes
    // No Content and Not Modified have no body, and so no length (RFC 9110, section 8.6).
    let statusAllowsBody = status.code != 204 && status.code != 304
    if statusAllowsBody, stream == nil { bytes.addField("Content-Length", String(body.utf8.count)) }
    bytes.add(pair: "\r", "\n")
    if !isHead { bytes.add(body) }
  }
}

extension [UInt8] {
  /// Appends UTF-8 text. Appending `text.utf8`, or writing to a `ByteBuffer`, takes several times as long.
  fileprivate mutating func add(_ text: consuming String) { text.withUTF8 { unsafe append(contentsOf: $0) } }

  fileprivate mutating func addField(_ name: String, _ value: String) {
    add(name)
    add(pair: ":", " ")
    add(value)
    add(pair: "\r", "\n")
  }

  /// Appends two ASCII characters, in a third of the time that a string takes.
  @inline(__always) fileprivate mutating func add(pair first: Unicode.Scalar, _ second: Unicode.Scalar) {
    append(UInt8(ascii: first))
    append(UInt8(ascii: second))
  }
}

/// The header fields of a response, stored as HTTP/1.1 lines, so that sending prepared fields costs one copy.
struct ResponseFields: Sendable {
  private(set) var bytes: [UInt8] = []

  /// Bytes to reserve: enough for the headers of a typical response.
  private static let usualSize = 192

  /// Appends a field. The value must not contain CR or LF; values taken from a request never do.
  mutating func add(_ name: String, _ value: String) {
    if bytes.capacity < Self.usualSize { bytes.reserveCapacity(Self.usualSize) }
    bytes.addField(name, value)
  }

  /// Appends a stamp's ETag.
  mutating func add(tagOf stamp: Stamp) {
    bytes.reserveCapacity(Self.usualSize)
    bytes.add("ETag: \"")
    bytes.add(stamp.text)
    bytes.add("\"\r\n")
  }

  mutating func add(_ other: ResponseFields) {
    if !other.bytes.isEmpty { bytes += other.bytes }
  }

  fileprivate var parsed: HTTPFields {
    let fields = bytes.split(separator: UInt8(ascii: "\n")).compactMap { line in
      let name = line.prefix { $0 != UInt8(ascii: ":") }
      let value = line.dropFirst(name.count + ": ".count).dropLast("\r".count)
      return HTTPField.Name(String(decoding: name, as: UTF8.self)).map { HTTPField(name: $0, value: value) }
    }
    return HTTPFields(fields)
  }
}

extension ResponseFields: ExpressibleByDictionaryLiteral {
  init(dictionaryLiteral fields: (String, String)...) {
    for (name, value) in fields { add(name, value) }
  }
}

extension JSON {
  /// An object that has a stamp's fields, with `left_ms` beside them if the stamp's timer runs on this node.
  struct WithTimeLeft<Object: Encodable>: Encodable {
    private enum CodingKeys: CodingKey { case leftMs }

    private let object: Object
    private let timeLeft: Duration?

    init(_ object: Object, _ timeLeft: Duration?) {
      self.object = object
      self.timeLeft = timeLeft
    }

    func encode(to encoder: any Encoder) throws {
      try object.encode(to: encoder)
      var fields = encoder.container(keyedBy: CodingKeys.self)
      try fields.encodeIfPresent(timeLeft?.millisecondsRoundedUp, forKey: .leftMs)
    }
  }
}
