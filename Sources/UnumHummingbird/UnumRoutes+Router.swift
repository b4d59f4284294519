// Converts between Hummingbird's requests and responses and those of the routes.

import HTTPTypes
public import Hummingbird
import NIOCore
import NIOHTTP1
import Unum
public import UnumHTTP

extension UnumRoutes {
  /// Adds the routes to a router, or to a group with a prefix. The node logs a warning if anybody may write there.
  ///
  /// Your server must limit connections and the size of a request's head. If your context is a
  /// `RemoteAddressRequestContext`, the routes can tell machines apart: they share the watchers' slots fairly, and show
  /// traces to their own machine.
  /// - Parameters:
  ///   - router: the router or group that gets the routes.
  ///   - routes: the routes to add; leave out those whose paths you use yourself. Members look for `notify` at the root
  ///     of the port that the node's configuration names.
  public func add(to router: some RouterMethods, only routes: Set<UnumRoute> = Set(UnumRoute.allCases)) {
    warnIfOpen(routes)
    // Register more methods than we allow, because the router answers any other with 404, and we answer with 405.
    let methods = ["GET", "HEAD", "POST", "PUT", "DELETE", "PATCH", "OPTIONS", "TRACE", "QUERY"].compactMap(
      HTTPRequest.Method.init(rawValue:))
    for route in routes {
      let base = route.specification.path
      for path in route.specification.arguments == nil ? [base] : [base, base + "/**"] {
        for method in methods {
          router.on(RouterPath(path), method: method) { [self] in try await respond(to: $0, for: route, $1) }
        }
      }
    }
  }

  private func respond(to request: Request, for route: UnumRoute, _ context: some RequestContext) async throws
    -> Response
  {
    let client = Client(address: (context as? any RemoteAddressRequestContext)?.remoteAddress.flatMap { Address($0) })
    var head = HTTPRequestHead(
      version: .http1_1, method: .init(rawValue: request.method.rawValue), uri: request.uri.string)
    head.headers = HTTPHeaders(request.headers.map { ($0.name.canonicalName, $0.value) })
    if let host = request.head.authority { head.headers.replaceOrAdd(name: "host", value: host) }
    var body: ByteBuffer?
    do { body = try await request.body.collect(upTo: route.specification.bodyLimit) } catch is NIOTooManyBytesError {}
    let detector = DisconnectDetector(request: request, client: client, delay: configuration.disconnectDetectionDelay)
    let arguments = context.parameters.getCatchAll()
    let answer = await detector.watch {
      await self.response(to: head, for: route, argumentCount: arguments.count, body: body, from: client)
    }
    var response = Response(answer, watchedBy: detector)
    guard request.method == .head else { return response }
    // A stream has no length. Only with this status does Hummingbird's encoder add neither a length nor a last chunk.
    if answer.stream != nil { response.status = .noContent }
    return response.createHeadResponse()
  }
}

extension Response {
  fileprivate init(_ answer: RouteResponse, watchedBy detector: DisconnectDetector) {
    var fields = answer.headerFields
    if detector.endsConnection(isStream: answer.stream != nil) { fields[.connection] = "close" }
    let body = answer.stream.map { stream in
      ResponseBody(contentLength: nil) { writer in
        try await detector.watch {
          try await stream { if !$0.isEmpty { try await writer.write(ByteBuffer(string: $0)) } }
        }
        try await writer.finish(nil)
      }
    }
    self.init(
      status: answer.status, headers: fields, body: body ?? ResponseBody(byteBuffer: ByteBuffer(string: answer.body)))
  }
}
