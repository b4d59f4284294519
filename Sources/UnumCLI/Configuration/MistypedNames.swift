// Refuses names that have quotes or a comment from an env file. A node would run under such a name, and refuse its own
// disk once the line is corrected.
//
// Options are not checked, because a shell has read them. So such a name can still be given.

import Logging
import SystemPackage
import UnumText

enum MistypedNames {
  private static let settings: [Setting] = [.clusterName, .nodeName, .voters, .expectWatch]

  /// Throws for the first such variable. A node that has stored a value only warns, because its store may be bound to
  /// those names.
  static func check(_ options: OptionSources, dataDirectory: String?, logger: Logger) throws(ConfigurationError) {
    let hasStore = if let dataDirectory { FilePath(dataDirectory).appending("value").exists } else { false }
    for setting in settings where options.flags[setting.name] == nil {
      guard let value = options.given(setting), let mistake = mistake(in: value, of: setting) else { continue }
      let error = value.error("the name \(mistake)", remedy: remedy(for: value, of: setting, hasStore: hasStore))
      guard hasStore else { throw error }
      logger.warning("\(error)", metadata: ["event": "name_mistyped"])
    }
  }

  /// Spaces around a list's items are no mistake.
  private static func mistake(in value: OptionValue, of setting: Setting) -> String? {
    let texts = setting.isList ? [value.trimmedText] + value.names : [value.text]
    return texts.lazy.compactMap(\.typingMistake).first
  }

  private static func remedy(for value: OptionValue, of setting: Setting, hasStore: Bool) -> String {
    let isOnlySpace = !setting.isList && value.trimmedText.typingMistake == nil
    if isOnlySpace { return "remove that, which leaves the name as it is" }
    let isBoundToStore = hasStore && setting.name != Setting.expectWatch.name
    if isBoundToStore { return "the stored value may be bound to it, so keep it, and give it as \(setting.flag)" }
    return "write only the name after the =, or give \(setting.flag) if you mean it"
  }
}
