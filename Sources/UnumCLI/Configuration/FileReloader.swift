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
  private var previous: Reading
  /// The reading that the last error message was about.
  private var refused: Reading?

  /// The poll interval. A change must last this long to take effect, and no writer of a small file pauses that long.
  private static let interval: Duration = .seconds(2)
  /// The least time between two readings. After SIGHUP it is the only wait, because the sender has finished writing.
  private static let shortInterval: Duration = .milliseconds(100)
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
    previous = .success(inUse)
  }

  var paths: [String] { inUse.map(\.file.path) }

  /// Polls the files until the task is cancelled. Each element of `hangUps` triggers two quick readings.
  static func follow(_ all: [FileReloader], hangUps: AsyncStream<Void>? = nil, report: Report) async {
    guard !all.isEmpty else { return }
    let (rounds, next) = AsyncStream.makeStream(of: [Duration].self, bufferingPolicy: .bufferingOldest(2))
    await withTaskGroup(of: Void.self) { tasks in
      tasks.addTask { while (try? await Task.sleep(for: interval)) != nil { next.yield([shortInterval]) } }
      if let hangUps { tasks.addTask { for await _ in hangUps { next.yield([shortInterval, shortInterval]) } } }
      var all = all
      for await pauses in rounds {
        for pause in pauses where (try? await Task.sleep(for: pause)) != nil {
          for index in all.indices { await all[index].check(report) }
        }
      }
    }
  }

  /// Reads the files, and applies a change once two reads in a row agree.
  private mutating func check(_ report: Report) async {
    let reading = try? await Self.thread.runIfActive { [inUse, choose] in Self.read(choose(inUse.map(\.file))) }
    guard let reading else { return }
    defer {
      previous = reading
      isRefused.withLockedValue { $0 = refused != nil }
    }
    guard reading == previous, reading != .success(inUse) || refused != nil else { return }
    do throws(ConfigurationError) {
      // Refused content is tried again, because a certificate may have become valid meanwhile.
      let contents = try reading.get()
      if contents != inUse { try apply(contents) }
      inUse = contents
      refused = nil
      report(.notice, "Reloaded the \(name)")
    } catch {
      if reading != refused { report(.error, "Keeping the old \(name): \(error)") }
      refused = reading
    }
  }

  private static func read(_ files: [SecretFile]) -> Reading {
    Result { () throws(ConfigurationError) in try files.map { file throws(ConfigurationError) in try file.read() } }
  }
}
