import ArgumentParser
import JSONRPC
import Supervisor
import Terminal

/// The options that say when a single job may start.
struct JobTiming: ParsableArguments {
  @Option(
    help: ArgumentHelp(
      "The earliest start, such as +5m, \"2027-01-05 09:00\" (local time) or 2027-01-05T09:00:00Z.", valueName: "time"))
  var runAt: String?

  @Option(help: ArgumentHelp("Fail the job if it has not started by this time.", valueName: "time"))
  var startBefore: String?

  @Option(
    help: ArgumentHelp("Wait for this job, array or pipeline to end; may be repeated.", valueName: "id"),
    completion: .jobID)
  var after: [String] = []

  @Flag(help: "Refuse a name in --after or --input-from that cannot be found now.") var mustExist = false

  @Flag(help: "Accept an array that lacks jobs, nodes that --each-node skips, and truncated or masked output.")
  var allowPartial = false

  @Option(help: "What to do if an --after job fails: fail, run or wait. (default: fail)")
  var onFailure: String?

  /// Adds a field for each option that was given.
  func add(to job: inout NewJob) throws(CommandFailure) {
    let now = Timestamp.now
    for (flag, field, text) in [("--run-at", "run_at", runAt), ("--start-before", "start_before", startBefore)] {
      guard let text else { continue }
      let parsed = try FlagValue.time(flag, text, now: now)
      job.fields[field] = .string("\(parsed.time)")
      if parsed.form == .relative { job.offsets.append((flag, field, parsed.time.milliseconds - now.milliseconds)) }
    }
    // `job submit` prints a line for each job of an array or a pipeline.
    let ids = after.flatMap { $0.fields(separatedBy: "\n", keepingEmpty: true) }
    if !after.isEmpty { job.fields["after"] = JSON(strings: ids) }
    if let onFailure { job.fields["on_failure"] = .string(onFailure) }
  }
}
