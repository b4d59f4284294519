// The JSON bodies that only the HTTP interface uses. Tools rely on their keys: we may add keys, but never rename one.

import Unum
import UnumCore
import UnumText

extension JSON {
  /// The fields of a status, plus two sentences for the page: who holds the value, and who can vote.
  struct Status: Encodable {
    private enum CodingKeys: CodingKey { case summary, votersSummary }

    let status: ClusterStatus

    func encode(to encoder: any Encoder) throws {
      try status.encode(to: encoder)
      var fields = encoder.container(keyedBy: CodingKeys.self)
      try fields.encode(StatusText.summary(status), forKey: .summary)
      try fields.encodeIfPresent(StatusText.voters(status), forKey: .votersSummary)
    }
  }

  struct Ready: Encodable {
    let ready = true
    let reason: String
  }
}

extension Duration {
  /// Seconds with three decimals, rounded up, such as `29.950`.
  var inDecimalSeconds: String { Self.decimal(thousandths: Int64(millisecondsRoundedUp)) }

  /// Milliseconds with three decimals, such as `1.204`, so that columns line up.
  var inMilliseconds: String { Self.decimal(thousandths: microseconds) }

  private static func decimal(thousandths: Int64) -> String {
    // Adding 1000 and dropping the leading 1 pads the fraction with zeros.
    let fraction = String(1000 + thousandths % 1000).dropFirst()
    return "\(thousandths / 1000).\(fraction)"
  }
}
