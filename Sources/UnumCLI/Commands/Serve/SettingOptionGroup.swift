// Presents the settings to ArgumentParser as options with plain optional strings.
//
// ArgumentParser finds a type's options in its mirror, and hands over their values through `Decodable`. The compiler
// usually derives both from properties. Here both come from the lists of settings, so a new setting needs no line here.

import ArgumentParser

/// A list of settings as a type, because ArgumentParser tells groups apart by their types.
protocol SettingGroup: SendableMetatype {
  static var settings: [Setting] { get }
}

struct SettingOptionGroup<Group: SettingGroup>: ParsableArguments, CustomReflectable {
  /// The flags that were given, by name.
  private(set) var flags: [String: String] = [:]

  init() {}

  var customMirror: Mirror { Mirror(self, children: Group.settings.map { (label: $0.name, value: $0.declaration) }) }

  init(from decoder: any Decoder) throws {
    let values = try decoder.container(keyedBy: Key.self)
    for setting in Group.settings {
      let key = Key(stringValue: setting.name)
      switch setting.value {
      case .flag:
        let isGiven = try values.decode(Flag<Bool>.self, forKey: key).wrappedValue
        if isGiven { flags[setting.name] = "yes" }
      case .list:
        let lists = try values.decode(Option<[String]>.self, forKey: key).wrappedValue
        flags[setting.name] = Self.joined(lists)
      case .text, .integer, .words, .file, .directory:
        flags[setting.name] = try values.decode(Option<String?>.self, forKey: key).wrappedValue
      }
    }
  }

  /// Joins the values of a repeated option. An empty value would go unnoticed in the joined list, so it is returned
  /// alone, for validation to refuse.
  private static func joined(_ values: [String]) -> String? {
    guard !values.isEmpty else { return nil }
    if let emptyValue = values.first(where: { OptionValue.items($0).isEmpty }) { return emptyValue }
    return values.joined(separator: ",")
  }

  private struct Key: CodingKey {
    let stringValue: String
    var intValue: Int? { nil }

    init(stringValue: String) { self.stringValue = stringValue }
    init?(intValue: Int) { nil }
  }
}

extension Setting {
  /// The `@Option` or `@Flag` wrapper that declares this setting.
  fileprivate var declaration: Any {
    switch value {
    case .flag: Flag(wrappedValue: false, name: .customLong(name), help: argumentHelp())
    case .list: Option<[String]>(wrappedValue: [], name: .customLong(name), help: argumentHelp())
    case .integer: Option<String?>(name: .customLong(name), parsing: .unconditional, help: argumentHelp())
    case .text, .words, .file, .directory:
      Option<String?>(name: .customLong(name), help: argumentHelp(), completion: completion)
    }
  }

  /// The setting's help text. A subcommand that has its own default passes it.
  func argumentHelp(default defaultText: String? = nil) -> ArgumentHelp {
    ArgumentHelp("\(help) [\(variable); default: \(defaultText ?? self.defaultText)]", valueName: value.placeholder)
  }

  var completion: CompletionKind? {
    switch value {
    case .words(_, let words): .list(words)
    case .file: .file()
    case .directory: .directory
    case .flag, .text, .integer, .list: nil
    }
  }
}
