package import UnumCore

/// Why a node with `--data` does not start.
package enum DiskError: Error, CustomStringConvertible {
  /// Another process is using the directory.
  case inUse(String)
  /// A system call failed for this path.
  case failed(String, SystemError)
  /// The file exists, but its value cannot be recovered. Starting with any other value would be a guess.
  case damaged(String, StoreFile.Damage)

  /// Whether the content is to blame, and not the machine.
  package var isDamage: Bool { if case .damaged = self { true } else { false } }

  package var description: String {
    switch self {
    case .inUse(let directory):
      "\(directory) is in use by another process; give each node a directory of its own with --data (DATA_DIR)"
    case .failed(let path, let error):
      "\(path) cannot be used: \(error.words); choose another directory with --data (DATA_DIR)"
    case .damaged(let path, .otherCluster):
      "\(path) belongs to a cluster with another name; give that name with --cluster (CLUSTER_NAME), or another directory "
        + "with --data (DATA_DIR)"
    case .damaged(let path, .unreadable): "\(path) is damaged; \(DiskError.remedy)"
    case .damaged(let path, .length(let length)):
      "\(path) has \(length) bytes instead of \(StoreFile.size); \(DiskError.remedy)"
    }
  }

  private static let remedy =
    "restore it from a backup, or move it away to start with what the other members hold"
}
