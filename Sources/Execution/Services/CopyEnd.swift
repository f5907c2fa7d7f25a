import EventLoop
import Glibc
import JobModel

/// How a service's program or check ended.
struct CopyEnd: Sendable {
  /// `nil` if no launch was attempted.
  private var ending: JobEnding?
  let reason: String
  private var output = ""

  init(reason: String) { self.reason = reason }

  init(_ ending: JobEnding, of program: CopyProgram, output: String = "") {
    self.ending = ending
    self.output = output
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

  /// The reason with the last lines of output.
  var explanation: String { output.isEmpty ? reason : "\(reason): \(output)" }
  var isSuccess: Bool { ending == .exited(0) }

  var isShortage: Bool {
    if case .notStarted(let error)? = ending { error.isShortage } else { false }
  }

  /// Whether it neither succeeded nor was ended by kill(1), which a shell reports as 128 plus the signal.
  var isError: Bool {
    let signals: [Int32] = [SIGTERM, SIGKILL]
    return !isSuccess && !signals.contains { ending == .signalled($0) || ending == .exited(128 + Int64($0)) }
  }
}
