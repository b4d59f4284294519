// How a watch that prints notices that its reader hangs.

import SystemPackage
import Testing

@testable import UnumCLI

struct PipeMonitorTests {
  /// In `steps`, `w` writes a line and `r` reads one. A dot lets 5 s pass, and then checks the pipe.
  @Test(arguments: [
    (situation: "nothing to read", steps: "wr.....", isStalled: false),
    (situation: "unread for 10 s after a quiet time", steps: ".....w..", isStalled: false),
    (situation: "unread for 15 s", steps: "w...", isStalled: true),
    (situation: "unread under steady writes", steps: "w.w.w.", isStalled: true),
    (situation: "a reader that stays one line behind", steps: "w.wr.wr.wr.wr.", isStalled: false),
    (situation: "a reader that falls behind", steps: "wwr.wwr.wwr.wwr.", isStalled: false),
    (situation: "a reader that resumes", steps: "ww.....r.", isStalled: false),
  ])
  func `a pipe stalls when its reader takes nothing for 15 s`(situation: String, steps: String, isStalled: Bool) throws
  {
    let (reader, writer) = try FileDescriptor.pipe()
    defer { for end in [reader, writer] { try? end.close() } }
    var now = ContinuousClock.now
    var monitor = PipeMonitor(of: writer, at: now)
    var lineBuffer = Array("42\n".utf8)

    var verdict: Bool?
    for step in steps {
      switch step {
      case "w":
        try writer.put("42\n")
        monitor.linePrinted("42")
      case "r":
        _ = try unsafe lineBuffer.withUnsafeMutableBytes { try unsafe reader.read(into: $0) }
      default:
        now += .seconds(5)
        verdict = monitor.checkForStall(at: now)
      }
    }

    #expect(verdict == isStalled, "\(situation)")
  }
}
