// The defaults that the documents promise.

import Testing

@testable import UnumCore

@Suite struct SettingsTests {
  /// What the documents promise for a node that nobody configures.
  @Test func `the default limits are those that the README and the design state`() {
    let settings = Settings()
    #expect(settings.maximumMembers == 10_000)
    #expect(settings.unverifiedPeerRate == 100)
    // The day of the release in microseconds since 1970. No honest clock is before it.
    #expect(settings.released > 1_790_000_000_000_000)
  }
}
