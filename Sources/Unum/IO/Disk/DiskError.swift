import SystemPackage
import UnumSystem

/// Why a stamp is not safe on the disk. Clients see the descriptions too, so those name no path.
enum DiskError: Error, Equatable, CustomStringConvertible {
  /// The path of the file `value` leads nowhere.
  case removed
  /// The path leads to another file than the one that the node has opened.
  case replaced
  /// Somebody else has written to the file.
  case modified
  /// A write or a sync has failed, so the state of the file is unknown.
  case writeFailed(cause: String)
  /// A write or a sync has failed for lack of space.
  case full(cause: String)
  /// The node has stopped while the file could not be checked.
  case stoppedBeforeCheck(cause: String)

  init(ofWrite error: any Error) {
    if let code = error as? Errno, code.isDiskFull {
      self = .full(cause: "\(error)")
    } else {
      self = .writeFailed(cause: "\(error)")
    }
  }

  var description: String {
    switch self {
    case .removed: "the data directory or its file 'value' was removed or renamed"
    case .replaced: "the data directory or its file 'value' was replaced"
    case .modified: "the file 'value' no longer holds what this node wrote"
    case .writeFailed(let cause), .full(let cause), .stoppedBeforeCheck(let cause): cause
    }
  }
}
