/// A strict parser of Prometheus' text format 0.0.4.
struct MetricsPage {
  struct Line {
    var name: String
    var labels: [String: String]
    var value: Double
  }

  private(set) var helps: [String: String] = [:]
  private(set) var samples: [Line] = []
  /// The metric family of the last HELP line, and its type once the TYPE line has followed.
  private var family = ""
  private var familyType: String?

  init(_ text: String) throws {
    guard text.hasSuffix("\n") else { throw Malformed("the last line does not end") }
    for line in text.dropLast().split(separator: "\n", omittingEmptySubsequences: false) {
      if line.hasPrefix("# ") {
        try parseComment(line)
      } else {
        try parseSample(line)
      }
    }
  }

  func value(_ name: String, _ labels: [String: String] = [:]) -> Double? {
    samples.first { $0.name == name && $0.labels == labels }?.value
  }

  /// Parses `# HELP name text` or `# TYPE name type`.
  private mutating func parseComment(_ line: Substring) throws {
    let words = line.split(separator: " ", maxSplits: 3, omittingEmptySubsequences: false).map(String.init)
    guard words.count == 4 else { throw Malformed("incomplete comment: \(line)") }
    let keyword = words[1]
    let name = words[2]
    let text = words[3]
    switch keyword {
    case "HELP":
      guard helps[name] == nil else { throw Malformed("duplicate: \(line)") }
      helps[name] = text
      family = name
      familyType = nil
    case "TYPE":
      guard name == family, familyType == nil else { throw Malformed("out of place: \(line)") }
      guard ["counter", "gauge", "histogram"].contains(text) else { throw Malformed("unknown type: \(line)") }
      familyType = text
    default:
      throw Malformed("unknown comment: \(line)")
    }
  }

  private mutating func parseSample(_ line: Substring) throws {
    var parser = SampleParser(line)
    let sample = try parser.parse()
    guard let familyType else { throw Malformed("no type: \(line)") }
    let suffixes = familyType == "histogram" ? ["_bucket", "_sum", "_count"] : [""]
    let allowedNames = suffixes.map { family + $0 }
    guard allowedNames.contains(sample.name) else { throw Malformed("outside its family: \(line)") }
    guard value(sample.name, sample.labels) == nil else { throw Malformed("duplicate: \(line)") }
    samples.append(sample)
  }
}

/// Parses a line such as `name{label="text"} 1.5`.
private struct SampleParser {
  private let line: Substring
  private var rest: Substring.UnicodeScalarView

  init(_ line: Substring) {
    self.line = line
    rest = line.unicodeScalars
  }

  mutating func parse() throws -> MetricsPage.Line {
    let name = try readName()
    let labels = try readLabels()
    try require(" ")
    guard let value = Double(String(rest)) else { throw Malformed("expected a number: \(line)") }
    return MetricsPage.Line(name: name, labels: labels, value: value)
  }

  private mutating func readName() throws -> String {
    let name = rest.prefix(while: Self.isAllowedInName)
    guard !name.isEmpty else { throw Malformed("expected a name: \(line)") }
    rest = rest.dropFirst(name.count)
    return String(name)
  }

  private mutating func readLabels() throws -> [String: String] {
    guard skip("{") else { return [:] }
    var labels: [String: String] = [:]
    repeat {
      let name = try readName()
      try require("=")
      labels[name] = try readQuotedText()
    } while skip(",")
    try require("}")
    return labels
  }

  private mutating func readQuotedText() throws -> String {
    try require("\"")
    var text = String.UnicodeScalarView()
    while let scalar = rest.popFirst() {
      switch scalar {
      case "\"": return String(text)
      case "\\": text.append(try readEscapedScalar())
      default: text.append(scalar)
      }
    }
    throw Malformed("open quote: \(line)")
  }

  private mutating func readEscapedScalar() throws -> Unicode.Scalar {
    switch rest.popFirst() {
    case "n": return "\n"
    case "\\": return "\\"
    case "\"": return "\""
    default: throw Malformed("unknown escape: \(line)")
    }
  }

  /// Consumes this scalar if it comes next, and returns whether it did.
  private mutating func skip(_ scalar: Unicode.Scalar) -> Bool {
    guard rest.first == scalar else { return false }
    rest = rest.dropFirst()
    return true
  }

  private mutating func require(_ scalar: Unicode.Scalar) throws {
    guard skip(scalar) else { throw Malformed("expected '\(scalar)': \(line)") }
  }

  private static func isAllowedInName(_ scalar: Unicode.Scalar) -> Bool {
    switch scalar {
    case "a"..."z", "A"..."Z", "0"..."9", "_", ":": true
    default: false
    }
  }
}

private struct Malformed: Error, CustomStringConvertible {
  let description: String

  init(_ description: String) { self.description = description }
}
