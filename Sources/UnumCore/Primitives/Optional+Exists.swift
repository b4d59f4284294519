// A test for nil, for large values on hot paths: `!= nil` first copies an `Equatable` value.

extension Optional {
  @inline(__always) var exists: Bool {
    switch self {
    case .some: true
    case .none: false
    }
  }
}
