// Nothing that somebody types is dropped: repeated lists add up, and any other repeated option is an error.

import TestHelpers
import Testing

@Suite(.ownThreads) struct RepeatedOptionTests {
  @Test(arguments: [
    ("--name a --name b", "--name"), ("serve --size=3 --size 3", "--size"), ("--alone --alone", "--alone"),
    ("--log-level info --name a --log-level=debug", "--log-level"), ("local --nodes 2 --nodes=3", "--nodes"),
    ("get --json --json", "--json"), ("set -5 --wait all --wait 1", "--wait"), ("watch --json --json", "--json"),
    ("health --http=:1 --http=:2", "--http"),
  ])
  func `an option that is given twice is refused`(line: String, option: String) async throws {
    let outcome = try await Running.run(line.split(separator: " ").map(String.init))
    #expect(outcome.status == 64)
    #expect(outcome.complaints == ["unum: \(option): given more than once; give it only once"])
  }

  @Test(arguments: [
    (["--join", "none", "--join", "a"], "none together with hosts"), (["--notify=a,None"], "none together with hosts"),
    (["--join", "a", "--join", ""], "names no host"),
    (["--allowed-host", "a:1", "--allowed-host", "b"], "is not a host name alone"),
  ])
  func `one part of a list does not hide a mistake in another`(arguments: [String], problem: String) async throws {
    let outcome = try await Running.run(arguments)
    #expect(outcome.status == 64 && outcome.complaints.count == 1 && outcome.standardError.contains(problem))
  }

  @Test func `repeated lists add up`() async throws {
    let seed = try await RunningNode("seed")
    let peers = [try await RunningNode("one"), try await RunningNode("two")]
    let options = ["--join", seed.gossip, "--join=127.0.0.1:1"] + peers.flatMap { ["--notify", $0.http] }
    let node = try await RunningNode("newcomer", options: options)
    #expect(try await seed.get("/set/5") == "5")
    try await expectValue("5", on: [node] + peers)
  }
}
