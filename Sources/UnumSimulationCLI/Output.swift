// Where results and progress go. Unlike `print`, these writes report a full disk.

import SystemPackage

#if canImport(Glibc)
  import Glibc
#elseif canImport(Musl)
  import Musl
#else
  import Darwin
#endif

/// An error that ends the program with its description and status 1.
struct Failure: Error, CustomStringConvertible {
  let description: String
}

/// Standard output, or a file that stays open until the program ends.
struct Output {
  static let standard = Output(name: "standard output", descriptor: .standardOutput)
  static let showsProgress = isatty(STDERR_FILENO) == 1

  let name: String
  let descriptor: FileDescriptor

  /// Writes progress to standard error.
  static func show(_ text: String) { _ = try? FileDescriptor.standardError.writeAll(text.utf8) }

  func write(_ text: String) throws {
    do {
      try descriptor.writeAll(text.utf8)
    } catch {
      throw Failure(description: "\(name): cannot be written: \(error)")
    }
  }

  func replace(with text: String) throws {
    // This fails for a pipe or a terminal, which have no length to cut.
    try? descriptor.resize(to: 0)
    try write(text)
  }
}

extension Output {
  /// Opens or creates a file. It keeps its content until that is replaced.
  init(path: String) throws {
    name = path
    do {
      descriptor = try .open(
        FilePath(path), .writeOnly, options: .create, permissions: FilePermissions(rawValue: 0o666))
    } catch {
      throw Failure(description: "\(path): cannot be written: \(error)")
    }
  }
}
