// `unum keygen`: a new key for a cluster.

import ArgumentParser
import Unum

/// Prints a new key.
struct KeygenCommand: ParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "keygen", abstract: "Print a new key for --key-file.",
    discussion: "Write it into a file that only the node's user may read: (umask 077; unum keygen > keys)")

  func run() throws { try Terminal.answer(ClusterKeys.generate()) }
}
