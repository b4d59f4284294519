// Reloads tokens, keys and certificates when their files change.
//
// It polls the files by name and compares their content, so it works however they are replaced: in place, by a rename,
// or by swapping a link as Kubernetes does. inotify and modification times each miss one of these ways.

import Logging
import NIOConcurrencyHelpers
import NIOPosix

/// Files that take effect together, such as a certificate and its key.
struct FileReloader: Sendable {
  /// The content of each file, or why one cannot be read.
  private typealias Reading = Result<[SecretFile.Content], ConfigurationError>
  typealias Report = @Sendable (Logger.Level, String) -> Void
  /// Takes the files in use, and returns those to read now.
  typealias Choice = @Sendable ([SecretFile]) -> [SecretFile]

  /// What the files hold, for messages.
  let name: String
  /// Whether the files' current content was refused, so that the old content is still in use.
  let isRefused = NIOLockedValueBox(false)
  private let choose: Choice
  private let apply: @Sendable ([SecretFile.Content]) throws(ConfigurationError) -> Void
  private var inUse: [SecretFile.Content]
  private var previousReading: Reading
  /// The reading that the last error message was about.
  private var refusedReading: Reading?

  /// The poll interval. A change takes effect only once two readings agree. That keeps half-written files out, because
  /// no writer of a small file pauses for a whole interval.
  private static let interval: Duration = .seconds(2)
  /// The minimum time between two readings. After SIGHUP the two readings may be this close, because whoever sent the
  /// signal has finished writing.
  private static let minimumInterval: Duration = .milliseconds(100)
  /// The thread that reads the files. A network file system may block for minutes, which must not hold up other tasks.
  private static let thread = {
    let pool = NIOThreadPool(numberOfThreads: 1)
    pool.start()
    return pool
  }()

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
    // Each element is a number of readings: one for a regular poll, and two after SIGHUP to confirm a change at once.
    let (requests, continuation) = AsyncStream.makeStream(of: Int.self, bufferingPolicy: .bufferingOldest(2))
    await withTaskGroup(of: Void.self) { tasks in
      tasks.addTask {
        while await Task.sleepUnlessCancelled(for: interval) { continuation.yield(1) }
      }
      if let hangUps {
        tasks.addTask {
          for await _ in hangUps { continuation.yield(2) }
        }
      }
      var reloaders = reloaders
      for await readingCount in requests {
        for _ in 0..<readingCount {
          guard await Task.sleepUnlessCancelled(for: minimumInterval) else { break }
          for index in reloaders.indices { await reloaders[index].reloadIfChanged(report) }
        }
      }
    }
  }

  /// Reads the files, and applies a change once two reads in a row agree.
  private mutating func reloadIfChanged(_ report: Report) async {
    let reading = try? await Self.thread.runIfActive { [inUse, choose] in
      let files = choose(inUse.map(\.file))
      return Self.read(files)
    }
    guard let reading else { return }
    defer {
      previousReading = reading
      isRefused.withLockedValue { $0 = refusedReading != nil }
    }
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
      report(.notice, "Reloaded the \(name)")
    } catch {
      if reading != refusedReading { report(.error, "Keeping the old \(name): \(error)") }
      refusedReading = reading
    }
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
