import ArgumentParser
import Glibc
import Terminal

/// Warns about standard input that no job receives. It never reads that input.
enum IgnoredInput {
  private static let warning = "warning: standard input is not passed to the job; pass it with --stdin -\n"

  /// Warns about `job run COMMAND < FILE`. A file that is partly read belongs to an enclosing `while read` loop.
  static func warnIfFile(payloadFile: String?) {
    var input = stat()
    guard fstat(STDIN_FILENO, &input) == 0, input.st_mode & S_IFMT == S_IFREG, input.st_size > 0,
      lseek(STDIN_FILENO, 0, SEEK_CUR) == 0
    else { return }
    // `--file /dev/stdin` does read it.
    if let payloadFile, isSame(payloadFile, input) == true { return }
    StandardStreams.error(warning)
  }

  /// Runs a command, and then warns about `… | job run COMMAND`. A pipe that the command has read is empty by then.
  static func warnIfPipe(after command: () async throws -> Void) async throws {
    do { try await command() } catch let status as ExitCode {
      // The job has run, and may have failed for lack of its input.
      warnIfPipe()
      throw status
    }
    warnIfPipe()
  }

  private static func warnIfPipe() {
    var (input, pending) = (stat(), pollfd(fd: STDIN_FILENO, events: Int16(POLLIN), revents: 0))
    guard fstat(STDIN_FILENO, &input) == 0, input.st_mode & S_IFMT == S_IFIFO, poll(&pending, 1, 0) == 1,
      pending.revents & Int16(POLLIN) != 0,
      // A pipe that the parent reads too feeds a loop or a script, and is not meant for this command.
      isSame("/proc/\(getppid())/fd/0", input) == false
    else { return }
    StandardStreams.error(warning)
  }

  /// `nil` if the path cannot be examined.
  private static func isSame(_ path: String, _ input: stat) -> Bool? {
    var other = stat()
    return stat(path, &other) == 0 ? other.st_dev == input.st_dev && other.st_ino == input.st_ino : nil
  }
}
