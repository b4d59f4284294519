/// The path of the clone, wherever that lies.
package let repositoryRoot = "/" + #filePath.split(separator: "/").dropLast(3).joined(separator: "/")
