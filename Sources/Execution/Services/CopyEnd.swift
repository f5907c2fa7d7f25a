import EventLoop
import JobModel

/// How a service's program or check ended.
struct CopyEnd: Sendable {
  /// `nil` if no launch was attempted.
  private var ending: JobEnding?
  let reason: String
  private var output = ""
  /// A likely cause and its remedy.
  var advice: String?

  /// For a program that exits with status 0 before it is healthy.
  static let earlyExitAdvice =
    "it exited before it became healthy: if it daemonizes, keep it in the foreground; if it needs an open standard "
    + "input, run `tail -f /dev/null | PROGRAM`; if it ends after a short batch, run it in a loop or as a schedule"

  /// Continues that for a script with a pipe.
  static let pipeAdvice = "a pipe has the status of its last command, which hides a failure before it"

  init(reason: String) { self.reason = reason }

  init(_ ending: JobEnding, of program: CopyProgram, output: String = "") {
    self.ending = ending
    // The end of a long output begins in the middle of a line.
    let rest = output.hasPrefix("…") ? output.drop { $0 != "\n" }.dropFirst() : ""
    self.output = rest.isEmpty ? output : String(rest)
    switch ending {
    case .stopped(let text): reason = text
    case .lost: reason = "its launcher was killed"
    case .notStarted(let error):
      let place = program.directory.map { " in \($0)" } ?? ""
      reason = "cannot start\(place): \(error)"
    default:
      let timeout: Duration = program.check?.timeout ?? .zero
      reason = JobFailure(ending, timeoutSeconds: timeout / Duration.seconds(1))?.reason ?? "exit status 0"
    }
  }

  /// The reason with the advice and the last lines of output.
  var explanation: String { reason + (advice.map { " (\($0))" } ?? "") + (output.isEmpty ? "" : ": \(output)") }
  var isSuccess: Bool { ending == .exited(0) }

  var isShortage: Bool {
    if case .notStarted(let error)? = ending { error.isShortage } else { false }
  }
}
