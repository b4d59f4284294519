// A made-up later version of the wire format, to test upgrades against a version that does not exist yet.
//
// It rewrites our datagrams, because an encoder of its own would have to follow every change of the real one. It adds
// whatever a later version may add: a higher maximum version, flags, a kind, and extra bytes after the body, after each
// record and after the last record. A node that ignores all that behaves as if nobody had been upgraded.

internal import UnumCore

/// The made-up version. Its nodes are our nodes, whose datagrams pass through here.
package enum FutureWireFormat {
  package static let number = Wire.version + 1
  /// The kind number that this version uses for `gossip`. A node treats an unknown kind as `gossip`.
  package static let kind: UInt8 = 77
  /// The releases that nodes announce after and before the upgrade. We avoid the real release number, because every new
  /// release would then change the hash of every run.
  static let release = SoftwareVersion(0, 2, 0)
  static let earlierRelease = SoftwareVersion(0, 1, 0)

  /// A datagram of ours as a node of the made-up version would send it. A padded datagram keeps its size, and any other
  /// stays within its size limit. If the extra bytes do not fit, only the version, kind and flags change.
  package static func rewritten(_ bytes: [UInt8]) -> [UInt8] {
    // A datagram that is only a header does not decode, and is the same in every version.
    guard var header = Header(bytes), let message = try? Wire.decode(bytes, cluster: header.cluster)
    else { return bytes }
    let recordsSize = message.rumours.reduce(0) { $0 + Wire.size(of: $1) }
    let recordsStart = Wire.size(of: message) - Wire.checksumSize
    let recordsEnd = recordsStart + recordsSize
    header.flags |= unknownHeaderFlag
    var result = header.bytes + bytes[Wire.headerSize..<recordsEnd]
    result[Wire.highestVersionOffset] = number
    if message.body == .gossip { result[Wire.kindOffset] = kind }
    let extraSize = extraBodySize + message.rumours.count * extraRecordSize + trailerSize
    let maximumSize = sizeLimit(forOriginalSize: bytes.count, isPadded: message.paddedSize > 0)
    if recordsEnd + extraSize + Wire.checksumSize <= maximumSize { grow(&result, message) }
    let padding = bytes.count - Wire.checksumSize - result.count
    if padding > 0 { result += Array(repeating: 0, count: padding) }
    return result + bigEndian(Checksum.crc32c(result[...]))
  }

  /// Appends a trailer, and extends each record and the body. It works backwards, so that earlier offsets stay valid.
  private static func grow(_ bytes: inout [UInt8], _ message: Message) {
    var position = bytes.count
    bytes += filler(trailerSize)
    for record in message.rumours.reversed() {
      bytes.insert(contentsOf: filler(extraRecordSize), at: position)
      position -= Wire.size(of: record)
      // A record begins with its size.
      bytes[position] += UInt8(extraRecordSize)
    }
    // Alarms are an optional field at the end of the body. If they are absent, extra bytes would be mistaken for them,
    // so no version may extend such a body.
    guard message.alarms != nil else { return }
    // The layout is: sender's address, optional timer, body size, body, number of records (one byte), records.
    var sizeFieldOffset = Wire.addressOffset + Wire.size(of: message.sender.address)
    if message.stamp.timer != nil { sizeFieldOffset += timerSize }
    let bodyStart = sizeFieldOffset + MemoryLayout<UInt16>.size
    let recordsStart = position
    let bodyEnd = recordsStart - 1
    bytes.insert(contentsOf: filler(extraBodySize), at: bodyEnd)
    // The top bits of the size field are flags.
    let highByte = UInt16(bytes[sizeFieldOffset]) << 8
    let existingFlags = highByte & ~Wire.bodySizeMask
    let bodySize = UInt16(bodyEnd - bodyStart + extraBodySize)
    bytes.replaceSubrange(sizeFieldOffset..<bodyStart, with: bigEndian(bodySize | existingFlags))
  }

  /// The size to which a datagram may grow. One that was small enough for every path must stay so.
  private static func sizeLimit(forOriginalSize size: Int, isPadded: Bool) -> Int {
    if isPadded { return size }
    return size <= Wire.safePlainSize ? Wire.safePlainSize : Wire.maximumPlainSize
  }

  /// The bytes of a timer and its time left, on the wire.
  private static let timerSize = 16

  /// A flag in the header that our version does not know. It announces the added bytes.
  private static let unknownHeaderFlag: UInt8 = 0b1000

  // The bytes that further fields would take. `extraBodySize` is large enough for a faulty decoder to mistake the bytes
  // for any of the optional fields.
  private static let extraBodySize = 11
  private static let extraRecordSize = 5
  private static let trailerSize = 16

  /// Bytes that are not zero, and so not padding.
  private static func filler(_ count: Int) -> [UInt8] { Array(repeating: 0xA5, count: count) }

  private static func bigEndian(_ value: some FixedWidthInteger) -> [UInt8] {
    stride(from: value.bitWidth - 8, through: 0, by: -8).map { UInt8(truncatingIfNeeded: value >> $0) }
  }
}
