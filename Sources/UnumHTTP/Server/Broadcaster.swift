// Delivers each change to a server's watchers (its streams and long polls), on their event loop.
//
// The node has one listener for all of them, so the node's own work for a write does not grow with their number. A pass
// visits every watcher once, and each gets what is newest at its turn. Changes that come meanwhile share the next pass.
// A pass is split into time slices, with pauses in which the loop serves other clients.
//
// Rejected: a task for each watcher. NIO reads its sockets only when no task is queued, so under steady writes a
// thousand such tasks would keep the node from responding to anybody.

import NIOCore
import Unum

/// What the broadcaster needs of a connection.
protocol Watcher: AnyObject {
  /// Sends whatever is due. The watcher may have left the broadcaster since the pass began.
  func visit(at now: NIODeadline)
}

/// The watchers of one server. Used only on their loop.
final class Broadcaster {
  /// The usual duration of a slice. Other clients wait this long at each step of their requests. With shorter slices,
  /// the pauses would be a large part of a pass.
  static let sliceTime: TimeAmount = .microseconds(500)
  /// The maximum duration of a slice on a busy loop. A slice grows to a quarter of the time that other work took since
  /// the previous slice. Without that growth, a flood of requests would delay a pass for minutes.
  static let maximumSliceTime: TimeAmount = .milliseconds(20)
  /// The minimum time between two slices. NIO runs all timers that are due before it reads any socket. If the next
  /// slice were due at once, NIO would never get to the sockets.
  static let minimumPause: TimeAmount = .microseconds(40)

  private let loop: any EventLoop
  private let clock: () -> NIODeadline
  private var listener: ChangeListener?
  /// The topics that watchers have asked for. They are reset only when the last watcher leaves.
  private var topics: ChangeKinds = []
  private var watchers: [any Watcher] = []
  private var indices: [ObjectIdentifier: Int] = [:]
  /// The watchers that the present pass has yet to visit. The next one is at the end of the array.
  private var unvisited: [any Watcher] = []
  /// Whether the next pass visits all watchers, or only those in `requestedVisits`.
  private var isFullPassRequested = false
  private var requestedVisits: [ObjectIdentifier: any Watcher] = [:]
  /// Whether a slice runs or is scheduled. If two were scheduled, one would always be due, and NIO would never read.
  private var isRunning = false
  /// The time between two slices. On a slow processor, merely setting a timer may use up `minimumPause`. So we measure
  /// how long that takes, and pause four times as long.
  private var pause = Broadcaster.minimumPause
  private var endOfPause = NIODeadline.distantPast

  init(node: UnumNode, loop: any EventLoop, clock: @escaping () -> NIODeadline) {
    self.loop = loop
    self.clock = clock
    let wake = NIOLoopBound<() -> Void>({ [weak self] in self?.visitAll() }, eventLoop: loop)
    listener = node.listener { loop.execute { wake.value() } }
  }

  /// Adds a watcher. Adding causes no visit, so the watcher must look for earlier changes itself.
  func add(_ watcher: any Watcher, of wanted: ChangeKinds) {
    indices[ObjectIdentifier(watcher)] = watchers.count
    watchers.append(watcher)
    guard !topics.contains(wanted) else { return }
    topics.formUnion(wanted)
    listener?.listen(to: topics)
  }

  func remove(_ watcher: any Watcher) {
    guard let index = indices.removeValue(forKey: ObjectIdentifier(watcher)) else { return }
    // Move the last watcher into the gap.
    watchers.swapAt(index, watchers.count - 1)
    watchers.removeLast()
    if index < watchers.count { indices[ObjectIdentifier(watchers[index])] = index }
    guard watchers.isEmpty else { return }
    // Release the capacity that many watchers have needed.
    watchers = []
    indices = [:]
    topics = []
    listener?.listen(to: topics)
  }

  /// Visits every watcher, after the pass that may be running.
  func visitAll() {
    guard !watchers.isEmpty else { return }
    isFullPassRequested = true
    start()
  }

  /// Visits one watcher, after the pass that may be running, and never before this call has returned.
  func visitSoon(_ watcher: any Watcher) {
    requestedVisits[ObjectIdentifier(watcher)] = watcher
    start()
  }

  private func start() {
    guard !isRunning else { return }
    isRunning = true
    scheduleSlice(in: max(endOfPause - clock(), .zero))
  }

  private func scheduleSlice(in time: TimeAmount) {
    let now = clock()
    endOfPause = now + time
    loop.assumeIsolated().scheduleTask(in: time) { self.runSlice() }
    let schedulingTime = clock() - now
    let safePause = max(schedulingTime * 4, Self.minimumPause)
    pause = min(safePause, Self.sliceTime)
  }

  private func runSlice() {
    if unvisited.isEmpty { beginPass() }
    var now = clock()
    let timeOfOtherWork = now - endOfPause
    let fairSliceTime = max(.nanoseconds(timeOfOtherWork.nanoseconds / 4), Self.sliceTime)
    let deadline = now + min(fairSliceTime, Self.maximumSliceTime)
    while now < deadline, let watcher = unvisited.popLast() {
      watcher.visit(at: now)
      now = clock()
    }
    // The visits may have queued tasks on the loop. Begin the pause after those tasks, so that the loop can spend the
    // whole pause reading sockets.
    loop.assumeIsolated().execute { self.beginPause() }
  }

  private func beginPass() {
    if isFullPassRequested {
      // The listener fires only once, so arm it again before the watchers read the state.
      listener?.listen(to: topics)
      unvisited = watchers.reversed()
    } else {
      unvisited = Array(requestedVisits.values)
    }
    isFullPassRequested = false
    requestedVisits = [:]
  }

  private func beginPause() {
    let needsNextPass = isFullPassRequested || !requestedVisits.isEmpty
    if !unvisited.isEmpty || needsNextPass { return scheduleSlice(in: pause) }
    unvisited = []  // Releases the capacity.
    isRunning = false
    endOfPause = clock() + pause
  }
}
