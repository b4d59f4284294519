import TestHelpers
import Testing

@testable import UnumCLI

@Suite(.ownThreads) struct SettingNamesTests {
  @Test(arguments: [
    ("check `seeds`, UDP and `size`", "check --join, UDP and --size"),
    ("Raise the setting `size` on all nodes", "Raise --size (CLUSTER_SIZE) on all nodes"),
    ("the same setting `initialValue`", "the same --initial (INITIAL_VALUE)"),
    ("other voters (setting `voters`)", "other voters (VOTERS)"),
    ("because of `forgetsMembers`", "because of --join none"), ("a size, and `other`", "a size, and `other`"),
  ])
  func adviceNamesOptions(advice: String, shown: String) { #expect(Setting.namingOptions(in: advice) == shown) }
}
