import UnumCore

/// The times that the routes take in `?wait=`, `?timeout=`, `?last=` and `Prefer: wait=`.
package enum WaitTime {
  /// The longest wait: more than proxies allow by default (a minute), but short enough that abandoned waits end.
  package static let longest: Duration = .seconds(300)
  /// The longest `?timeout=` in a cluster with voters.
  package static let longestForVoters = Settings.longestConsensusTimeout
  /// How far back a trace may reach: a node remembers ten minutes.
  package static let longestTrace: Duration = .seconds(600)

  private static let units: [(name: String, milliseconds: Int64)] = [
    ("ms", 1), ("s", 1000), ("m", 60_000), ("h", 3_600_000), ("d", 86_400_000),
  ]

  /// Parses `30s`, `500ms`, `2m`, `7d`, `1h30m`, or seconds without a unit; nil for anything else, or above `longest`.
  static func parse(_ text: String, longest: Duration = longest) -> Duration? {
    let isDigit = { (byte: UInt8) in (0x30...0x39).contains(byte) }
    var (rest, time) = (text.utf8.allSatisfy(isDigit) ? (text + "s").utf8[...] : text.utf8[...], Duration.zero)
    repeat {
      let digits = rest.prefix(while: isDigit)
      let name = rest[digits.endIndex...].prefix { !isDigit($0) }
      guard digits.count <= 10, let number = Int64(Substring(digits)),
        let unit = units.first(where: { $0.name.utf8.elementsEqual(name) })
      else { return nil }
      time += .milliseconds(number * unit.milliseconds)
      rest = rest[name.endIndex...]
    } while !rest.isEmpty
    return time <= longest ? time : nil
  }

  /// The `wait` among the preferences of a request (RFC 7240, section 4.3), which is in seconds.
  static func preferred(_ preferences: String) -> Duration? {
    for preference in preferences.split(whereSeparator: { $0 == "," || $0 == ";" }) {
      let words = preference.split(separator: "=").map { $0.filter { $0 != " " && $0 != "\t" && $0 != "\"" } }
      guard words.count == 2, words[0].lowercased() == "wait", let seconds = Int64(words[1]) else { continue }
      return min(.seconds(max(seconds, 0)), longest)
    }
    return nil
  }
}
