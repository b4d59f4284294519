// The answer to a plain `GET /get`, built once for each value that is read, and again every second for the date.

import NIOCore
import UnumCore

/// The last such answer of one loop. Used only on that loop.
final class PreparedAnswer {
  private var last: (stamp: Stamp, bytes: ByteBuffer)?

  /// The whole answer on a keep-alive connection. It is built for the first client that asks for this stamp, and not
  /// when the stamp arrives: of a thousand writes a second, most are never read here.
  func bytes(for stamp: Stamp, commonFields: @autoclosure () -> String) -> ByteBuffer {
    if let last, last.stamp == stamp { return last.bytes }
    let bytes = HTTPAnswer.value(stamp, form: .text).serialized(.keep, commonFields: commonFields())
    last = (stamp, bytes)
    return bytes
  }

  /// Drops the answer, because its date is stale.
  func forget() { last = nil }
}
