// Where results and progress go. Unlike `print`, these writes report a full disk.

import SystemPackage

#if canImport(Glibc)
  import Glibc
#else
  import Darwin
#endif

/// An error that ends the program with its description and status 1.
struct ProgramError: Error, CustomStringConvertible {
  let description: String
}

/// Standard output for results, and standard error for progress.
enum Output {
  static let showsProgress = isatty(STDERR_FILENO) == 1

  static func showProgress(_ text: String) { _ = try? FileDescriptor.standardError.writeAll(text.utf8) }

  static func write(_ text: String) throws {
    do {
      try FileDescriptor.standardOutput.writeAll(text.utf8)
    } catch {
      throw ProgramError(description: "standard output: cannot be written: \(error)")
    }
  }
}
