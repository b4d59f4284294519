// What a directory's files say about the node's last run, and what follows if the present start has other seeds.

import UnumCore

struct LastRun {
  private let seeds: [String]
  /// True too if the list is unreadable.
  private let hadMembers: Bool
  /// The last generation that the node held when it forgot its members, if it ever did.
  private let sharedGeneration: UInt64?

  /// Reads the files. Blocks meanwhile.
  init(in directory: DataDirectory) {
    seeds = directory.loadSeeds()
    hadMembers = (try? directory.hasMembers()) != false
    sharedGeneration = directory.loadSharedGeneration()
  }

  func hadSeeds(_ newSeeds: [String]) -> Bool { newSeeds == seeds }

  /// Refuses a start that looks like a trial, after one that was a member's.
  func refuseTrial(withSeeds newSeeds: [String], in directory: String) throws(StartError) {
    if hadMembers, newSeeds.isEmpty, !seeds.isEmpty { throw .wouldRejoin(from: directory, seeds: seeds) }
  }

  /// Whether the node is sent to other nodes than before, so that its stored members may be another cluster's.
  func sharesNoSeed(with newSeeds: [String]) -> Bool { !newSeeds.isEmpty && !newSeeds.contains(where: seeds.contains) }

  /// Whether this stamp was written without any member, and a new seed may now bring it into a cluster.
  func wouldCarryIn(_ stamp: Stamp, through newSeeds: [String]) -> Bool {
    let wasWrittenAlone = !hadMembers && stamp.lastGeneration != sharedGeneration
    return wasWrittenAlone && !newSeeds.allSatisfy(seeds.contains)
  }
}
