// Refuses an option that is given twice. ArgumentParser would silently keep the last value.
//
// In a command line that ArgumentParser has accepted, every word that begins with two dashes is an option, except after
// `--` or `--exec`. So counting those words covers all options of all subcommands, including future ones.

enum RepeatedOption {
  /// Checks a command line that ArgumentParser has accepted, given without the program's name.
  static func refuseAny(in arguments: some Collection<String>) throws(ConfigurationError) {
    // Lists may be repeated. `unum local` has none: its `--voters` is a number.
    let repeatableFlags = arguments.first == "local" ? [] : Setting.all.filter(\.isList).map(\.flag)
    let ownArguments = arguments.prefix { $0 != "--" && !WatchCommand.beginsCommand($0) }
    var seen: Set<Substring> = []
    for word in ownArguments where word.hasPrefix("--") {
      let option = word.prefix { $0 != "=" }
      let isFirstUse = seen.insert(option).inserted
      if isFirstUse || repeatableFlags.contains(String(option)) { continue }
      // The values are left out, because one of them may be a secret.
      throw ConfigurationError(given: String(option), problem: "given more than once", remedy: "give it only once")
    }
  }
}
