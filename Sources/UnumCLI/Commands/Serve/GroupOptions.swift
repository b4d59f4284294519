// The list of settings as ArgumentParser sees it: plain optional strings.
//
// ArgumentParser finds a type's options in its mirror, and hands over their values through `Decodable`. Both are
// usually made by the compiler, from properties. Here they are made from the lists of settings, so a new setting needs
// no line in this file.

import ArgumentParser

/// Some settings as a type, because ArgumentParser tells groups apart by their types.
protocol SettingGroup: SendableMetatype {
  static var settings: [Setting] { get }
}

/// The options of one group.
struct GroupOptions<Group: SettingGroup>: ParsableArguments, CustomReflectable {
  /// The flags that were given, by name.
  private(set) var flags: [String: String] = [:]

  init() {}

  var customMirror: Mirror { Mirror(self, children: Group.settings.map { (label: $0.name, value: $0.declaration) }) }

  init(from decoder: any Decoder) throws {
    let values = try decoder.container(keyedBy: Key.self)
    for setting in Group.settings {
      let key = Key(stringValue: setting.name)
      switch setting.value {
      case .flag: flags[setting.name] = try values.decode(Flag<Bool>.self, forKey: key).wrappedValue ? "yes" : nil
      case .list: flags[setting.name] = Self.joined(try values.decode(Option<[String]>.self, forKey: key).wrappedValue)
      case .text, .integer, .words, .file, .directory:
        flags[setting.name] = try values.decode(Option<String?>.self, forKey: key).wrappedValue
      }
    }
  }

  /// The values of a repeated option as one list. A value that names no host is a mistake, which the others must not
  /// hide, so it takes their place and is refused later.
  private static func joined(_ values: [String]) -> String? {
    values.isEmpty ? nil : values.first { OptionValue.items($0).isEmpty } ?? values.joined(separator: ",")
  }

  private struct Key: CodingKey {
    let stringValue: String
    var intValue: Int? { nil }

    init(stringValue: String) { self.stringValue = stringValue }
    init?(intValue: Int) { nil }
  }
}

extension Setting {
  /// What `@Option` or `@Flag` would make of it.
  fileprivate var declaration: Any {
    switch value {
    case .flag: Flag(wrappedValue: false, name: .customLong(name), help: argumentHelp())
    case .list: Option<[String]>(wrappedValue: [], name: .customLong(name), help: argumentHelp())
    case .integer: Option<String?>(name: .customLong(name), parsing: .unconditional, help: argumentHelp())
    case .text, .words, .file, .directory:
      Option<String?>(name: .customLong(name), help: argumentHelp(), completion: completion)
    }
  }

  /// - Parameter defaultText: for a subcommand that has a default of its own.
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
