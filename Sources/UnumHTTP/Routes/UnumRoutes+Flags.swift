// OpenFeature's remote evaluation protocol (OFREP 0.3), so that stock SDKs read the value in any language.
//
// A node that does not know the cluster's value yet responds with an error, and never with its initial value. The error
// makes the SDK fall back on the default that the application has chosen.

import HTTPTypes
import NIOCore
import Unum
import UnumText

extension UnumRoutes {
  private struct Evaluations: Encodable {
    struct Stream: Encodable {
      let type = "sse"
      let endpoint: [String: String]
      /// A hidden tab closes its stream after this time, which is the least that the protocol allows. A browser has
      /// six connections to a host, and with six streams it could not fetch the flags any more.
      let inactivityDelaySec: Int = 1
    }
    let flags: [FlagEvaluation]
    let metadata: FeatureFlagMetadata
    let eventStreams: [Stream]?
  }

  /// Evaluates the flag that the path names, or else all of them.
  func flags(_ request: RouteRequest) -> RouteResponse {
    let key = request.arguments.isEmpty ? nil : request.arguments.joined(separator: "/")
    func failure(_ status: HTTPResponse.Status, _ code: String, _ details: String) -> RouteResponse {
      jsonResponse(FlagEvaluation(key.map(Self.redactedKey), error: code, details), status)
    }
    let flag = key.flatMap(FeatureFlag.named)
    let isUnknownKey = key != nil && flag == nil
    if isUnknownKey {
      return failure(.notFound, "FLAG_NOT_FOUND", "The flags are value, text, on, rollout, and bit-0 to bit-63.")
    }
    // Read the state first, so that a value from the disk is never labelled with a later state.
    let state = node.state
    guard let stamp = node.current else {
      let details = node.configuration.message("This node is not ready: \(state.description).", about: state.settings)
      return failure(.serviceUnavailable, "GENERAL", details)
    }
    let metadata = FeatureFlagMetadata(state: state.valueState, generation: stamp.generation)
    guard let flag else { return allFlags(request, of: stamp, metadata) }
    let evaluation = flag.evaluate(stamp.value, for: request.body).with(metadata)
    return prepared.response(.flag(flag, outcome: evaluation.outcome), at: stamp, in: metadata.state) {
      let hasFailed = evaluation.value == nil
      let status: HTTPResponse.Status = hasFailed ? .badRequest : .ok
      return jsonResponse(evaluation, status)
    }
  }

  /// Hides a long key, which may be a token that somebody put in the wrong place.
  private static func redactedKey(_ key: String) -> String {
    key.utf8.count < AccessToken.minimumLength ? key : "…"
  }

  private func allFlags(_ request: RouteRequest, of stamp: Stamp, _ metadata: FeatureFlagMetadata) -> RouteResponse {
    // The rollout is the only flag that depends on the context in the request's body.
    let rollout = FeatureFlag.rollout.evaluate(stamp.value, for: request.body).with(metadata)
    // A web client keeps its ETag when another user signs in, and the rollout may differ for that user. So the tag
    // includes the rollout's outcome.
    let tag = "\"\(stamp.text)-\(metadata.state.rawValue)-\(rollout.outcome)\""
    if let clientTags = request.fields["if-none-match"], clientTags.contains(tag) {
      var notModified = RouteResponse(status: .notModified)
      notModified.fields.add("ETag", tag)
      return notModified
    }

    let streamPath = streamPath(for: request)
    let kind = PreparedResponses.Kind.allFlags(outcome: rollout.outcome, stream: streamPath)
    var fullResponse = prepared.response(kind, at: stamp, in: metadata.state) {
      let flags = FeatureFlag.all.map { flag in
        if flag == .rollout { return rollout }
        return flag.evaluate(stamp.value, for: nil).with(metadata)
      }
      let streams = streamPath.map { path in [Evaluations.Stream(endpoint: ["requestUri": path])] }
      return jsonResponse(Evaluations(flags: flags, metadata: metadata, eventStreams: streams), .ok)
    }
    fullResponse.fields.add("ETag", tag)
    return fullResponse
  }

  /// The path at which a browser learns of changes; nil if that needs a token, which an EventSource cannot send.
  ///
  /// OpenFeature's web provider 0.4.2 fetches the flags only once for each event. If a balancer sends that fetch to a
  /// node that is behind, the browser keeps an old flag.
  private func streamPath(for request: RouteRequest) -> String? {
    guard allowsWithoutToken(Route.watch.specification.rights) else { return nil }
    return request.prefix + "/watch?flags"
  }

  private func jsonResponse(_ body: some Encodable, _ status: HTTPResponse.Status) -> RouteResponse {
    RouteResponse(JSON.text(body, keepsNames: true) + "\n", status: status, type: "application/json")
  }
}
