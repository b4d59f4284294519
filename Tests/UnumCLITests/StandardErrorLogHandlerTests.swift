// The formats of the program's log, and what happens to lines that cannot be written.

import Glibc
import Logging
import NIOCore
import NIOPosix
import SystemPackage
import TestHelpers
import Testing
import Unum

@testable import UnumCLI

@Suite(.ownThreads, .timeLimit(.minutes(20))) struct StandardErrorLogHandlerTests {
  /// A pipe that nobody reads until the test does.
  private struct Pipe {
    let reader: CInt
    let writer: CInt

    init() {
      var ends: [CInt] = [0, 0]
      precondition(unsafe pipe(&ends) == 0)
      reader = ends[0]
      writer = ends[1]
      // By default a pipe holds 16 pages, which are larger on some arm64 systems. Swift lacks the name F_SETPIPE_SZ.
      let setPipeSize: CInt = 1031
      _ = fcntl(writer, setPipeSize, 64 * 1024)
    }

    /// Closes the writing end, and returns what has been written.
    func closeAndRead() -> String {
      _ = close(writer)
      return readToEnd()
    }

    /// Everything that is written until the writing end is closed.
    func readToEnd() -> String {
      var bytes: [UInt8] = []
      var buffer = [UInt8](repeating: 0, count: 64 * 1024)
      while true {
        let count = unsafe read(reader, &buffer, buffer.count)
        guard count > 0 else { break }
        bytes += buffer[..<count]
      }
      _ = close(reader)
      return String(decoding: bytes, as: UTF8.self)
    }
  }

  /// 2026-11-21T04:37:52.123456Z, in microseconds since 1970.
  private static let fixedTime: UInt64 = 1_795_235_872_123_456

  private func linesWithoutTimes(_ text: String) -> [Substring] {
    text.split(separator: "\n").map { $0.dropFirst("2026-11-21T04:37:52.123Z ".count) }
  }

  private func flush(_ writer: LogWriter) {
    let isFlushed = writer.flush(within: .longerThanAnyTest)
    #expect(isFlushed)
  }

  private func logger(_ format: LogFormat, _ writer: LogWriter, wall: UInt64 = fixedTime) -> Logger {
    Logger(label: "test") { _ in StandardErrorLogHandler(format: format, writer: writer, now: { wall }) }
  }

  /// What the handler writes when `body` logs.
  private func written(_ format: LogFormat, wall: UInt64 = fixedTime, _ body: (Logger) -> Void) -> String {
    let pipe = Pipe()
    let writer = LogWriter(descriptor: .init(rawValue: pipe.writer))
    defer { writer.close() }
    body(logger(format, writer, wall: wall))
    flush(writer)
    return pipe.closeAndRead()
  }

  /// The message already says what `event` and `value` say, so the text format leaves them out.
  @Test func `only JSON repeats the fields of an event`() {
    let body = { (log: Logger) in log.info("NewVal: 5", metadata: ["event": "e", "value": "5", "client": "c"]) }
    #expect(written(.text, body).hasSuffix(" info NewVal: 5 client=c\n"))
    #expect(written(.json, body).hasSuffix(#""client":"c","event":"e","value":"5"}"# + "\n"))
  }

  @Test func `text has time, level and message`() {
    let text = written(.text) { log in
      log.info("Ready")
      log.warning("second", metadata: ["b": "x y", "a": "1"])
      log.debug("below the level")
    }
    #expect(
      text == "2026-11-21T04:37:52.123Z info Ready\n2026-11-21T04:37:52.123Z warning second a=1 b=\"x y\"\n")
  }

  @Test func `a message of two lines is two whole lines`() {
    let text = written(.text) { $0.info("one\ntwo\u{1B}[2J") }
    #expect(text == "2026-11-21T04:37:52.123Z info one\n2026-11-21T04:37:52.123Z info two\\u{1B}[2J\n")
  }

  @Test func `JSON is one object on each line`() {
    let text = written(.json) { $0.error("say \"hi\"\nor \\", metadata: ["k\"": "\u{1}"]) }
    #expect(
      text == #"{"time":"2026-11-21T04:37:52.123Z","level":"error","message":"say \"hi\"\nor \\","k\"":"\u0001"}"#
        + "\n")
  }

  /// The system tests check that other outputs get no priorities.
  @Test func `the journal gets the priority of each line of text`() throws {
    let pipe = Pipe()
    // systemd identifies the journal's stream as `device:inode`. Here the pipe plays that stream.
    let file = try SystemPackage.FileDescriptor(rawValue: pipe.writer).stat()
    let writer = LogWriter(
      descriptor: .init(rawValue: pipe.writer), journal: "\(file.deviceID.rawValue):\(file.inode.rawValue)")
    defer { writer.close() }
    var log = logger(.text, writer)
    log.logLevel = .trace
    for level in Logger.Level.allCases { log.log(level: level, "a\nb") }
    flush(writer)

    let lines = pipe.closeAndRead().split(separator: "\n").map(String.init)
    let prefixes = ["<7>trace", "<7>debug", "<6>info", "<5>notice", "<4>warning", "<3>error", "<2>critical"]
    #expect(lines == prefixes.flatMap { ["\($0) a", "\($0) b"] })
  }

  @Test(
    arguments: [
      (0, "1970-01-01T00:00:00.000Z"),
      (951_782_400_000_000, "2000-02-29T00:00:00.000Z"),
      (1_709_251_199_999_999, "2024-02-29T23:59:59.999Z"),
      (1_709_251_200_000_000, "2024-03-01T00:00:00.000Z"),
      (4_107_542_400_000_000, "2100-03-01T00:00:00.000Z"),
      (1_798_761_599_000_000, "2026-12-31T23:59:59.000Z"),
    ] as [(UInt64, String)])
  func `times are dates in UTC`(wall: UInt64, time: String) {
    #expect(written(.text, wall: wall) { $0.info("x") } == "\(time) info x\n")
  }

  @Test func `logging never waits for a blocked reader, and drops only what does not fit`() async throws {
    let pipe = Pipe()
    let capacity = 1024 * 1024
    let writer = LogWriter(descriptor: .init(rawValue: pipe.writer), capacity: capacity)
    let log = logger(.text, writer)

    // Log far more than the pipe (64 KiB) and the queue hold. If logging waited, the test would never end.
    let message = String(repeating: "x", count: 1000)
    for _ in 0..<3000 { log.info("\(message)") }
    let dropped = writer.dropped
    #expect(dropped > 1000)
    #expect(!writer.flush(within: .milliseconds(20)), "nobody has read")

    // A reader now gets everything that was queued, and the next line says what is missing.
    // The reader has its own thread, because a child task could wait for the thread that `flush` blocks here.
    let loop = MultiThreadedEventLoopGroup.singleton.any()
    let output = NIOThreadPool.singleton.runIfActive(eventLoop: loop) { pipe.readToEnd() }
    flush(writer)
    log.info("after")
    flush(writer)
    writer.close()
    _ = close(pipe.writer)
    let lines = linesWithoutTimes(try await output.get())
    #expect(lines.dropLast(2).count == 3000 - Int(dropped))
    #expect(
      lines.suffix(2) == [
        "warning \(dropped) lines of this log were dropped, because nobody read them", "info after",
      ])
  }

  /// A full disk must not silence a node for longer than it is full.
  @Test func `a line that cannot be written frees its room in the queue`() {
    // Opened for reading, so that every write fails.
    let descriptor = unsafe open("/dev/null", O_RDONLY)
    let writer = LogWriter(descriptor: .init(rawValue: descriptor), capacity: 10)
    for _ in 0..<3 {
      // The queue has room for only one such line.
      writer.write("8 bytes.")
      flush(writer)
    }
    #expect(writer.dropped == 3)
    writer.close()
    _ = close(descriptor)
  }

  /// While the disk is full, the line that reports the loss is lost too. That line must not count as
  /// dropped, and must be written later.
  @Test(.enabled(if: TestMachine.isLinux, "needs /dev/full"))
  func `lines lost to a full disk are counted, and reported once there is room`() {
    let descriptor = unsafe open("/dev/full", O_WRONLY)
    let writer = LogWriter(descriptor: .init(rawValue: descriptor))
    let log = logger(.text, writer)
    for _ in 0..<3 {
      log.info("lost")
      flush(writer)
    }
    #expect(writer.dropped == 3)

    // Let the descriptor lead to an output that works.
    let pipe = Pipe()
    #expect(dup2(pipe.writer, descriptor) == descriptor)
    log.info("after")
    log.info("later")
    flush(writer)
    writer.close()
    _ = close(descriptor)
    #expect(
      linesWithoutTimes(pipe.closeAndRead()) == [
        "warning 3 lines of this log were dropped, because of a failed write (No space left on device)",
        "info after", "info later",
      ])
    #expect(writer.dropped == 3)
  }

  /// A pipe takes 64 KiB, and then its reader goes away in the middle of a line.
  @Test func `a line that was written in part is lost, and does not swallow the next one`() async throws {
    _ = signal(SIGPIPE, SIG_IGN)
    let broken = Pipe()
    let descriptor = dup(broken.writer)
    _ = close(broken.writer)
    let writer = LogWriter(descriptor: .init(rawValue: descriptor))
    writer.write("whole\n")
    flush(writer)
    writer.write(String(repeating: "x", count: 100_000) + "\n")
    try await eventually("the pipe is full") {
      var request = pollfd(fd: descriptor, events: Int16(POLLOUT), revents: 0)
      // Poll one descriptor without waiting. A result of 0 means that it is not writable.
      return unsafe poll(&request, 1, 0) == 0
    }
    writer.write("lost as well\n")
    _ = close(broken.reader)
    flush(writer)
    #expect(writer.dropped == 2)

    // Let the descriptor lead to an output that works.
    let pipe = Pipe()
    #expect(dup2(pipe.writer, descriptor) == descriptor)
    logger(.text, writer).info("after")
    flush(writer)
    writer.close()
    _ = close(descriptor)
    let text = pipe.closeAndRead()
    #expect(text.hasPrefix("\n"), "the end of the torn line")
    #expect(
      linesWithoutTimes(text) == [
        "warning 2 lines of this log were dropped, because of a failed write (Broken pipe)", "info after",
      ])
  }
}
