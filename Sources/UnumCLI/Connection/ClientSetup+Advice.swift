// The message for a failed command. The library knows what has failed; the command also knows this host's units and what
// the user has typed, so it can give a step that applies.

import ArgumentParser
import UnumClient
import UnumSystem
import UnumText

extension ClientSetup {
  /// The error in the command line's terms, with its remedy.
  func message(for error: StoreError) async -> String {
    if let problem = target.clusterProblem, isWrongCluster(error) { return "Nothing was done: \(problem)." }
    let origin = target.originDescription
    if let message = messageForMixedClusters(error) { return message.adding(sentence: origin) }
    let facts = error.explanation?.text { "--\($0)" } ?? error.description
    let relevantOrigin = error.failures.contains(where: \.mayBeWrongNode) ? origin : nil
    let remedy = await remedy(for: error)
    return facts.adding(sentence: relevantOrigin).adding(sentence: remedy)
  }

  /// Without a cluster's name, the first response has chosen the cluster. The nodes that then refuse may be the right ones.
  private func messageForMixedClusters(_ error: StoreError) -> String? {
    guard target.cluster == nil, let chosen = client.cluster, let outcome = error.explanation?.outcome else {
      return nil
    }
    guard let other = error.failures.first(where: { $0.verdict == .otherCluster }) else { return nil }
    return "\(outcome.rawValue): the addresses lead to different clusters. "
      + "The first node to answer is in \(UntrustedText.name(chosen)), and \(other.address) is in another. "
      + "Add --cluster with the name of the one that you mean."
  }

  /// Whether the failure shows that the default port does not lead to the cluster that the user means.
  private func isWrongCluster(_ error: StoreError) -> Bool {
    guard let failure = error.failures.first else { return false }
    // A node checks the cluster's name before the token, so a denial confirms any name that was sent.
    if failure.refusal?.status == 401 { return target.cluster == nil }
    return failure.verdict == .otherCluster || failure.cause == .nobodyListens
  }

  private func remedy(for error: StoreError) async -> String? {
    if error.code == .refused, let refusal = error.refusal {
      if refusal.status == 401 { return await adviceOnToken() }
      if refusal.reason == .tlsNeeded { return adviceOnTLS }
    }
    guard error.exitCode == .noResponse, error.failures.allSatisfy({ $0.hint == nil }) else { return nil }
    if let unit = target.askedNode?.unit { return "See systemctl status \(unit)" }
    return error.failures.first?.remedy
  }

  private static let adviceWorker = BlockingWorker()
  /// How long a message waits for the local node's tokens. They take a millisecond, unless their file system hangs.
  private static let adviceTimeout: Duration = .seconds(1)
  private static let generalAdviceOnToken = "Name a file with one in --token-file"

  /// The remedy for a 401 response, which means that the token is missing or unknown.
  func adviceOnToken() async -> String {
    if client.hasToken { return "Use one from the node's own token file" }
    let advice = await Self.adviceWorker.run(within: Self.adviceTimeout) { adviceOnLocalTokens() }
    return advice ?? Self.generalAdviceOnToken
  }

  private func adviceOnLocalTokens() -> String {
    if let file = target.localNode?.tokens, file.isAccessDenied {
      return "\(file.path) is only for \(file.owners); use sudo and no address, or give --token-file"
    }
    let clustersWithTokens = Set(target.unitFiles.filter { $0.tokens != nil }.map(\.cluster))
    guard !target.hasClusterFlag, !clustersWithTokens.isEmpty else { return Self.generalAdviceOnToken }
    let choice = Target.choice(among: clustersWithTokens)
    return "For a cluster on this host, add \(choice), and no address. For another, add --token-file"
  }

  /// The user's command with `https` addresses. The port and the secrets are those of the cluster's node on this host.
  private var adviceOnTLS: String {
    guard let port = target.localNode?.httpsPort, var words = commandWithoutAddresses else {
      return "Give https://<host>:<port>, with the port of the node's --https"
    }
    let namesDirectory = words.contains { $0.hasPrefix("--secrets-dir") }
    if !namesDirectory, let directory = target.localNode?.secretsPath { words += ["--secrets-dir", directory] }
    words += client.urlHosts.map { "https://\($0):\(port)" }
    return "Run \"unum \(words.joined(separator: " "))\""
  }

  /// Nil if a word needs quoting, or if another command follows, which may hold secrets.
  private var commandWithoutAddresses: [String]? {
    var words = Array(CurrentProcess.arguments.dropFirst())
    if case .arguments(let addresses) = target.origin {
      for address in addresses {
        guard let index = words.lastIndex(of: address) else { return nil }
        words.remove(at: index)
      }
    }
    let isPlain = words.joined().allSatisfy { $0.isLetter || $0.isNumber || "-_./:=@".contains($0) }
    guard isPlain, !words.contains("--") else { return nil }
    return words
  }
}
