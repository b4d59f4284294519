// Coding rules that can be checked from the text of the sources.

import Testing

struct TidyTests {
  private static let sources = SourceFile.all(in: "Sources")

  /// Records `problem` for each line of code in this folder that meets the condition.
  private static func expectNoLine(
    in folder: String, problem: String, sourceLocation: SourceLocation = #_sourceLocation,
    where isWrong: (String) -> Bool
  ) {
    let files = sources.filter { $0.path.hasPrefix("\(folder)/") }
    #expect(files.count > 0, "no files in \(folder)")
    for file in files {
      for (index, line) in file.lines.enumerated() {
        var code = file.code[index]
        // An interpolated string contains code, so we check the whole line.
        if code.contains("\""), line.contains("\\(") { code = String(line) }
        guard isWrong(code) else { continue }
        Issue.record("\(problem): \(file.path):\(index + 1): \(line)", sourceLocation: sourceLocation)
      }
    }
  }

  @Test func `the core uses no clock, no global randomness and no scheduler`() {
    let forbidden = [
      "Clock", ".random(in", ".shuffled()", ".randomElement", "Hasher", "hashValue", "async ", "await ", "Task",
    ]
    // These names contain a forbidden word, but only stand for readings that the core is given.
    let exceptions = ["effectiveClock", "latestClock", "ClusterClock", "ClockFault", "isClockSet", "maximumClock"]
    Self.expectNoLine(in: "Sources/UnumCore", problem: "not pure") { code in
      guard forbidden.contains(where: code.contains) else { return false }
      let rest = exceptions.reduce(code) { $0.replacing($1, with: "") }
      return forbidden.contains(where: rest.contains)
    }
  }

  /// We can simulate the core because it has no access to the outside world.
  @Test func `the core imports nothing but the shared types, which import nothing`() {
    Self.expectNoLine(in: "Sources/UnumCore", problem: "an import") { code in
      guard let module = Self.importedModule(in: code) else { return false }
      return module != "UnumTypes"
    }
    Self.expectNoLine(in: "Sources/UnumTypes", problem: "an import") { Self.importedModule(in: $0) != nil }
  }

  /// The member list is part of `Context`, so the other parts must not take the context as `inout`.
  @Test func `only the failure detector can change the member list`() {
    for part in ["Admission", "Consensus", "Gossip", "Lifecycle", "Replica"] {
      Self.expectNoLine(in: "Sources/UnumCore/Parts/\(part)", problem: "a mutable context") {
        $0.contains("inout Context")
      }
    }
  }

  /// The package manager lets a target import any module that happens to be built before it.
  @Test func `the client imports nothing of the protocol`() {
    Self.expectNoLine(in: "Sources/UnumClient", problem: "an import") { code in
      let module = Self.importedModule(in: code)
      return module == "Unum" || module == "UnumCore"
    }
  }

  /// The iteration order of these types differs in every process, so no run could be replayed.
  @Test func `the core has no dictionary and no set`() {
    func isUnordered(_ code: String) -> Bool {
      // Regular expressions are slow, so a plain search comes first, here and in the rules below.
      let mayNameType = code.contains("Set") || code.contains("Dictionary")
      if mayNameType, code.contains(/(^|\W)(Dictionary|Set)(\W|$)/) { return true }
      guard code.contains("["), code.contains(":") else { return false }
      let dictionaryType = /\[[A-Z][\w.<>]*\s*:\s*[A-Z\[(][^\]]*\]/
      return code.contains("[:]") || code.contains(dictionaryType)
    }
    #expect(["Set<Int>", "Dictionary(pairs)", "= [:]", "var a: [Int: [Int]]"].allSatisfy(isUnordered))
    #expect(!isUnordered("VoterSet([Seat(holder: 1)])"))

    Self.expectNoLine(in: "Sources/UnumCore", problem: "unordered", where: isUnordered)
  }

  /// The sanitizers do not run the tests of these two targets, so they would miss a memory error there.
  @Test(arguments: ["UnumCore", "UnumSimulation"])
  func `the core and its simulation have no pointers`(target: String) {
    Self.expectNoLine(in: "Sources/\(target)", problem: "a pointer") { $0.contains("unsafe") }
  }

  @Test func `the sources start no unstructured task`() {
    func startsTask(_ code: String) -> Bool {
      guard code.contains("Task") else { return false }
      // `Task`, optional generic arguments, and then a call, a closure or a factory method.
      return code.contains(/(^|[^\w.])Task\s*(<.*?>\s*)?([({]|\.detached|\.immediate|\.init)/)
    }
    let examples = ["Task { a() }", "_ = Task.detached(priority: .low) {", "Task<Int, Never> {", "Task(operation: b)"]
    #expect(examples.allSatisfy(startsTask))
    #expect(!startsTask("group.addTask {"))
    #expect(!startsTask("if Task.isCancelled {"))

    Self.expectNoLine(in: "Sources", problem: "an unstructured task", where: startsTask)
  }

  /// The module that a line of code imports, if any.
  static func importedModule(in code: String) -> Substring? {
    guard code.contains("import ") else { return nil }
    let importPath = code.split(separator: " ").last
    return importPath?.split(separator: ".").first
  }

  /// Whether these lines import full Foundation, other than as the fallback for FoundationEssentials.
  static func importsFoundation(_ code: [String]) -> Bool {
    var directives: [String] = []
    for line in code {
      let text = String(line.drop { $0 == " " })
      if ["#if", "#else", "#endif"].contains(where: text.hasPrefix) { directives.append(text) }
      guard let module = importedModule(in: line) else { continue }
      guard module.hasPrefix("Foundation"), module != "FoundationEssentials" else { continue }
      let isFallback = directives.suffix(2) == ["#if canImport(FoundationEssentials)", "#else"]
      if !isFallback { return true }
    }
    return false
  }

  @Test func `the sources import all of Foundation only where its essentials cannot be had`() {
    let essentials = ["#if canImport(FoundationEssentials)", "  public import FoundationEssentials"]
    #expect(!Self.importsFoundation(essentials + ["#else", "  public import Foundation", "#endif"]))
    #expect(Self.importsFoundation(essentials + ["#else", "#endif", "import struct Foundation.Data"]))
    #expect(Self.importsFoundation(essentials + ["  import FoundationNetworking"]))

    for file in Self.sources {
      #expect(!Self.importsFoundation(file.code), "\(file.path)")
    }
  }

  @Test func `only the files that talk to the operating system import its C library`() {
    let libraries: [Substring] = ["Glibc", "Darwin", "CMalloc"]
    let allowedPaths = [
      "Sources/Unum/Primitives/System/", "Sources/UnumSystem/", "Sources/UnumCLI/Process/",
      "Sources/UnumCLI/Primitives/",
      "Sources/UnumSimulationCLI/Output/Output.swift",
    ]
    let importers = Self.sources.filter { file in
      let modules = file.code.compactMap(Self.importedModule)
      return modules.contains { libraries.contains($0) }
    }

    #expect(importers.count > 0)
    for file in importers {
      let isAllowed = allowedPaths.contains { file.path.hasPrefix($0) }
      #expect(isAllowed, "\(file.path)")
    }
  }

  @Test func `nothing in the sources is left to be done`() {
    // The words are split, so that a search for them does not find this file.
    let words = ["TO" + "DO", "FIX" + "ME", "XX" + "X", "HA" + "CK"]
    for file in Self.sources {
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
    let users = SourceFile.paths(in: "Tests").filter { path in
      SourceFile.readLines(at: path).contains { $0.contains(code) }
    }
    let names = users.map(SourceFile.baseName)
    // This file matches too, because of the arguments above.
    #expect(Set(names) == Set(allowed + ["TidyTests"]))
  }

  @Test func `nothing in the sources force-unwraps or turns off concurrency checks`() {
    let escapeHatches = ["@unchecked", "nonisolated(unsafe)", "@preconcurrency"]
    func isForced(_ code: String) -> Bool {
      if escapeHatches.contains(where: code.contains) { return true }
      guard code.contains("!") else { return false }
      // A `!` at the end of an expression, of `try` or of `as`.
      return code.contains(/([\w\)\]]|\btry|\bas)!([.,\)\] ]|$)/)
    }
    #expect(["let a = b!", "c()!.d", "try! e()", "i! != j"].allSatisfy(isForced))
    #expect(!isForced("if !f, g != h {"))
    #expect(!isForced("k!=l"))

    Self.expectNoLine(in: "Sources", problem: "by force", where: isForced)
  }

  @Test func `no function has 50 lines or more`() {
    #expect(Self.sources.count > 30, "the sources were not found")
    for file in Self.sources {
      for first in file.lines.indices {
        guard let last = file.endOfFunction(startingAt: first) else { continue }
        // A function that is one switch is a table, and each of its cases is read alone.
        if file.isSingleSwitch(from: first, to: last) { continue }
        #expect(last - first < 50, "\(file.path):\(first + 1) has \(last - first + 1) lines")
      }
    }
  }

  /// `Stamp.swift` declares `Stamp`, and `Stamp+Text.swift` extends it.
  @Test func `a file is named after the type in it`() {
    let filesWithoutTypes = ["/Exports.swift", "/PlatformCheck.swift"]
    for file in Self.sources where !filesWithoutTypes.contains(where: file.path.hasSuffix) {
      let fileName = SourceFile.baseName(of: file.path)
      let typeName = fileName.prefix { $0 != "+" }
      let keywords: [Substring] = fileName.contains("+") ? ["extension"] : ["struct", "class", "enum", "protocol"]
      let declaresType = file.code.contains { line in
        let words = line.split { !$0.isLetter && !$0.isNumber }
        let wordPairs = zip(words, words.dropFirst())
        return wordPairs.contains { keyword, name in keywords.contains(keyword) && name == typeName }
      }
      #expect(declaresType, "\(file.path)")
    }
  }

  /// Otherwise a new case would break the switches in applications.
  @Test func `every public enum says whether it may grow`() {
    func lacksAttribute(_ code: String) -> Bool {
      guard code.contains("enum "), code.contains(/public (indirect )?enum\b/) else { return false }
      return !code.contains(/@nonexhaustive|@frozen/)
    }
    #expect(lacksAttribute("  public enum Kind: Sendable {"))
    #expect(!lacksAttribute("@nonexhaustive public enum Kind {"))

    Self.expectNoLine(in: "Sources", problem: "neither @nonexhaustive nor @frozen", where: lacksAttribute)
  }

  @Test func `a type's name ends in Error if it is an error, and only then`() {
    let declaration =
      /(?<keyword>struct|class|enum|actor|extension) (?<name>[\w.]+)(?:<.*?>)?(?:: (?<conformances>[\w., ]+))? \{/
    func isMisnamed(_ code: String) -> Bool {
      guard code.contains("Error"), let match = code.firstMatch(of: declaration) else { return false }
      let conformances = match.conformances?.split(separator: ", ") ?? []
      let conformsToError = conformances.contains { $0.hasSuffix("Error") }
      let isNamedError = match.name.hasSuffix("Error")
      // An extension of an error type does not repeat the conformance.
      if isNamedError, match.keyword == "extension" { return false }
      return isNamedError != conformsToError
    }
    #expect(isMisnamed("struct Failure: Sendable, Error {"))
    #expect(isMisnamed("extension Flaw: Error {}"))
    #expect(isMisnamed("enum ReadError {"))
    #expect(!isMisnamed("package enum ReadError: Error, Equatable {"))
    #expect(!isMisnamed("extension ReadError: Hashable {"))

    Self.expectNoLine(in: "Sources", problem: "misnamed", where: isMisnamed)
  }

  @Test func `every file of the core says at its top what it is`() {
    for file in Self.sources where file.path.hasPrefix("Sources/UnumCore/") {
      let firstLine = file.lines.first ?? ""
      #expect(firstLine.hasPrefix("// "), "\(file.path)")
    }
  }
}
