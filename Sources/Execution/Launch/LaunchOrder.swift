import EventLoop
import ExactText
import Glibc
import JobModel

/// What the launcher is to start, and with which rights; `Sources/C/CLauncher/launcher.h` describes the bytes.
package struct LaunchOrder: Sendable {
  /// The user that the job becomes, without supplementary groups and capabilities; `nil` is the node's own.
  var identity: (uid: UInt32, gid: UInt32)?
  /// No program that the job runs can give it more rights (prctl(2), `PR_SET_NO_NEW_PRIVS`). With an identity, its
  /// bounding set of capabilities is empty too.
  var forbidsNewPrivileges = false
  var limits = ResourceLimits()
  /// The job's sandbox; `nil` for none.
  var sandbox: Sandbox?
  /// The paths of `Confinement.order`; `nil` for an unconfined job. Excludes `sandbox`.
  var confinement: [String]?
  /// Whether the job starts in a control group, whose directory is the launcher's descriptor 6.
  var hasGroup = false
  /// Whether the node waits for the job's command to be executed (`ExecPipe`).
  var reportsStart = false
  /// Whether the launcher may wait for another job afterwards (`LauncherPool`). Excludes `reportsStart`.
  var allowsReuse = false
  /// The command line and environment of the executor's wrapper program, such as bwrap; empty for none. The wrapper
  /// runs a second launcher, which executes the job's command.
  var wrapper: [String] = []
  var wrapperEnvironment: [String] = []
  /// Program and arguments. A name without a slash is looked up in the `PATH` of `environment`, with the job's rights.
  var command: [String]
  /// `NAME=value`.
  package var environment: [String] = []
  /// The time from which the command must not start any more, as `GuardProcess.nowMilliseconds`; `nil` for no limit.
  package var deadline: Int64?
  /// A directory that the command enters once it is isolated, so that it grants no access.
  var startDirectory: String?
  /// What the processes get instead of SIGTERM.
  var stopSignal: Int32?
  /// Whether only the main process's group gets that signal. The kill after the grace period still reaches all.
  var stopsOnlyMainGroup = false
  /// Whether only the main process gets it. The others are killed when that exits.
  var stopsOnlyMainProcess = false
  /// What becomes of the processes that outlive the main one.
  var leftovers = LeftoverRule.kill

  enum LeftoverRule: Sendable {
    case kill
    /// After a successful exit they get a moment to end. The launcher then names and kills them.
    case report
    /// Like `report`, but those in the job's session get ten seconds, and are reported as unfinished.
    case grace
    case wait
  }

  package static let version: UInt64 = 8
  /// The header consists of 28 fields of 64 bits.
  static let headerSize = 28 * 8
  /// The byte offset of the `LaunchReport` in the header.
  static let reportOffset = 19 * 8
  /// The byte offset of `flags`, and its bit for a confined job. They are also read from the previous release's orders.
  static let flagsOffset = 2 * 8
  static let confinedFlag: UInt64 = 512
  /// The byte offset of the CPU time and the peak memory.
  static let usageOffset = 26 * 8
  /// The bit of `flags` which says that `struct leftovers` follows the order, and the size of that.
  static let leftoversFlag: UInt64 = 8192
  static let leftoversSize = 8 + LeftoverProcesses.maximumNames * processNameSize
  static let processNameSize = 16
  private static let unsetLimit = UInt64.max
  /// Added to the node's nice value, so that jobs run at a lower priority.
  static let niceIncrement: UInt64 = 5
  /// `oom_score_adj` of a job, unless the node's is higher, so that the OOM killer picks jobs first.
  static let oomScore: UInt64 = 500

  /// The description from which the launcher builds a job's sandbox.
  struct Sandbox: Sendable {
    /// Each entry is a type letter (see launcher.h) and an absolute path. Excludes the job's directory.
    var mounts: [String]
    /// The compiled seccomp filter (`SystemCallFilter`): an array of `struct sock_filter`, 8 bytes each.
    var filter: [UInt8]
    var hasNetwork: Bool
    /// Whether the node is not root and so needs a user namespace to build the sandbox.
    var hasUserNamespace: Bool
    /// The size limit for all in-memory files together.
    var memoryBytes: Int
  }

  /// Lets a confined or sandboxed job use a directory besides its own (`MOUNT_CODE` and `MOUNT_BUILD`).
  mutating func allow(_ directory: String, isWritable: Bool) {
    let mount = "\(isWritable ? "b" : "c")\(directory)"
    sandbox?.mounts.append(mount)
    confinement?.append(mount)
  }

  /// The `FLAG_*` bits of launcher.h.
  private var flags: UInt64 {
    var flags: UInt64 = (identity == nil ? 0 : 1) | (forbidsNewPrivileges ? 2 : 0) | (hasGroup ? 4 : 0)
    if reportsStart { flags |= 128 }
    if allowsReuse { flags |= 256 }
    if confinement != nil { flags |= Self.confinedFlag }
    if startDirectory != nil { flags |= 1024 }
    if stopsOnlyMainGroup { flags |= 2048 }
    if stopsOnlyMainProcess { flags |= 4096 }
    if leftovers == .report || leftovers == .grace { flags |= Self.leftoversFlag }
    if leftovers == .grace { flags |= 32768 }
    if leftovers == .wait { flags |= 16384 }
    if let stopSignal { flags |= UInt64(stopSignal.magnitude) << 32 }
    if let sandbox { flags |= 16 | (sandbox.hasUserNamespace ? 32 : 0) | (sandbox.hasNetwork ? 64 : 0) }
    return flags
  }

  /// Returns the contents of the in-memory file that the launcher reads. Its header has zeroed fields into which the
  /// launcher writes its `LaunchReport`.
  /// - Parameter directory: where the job starts, which its sandbox contains.
  /// - Throws: `UVError.invalid` if a string contains a NUL byte, which would split it in two.
  func encoded(in directory: String) throws(UVError) -> [UInt8] {
    // "w" is `MOUNT_OWN`: the job's directory, writable.
    let mounts = (sandbox?.mounts ?? confinement).map { $0 + ["w\(directory)"] } ?? []
    let filter = sandbox?.filter ?? []
    let words = startDirectory.map { [$0] + command } ?? command
    let groups = [wrapper, wrapperEnvironment, mounts, words, environment]
    guard !groups.joined().contains(where: \.hasZeroByte) else {
      throw UVError(code: UVError.invalid, operation: "run \(command[0])")
    }
    let size = groups.joined().reduce(Self.headerSize + filter.count) { $0 + $1.utf8.count + 1 }
    var bytes: [UInt8] = []
    bytes.reserveCapacity(size + Self.leftoversSize)
    func append(_ number: UInt64) { withUnsafeBytes(of: number) { bytes.append(contentsOf: $0) } }
    append(Self.version)
    append(UInt64(size))
    append(flags)
    append(UInt64(identity?.uid ?? geteuid()))
    append(UInt64(identity?.gid ?? getegid()))
    for limit in [limits.memoryBytes, limits.cpuSeconds, limits.openFiles, limits.processes] {
      append(limit.map(UInt64.init) ?? Self.unsetLimit)
    }
    append(Self.niceIncrement)
    append(Self.oomScore)
    append(UInt64(sandbox?.memoryBytes ?? 0))
    for group in groups { append(UInt64(group.count)) }
    append(UInt64(filter.count / 8))
    append(UInt64(deadline.map { max($0, 1) } ?? 0))
    bytes.append(contentsOf: repeatElement(0, count: Self.headerSize - bytes.count))
    for string in groups.joined() {
      bytes.append(utf8: string)
      bytes.append(0)
    }
    bytes.append(contentsOf: filter)
    if flags & Self.leftoversFlag != 0 { bytes.append(contentsOf: repeatElement(0, count: Self.leftoversSize)) }
    return bytes
  }
}
