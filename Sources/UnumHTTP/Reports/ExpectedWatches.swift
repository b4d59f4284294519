// Which of the watches that the operator expects are running, and which stamps they have applied.
//
// An open stream does not prove that, because the kernel of a hung or paused process keeps acknowledging our bytes. So
// a watch may promise heartbeats, and then counts only while they arrive. Opening a stream is no heartbeat: a watch
// whose output hangs may still reconnect in the background.
//
// Any reader may use any name. A balancer may pass a watch's heartbeats to another node than its stream, which raises a
// false `watch_missing` and fails a wait for all.

import Unum
import UnumCore
import UnumText

struct ExpectedWatches {
  /// What a stream's request says about its watch.
  struct Stream {
    let name: String
    let promisesHeartbeats: Bool
  }

  /// What a heartbeat says about its watch's progress.
  enum Progress {
    /// The watch does not say, so nobody waits for it.
    case unstated
    /// Nil if the watch has applied no stamp.
    case applied(Stamp?)

    /// Reads the header `Unum-Applied`.
    init?(text: String) {
      let stamp = Stamp(text: text)
      guard stamp != nil || text == "none" else { return nil }
      self = .applied(stamp)
    }
  }

  /// How long a heartbeat counts. Watches send one every 15 s, so a late or lost one raises no alarm. With a longer
  /// time, the alarm about a hung watch would take more than a minute.
  private static let heartbeatLifetime: Duration = .seconds(45)

  private let names: Set<String>
  /// The open streams with expected names, by slot.
  private var streams: [Int: Stream] = [:]
  /// By name. Only expected names are recorded, so that clients cannot make this grow.
  private var lastHeartbeats: [String: (time: Instant, progress: Progress)] = [:]
  /// Is called when `appliedStamps` may have changed.
  private let onChange: @Sendable () -> Void

  init(names: Set<String>, onChange: @escaping @Sendable () -> Void = {}) {
    self.names = names
    self.onChange = onChange
  }

  mutating func streamOpened(_ stream: Stream, inSlot number: Int) {
    guard names.contains(stream.name) else { return }
    streams[number] = stream
    onChange()
  }

  mutating func streamEnded(inSlot number: Int) {
    guard let name = streams.removeValue(forKey: number)?.name else { return }
    // The next stream may be another process's, which must say for itself what it has applied.
    if !streams.values.contains(where: { $0.name == name }) { lastHeartbeats[name]?.progress = .applied(nil) }
    onChange()
  }

  mutating func heartbeatReceived(from name: String, saying progress: Progress, at now: Instant) {
    guard names.contains(name) else { return }
    lastHeartbeats[name] = (now, progress)
    onChange()
  }

  /// For each watch that writes wait for, the stamp that it has applied; nil if it has none, or is not connected.
  var appliedStamps: [Stamp?] {
    names.flatMap { name -> [Stamp?] in
      guard case .applied(let stamp) = progress(of: name) else { return [] }
      return [stamp]
    }
  }

  private func progress(of name: String) -> Progress {
    let open = streams.values.filter { $0.name == name }
    if open.isEmpty { return .applied(nil) }
    // A plain stream under the same name, such as somebody's curl, must not hide a watch that hangs.
    guard open.contains(where: \.promisesHeartbeats) else { return .unstated }
    return lastHeartbeats[name]?.progress ?? .applied(nil)
  }

  /// The alarm about the watches that are not connected, or that hang.
  func alarm(of nodeName: String, at now: Instant) -> Alarm? {
    let connected = Set(streams.values.map(\.name))
    let running = streams.values.filter { isRunning($0, at: now) }.map(\.name)
    let absent = names.subtracting(connected).sorted().map { UntrustedText.quoted($0) }
    let silent = connected.subtracting(running).sorted().map { UntrustedText.quoted($0) }

    var facts = absent.map { "the watch \($0) is not connected to \(nodeName)" }
    facts += silent.map { "the watch \($0) is connected to \(nodeName), but its heartbeats do not arrive" }
    guard !facts.isEmpty else { return nil }
    let remedyIfSilent = "Check whether its first run has succeeded, and whether it is paused or its output hangs"
    let remedy = absent.isEmpty ? remedyIfSilent : nil
    return Alarm(.watchMissing, facts.joined(separator: "; "), remedy: remedy)
  }

  private func isRunning(_ stream: Stream, at now: Instant) -> Bool {
    guard stream.promisesHeartbeats else { return true }
    guard let lastHeartbeat = lastHeartbeats[stream.name] else { return false }
    return now < lastHeartbeat.time + Self.heartbeatLifetime
  }
}
