import SystemPackage

extension StartError {
  /// Runs `body`. If that fails, closes `file`, and throws an error that names the path.
  static func wrappingErrors<Result>(
    at path: String, closing file: FileDescriptor? = nil, _ body: () throws -> Result
  ) throws(StartError) -> Result {
    do {
      return try body()
    } catch {
      try? file?.close()
      throw .unusable(path, error)
    }
  }
}
