// Messages redact text that looks like a token, and keep all other text.

import Testing
import UnumText

struct SecretWordsTests {
  @Test(arguments: [
    "kX9v/Qe2LmZ7+aTb4RcY8wNd3HsJ6uPf", "Zq-aB_cDeFgHiJkLmNoPqR", "0f1e2d3c4b5a69788796a5b4c3d2e1f0",
    "wwwwwwwwwwwwwwwwwwwwwwww", "/X9vkQe2LmZ7aaTb4RcY8wNd3HsJ6uPf",
    "unum_0123456789abcdef0123456789abcdef", "Abcd.efGH12.ijKL34.mnOP56.qrST78",
  ])
  func `a token is redacted wherever it appears`(token: String) {
    let contexts = [("", ""), ("--join ", ":8080"), ("TOKEN=", "; é"), ("/etc/unum/", ": missing"), ("\"", "\"")]

    for (before, after) in contexts {
      let shown = UntrustedText.withoutSecrets(before + token + after)
      #expect(!shown.contains(token.suffix(8)), "\(shown)")
      #expect(shown.hasSuffix("…" + after), "\(shown)")
    }
  }

  @Test func `a token with the unum prefix is always redacted`() {
    let token = "unum_" + String(repeating: "1", count: 32)
    let shown = UntrustedText.withoutSecrets("/a/\(token)/b=\(token)", mayBeSecret: { _ in false })
    #expect(shown == "/a/unum_…/b=unum_…")
  }

  @Test(arguments: [
    "/tmp/unum-AbCdEF/node1/value", "/home/Alice/Projects/KillSwitch/Secrets", "ProductionKillSwitchEurope",
    "gke-prod-default-pool-1a2b3c4d-xyz9.europe-west1-b.c.example.internal", "99999999999999999999999999",
    "UNUM_PEERS_SERVICE_PORT_HTTP=80", "0b101010101010101010101010", "NewVal: -9223372036854775808 Gen: 1",
    "3f2b8c1e-7a4d-4e9b-b1c6-5d8e2f7a9c30", "unum_secrets_refused",
    "/volumes/3f2b8c1e-7a4d-4e9b-b1c6-5d8e2f7a9c30/value",
  ])
  func `paths, names and numbers are not redacted`(text: String) { #expect(UntrustedText.withoutSecrets(text) == text) }
}
