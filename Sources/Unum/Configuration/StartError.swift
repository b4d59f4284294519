import NIOCore
import SystemPackage
package import UnumCore
import UnumSystem
import UnumText

/// Why a node or its server does not start: what failed, and what to change.
public struct StartError: Error, Equatable, Sendable, CustomStringConvertible {
  /// The kind of failure.
  @nonexhaustive public enum Cause: Sendable {
    /// A setting is wrong on any machine. Starting again will not help.
    case configuration
    /// Another process has the port.
    case portInUse
    /// The machine refuses something else, such as an address or a directory.
    case machine
    /// The file with the value exists, but cannot be used. Starting with any other value would be a guess.
    case data
  }

  /// The kind of failure.
  public let cause: Cause
  /// What went wrong, with the address or the path.
  public let problem: String
  /// What to do about it.
  public let remedy: String
  /// The settings to change.
  public let settings: [ConfigurationKey]

  /// Makes an error, for a program that checks more before it starts a node.
  package init(_ cause: Cause, _ problem: String, remedy: String, with settings: [ConfigurationKey] = []) {
    self.cause = cause
    self.problem = problem
    self.remedy = remedy
    self.settings = settings
  }

  /// The problem, the remedy and the settings in one line.
  public var description: String { description { "the setting \($0.rawValue)" } }

  /// The description with a program's own names for the settings, such as its command-line flags.
  public func description(naming name: (ConfigurationKey) -> String) -> String {
    let names = settings.map(name).joined(separator: " or ")
    if names.isEmpty { return "\(problem); \(remedy)" }
    if cause == .configuration { return "\(names): \(problem); \(remedy)" }
    return "\(problem); \(remedy) with \(names)"
  }
}

extension StartError {
  static func wrong(_ setting: ConfigurationKey, _ problem: String, _ remedy: String) -> StartError {
    StartError(.configuration, problem, remedy: remedy, with: [setting])
  }

  /// The error for a failure to bind the socket of `bind`, `address` or `secureAddress`.
  package static func binding(_ setting: ConfigurationKey, to address: Address, _ error: any Error) -> StartError {
    let protocolName =
      switch setting {
      case .bind: "UDP"
      case .address: "HTTP"
      default: "HTTPS"
      }
    let socket = "\(protocolName) address \(address)"
    let errorCode = (error as? IOError).map { Errno(rawValue: $0.errnoCode) }
    if errorCode == .addressInUse {
      return StartError(
        .portInUse, "\(socket) is in use by another process", remedy: "stop it or choose another", with: [setting])
    }
    let reason = errorCode?.description ?? "\(error)"
    return StartError(.machine, "\(socket) cannot be used: \(reason)", remedy: "choose another", with: [setting])
  }

  package static func cannotSend(_ address: Address) -> StartError {
    StartError(
      .machine, "nothing can be sent from UDP address \(address), though it is bound",
      remedy: "this is a bug in this build of Unum, please report it")
  }

  package static func notReachable(_ address: Address) -> StartError {
    StartError(
      .machine, "no peer could reach a node at the advertised address \(address)", remedy: "choose another",
      with: [.advertise])
  }

  package static func otherFamily(advertised: Address, bound: Address) -> StartError {
    StartError(
      .machine, "advertised address \(advertised) and bound address \(bound) mix IPv4 and IPv6",
      remedy: "choose another", with: [.advertise, .bind])
  }

  /// The error for an interface or network without an address to advertise. `others` are the machine's addresses.
  package static func nothingToAdvertise(in place: String, bound: Address, others: [String]) -> StartError {
    let available = others.isEmpty ? "none" : others.joined(separator: ", ")
    return StartError(
      .machine,
      "\(place) has no address to advertise for the bound address \(bound) (the machine has \(available))",
      remedy: "choose another",
      with: [.advertise, .bind])
  }

  package static func unknownName(_ name: String, reason: String) -> StartError {
    StartError(
      .machine, "cannot advertise \(name): no interface of that name has an address, and \(reason)",
      remedy: "choose another", with: [.advertise])
  }
}

extension StartError {
  package static func directoryInUse(_ directory: String) -> StartError {
    StartError(
      .machine, "\(directory) is in use by another process",
      remedy: "stop that process, or give each node its own directory", with: [.dataDirectory])
  }

  /// The error for a file of the data directory. It never advises switching to another directory, because the unusable
  /// directory may hold the value or a voter's votes.
  package static func unusable(_ path: String, _ error: any Error) -> StartError {
    let problem = FilePath(path).explanation(of: error)
    return StartError(
      .machine, "\(path) cannot be used: \(problem.cause)",
      remedy: "\(problem.remedy ?? "check the path and its disk"), and start the node again", with: [.dataDirectory])
  }

  /// This error about a directory that nobody has named, with the other ways out. We never take them unasked: the
  /// directory may hold the value.
  func ofDefaultDirectory(_ directory: String) -> StartError {
    guard cause == .machine else { return self }
    // The directory is named after the UDP port, so its user is a node that has that port.
    let mending = self == .directoryInUse(directory) ? "stop that node or give this one other ports" : "fix that"
    return StartError(
      cause, problem, remedy: "\(mending), or name another directory, or none for memory,", with: settings)
  }

  /// The error for what is probably a trial, in a directory that a cluster's member has used.
  static func wouldRejoin(from directory: String, seeds: [String]) -> StartError {
    let list = seeds.map(UntrustedText.host).joined(separator: ",")
    return .wrong(
      .seeds, "no seeds are given, but \(directory) is that of a cluster's member, so writes would go to that cluster",
      "for a trial, choose another cluster name; otherwise give \(list) again, or the word none to forget the members, "
        + "which may still find this address")
  }

  package static func damaged(_ path: String, _ damage: DiskFormat.ReadError, hasVoters: Bool) -> StartError {
    // Voters need different advice. A voter restored from a backup would break its Paxos promises. And if the only
    // voter's file were moved away, the cluster would start over from its initial value.
    let remedy =
      if hasVoters {
        "if the other voters have a quorum, move the file away and start again; otherwise follow "
          + "\(Alarm.runbooks), and never restore a voter from a backup"
      } else {
        "if another node has the value, move the file away and start again; otherwise restore it from a backup"
      }
    return switch damage {
    case .unreadable, .otherCluster: StartError(.data, "\(path) is damaged", remedy: remedy)
    case .length(let length):
      StartError(.data, "\(path) is damaged: it has \(length) bytes instead of \(DiskFormat.size)", remedy: remedy)
    }
  }

  /// The error for another cluster's directory. `stored`, if known, and `given` are each a `Settings.clusterIdentity`.
  package static func otherCluster(in directory: String, stored: String?, given: String) -> StartError {
    let problem = stored.map { difference(stored: $0, given: given) } ?? otherSettings
    // An identity has several lines only if its cluster has voters. An unknown cluster may have had some.
    let mayHaveVoters = given.contains("\n") || stored?.contains("\n") != false
    // Do not suggest discarding the store of a voter. Its generations would start over, and locks use generations as
    // fencing tokens, which must never repeat.
    let remedy =
      if mayHaveVoters {
        "start the node with its old cluster name, voters and initial stamp; to change those, follow \(Alarm.runbooks)"
      } else {
        "to keep the value, start the node with its old cluster name; to discard it, run rm -f "
          + shellQuoted("\(directory)/value")
      }
    return StartError(.data, "\(directory)/value \(problem)", remedy: remedy)
  }

  private static let otherSettings = "belongs to a cluster with other settings"

  private static func shellQuoted(_ text: String) -> String {
    let escaped = text.replacing("'", with: #"'\''"#)
    return "'\(escaped)'"
  }

  /// Names only the settings that differ. The initial stamp counts only if both clusters have voters.
  private static func difference(stored: String, given: String) -> String {
    let differing = zip(settings(inIdentity: stored), settings(inIdentity: given)).filter { $0 != $1 }
    // Long names may differ only in the part that a message leaves out.
    guard !differing.isEmpty else { return otherSettings }
    let old = differing.map(\.0).joined(separator: " and ")
    let new = differing.map(\.1).joined(separator: " and ")
    return "was written with \(old), but this node has \(new)"
  }

  /// Describes each setting of a cluster's identity, which has a line for the name, the initial stamp and every voter.
  private static func settings(inIdentity identity: String) -> [String] {
    let lines = identity.split(separator: "\n", omittingEmptySubsequences: false).map { UntrustedText.name(String($0)) }
    let name = "the name \(lines[0])"
    guard lines.count > 2 else { return [name, "no voters"] }
    let voters = lines[2...].joined(separator: ",")
    return [name, "the voters \(voters)", "the initial stamp \(lines[1])"]
  }
}
