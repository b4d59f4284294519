/// The top of the repository, for tests that read its files.
let repositoryRoot = "/" + #filePath.split(separator: "/").dropLast(3).joined(separator: "/")
