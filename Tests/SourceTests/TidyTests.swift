// Rules for the sources of all targets that their text is enough to check.

import TestHelpers
import Testing

#if canImport(FoundationEssentials)
  import FoundationEssentials
#else
  import Foundation
#endif

struct TidyTests {
  /// A source file: its path in the tree and its lines.
  struct File {
    var path: String
    var lines: [Substring]
  }

  static func files(in folder: String) -> [File] {
    let names = (try? FileManager.default.subpathsOfDirectory(atPath: "\(repositoryRoot)/\(folder)")) ?? []
    return names.filter { $0.hasSuffix(".swift") }.sorted().compactMap { name in
      guard let text = try? String(contentsOfFile: "\(repositoryRoot)/\(folder)/\(name)", encoding: .utf8) else {
        return nil
      }
      return File(path: "\(folder)/\(name)", lines: text.split(separator: "\n", omittingEmptySubsequences: false))
    }
  }

  /// The code of a line, without its comment and without the contents of its strings.
  static func code(_ line: Substring) -> String {
    var (code, isText, last) = ("", false, Character(" "))
    for character in line {
      if character == "\"" && last != "\\" { isText.toggle() }
      if character == "/" && last == "/" && !isText {
        code.removeLast()
        return code
      }
      if !isText { code.append(character) }
      last = character
    }
    return code
  }

  /// The sources and the code of each of their lines. It takes a second to find, so the rules share it.
  static let sources = files(in: "Sources").map { file in (file: file, code: file.lines.map(code)) }

  /// Expects that no line of code in these sources meets the condition. A line that interpolates code into a string is
  /// read whole.
  static func expectNone(
    _ folder: String, _ what: String, at location: SourceLocation = #_sourceLocation,
    where isWrong: (String) -> Bool
  ) {
    let sources = sources.filter { $0.file.path.hasPrefix("\(folder)/") }
    #expect(sources.count > 0, "no files in \(folder)")
    for (file, code) in sources {
      for (number, line) in code.enumerated() {
        let interpolates = line.contains("\"") && file.lines[number].contains("\\(")
        guard isWrong(interpolates ? String(file.lines[number]) : line) else { continue }
        Issue.record("\(what): \(file.path):\(number + 1): \(file.lines[number])", sourceLocation: location)
      }
    }
  }

  @Test func `the core asks no clock, no global randomness and no scheduler`() {
    let words = [
      "Clock", ".random(in", ".shuffled()", ".randomElement", "Hasher", "hashValue", "async ", "await ", "Task",
    ]
    Self.expectNone("Sources/UnumCore", "not pure") { code in
      words.contains { code.contains($0) } && !code.contains("effectiveClock") && !code.contains("latestClock")
    }
  }

  /// We can simulate the core because it can reach nothing.
  @Test func `the core imports nothing but the shared types, which import nothing`() {
    Self.expectNone("Sources/UnumCore", "an import") { Self.imported(by: $0) ?? "UnumTypes" != "UnumTypes" }
    Self.expectNone("Sources/UnumTypes", "an import") { Self.imported(by: $0) != nil }
  }

  @Test func `only the failure detector can change the member list`() {
    for part in ["Admission", "Consensus", "Gossip", "Lifecycle", "Replica"] {
      Self.expectNone("Sources/UnumCore/Parts/\(part)", "a context to change") { $0.contains("inout Context") }
    }
  }

  /// The package manager lets a target import any module that happens to be built before it.
  @Test func `the client imports nothing of the protocol`() {
    Self.expectNone("Sources/UnumClient", "an import") { ["Unum", "UnumCore"].contains(Self.imported(by: $0)) }
  }

  /// Their order differs in every process, so no run could be replayed.
  @Test func `the core has no dictionary and no set`() {
    let isUnordered = { (code: String) in
      // The first conditions are quick, and the expressions are not.
      ((code.contains("Set") || code.contains("Dictionary")) && code.contains(/(^|\W)(Dictionary|Set)(\W|$)/))
        || (code.contains("[") && code.contains(":") && code.contains(/\[:\]|\[[A-Z][\w.<>]*\s*:\s*[A-Z\[(][^\]]*\]/))
    }
    #expect(["Set<Int>", "Dictionary(pairs)", "= [:]", "var a: [Int: [Int]]"].allSatisfy(isUnordered))
    #expect(!isUnordered("VoterSet([Seat(holder: 1)])"))
    Self.expectNone("Sources/UnumCore", "unordered", where: isUnordered)
  }

  /// The sanitizers leave out the tests of these two.
  @Test(arguments: ["UnumCore", "UnumSimulation"])
  func `the core and its simulation have no pointers`(target: String) {
    Self.expectNone("Sources/\(target)", "a pointer") { $0.contains("unsafe") }
  }

  @Test func `the sources start no unstructured task`() {
    let startsTask = { (code: String) in
      code.contains("Task") && code.contains(/(^|[^\w.])Task\s*(<.*?>\s*)?([({]|\.detached|\.immediate|\.init)/)
    }
    #expect(
      ["Task { a() }", "_ = Task.detached(priority: .low) {", "Task<Int, Never> {", "Task(operation: b)"].allSatisfy(
        startsTask))
    #expect(!startsTask("group.addTask {"))
    #expect(!startsTask("if Task.isCancelled {"))
    Self.expectNone("Sources", "an unstructured task", where: startsTask)
  }

  /// The module that a line of code imports, if any.
  static func imported(by code: String) -> Substring? {
    guard code.contains("import ") else { return nil }
    return code.split(separator: " ").last?.split(separator: ".").first
  }

  /// Whether these lines import more of Foundation than its essentials on a system that has those on their own.
  static func importsFoundation(_ code: [String]) -> Bool {
    var conditions: [String] = []
    for line in code {
      let text = String(line.drop { $0 == " " })
      if text.hasPrefix("#if") || text.hasPrefix("#else") || text.hasPrefix("#endif") { conditions.append(text) }
      guard let module = imported(by: line), module.hasPrefix("Foundation"), module != "FoundationEssentials" else {
        continue
      }
      if Array(conditions.suffix(2)) != ["#if canImport(FoundationEssentials)", "#else"] { return true }
    }
    return false
  }

  @Test func `the sources import all of Foundation only where its essentials cannot be had`() {
    let essentials = ["#if canImport(FoundationEssentials)", "  public import FoundationEssentials"]
    #expect(!Self.importsFoundation(essentials + ["#else", "  public import Foundation", "#endif"]))
    #expect(Self.importsFoundation(essentials + ["#else", "#endif", "import struct Foundation.Data"]))
    #expect(Self.importsFoundation(essentials + ["  import FoundationNetworking"]))
    for (file, code) in Self.sources {
      #expect(!Self.importsFoundation(code), "\(file.path)")
    }
  }

  @Test func `only the files that talk to the operating system import its C library`() {
    let libraries: [Substring] = ["Glibc", "Darwin", "CMalloc"]
    let places = [
      "Sources/Unum/Primitives/System/", "Sources/UnumSystem/", "Sources/UnumCLI/Process/",
      "Sources/UnumCLI/Primitives/",
      "UnumSimulationCLI/Output/Output.swift",
    ]
    let importers = Self.sources.filter { $0.code.compactMap(Self.imported).contains { libraries.contains($0) } }
    #expect(importers.count > 0)
    for (file, _) in importers {
      let isAllowed = places.contains { file.path.hasPrefix($0) || file.path.hasSuffix($0) }
      #expect(isAllowed, "\(file.path)")
    }
  }

  @Test func `nothing in the sources is left to be done`() {
    let words = ["TO" + "DO", "FIX" + "ME", "XX" + "X", "HA" + "CK"]
    for file in Self.files(in: "Sources") {
      for (number, line) in file.lines.enumerated() where words.contains(where: line.contains) {
        Issue.record("left to be done: \(file.path):\(number + 1): \(line)")
      }
    }
  }

  @Test(arguments: [
    ("#filePath", ["RepositoryRoot"]),
    ("processInfo.environment", ["FuzzTarget+LibFuzzer", "ModelTests", "TestVariable"]),
  ])
  func `only these files of the tests ask for their path or the environment`(code: String, allowed: [String]) {
    let users = Self.files(in: "Tests").filter { file in file.lines.contains { $0.contains(code) } }
    let names = users.map { URL(filePath: $0.path).deletingPathExtension().lastPathComponent }
    #expect(Set(names) == Set(allowed + ["TidyTests"]))
  }

  @Test func `nothing in the sources unwraps by force or hides from the checker`() {
    let isForced = { (code: String) in
      // The first condition is quick, and the expression is not.
      (code.contains("!") && code.contains(/([\w\)\]]|\btry|\bas)!([.,\)\] ]|$)/))
        || code.contains("@unchecked") || code.contains("nonisolated(unsafe)") || code.contains("@preconcurrency")
    }
    #expect(isForced("let a = b!") && isForced("c()!.d") && isForced("try! e()") && isForced("i! != j"))
    #expect(!isForced("if !f, g != h {"))
    #expect(!isForced("k!=l"))
    Self.expectNone("Sources", "by force", where: isForced)
  }

  @Test func `no function has 50 lines or more`() {
    #expect(Self.sources.count > 30)
    for (file, code) in Self.sources {
      for (number, line) in file.lines.enumerated() {
        let code = code[number]
        guard code.contains("func") || code.contains("init"), !code.contains("}"),
          code.contains(/(^|\s)(func|init\??)[ \(]/)
        else { continue }
        // A function ends with the first brace at its own indentation; the formatter sees to that.
        let end = String(line.prefix { $0 == " " }) + "}"
        guard let last = file.lines[number...].firstIndex(where: { $0 == end || $0.hasPrefix(end + " ") }) else {
          continue
        }
        // A requirement of a protocol has no body, so the brace that we found belongs to a later type.
        guard !file.lines[number..<last].contains("}") else { continue }
        // A function that is one switch is a table, and each of its cases is read alone.
        let top = file.lines[number + 1..<last].filter { $0.prefix { $0 == " " }.count == end.count + 1 }
        if top.first?.hasSuffix("switch self {") == true, top.firstIndex(of: "  " + end) == top.count - 1 { continue }
        #expect(last - number < 50, "\(file.path):\(number + 1) has \(last - number + 1) lines")
      }
    }
  }

  /// `Stamp.swift` declares `Stamp`, and `Stamp+Text.swift` extends it.
  @Test func `a file is named after the type in it`() {
    for (file, code) in Self.sources where !file.path.hasSuffix("/Exports.swift") {
      let parts = file.path.split(separator: "/").last!.dropLast(".swift".count).split(separator: "+")
      let keywords: [Substring] = parts.count > 1 ? ["extension"] : ["struct", "class", "enum", "protocol"]
      let isThere = code.contains { line in
        let words = line.split { !$0.isLetter && !$0.isNumber }
        return zip(words, words.dropFirst()).contains { keywords.contains($0) && $1 == parts[0] }
      }
      #expect(isThere, "\(file.path)")
    }
  }

  /// Otherwise a new case would break the switches in applications.
  @Test func `every public enum says whether it may grow`() {
    let isSilent = { (code: String) in
      code.contains("enum ") && code.contains(/public (indirect )?enum\b/) && !code.contains(/@nonexhaustive|@frozen/)
    }
    #expect(isSilent("  public enum Kind: Sendable {"))
    #expect(!isSilent("@nonexhaustive public enum Kind {"))
    Self.expectNone("Sources", "neither @nonexhaustive nor @frozen", where: isSilent)
  }

  @Test func `a type's name ends in Error if it is an error, and only then`() {
    let isMisnamed = { (code: String) in
      guard code.contains("Error"),
        let match = code.firstMatch(of: /(struct|class|enum|actor|extension) ([\w.]+)(?:<.*?>)?(?:: ([\w., ]+))? \{/)
      else { return false }
      let isError = match.3?.split(separator: ", ").contains { $0.hasSuffix("Error") } ?? false
      return match.2.hasSuffix("Error") ? !isError && match.1 != "extension" : isError
    }
    #expect(
      ["struct Failure: Sendable, Error {", "extension Flaw: Error {}", "enum ReadError {"].allSatisfy(isMisnamed))
    #expect(
      !["package enum ReadError: Error, Equatable {", "extension ReadError: Hashable {"].contains(where: isMisnamed))
    Self.expectNone("Sources", "misnamed", where: isMisnamed)
  }

  @Test func `every file of the core says at its top what it is`() {
    for file in Self.files(in: "Sources/UnumCore") {
      #expect(file.lines.first?.hasPrefix("// ") == true, "\(file.path) opens with \(file.lines.first ?? "")")
    }
  }
}
