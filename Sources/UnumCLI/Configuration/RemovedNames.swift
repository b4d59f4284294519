// The commands, options and variables that no longer exist, and what took their place.

enum RemovedNames {
  static let encryptionRemedy =
    "leave it out: --key-file (KEY_FILE) requires encryption, unless the file has the line accept or prefer"

  /// What to do instead; nil if the name never existed.
  static func remedy(for name: String, in command: String? = nil) -> String? {
    switch name {
    case "--encrypt": encryptionRemedy
    case "--follow-reset": "leave it out: a watch always follows a cluster that has started over"
    case "--session", "UNUM_SESSION": "to read your own write on any node, use set --wait all, or ?seen= over HTTP"
    case "top": "run `watch unum status`, or open the node's address in a browser"
    case "--watch" where command == "members": "run `watch unum members`"
    default: nil
    }
  }
}
