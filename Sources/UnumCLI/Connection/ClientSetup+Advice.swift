// The message for a failed command. The library knows what has failed; the command also knows this host's units and what
// the user has typed, so it can give a step that applies.

import ArgumentParser
import UnumClient
import UnumText

extension ClientSetup {
  /// The error in the command line's terms, with its remedy.
  func message(for error: StoreError, trust: TrustOptions) async -> String {
    if let clusterProblem, isWrongCluster(error) { return "Nothing was done: \(clusterProblem)." }
    if let message = messageForMixedClusters(error) { return message.adding(sentence: origin) }
    let facts = error.explanation?.text { "--\($0)" } ?? error.description
    let relevantOrigin = error.failures.contains(where: \.mayBeWrongNode) ? origin : nil
    let remedy = await remedy(for: error, trust: trust)
    return facts.adding(sentence: relevantOrigin).adding(sentence: remedy)
  }

  /// Without a cluster's name, the first response has chosen the cluster. The nodes that then refuse may be the right ones.
  private func messageForMixedClusters(_ error: StoreError) -> String? {
    guard cluster == nil, let chosen = client.cluster, let outcome = error.explanation?.outcome else { return nil }
    guard let other = error.failures.first(where: { $0.verdict == .otherCluster }) else { return nil }
    return "\(outcome.rawValue): the addresses lead to different clusters. "
      + "The first node to answer is in \(UntrustedText.name(chosen)), and \(other.address) is in another. "
      + "Add --cluster with the name of the one that you mean."
  }

  /// Whether the failure shows that the default port does not lead to the cluster that the user means.
  private func isWrongCluster(_ error: StoreError) -> Bool {
    guard let failure = error.failures.first else { return false }
    // A node checks the cluster's name before the token, so a denial confirms any name that was sent.
    if failure.refusal?.status == 401 { return cluster == nil }
    return failure.verdict == .otherCluster || failure.cause == .nobodyListens
  }

  private func remedy(for error: StoreError, trust: TrustOptions) async -> String? {
    if error.code == .refused, let refusal = error.refusal {
      if refusal.status == 401 { return await trust.adviceOnToken(hasToken: client.hasToken) }
      if refusal.reason == .tlsNeeded { return adviceOnTLS(localNode: trust.localNode) }
    }
    guard error.exitCode == .noResponse, error.failures.allSatisfy({ $0.hint == nil }) else { return nil }
    if let unit { return "See systemctl status \(unit)" }
    return error.failures.first?.remedy
  }

  /// The user's command with `https` addresses. The port and the secrets are those of the cluster's node on this host.
  private func adviceOnTLS(localNode: LocalNode?) -> String {
    guard let port = localNode?.httpsPort, var words = commandWithoutAddresses else {
      return "Give https://<host>:<port>, with the port of the node's --https"
    }
    let namesDirectory = words.contains { $0.hasPrefix("--secrets-dir") }
    if !namesDirectory, let directory = localNode?.secretsPath { words += ["--secrets-dir", directory] }
    words += client.urlHosts.map { "https://\($0):\(port)" }
    return "Run \"unum \(words.joined(separator: " "))\""
  }

  /// Nil if a word needs quoting, or if another command follows, which may hold secrets.
  private var commandWithoutAddresses: [String]? {
    var words = Array(CurrentProcess.arguments.dropFirst())
    for address in givenAddresses {
      guard let index = words.lastIndex(of: address) else { return nil }
      words.remove(at: index)
    }
    let isPlain = words.joined().allSatisfy { $0.isLetter || $0.isNumber || "-_./:=@".contains($0) }
    guard isPlain, !words.contains("--") else { return nil }
    return words
  }
}
