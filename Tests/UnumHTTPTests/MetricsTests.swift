// The page of metrics, read by a strict parser.

import TestHelpers
import Testing
import Unum

@testable import UnumHTTP

/// Parses Prometheus' text format 0.0.4 literally, and refuses what its description does not allow.
struct MetricsPage {
  struct Line: Equatable {
    var name: String
    var labels: [String: String]
    var value: Double
  }

  struct Malformed: Error, CustomStringConvertible {
    var description: String
  }

  var types: [String: String] = [:]
  var helps: [String: String] = [:]
  var samples: [Line] = []

  init(_ text: String) throws {
    guard text.hasSuffix("\n") else { throw Malformed(description: "the last line does not end") }
    var family = ""
    for line in text.dropLast().split(separator: "\n", omittingEmptySubsequences: false) {
      let words = line.split(separator: " ", maxSplits: 3, omittingEmptySubsequences: false).map(String.init)
      if words.prefix(2) == ["#", "HELP"], words.count == 4 {
        guard helps.updateValue(words[3], forKey: words[2]) == nil else {
          throw Malformed(description: "twice: \(line)")
        }
        family = words[2]
      } else if words.prefix(2) == ["#", "TYPE"], words.count == 4 {
        guard words[2] == family, types.updateValue(words[3], forKey: family) == nil else {
          throw Malformed(description: "out of place: \(line)")
        }
        guard ["counter", "gauge", "histogram"].contains(words[3]) else {
          throw Malformed(description: "type: \(line)")
        }
      } else {
        let sample = try MetricsPage.sample(line)
        let series = types[family] == "histogram" ? ["_bucket", "_sum", "_count"].map { family + $0 } : [family]
        guard series.contains(sample.name), types[family] != nil else {
          throw Malformed(description: "no family: \(line)")
        }
        guard !samples.contains(where: { $0.name == sample.name && $0.labels == sample.labels }) else {
          throw Malformed(description: "twice: \(line)")
        }
        samples.append(sample)
      }
    }
  }

  func value(_ name: String, _ labels: [String: String] = [:]) -> Double? {
    samples.first { $0.name == name && $0.labels == labels }?.value
  }

  private static func sample(_ line: Substring) throws -> Line {
    var rest = Array(line.unicodeScalars)[...]
    func isName(_ scalar: Unicode.Scalar) -> Bool {
      switch scalar {
      case "a"..."z", "A"..."Z", "0"..."9", "_", ":": true
      default: false
      }
    }
    func word() -> String {
      let end = rest.firstIndex { !isName($0) } ?? rest.endIndex
      defer { rest = rest[end...] }
      return text(rest[..<end])
    }
    let name = word()
    var labels: [String: String] = [:]
    if rest.first == "{" {
      repeat {
        rest.removeFirst()
        let label = word()
        guard rest.prefix(2).elementsEqual(["=", "\""]) else { throw Malformed(description: "label: \(line)") }
        rest.removeFirst(2)
        labels[label] = try quoted(&rest)
      } while rest.first == ","
      guard rest.popFirst() == "}" else { throw Malformed(description: "labels: \(line)") }
    }
    guard !name.isEmpty, rest.popFirst() == " ", let value = Double(text(rest)) else {
      throw Malformed(description: "sample: \(line)")
    }
    return Line(name: name, labels: labels, value: value)
  }

  private static func quoted(_ rest: inout ArraySlice<Unicode.Scalar>) throws -> String {
    var value = String.UnicodeScalarView()
    while let scalar = rest.popFirst() {
      switch scalar {
      case "\"": return String(value)
      case "\\":
        switch rest.popFirst() {
        case "n": value.append("\n")
        case "\\": value.append("\\")
        case "\"": value.append("\"")
        default: throw Malformed(description: "escape")
        }
      default: value.append(scalar)
      }
    }
    throw Malformed(description: "open quote")
  }

  private static func text(_ scalars: ArraySlice<Unicode.Scalar>) -> String {
    var view = String.UnicodeScalarView()
    view.append(contentsOf: scalars)
    return String(view)
  }
}

@Suite(.ownThreads) struct MetricsTests {
  private func page(_ sample: Sample, _ shell: [Metric] = []) throws -> MetricsPage {
    try MetricsPage(MetricsText.render(Metric.all(of: sample.status(), isReady: sample.isReady) + shell))
  }

  @Test func `values are those of the node`() throws {
    var sample = Sample()
    sample.stamp = Stamp(generation: 9, value: -7)
    sample.members = [
      Sample.member("a", 1, isSelf: true), Sample.member("b", 2), Sample.member("c", 3),
      Sample.member("d", 4, status: .dead),
    ]
    sample.isReady = false
    let page = try page(sample)
    #expect(page.value("unum_value") == -7)
    #expect(page.value("unum_generation") == 9)
    #expect(page.value("unum_members", ["status": "alive"]) == 3)
    #expect(page.value("unum_members", ["status": "dead"]) == 1)
    #expect(page.value("unum_members", ["status": "left"]) == 0)
    #expect(page.value("unum_members_convergence", ["copy": "current"]) == 3)
    #expect(page.value("unum_sets_total") == 7)
    #expect(page.value("unum_local_health") == 2)
    #expect(page.value("unum_ready") == 0)
    #expect(page.value("unum_datagrams_total", ["kind": "ping", "direction": "sent"]) == 0)
    #expect(page.value("unum_messages_dropped_total", ["reason": "not_member"]) == 0)
  }

  @Test func `active members are counted by version, in a bounded number of series`() throws {
    func counts(_ versions: [String?]) throws -> [String?: Double] {
      var sample = Sample()
      sample.members = versions.indices.map { Sample.member("n", UInt32($0)) } + [Sample.member("x", 99, status: .left)]
      for (index, version) in versions.enumerated() { sample.members[index].version = version }
      let series = try page(sample).samples.filter { $0.name == "unum_members_versions" }
      return Dictionary(uniqueKeysWithValues: series.map { ($0.labels["version"], $0.value) })
    }
    #expect(try counts(["0.2.0", "0.1.0", nil, "0.2.0"]) == ["0.1.0": 1, "0.2.0": 2, "unknown": 1])
    let many = try counts((1...20).map { "0.0.\($0)" } + ["9.0.0", "9.0.0"])
    #expect(many.count == 9 && many["9.0.0"] == 2 && many["other"] == 13)
  }

  @Test func `labels survive whatever they hold, and series of one name are grouped`() throws {
    let hostile = "a\"b\\c\nd} 7\u{1B}"
    let metric = { (name: String, label: String, value: Double) in
      Metric(name: name, help: "One\\two\nthree.", labels: [("host", label)], value: value)
    }
    let page = try page(
      Sample(),
      [metric("unum_a_total", hostile, 1), metric("unum_b_total", "x", 2.5), metric("unum_a_total", "", 3)])
    #expect(page.value("unum_a_total", ["host": hostile]) == 1)
    #expect(page.value("unum_a_total", ["host": ""]) == 3)
    #expect(page.value("unum_b_total", ["host": "x"]) == 2.5)
    #expect(page.helps["unum_a_total"] == "One\\\\two\\nthree.")
  }

  @Test func `numbers that are not finite are written as Prometheus writes them`() throws {
    let values: [Double] = [.infinity, -.infinity, 1e300, 0.1]
    let page = try page(
      Sample(),
      values.enumerated().map {
        Metric(name: "unum_x", help: "X.", labels: [("i", "\($0)")], isCounter: false, value: $1)
      })
    for (index, value) in values.enumerated() { #expect(page.value("unum_x", ["i": "\(index)"]) == value) }
  }
}
