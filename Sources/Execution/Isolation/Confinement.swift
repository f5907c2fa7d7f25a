import CDirectories
import Glibc
import JobModel

/// Keeps jobs of the node's own user from the node's files. `Sources/C/CLauncher/confinement.c` applies it.
package struct Confinement: Sendable {
  /// Absolute paths that jobs may neither read nor change.
  let privatePaths: [String]

  init(hiding paths: [String]) {
    // A path such as /dev/stdout would name another file in the launcher.
    privatePaths = Set(paths).sorted().filter { path in
      Sandbox.path(path, isIn: "/dev/shm") || !["/dev", "/proc"].contains { Sandbox.path(path, isIn: $0) }
    }
  }

  /// Why this process cannot confine jobs; `nil` if it can.
  package static var obstacle: String? {
    let version = hero_landlock_version()
    // The first version forbids moving any file to another directory.
    if version >= 2 { return nil }
    return switch version == 1 ? ENOSYS : errno {
    case EOPNOTSUPP: "Landlock is disabled; add it to the kernel's lsm= parameter"
    case ENOSYS: "Landlock is missing or too old; it needs Linux 5.19"
    default: "a system call filter blocks Landlock; allow the three landlock_* calls"
    }
  }

  /// Whether the kernel keeps a confined process from signalling those of another job.
  static var blocksSignals: Bool { hero_landlock_version() >= 6 }

  /// Returns the launcher's paths for one job, each after its letter (`MOUNT_*` in launcher.h).
  func order(payloadFile: String?) -> [String] {
    privatePaths.map { "h\($0)" } + (payloadFile.map { ["r\($0)"] } ?? [])
  }

  /// The directories above the private paths in which this process can create files, which a job cannot. Blocking.
  func unwritableDirectories() -> [String] {
    let hidden = privatePaths.map { Sandbox.realPath($0) ?? $0 }
    return Set(privatePaths.flatMap(GrantedEntries.ancestors)).sorted().filter { directory in
      access(directory, W_OK) == 0 && !hidden.contains { Sandbox.path(directory, isIn: $0) }
    }
  }

  /// Points `HOME` and `TMPDIR` to the workspace where a job could not use the usual directory.
  func redirect(_ variables: inout [VariableName: String], to workspace: String) {
    if let home = variables["HOME"], privatePaths.contains(where: { Sandbox.path(home, isIn: $0) }) {
      variables["HOME"] = workspace
    }
    if privatePaths.contains(where: { Sandbox.path($0, isIn: "/tmp") }) { variables["TMPDIR"] = workspace }
  }
}
