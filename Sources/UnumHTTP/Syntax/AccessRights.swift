/// What a route needs, and what a token grants.
struct AccessRights: OptionSet, Equatable, Sendable {
  let rawValue: UInt8

  static let read = AccessRights(rawValue: 1)
  static let notify = AccessRights(rawValue: 2)
  static let write = AccessRights(rawValue: 4)
  static let admin = AccessRights(rawValue: 8)
  static let all: AccessRights = [.read, .notify, .write, .admin]
}
