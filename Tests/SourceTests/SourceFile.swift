// Reads the repository's Swift files as text, for `TidyTests`.

import TestHelpers

#if canImport(FoundationEssentials)
  import FoundationEssentials
#else
  import Foundation
#endif

struct SourceFile {
  /// The path from the repository's root.
  let path: String
  let lines: [Substring]
  /// Each line without its comment and without the contents of its strings.
  let code: [String]

  init(path: String) {
    self.path = path
    lines = Self.readLines(at: path)
    code = lines.map(Self.strippingCommentAndStrings)
  }

  static func all(in folder: String) -> [SourceFile] { paths(in: folder).map(SourceFile.init) }

  static func paths(in folder: String) -> [String] {
    guard let names = try? FileManager.default.subpathsOfDirectory(atPath: "\(repositoryRoot)/\(folder)") else {
      return []
    }
    let swiftNames = names.filter { $0.hasSuffix(".swift") }
    return swiftNames.sorted().map { "\(folder)/\($0)" }
  }

  static func readLines(at path: String) -> [Substring] {
    guard let text = try? String(contentsOfFile: "\(repositoryRoot)/\(path)", encoding: .utf8) else { return [] }
    return text.split(separator: "\n", omittingEmptySubsequences: false)
  }

  /// The file's name without its extension.
  static func baseName(of path: String) -> String { URL(filePath: path).deletingPathExtension().lastPathComponent }

  private static func strippingCommentAndStrings(from line: Substring) -> String {
    var code = ""
    var isInString = false
    var previous: Character = " "
    for character in line {
      if character == "\"", previous != "\\" { isInString.toggle() }
      if !isInString {
        let startsComment = character == "/" && previous == "/"
        if startsComment { return String(code.dropLast()) }
        code.append(character)
      }
      previous = character
    }
    return code
  }

  // MARK: Functions

  /// The index of the line with the closing brace; nil unless a function of several lines starts at `first`.
  func endOfFunction(startingAt first: Int) -> Int? {
    let header = code[first]
    // Regular expressions are slow, so a plain search comes first.
    guard header.contains("func") || header.contains("init") else { return nil }
    let endsOnSameLine = header.contains("}")
    guard !endsOnSameLine, header.contains(/(^|\s)(func|init\??)[ \(]/) else { return nil }
    // The formatter ensures that a function ends with the first brace at its own indentation.
    let brace = indentation(of: lines[first]) + "}"
    guard let last = lines[first...].firstIndex(where: { $0 == brace || $0.hasPrefix(brace + " ") }) else { return nil }
    // A line that is only an unindented brace ends a type. If we passed one, this is a protocol requirement without a
    // body, and the brace that we found belongs to a later type.
    let crossesEndOfType = lines[first..<last].contains("}")
    return crossesEndOfType ? nil : last
  }

  /// Whether the body of the function between these lines is one `switch self`.
  func isSingleSwitch(from first: Int, to last: Int) -> Bool {
    let bodyIndentation = indentation(of: lines[first]) + "  "
    let outerLines = lines[first + 1..<last].filter { indentation(of: $0) == bodyIndentation }
    guard let opening = outerLines.first, opening.hasSuffix("switch self {") else { return false }
    let endOfSwitch = outerLines.firstIndex { $0 == bodyIndentation + "}" }
    return endOfSwitch == outerLines.indices.last
  }

  private func indentation(of line: Substring) -> String { String(line.prefix { $0 == " " }) }
}
