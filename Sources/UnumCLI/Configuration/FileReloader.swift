// Reloads tokens, keys and certificates when their files change.
//
// It polls the files by name and compares their content, so it works however they are replaced: in place, by a rename,
// or by swapping a link as Kubernetes does. inotify and modification times each miss one of these ways.
//
// A network file system may block a read for ever, and nothing can interrupt it. So each reloader reads on a queue of
// its own, one read at a time, and no task waits for that read.

import Dispatch
import Logging
import NIOConcurrencyHelpers

/// Files that take effect together, such as a certificate and its key.
struct FileReloader: Sendable {
  /// The content of each file, or why one cannot be read.
  private typealias Reading = Result<[SecretFile.Content], ConfigurationError>
  typealias Report = @Sendable (Logger.Level, String) -> Void
  /// Takes the files in use, and returns those to read now.
  typealias Choice = @Sendable ([SecretFile]) -> [SecretFile]

  private enum Event {
    case pollDue
    case readEnded(Reading, reloaderIndex: Int)
  }

  private enum ReadState: Equatable {
    case idle
    case running(since: SuspendingClock.Instant)
    /// The read is still running, and has been reported as failed.
    case hung
    /// A slow read has ended, perhaps just before the next poll. Both could see the same half-written file.
    case skippingNextPoll
  }

  /// What the files hold, for messages.
  let name: String
  /// Whether the files' current content was refused, so that the old content is still in use.
  let isRefused = NIOLockedValueBox(false)
  /// After this time a read counts as failed. With less, a busy file server would raise alarms.
  var readTimeout: Duration = .seconds(10)
  /// A private queue gets its own thread. On the global queue, a hung read would take one away from Swift's tasks.
  private let queue = DispatchQueue(label: "unum.reload")
  private var readState = ReadState.idle
  private let choose: Choice
  private let apply: @Sendable ([SecretFile.Content]) throws(ConfigurationError) -> Void
  private var inUse: [SecretFile.Content]
  private var previousReading: Reading
  /// The reading that the last error message was about.
  private var refusedReading: Reading?

  /// The poll interval. A change takes effect only once two readings agree. That keeps half-written files out, because
  /// no writer of a small file pauses for a whole interval.
  private static let interval: Duration = .seconds(2)
  /// The interval of the two polls after SIGHUP. It may be short, because whoever sent the signal has finished writing.
  private static let intervalAfterHangUp: Duration = .milliseconds(100)

  /// Makes a reloader for files that the process has read at its start.
  /// - Parameter apply: puts the files' new content to use, in the same order. If it throws, it must change nothing.
  init(
    _ name: String, inUse: [SecretFile.Content], choose: @escaping Choice = { $0 },
    apply: @escaping @Sendable ([SecretFile.Content]) throws(ConfigurationError) -> Void
  ) {
    self.name = name
    self.choose = choose
    self.apply = apply
    self.inUse = inUse
    previousReading = .success(inUse)
  }

  /// Makes a reloader for one file.
  init(
    _ name: String, singleFile content: SecretFile.Content,
    apply: @escaping @Sendable (SecretFile.Content) throws(ConfigurationError) -> Void
  ) {
    self.init(name, inUse: [content]) { contents throws(ConfigurationError) in try apply(contents[0]) }
  }

  var paths: [String] { inUse.map(\.file.path) }

  /// Polls the files until the task is cancelled. Each element of `hangUps` triggers two quick readings.
  static func follow(_ reloaders: [FileReloader], hangUps: AsyncStream<Void>? = nil, report: Report) async {
    guard !reloaders.isEmpty else { return }
    let (events, continuation) = AsyncStream.makeStream(of: Event.self)
    await withTaskGroup(of: Void.self) { tasks in
      tasks.addTask {
        while await Task.sleepUnlessCancelled(for: interval) { continuation.yield(.pollDue) }
      }
      if let hangUps {
        tasks.addTask {
          for await _ in hangUps {
            for _ in 1...2 {
              guard await Task.sleepUnlessCancelled(for: intervalAfterHangUp) else { return }
              continuation.yield(.pollDue)
            }
          }
        }
      }
      var reloaders = reloaders
      for await event in events {
        switch event {
        case .pollDue:
          for index in reloaders.indices {
            reloaders[index].poll(report) { continuation.yield(.readEnded($0, reloaderIndex: index)) }
          }
        case .readEnded(let reading, let index):
          reloaders[index].readEnded(with: reading, report)
        }
      }
    }
  }

  /// Starts a read, unless the last one is still running. Reports that one once it is overdue.
  private mutating func poll(_ report: Report, onReading: @escaping @Sendable (Reading) -> Void) {
    switch readState {
    case .idle:
      readState = .running(since: .now)
      queue.async { [inUse, choose] in
        let files = choose(inUse.map(\.file))
        onReading(Self.read(files))
      }
    case .running(let start):
      guard start.duration(to: .now) >= readTimeout else { return }
      readState = .hung
      previousReading = .failure(timeoutError)
      refuse(previousReading, because: timeoutError, report)
    case .hung:
      break
    case .skippingNextPoll:
      readState = .idle
    }
  }

  private var timeoutError: ConfigurationError {
    let files = inUse.map(\.file.given).joined(separator: " or ")
    return ConfigurationError(
      given: inUse.isEmpty ? "the directory of secrets" : files,
      problem: "cannot be read (a read has hung for \(readTimeout.components.seconds) s)",
      remedy: "check its file system")
  }

  /// Applies a change once two readings in a row agree.
  private mutating func readEnded(with reading: Reading, _ report: Report) {
    if case .running(let start) = readState, start.duration(to: .now) < Self.interval / 2 {
      readState = .idle
    } else {
      readState = .skippingNextPoll
    }
    defer { previousReading = reading }
    let isStable = reading == previousReading
    guard isStable else { return }
    let isUpToDate = reading == .success(inUse) && refusedReading == nil
    guard !isUpToDate else { return }
    do throws(ConfigurationError) {
      // Even content that was refused before is tried again, because a certificate may have become valid meanwhile.
      let contents = try reading.get()
      if contents != inUse { try apply(contents) }
      inUse = contents
      refusedReading = nil
      isRefused.withLockedValue { $0 = false }
      report(.notice, "Reloaded the \(name)")
    } catch {
      refuse(reading, because: error, report)
    }
  }

  private mutating func refuse(_ reading: Reading, because error: ConfigurationError, _ report: Report) {
    if reading != refusedReading { report(.error, "Keeping the old \(name): \(error)") }
    refusedReading = reading
    isRefused.withLockedValue { $0 = true }
  }

  private static func read(_ files: [SecretFile]) -> Reading {
    do {
      var contents: [SecretFile.Content] = []
      for file in files { contents.append(try file.read()) }
      return .success(contents)
    } catch {
      return .failure(error)
    }
  }
}
