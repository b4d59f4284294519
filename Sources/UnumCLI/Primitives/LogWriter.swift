// A bounded queue of log lines, which its own thread writes in order to a descriptor that may block or fail.
//
// Lines that do not fit the queue or fail to be written are dropped and counted, so that the gap can be reported.
// Failed writes are not retried: a disk stays full for hours, and old lines would crowd out new ones.

import NIOConcurrencyHelpers
import NIOPosix
import SystemPackage
import Unum

final class LogWriter: Sendable {
  /// Lines that are missing from the log, for one reason.
  struct Loss: Equatable {
    var lines: UInt64
    /// Why the lines could not be written; nil if the queue was full, because nobody read the log.
    var error: Errno?
  }

  private struct Line {
    var text: String
    /// The loss that this line reports. If the line is lost too, the loss must be reported again.
    var reportedLoss: Loss?
  }

  private struct State {
    var queue: [Line] = []
    /// Bytes in the queue or being written.
    var pendingBytes = 0
    var isWriting = false
    var dropped: UInt64 = 0
    /// Losses that no line has reported yet, by reason.
    var unreported: [Loss] = []
    /// Whether the file's last line is unterminated, because the disk filled up. The next line must not continue it.
    var isTorn = false

    /// Accounts for a batch after its write. `written` counts bytes, including the newline that ends a torn line.
    mutating func recordWrite(of batch: [Line], written: Int, error: Errno?) {
      // The offset in the written text at which the current line ends. After a torn line, `drain` has put one newline
      // before the batch, so the offsets start at 1.
      var lineEnd = isTorn ? 1 : 0
      var stoppedAtLineEnd = written == lineEnd
      for line in batch {
        lineEnd += line.text.utf8.count
        pendingBytes -= line.text.utf8.count
        if lineEnd > written { recordLoss(of: line, writeError: error) }
        if lineEnd == written { stoppedAtLineEnd = true }
      }
      isTorn = !stoppedAtLineEnd
    }

    mutating func recordLoss(of line: Line, writeError error: Errno?) {
      // A lost report does not count as a dropped line. Instead, the loss that it reported becomes unreported again.
      if line.reportedLoss == nil { dropped += 1 }
      let loss = line.reportedLoss ?? Loss(lines: 1, error: error)
      if let index = unreported.firstIndex(where: { $0.error == loss.error }) {
        unreported[index].lines += loss.lines
      } else {
        unreported.append(loss)
      }
    }
  }

  private let descriptor: FileDescriptor
  private let capacity: Int
  /// Whether systemd's journal reads the lines.
  let isJournal: Bool
  private let state = NIOLockedValueBox(State())
  private let thread = NIOThreadPool(numberOfThreads: 1)

  /// The queue's default size in bytes: some 8,000 lines, or five hours of a quiet node. More would only cost memory.
  private static let defaultCapacity = 1 << 20

  static let standardError = LogWriter(descriptor: .standardError)

  /// Starts the writing thread. The caller owns the descriptor, and `capacity` is in bytes.
  init(
    descriptor: FileDescriptor, capacity: Int? = nil, journal: String? = CurrentProcess.variable("JOURNAL_STREAM")
  ) {
    self.descriptor = descriptor
    if let journal {
      isJournal = descriptor.isStream(journal)
    } else {
      isJournal = false
    }
    self.capacity = capacity ?? LogWriter.defaultCapacity
    thread.start()
  }

  var dropped: UInt64 { state.withLockedValue { $0.dropped } }

  /// Queues a line, which must include its newline. Never blocks.
  func write(_ line: String) { write(line, reporting: nil) }

  /// Queues a line that may report lost lines.
  func write(_ text: String, reporting reportedLoss: Loss?) {
    let line = Line(text: text, reportedLoss: reportedLoss)
    let mustStartWriting = state.withLockedValue { state -> Bool in
      guard state.pendingBytes + text.utf8.count <= capacity else {
        state.recordLoss(of: line, writeError: nil)
        return false
      }
      state.queue.append(line)
      state.pendingBytes += text.utf8.count
      let wasIdle = !state.isWriting
      state.isWriting = true
      return wasIdle
    }
    guard mustStartWriting else { return }
    thread.submit { [self] jobState in
      if jobState == .active { drain() }
    }
  }

  /// Takes the losses since the last call, but only while half of the queue is free for the reports. Report each with
  /// `write(_:reporting:)`.
  func takeUnreported() -> [Loss] {
    state.withLockedValue { state in
      guard !state.unreported.isEmpty, state.pendingBytes <= capacity / 2 else { return [] }
      defer { state.unreported = [] }
      return state.unreported
    }
  }

  /// Waits until all lines queued so far are written, and returns whether they were. The limit keeps a stuck reader
  /// from blocking the program's exit.
  @discardableResult
  func flush(within limit: Duration) -> Bool {
    guard state.withLockedValue({ $0.isWriting }) else { return true }
    // The thread runs its jobs in order, so this one comes after everything in the queue.
    let isFlushed = ConditionLock(value: false)
    thread.submit { _ in
      isFlushed.lock()
      isFlushed.unlock(withValue: true)
    }
    guard isFlushed.lock(whenValue: true, timeoutSeconds: limit / .seconds(1)) else { return false }
    isFlushed.unlock()
    return true
  }

  /// Ends the thread after its current write, for writers that do not live as long as the program.
  func close() { thread.shutdownGracefully { _ in } }

  private func drain() {
    while let (batch, isTorn) = takeBatch() {
      var text = batch.map(\.text).joined()
      if isTorn { text = "\n" + text }
      let (written, error) = descriptor.putAsMuchAsFits(text)
      state.withLockedValue { $0.recordWrite(of: batch, written: written, error: error) }
    }
  }

  private func takeBatch() -> (lines: [Line], isTorn: Bool)? {
    state.withLockedValue { state in
      guard !state.queue.isEmpty else {
        state.isWriting = false
        return nil
      }
      defer { state.queue = [] }
      return (state.queue, state.isTorn)
    }
  }
}
