// Gives each stream and long poll of a server its turn after a change, on their event loop.
//
// The node has one listener for all of them, so a write costs the protocol the same with any number of watchers. A pass
// visits every watcher once, and each gets what is newest at its turn. Changes that come meanwhile share the next pass.
// A pass runs in slices, between which the loop serves everybody else.
//
// Rejected: a task for each watcher. NIO reads its sockets only when no task is queued, so under steady writes a
// thousand such tasks kept the node from answering anybody.

import NIOCore
import Unum

/// What the broadcaster needs of a connection.
protocol Watcher: AnyObject {
  /// Sends whatever is due. The watcher may have left the broadcaster since the pass began.
  func visit(at now: NIODeadline)
}

/// The watchers of one server. Used only on their loop.
final class Broadcaster {
  /// The usual time of a slice, which is what another client waits for each step of its request. With shorter slices,
  /// the pauses would be a large part of a pass.
  static let sliceTime: TimeAmount = .microseconds(500)
  /// The limit of a slice on a loop that others keep busy. There a slice takes a quarter of the time that the others
  /// took since the last one, or a flood of requests would hold up a pass for minutes.
  static let longestSlice: TimeAmount = .milliseconds(20)
  /// The least time between two slices. NIO runs all timers that are due before it reads any socket, so the next slice
  /// must not be due when NIO looks again.
  static let shortestPause: TimeAmount = .microseconds(40)

  private let loop: any EventLoop
  private let clock: () -> NIODeadline
  private var listener: ChangeListener?
  /// The topics that any watcher has asked for since there was none.
  private var topics: ChangeKinds = []
  private var watchers: [any Watcher] = []
  private var indices: [ObjectIdentifier: Int] = [:]
  /// The watchers that the present pass has yet to visit, from the last to the first.
  private var pass: [any Watcher] = []
  /// Who is in the next pass: all watchers, or else those that have asked for it.
  private var areAllDue = false
  private var due: [ObjectIdentifier: any Watcher] = [:]
  /// Whether a slice runs or is scheduled. With two chains of slices one would always be due, and NIO would not read.
  private var isRunning = false
  /// The time between two slices. On a slow processor it is four times what setting the last timer took.
  private var pause = Broadcaster.shortestPause
  private var endOfPause = NIODeadline.distantPast

  init(node: UnumNode, loop: any EventLoop, clock: @escaping () -> NIODeadline) {
    self.loop = loop
    self.clock = clock
    let wake = NIOLoopBound<() -> Void>({ [weak self] in self?.visitAll() }, eventLoop: loop)
    listener = node.listener { loop.execute { wake.value() } }
  }

  /// Adds a watcher, which must then read the node's state itself.
  func add(_ watcher: any Watcher, of wanted: ChangeKinds) {
    indices[ObjectIdentifier(watcher)] = watchers.count
    watchers.append(watcher)
    guard !topics.contains(wanted) else { return }
    topics.formUnion(wanted)
    listener?.listen(to: topics)
  }

  func remove(_ watcher: any Watcher) {
    guard let index = indices.removeValue(forKey: ObjectIdentifier(watcher)) else { return }
    watchers.swapAt(index, watchers.count - 1)
    watchers.removeLast()
    if index < watchers.count { indices[ObjectIdentifier(watchers[index])] = index }
    guard watchers.isEmpty else { return }
    // Give back the memory that a crowd has needed.
    watchers = []
    indices = [:]
    topics = []
    listener?.listen(to: topics)
  }

  /// Visits every watcher, after the pass that may be running.
  func visitAll() {
    guard !watchers.isEmpty else { return }
    areAllDue = true
    start()
  }

  /// Visits one watcher, after the pass that may be running, and never before this call has returned.
  func visitSoon(_ watcher: any Watcher) {
    due[ObjectIdentifier(watcher)] = watcher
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
    pause = min(max((clock() - now) * 4, Self.shortestPause), Self.sliceTime)
  }

  private func runSlice() {
    if pass.isEmpty { beginPass() }
    var now = clock()
    let share = TimeAmount.nanoseconds((now - endOfPause).nanoseconds / 4)
    let end = now + min(max(share, Self.sliceTime), Self.longestSlice)
    while now < end, let watcher = pass.popLast() {
      watcher.visit(at: now)
      now = clock()
    }
    // The pause begins after the tasks that the slice has queued, which might otherwise use it up.
    loop.assumeIsolated().execute { self.beginPause() }
  }

  private func beginPass() {
    if areAllDue { listener?.listen(to: topics) }
    pass = areAllDue ? watchers.reversed() : Array(due.values)
    areAllDue = false
    due = [:]
  }

  private func beginPause() {
    guard pass.isEmpty, due.isEmpty, !areAllDue else { return scheduleSlice(in: pause) }
    pass = []
    isRunning = false
    endOfPause = clock() + pause
  }
}
