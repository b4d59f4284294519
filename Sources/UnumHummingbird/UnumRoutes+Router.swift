// Converts between Hummingbird's requests and responses and those of the routes.

import HTTPTypes
public import Hummingbird
import NIOCore
import NIOHTTP1
import Unum
public import UnumHTTP

extension UnumRoutes {
  /// Adds the routes to a router, or to a group with a prefix.
  ///
  /// Your server must limit connections and the size of a request's head. The router's context must have the client's
  /// address, as ``UnumRequestContext`` does, because routes without tokens serve only nearby addresses.
  /// - Parameters:
  ///   - router: the router or group that gets the routes.
  ///   - routes: the routes to add; leave out those whose paths you use yourself. Members post to `/notify` without a
  ///     prefix, on the port that the node's configuration names.
  public func add(
    to router: some RouterMethods<some RemoteAddressRequestContext>,
    only routes: Set<UnumRoute> = Set(UnumRoute.allCases)
  ) {
    // Register disallowed methods too, so that they get our 405 instead of the router's 404.
    let methodNames = ["GET", "HEAD", "POST", "PUT", "DELETE", "PATCH", "OPTIONS", "TRACE", "QUERY"]
    let methods = methodNames.compactMap(HTTPRequest.Method.init(rawValue:))
    for route in routes {
      var paths = [route.specification.path]
      if route.specification.arguments != nil { paths.append(route.specification.path + "/**") }
      for path in paths {
        for method in methods {
          router.on(RouterPath(path), method: method) { [self] request, context in
            try await respond(to: request, for: route, context)
          }
        }
      }
    }
  }

  private func respond(to request: Request, for route: UnumRoute, _ context: some RemoteAddressRequestContext)
    async throws
    -> Response
  {
    let remote = context.remoteAddress
    let client = Client(address: remote.flatMap { Address($0) }, usesUnixSocket: remote?.protocol == .unix)
    var head = HTTPRequestHead(
      version: .http1_1, method: .init(rawValue: request.method.rawValue), uri: request.uri.string)
    head.headers = HTTPHeaders(request.headers.map { ($0.name.canonicalName, $0.value) })
    if let host = request.head.authority { head.headers.replaceOrAdd(name: "host", value: host) }
    var body: ByteBuffer?
    do {
      body = try await request.body.collect(upTo: route.specification.bodyLimit)
    } catch is NIOTooManyBytesError {
      // The body stays nil, which the routes refuse as too long.
    }
    let detector = DisconnectDetector(request: request, client: client, delay: configuration.disconnectDetectionDelay)
    let arguments = context.parameters.getCatchAll()
    let routeResponse = await detector.monitor {
      await self.response(to: head, for: route, argumentCount: arguments.count, body: body, from: client)
    }
    var response = Response(routeResponse, watchedBy: detector)
    guard request.method == .head else { return response }
    // The response to HEAD of a stream must have neither a length nor a last chunk. Hummingbird's encoder adds one of
    // the two unless the status is 204.
    if routeResponse.stream != nil { response.status = .noContent }
    return response.createHeadResponse()
  }
}

extension Response {
  fileprivate init(_ routeResponse: RouteResponse, watchedBy detector: DisconnectDetector) {
    var fields = routeResponse.headerFields
    if detector.endsConnection(isStream: routeResponse.stream != nil) { fields[.connection] = "close" }
    self.init(status: routeResponse.status, headers: fields, body: Self.body(of: routeResponse, watchedBy: detector))
  }

  private static func body(of response: RouteResponse, watchedBy detector: DisconnectDetector) -> ResponseBody {
    guard let stream = response.stream else { return ResponseBody(byteBuffer: ByteBuffer(string: response.body)) }
    return ResponseBody(contentLength: nil) { writer in
      try await detector.monitor {
        try await stream { text in
          if !text.isEmpty { try await writer.write(ByteBuffer(string: text)) }
        }
      }
      try await writer.finish(nil)
    }
  }
}
