// The message for a failed command. The library knows what has failed; the command also knows this host's units and what
// the user has typed, so it can give a step that applies.

import ArgumentParser
import UnumClient
import UnumSystem

extension ClientSetup {
  /// The error in the command line's terms, with its remedy.
  func failure(for error: StoreError) async -> CommandError {
    UnresolvedNames.markReported(error.failures.map(\.address))
    if let problem = target.clusterProblem, isWrongCluster(error) {
      let detail = "Nothing was done: \(problem)."
      // The command line lacks the cluster. Status 1 would say that the cluster is not healthy.
      if target.cluster == nil { return CommandError(exitCode: .validationFailure, reason: "usage", detail: detail) }
      return CommandError(error, detail: detail)
    }
    let remedy = await remedy(for: error.failures)
    var explanation = error.explanation
    // A message has one remedy, and ours takes the place of a node's.
    if remedy != nil {
      explanation?.remedy = nil
      explanation?.missingOptions = []
    }
    let facts = explanation?.text { "--\($0)" } ?? error.description
    return CommandError(error, detail: facts.adding(sentence: origin(of: error.failures)).adding(sentence: remedy))
  }

  /// A watch's warning with its remedy; nil for other events.
  func warning(in event: ValueWatch.Event) async -> String? {
    guard case .warning(let warning) = event else { return nil }
    switch warning {
    case .noResponse(let failures), .refused(let failures):
      return await "\(warning)".adding(sentence: origin(of: failures)).adding(sentence: remedy(for: failures))
    case .cutOff, .behind, .otherCluster: return "\(warning)"
    }
  }

  /// Where the addresses came from, if a wrong node could explain the failures.
  private func origin(of failures: [NodeError]) -> String? {
    failures.contains(where: \.mayBeWrongNode) ? target.originDescription : nil
  }

  /// Whether the failure shows that the default port does not lead to the cluster that the user means.
  private func isWrongCluster(_ error: StoreError) -> Bool {
    guard let failure = error.failures.first else { return false }
    // A node checks the cluster's name before the token, so a denial confirms any name that was sent.
    if failure.reason == .tokenNeeded { return target.cluster == nil }
    return failure.verdict == .otherCluster || failure.cause == .nobodyListens
  }

  private func remedy(for failures: [NodeError]) async -> String? {
    // Without a name, the first response has chosen the cluster. The nodes that were passed over may be the right ones.
    let hasOtherCluster = failures.contains { $0.verdict == .otherCluster }
    if hasOtherCluster, target.cluster == nil, failures.count > 1 {
      return "The addresses lead to different clusters; add --cluster with the name of the one that you mean"
    }
    let responses = failures.filter { $0.isFromNode && $0.verdict != .otherCluster }
    if responses.allSatisfy({ $0.verdict == .denied }), let denial = responses.last {
      if denial.reason == .tokenNeeded { return await adviceOnToken() }
      return denial.reason == .tlsNeeded ? adviceOnTLS : nil
    }
    // A hint is a remedy already.
    guard !failures.isEmpty, failures.allSatisfy({ $0.verdict == .unreachable && $0.hint == nil }) else { return nil }
    if let unit = target.askedNode?.unit { return "See systemctl status \(unit)" }
    return failures.remedy
  }

  private static let adviceWorker = BlockingWorker()
  /// How long a message waits for the local node's tokens. They take a millisecond, unless their file system hangs.
  private static let adviceTimeout: Duration = .seconds(1)
  private static let generalAdviceOnToken = "Name a file with one in --token-file"

  /// The remedy for a 401 response, which means that the token is missing or unknown.
  private func adviceOnToken() async -> String {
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
    let hasOtherCommand = words.contains { $0 == "--" || $0.hasPrefix("--exec") }
    guard isPlain, !hasOtherCommand else { return nil }
    return words
  }
}
