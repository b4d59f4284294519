// Refuses an option that is given twice, whatever the subcommand.
//
// ArgumentParser keeps the last value and drops the others silently. Once it has accepted a command line, every
// word that begins with two dashes is an option: it takes no such word as a value, except after `--` or `--exec`. So
// counting those words covers all options, including future ones.

enum RepeatedOption {
  /// - Parameter arguments: a command line that ArgumentParser has accepted, without the program's name.
  static func refuseAny(in arguments: some Collection<String>) throws(ConfigurationError) {
    // The `--voters` of `local` is a number.
    let lists = arguments.first == "local" ? [] : Setting.all.filter(\.isList).map(\.flag)
    var seen: Set<Substring> = []
    for word in arguments.prefix(while: { $0 != "--" && !WatchCommand.beginsCommand($0) }) where word.hasPrefix("--") {
      let option = word.prefix { $0 != "=" }
      guard !seen.insert(option).inserted, !lists.contains(String(option)) else { continue }
      // The values are left out, because one of them may be a secret.
      throw ConfigurationError(given: String(option), problem: "given more than once", remedy: "give it only once")
    }
  }
}
