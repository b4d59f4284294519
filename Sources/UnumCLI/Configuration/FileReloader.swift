// Reloads tokens, keys and certificates when their files change.
//
// It polls the files by name and compares their content, so it works however they are replaced: in place, by a rename,
// or by swapping a link as Kubernetes does. inotify and modification times each miss one of these ways.
//
// A network file system may block a read for ever. So each reloader has its own task and its own `BlockingWorker`.

import Logging
import NIOConcurrencyHelpers
import UnumSystem

/// Files that take effect together, such as a certificate and its key.
struct FileReloader: Sendable {
  /// The content of each file, or why one cannot be read.
  private typealias Reading = Result<[SecretFile.Content], ConfigurationError>
  typealias Report = @Sendable (Logger.Level, String) -> Void
  /// Takes the files in use, and returns those to read now.
  typealias Choice = @Sendable ([SecretFile]) -> [SecretFile]

  /// One element for each poll that the timer or SIGHUP asks for.
  private typealias PollRequests = (stream: AsyncStream<Void>, continuation: AsyncStream<Void>.Continuation)

  /// What the files hold, for messages.
  let name: String
  /// Whether the files' current content was refused, so that the old content is still in use.
  let isRefused = NIOLockedValueBox(false)
  /// After this time a read counts as failed.
  var readTimeout = BlockingWorker.hangTimeout
  var interval = FileReloader.defaultInterval
  private let worker = BlockingWorker()
  private let choose: Choice
  private let apply: @Sendable ([SecretFile.Content]) throws(ConfigurationError) -> Void
  private var inUse: [SecretFile.Content]
  private var previousReading: Reading
  /// The reading that the last error message was about.
  private var refusedReading: Reading?

  /// The pause between two polls. A change takes effect only once two readings agree. That keeps half-written files
  /// out, because no writer of a small file pauses for a whole interval.
  static let defaultInterval: Duration = .seconds(2)
  /// The interval of the two polls after SIGHUP. It may be short, because whoever sent the signal has finished writing.
  private static let minimumInterval: Duration = .milliseconds(100)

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
  static func follow(_ reloaders: [FileReloader], hangUps: AsyncStream<Void>? = nil, report: @escaping Report) async {
    guard !reloaders.isEmpty else { return }
    await withTaskGroup(of: Void.self) { tasks in
      var continuations: [AsyncStream<Void>.Continuation] = []
      for reloader in reloaders {
        let requests: PollRequests = AsyncStream.makeStream(bufferingPolicy: .bufferingNewest(2))
        continuations.append(requests.continuation)
        tasks.addTask {
          var reloader = reloader
          while await reloader.waitForNextPoll(requests) { await reloader.poll(report) }
        }
      }
      guard let hangUps else { return }
      for await _ in hangUps {
        for continuation in continuations {
          for _ in 1...2 { continuation.yield() }
        }
      }
    }
  }

  /// Waits for `interval`, or less if SIGHUP has asked for a poll. Returns false if the task is cancelled.
  private func waitForNextPoll(_ requests: PollRequests) async -> Bool {
    await withTaskGroup(of: Void.self) { tasks in
      tasks.addTask {
        if await Task.sleepUnlessCancelled(for: interval - Self.minimumInterval) { requests.continuation.yield() }
      }
      var iterator = requests.stream.makeAsyncIterator()
      await iterator.next()
      tasks.cancelAll()
    }
    return await Task.sleepUnlessCancelled(for: Self.minimumInterval)
  }

  /// Reads the files, and applies a change once two readings in a row agree. A timeout needs no second reading.
  private mutating func poll(_ report: Report) async {
    let reading = await worker.run(within: readTimeout) { [inUse, choose] in
      let files = choose(inUse.map(\.file))
      return Self.read(files)
    }
    guard !Task.isCancelled else { return }
    guard let reading else {
      previousReading = .failure(timeoutError)
      return refuse(previousReading, because: timeoutError, report)
    }
    if reading == previousReading { applyIfChanged(reading, report) }
    previousReading = reading
  }

  private var timeoutError: ConfigurationError {
    let files = inUse.map(\.file.given).joined(separator: " or ")
    return ConfigurationError(
      given: inUse.isEmpty ? "the directory of secrets" : files,
      problem: "cannot be read (a read has hung for \(readTimeout.components.seconds) s)",
      remedy: "check its file system")
  }

  private mutating func applyIfChanged(_ reading: Reading, _ report: Report) {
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
