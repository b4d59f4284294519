// How a watch that prints notices that its reader has gone.

import SystemPackage
import TestHelpers
import Testing

@testable import UnumCLI

struct BrokenPipeTests {
  @Test func `a pipe is broken only once its reader has closed it, whatever is still unread`() async throws {
    let (reader, writer) = try FileDescriptor.pipe()
    defer { try? writer.close() }
    try writer.put("42\n")
    #expect(!writer.isBrokenPipe)
    try reader.close()
    // A child process of another test may have inherited the reading end.
    try await eventually("the pipe is broken") { writer.isBrokenPipe }
  }

  @Test func `an output that is no pipe never counts as broken`() throws {
    let device = try FileDescriptor.open(FilePath("/dev/null"), .writeOnly)
    defer { try? device.close() }
    #expect(!device.isPipe)
    #expect(!device.isBrokenPipe)
  }
}
