import Foundation

/// What `posix_spawn` takes, before it is initialised: a structure, or on Darwin a pointer to one.
enum SpawnArguments {
  #if canImport(Darwin)
    static var actions: posix_spawn_file_actions_t? { nil }
    static var attributes: posix_spawnattr_t? { nil }
  #else
    static var actions: posix_spawn_file_actions_t { unsafe posix_spawn_file_actions_t() }
    static var attributes: posix_spawnattr_t { posix_spawnattr_t() }
  #endif
}
