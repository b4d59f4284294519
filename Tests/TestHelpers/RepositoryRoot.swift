/// The path of the clone: this file's path without its last three parts, `Tests/TestHelpers/RepositoryRoot.swift`.
package let repositoryRoot = "/" + #filePath.split(separator: "/").dropLast(3).joined(separator: "/")
