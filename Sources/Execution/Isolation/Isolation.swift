import Glibc

/// How well an executor keeps its jobs from the node, weakest first.
package enum Isolation: String, CaseIterable, Comparable, Sendable {
  case unconfined
  /// Root can reach the node's files in ways that confinement does not cover.
  case confinedRoot = "confined root"
  case confined
  case otherUser = "another user"
  case sandbox

  /// The level of a confined job that runs as this process's user.
  package static var ofConfinement: Isolation { geteuid() == 0 ? .confinedRoot : .confined }

  package static func < (left: Self, right: Self) -> Bool { allCases.prefix { $0 != right }.contains(left) }
}

extension ProcessExecutor {
  package var isolation: Isolation {
    if isSandboxed { return .sandbox }
    if runsAsOtherUser { return .otherUser }
    return confinement == nil ? .unconfined : .ofConfinement
  }
}
