// The responses with which a proxy turns a request away before any node gets it.
//
// Any other response without `Unum-State` may be an error page that has replaced a node's response, so a write that
// gets one has an unknown outcome.

import NIOHTTP1

enum ProxyRefusal: Equatable {
  case wantsCredentials
  case forbids(path: String)
  case redirects(secureAddress: String)

  /// Nil if a node may have got the request.
  init?(_ response: HTTPResponseHead, to request: ClientRequest, at node: Endpoint) {
    switch response.status.code {
    case 401, 407: self = .wantsCredentials
    case 403: self = .forbids(path: request.path)
    case 301, 302, 303, 307, 308:
      guard let location = response.headers.first(name: "Location") else { return nil }
      guard let address = node.secureAddress(in: location, of: request) else { return nil }
      self = .redirects(secureAddress: address)
    default: return nil
    }
  }

  func cause(at address: String) -> String {
    switch self {
    case .wantsCredentials: "\(address) leads to a proxy that wants credentials of its own"
    case .forbids(let path): "\(address) leads to a proxy that forbids /\(path)"
    case .redirects: "\(address) redirects to https"
    }
  }

  var remedy: String {
    switch self {
    case .wantsCredentials, .forbids: "ask a node directly"
    case .redirects(let secureAddress): "use \(secureAddress)"
    }
  }
}
