// The options of client commands that have a variable. `OptionSources` reads them by the same rules as a node's.

extension Setting {
  enum Client {
    /// The variable that stands for a command's addresses, which have no flag.
    static let addressVariable = "UNUM_ADDR"
    static let secretsDirectory = Setting(clientOption: "secrets-dir", .directory, variable: "UNUM_SECRETS_DIR")
    static let tokenFile = Setting(clientOption: "token-file", .file, variable: "UNUM_TOKEN_FILE")
    static let caFile = Setting(clientOption: "ca-file", .file, variable: "UNUM_CA_FILE")

    static let variables = [addressVariable] + [secretsDirectory, tokenFile, caFile].map(\.variable)
  }

  /// `TrustOptions` has the help of a client's option, and `Target` applies its value.
  private init(clientOption name: String, _ value: ValueKind, variable: String) {
    self.init(name, value, variable: variable, default: "none", mayBeSecret: true, help: "") { _, _ in }
  }
}
