// `unum top`: a live view of the cluster in a terminal (`TopView`). Without a terminal it prints the members once.
//
// It gets values and the log from `/watch`, and polls `/status` for the count, the alarms and the members. Statistics
// are polled apart from that, because a status may take long.

import ArgumentParser
import NIOConcurrencyHelpers
import UnixSignals
import Unum
import UnumClient

struct TopCommand: AsyncParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "top", abstract: "Show a cluster in the terminal, live, until q.", discussion: ClientOptions.statuses
  )

  @Argument(help: ArgumentHelp("Nodes to ask.", valueName: "address"), completion: .nothing)
  var addresses: [String] = []
  @OptionGroup var trust: TrustOptions

  func run() async throws {
    try await ClusterClient.run(addresses, trust: trust) { client in
      // If nobody answers, exit before we take over the terminal.
      let text = try await client.members(as: .text)
      guard let screen = TerminalScreen() else {
        try Terminal.answer(text)
        return
      }
      // Trap the signals first: dying of a signal after `take` would leave the terminal without a cursor.
      let signals = await UnixSignalsSequence(trapping: .sigint, .sigterm, .sighup)
      screen.take()
      await show(client, on: screen, until: signals)
    }
  }

  /// Draws until the user types q or a signal arrives.
  private func show(_ client: ClusterClient, on screen: TerminalScreen, until signals: UnixSignalsSequence) async {
    let picture = Shared(TopView(of: client.addresses[0], at: .now))
    let shown = ShownNode(nil)
    let isOver = NIOLockedValueBox(false)
    await withTaskGroup(of: Void.self) { tasks in
      tasks.addTask { await TopCommand.follow(client, shown, picture) }
      tasks.addTask { await TopCommand.poll(shown, picture, with: TopCommand.refreshStatus) }
      tasks.addTask { await TopCommand.poll(shown, picture, with: TopCommand.refreshFigures) }
      tasks.addTask {
        for await _ in signals {
          isOver.withLockedValue { $0 = true }
          // Let the drawing task end first, or a last frame would land on the normal screen. But that task may hang.
          try? await Task.sleep(for: .seconds(1))
          return
        }
      }
      tasks.addTask { await TopCommand.draw(picture, on: screen, until: isOver) }
      // Only the last two tasks ever return.
      await tasks.next()
      screen.restore()
      // The drawing task may hang in a write, and a user who sent a signal does not want to wait for it.
      CurrentProcess.end(0)
    }
  }

  private typealias Shared = NIOLockedValueBox<TopView>
  /// A client of the displayed node alone, because the picture is one node's view.
  private typealias ShownNode = NIOLockedValueBox<ClusterClient?>

  /// Follows the events of the best node, and chooses a node again whenever the stream ends.
  private static func follow(_ client: ClusterClient, _ shown: ShownNode, _ picture: Shared) async {
    while !Task.isCancelled {
      try? await followOnce(client, shown, picture)
      try? await Task.sleep(for: .seconds(1))
    }
  }

  private static func followOnce(_ client: ClusterClient, _ shown: ShownNode, _ picture: Shared) async throws {
    // A cut-off warning would land in the middle of the picture, which shows that state anyway.
    let (node, events) = try await client.eventsOfBestNode(includesLog: true, warnsOfCutOff: false)
    // Replace the picture only now that a node answers: an old picture is better than none.
    picture.withLockedValue { $0 = TopView(of: node.addresses[0], at: .now) }
    shown.withLockedValue { $0 = node }
    for try await event in events { picture.withLockedValue { $0.take(event, at: .now) } }
  }

  /// Calls `refresh` again and again with the displayed node.
  private static func poll(_ shown: ShownNode, _ picture: Shared, with refresh: (ClusterClient, Shared) async -> Void)
    async
  {
    while (try? await Task.sleep(for: tick)) != nil {
      if let client = shown.withLockedValue({ $0 }) { await refresh(client, picture) }
    }
  }

  private static func refreshStatus(from client: ClusterClient, _ picture: Shared) async {
    let asked = ContinuousClock.now
    await withTaskGroup(of: Void.self) { tasks in
      tasks.addTask {
        guard let status = try? await client.status() else { return }
        picture.withLockedValue { if $0.node == client.addresses[0] { $0.take(status, at: .now) } }
      }
      // A node that hangs must not hold up the picture of the next one.
      tasks.addTask { await wait(on: picture) { $0.node == client.addresses[0] } }
      await tasks.next()
      tasks.cancelAll()
    }
    // A new value may come meanwhile, and shorten the pause.
    await wait(on: picture) { .now - asked < $0.pause(at: .now) }
  }

  private static func refreshFigures(from client: ClusterClient, _ picture: Shared) async {
    if let list = try? await client.members(), let text = try? await client.metrics() {
      // The picture may have switched to another node meanwhile.
      picture.withLockedValue { if $0.node == client.addresses[0] { $0.take(list, metrics: text, at: .now) } }
    }
    try? await Task.sleep(for: timeBetweenFigures)
  }

  private static func wait(on picture: Shared, while condition: (TopView) -> Bool) async {
    while !Task.isCancelled, condition(picture.withLockedValue { $0 }) { try? await Task.sleep(for: tick) }
  }

  private static func draw(_ picture: Shared, on screen: TerminalScreen, until isOver: NIOLockedValueBox<Bool>) async {
    var drawn: [String] = []
    while !screen.isQuitRequested, !isOver.withLockedValue({ $0 }) {
      let (rows, columns) = screen.size
      let lines = picture.withLockedValue { $0 }.lines(rows: rows, columns: columns, at: .now)
      if lines != drawn { screen.draw(lines) }
      drawn = lines
      try? await Task.sleep(for: tick)
    }
  }

  /// The longest delay for key presses and updates. Redrawing more often would look like flicker.
  private static let tick: Duration = .milliseconds(100)
  /// How often the statistics are polled. The web page measures rates over the same interval.
  private static let timeBetweenFigures: Duration = .seconds(5)
}
