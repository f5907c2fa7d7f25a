import Glibc
import NodeSettings
import Terminal

/// Replaces this process with a new run of the program that is installed at its path. The process id, the arguments and
/// the environment stay, so a service manager notices nothing.
struct Reexecution: Sendable {
  /// The running program, even if its file has been replaced.
  static let running = Reexecution(path: "/proc/self/exe")

  let path: String

  /// Call it at startup: once the file has been replaced, the kernel no longer reports its path.
  static func installed() -> Reexecution {
    func resolved(_ path: String) -> String? {
      guard let bytes = realpath(path, nil) else { return nil }
      defer { free(bytes) }
      return String(cString: bytes)
    }
    // An upgrade may change a symbolic link on the way to the program.
    let (own, name) = (resolved(running.path) ?? "", CommandLine.arguments.first ?? "")
    let directories = (processEnvironment()["PATH"] ?? "").split(separator: ":")
    let candidates = name.contains("/") ? [name] : directories.map { "\($0)/\(name)" }
    return Reexecution(path: candidates.first { resolved($0) == own } ?? own)
  }

  /// Throws unless there is a program to execute.
  func check() throws(CommandFailure) {
    guard access(path, X_OK) == 0 else { throw .failed("cannot execute \(path): \(errorText(errno))") }
  }

  /// Only descriptors without `FD_CLOEXEC` stay open.
  /// - Parameters:
  ///   - variables: additions to the environment, as `NAME=value`.
  ///   - signals: those that stay pending until the new program unblocks them.
  /// - Returns: only if it fails.
  func execute(adding variables: [String] = [], blocking signals: [Int32] = []) -> CommandFailure {
    let added = variables.map { strdup($0) }
    defer { for entry in added { free(entry) } }
    let inherited = sequence(first: environ, next: { $0 + 1 }).prefix { $0.pointee != nil }.map(\.pointee)
    ProcessLog.flush()
    // The new program inherits the signal mask of this thread.
    Self.block(signals)
    execve(path, CommandLine.unsafeArgv, inherited + added + [nil])
    return .failed("cannot execute \(path): \(errorText(errno))", hints: ["start the node again"])
  }

  /// Removes a variable that the previous program has added, and returns it. Call it before any thread starts.
  static func takeVariable(_ name: String) -> String? {
    defer { unsetenv(name) }
    return processEnvironment()[name]
  }

  /// Sets the signal mask of the calling thread.
  static func block(_ signals: [Int32]) {
    var set = sigset_t()
    sigemptyset(&set)
    for signal in signals { sigaddset(&set, signal) }
    pthread_sigmask(SIG_SETMASK, &set, nil)
  }
}
