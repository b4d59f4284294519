// Scenarios with every effect written beside its command, so that a change of behaviour shows as a diff to review.
//
// `UNUM_REWRITE=1 swift test --filter Transcript` rewrites them to what happens now.

import TestHelpers
import Testing

#if canImport(FoundationEssentials)
  import FoundationEssentials
#else
  import Foundation
#endif

struct TranscriptTests {
  private static let folder = repositoryRoot + "/Tests/UnumCoreTests/Scenarios"
  private static var names: [String] {
    guard let files = try? FileManager.default.contentsOfDirectory(atPath: folder) else { return [] }
    return files.filter { $0.hasSuffix(".txt") }.sorted()
  }

  /// The first 20 changed lines, with their numbers.
  private func diff(from old: String, to new: String) -> String {
    let oldLines = old.split(separator: "\n", omittingEmptySubsequences: false)
    let newLines = new.split(separator: "\n", omittingEmptySubsequences: false)
    let changes = newLines.difference(from: oldLines).map { change in
      switch change {
      case .remove(let line, let text, _): "\(line + 1): -\(text)"
      case .insert(let line, let text, _): "\(line + 1): +\(text)"
      }
    }
    return changes.prefix(20).joined(separator: "\n")
  }

  @Test(arguments: names)
  func `each scenario runs as its transcript says`(name: String) throws {
    let path = "\(Self.folder)/\(name)"
    let expected = try String(contentsOfFile: path, encoding: .utf8)
    let actual = Transcript.rewritten(expected)
    if TestVariable.isOn("UNUM_REWRITE") {
      try actual.write(toFile: path, atomically: true, encoding: .utf8)
    } else if actual != expected {
      Issue.record("\(name) differs:\n\(diff(from: expected, to: actual))")
    }
  }

  @Test func `there are transcripts, each short enough to be read`() throws {
    #expect(Self.names.count >= 8)

    for name in Self.names {
      let text = try String(contentsOfFile: "\(Self.folder)/\(name)", encoding: .utf8)
      #expect(text.split(separator: "\n").count <= 80, "\(name)")
    }
  }
}
