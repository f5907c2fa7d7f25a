import Configuration
import Glibc
import Terminal

/// Replaces this process with a new run of the program that is installed at its path. The process id, the arguments and
/// the environment stay, so a service manager notices nothing.
struct Reexecution: Sendable {
  private let path: String

  /// Create it at startup: once the file has been replaced, the kernel no longer reports its path.
  init() {
    var bytes = [CChar](repeating: 0, count: Int(PATH_MAX))
    let count = readlink("/proc/self/exe", &bytes, bytes.count)
    path = String(decoding: bytes.prefix(max(count, 0)).map(UInt8.init(bitPattern:)), as: UTF8.self)
  }

  /// Throws unless there is a program to execute.
  func check() throws(CommandFailure) {
    guard access(path, X_OK) == 0 else { throw .failed("cannot execute \(path): \(errorText(errno))") }
  }

  /// Only descriptors without `FD_CLOEXEC` stay open.
  /// - Returns: only if it fails.
  func execute() -> CommandFailure {
    let line: [UInt8]
    do throws(FileBytes.Failure) { line = try FileBytes.read("/proc/self/cmdline").bytes } catch {
      return .failed("cannot read the arguments from \(error.path): \(error.reason)")
    }
    let arguments = line.dropLast().split(separator: 0, omittingEmptySubsequences: false).map { word in
      strdup(word.map(CChar.init(truncatingIfNeeded:)) + [0])
    }
    defer { for argument in arguments { free(argument) } }
    // The new program inherits the signal mask of this thread.
    var none = sigset_t()
    sigemptyset(&none)
    pthread_sigmask(SIG_SETMASK, &none, nil)
    execv(path, arguments + [nil])
    return .failed("cannot execute \(path): \(errorText(errno))", hints: ["start the node again"])
  }
}
