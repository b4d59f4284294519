import Foundation

/// The types of a socket, as `socket` takes them. Glibc declares them differently from other C libraries.
enum SocketType {
  #if canImport(Glibc)
    static let stream = Int32(SOCK_STREAM.rawValue)
    static let datagram = Int32(SOCK_DGRAM.rawValue)
  #else
    static let stream = Int32(SOCK_STREAM)
    static let datagram = Int32(SOCK_DGRAM)
  #endif
}
