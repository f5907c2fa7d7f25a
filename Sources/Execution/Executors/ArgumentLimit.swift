import Glibc

/// The size limits of execve(2) for arguments and environment variables, computed before a process is spawned.
struct ArgumentLimit: Sendable {
  /// The longest string, with the NUL at its end: MAX_ARG_STRLEN, 32 pages.
  static let stringBytes = 32 * Int(getpagesize())
  /// The limit for all strings together, including their NULs and one pointer each.
  let bytes: Int

  /// ARG_MAX of <linux/limits.h>: available regardless of the stack limit.
  private static let minimumBytes = 131_072
  /// The kernel's cap regardless of the stack limit: three quarters of its default stack size of 8 MiB.
  private static let maximumBytes = 6 << 20
  /// Reserved for strings that are not known yet: the program's path, its shebang interpreter, a wrapper's arguments.
  private static let reservedBytes = 8192

  /// - Parameter stackLimit: `RLIMIT_STACK` of the process, of which the strings may fill a quarter.
  init(stackLimit: UInt64) {
    bytes = min(Self.maximumBytes, max(Self.minimumBytes, Int(clamping: stackLimit / 4))) - Self.reservedBytes
  }

  /// Uses the node's stack limit, which jobs inherit.
  init() {
    var limit = rlimit()
    getrlimit(__rlimit_resource_t(RLIMIT_STACK.rawValue), &limit)
    self.init(stackLimit: UInt64(limit.rlim_cur))
  }

  /// Returns the bytes that a string counts against the limit.
  static func size(_ string: some StringProtocol) -> Int { string.utf8.count + 1 + MemoryLayout<UInt>.size }
}
