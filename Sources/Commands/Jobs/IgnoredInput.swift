import ArgumentParser
import Glibc
import Terminal

/// Detects standard input that no job would receive. It never reads that input.
enum IgnoredInput {
  private static let hint = "pass it with --stdin -, or discard it with </dev/null"

  /// Refuses `… | job run COMMAND` and `job run COMMAND < FILE`. Call it just before the submission, when the command has
  /// read what it needs.
  /// - Parameter paths: the files that the command has read, since `/dev/stdin` opens a file anew.
  static func refuse(unlessAmong paths: [String?]) throws(CommandFailure) {
    guard !paths.contains("-"), isPending || isUnreadFile(paths.compactMap(\.self)) else { return }
    throw .usage("standard input is not passed to the job, so nothing was submitted", hints: [hint])
  }

  /// Runs a command, and then reports piped input that has arrived too late to be refused.
  /// - Parameter waits: whether the command has waited for its jobs, and so fails. Otherwise it only warns, because a
  ///   script would take a failure for a job that was not submitted.
  static func reportLateInput(waits: Bool, after command: () async throws -> Void) async throws {
    let failure = CommandFailure.failed("the job ran without this command's standard input", hints: [hint])
    do { try await command() } catch {
      // The job may have failed for lack of its input.
      let hasRun = error is ExitCode || (error as? CommandFailure)?.status == .failed
      if waits, hasRun, isPending { StandardStreams.error(failure.rendered) }
      throw error
    }
    guard isPending else { return }
    if waits { throw failure }
    StandardStreams.warn(["standard input is not passed to the job; \(hint)"])
  }

  /// Whether a pipe to this command holds data. One that the parent shares feeds a loop, a hook or a script.
  private static var isPending: Bool {
    guard let input = input(ofType: S_IFIFO), isSame("/proc/\(getppid())/fd/0", input) == false else { return false }
    var pending = pollfd(fd: STDIN_FILENO, events: Int16(POLLIN), revents: 0)
    return poll(&pending, 1, 0) == 1 && pending.revents & Int16(POLLIN) != 0
  }

  /// A file that is partly read belongs to an enclosing `while read` loop, and one that the parent shares to a group or a
  /// script. That tells nothing under dash, which redirects in the parent even for a single command.
  private static func isUnreadFile(_ paths: [String]) -> Bool {
    guard let input = input(ofType: S_IFREG) else { return false }
    var dash = stat()
    let isUnderDash = stat("/bin/dash", &dash) == 0 && isSame("/proc/\(getppid())/exe", dash) == true
    guard isUnderDash || isSame("/proc/\(getppid())/fd/0", input) == false else { return false }
    return input.st_size > 0 && lseek(STDIN_FILENO, 0, SEEK_CUR) == 0 && !paths.contains { isSame($0, input) == true }
  }

  private static func input(ofType type: mode_t) -> stat? {
    var input = stat()
    return fstat(STDIN_FILENO, &input) == 0 && input.st_mode & S_IFMT == type ? input : nil
  }

  /// `nil` if the path cannot be examined.
  private static func isSame(_ path: String, _ input: stat) -> Bool? {
    var other = stat()
    return stat(path, &other) == 0 ? other.st_dev == input.st_dev && other.st_ino == input.st_ino : nil
  }
}
