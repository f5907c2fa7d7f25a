import ArgumentParser
import JSONRPC
import Supervisor
import Terminal

/// `hero-supervisor job logs`: prints the stdout and stderr of one job, or of all jobs of a runner.
struct JobLogs: AsyncParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "logs", abstract: "Print the output of a job, or of a runner's jobs.",
    discussion: """
      Prints the output of the latest attempt, or of --attempt. The job's standard
      error goes to standard error. Exits with 1 if some of the job's requested
      output was dropped because it exceeded jobs.max_output_bytes.

      The two streams are stored separately, so the order between them is lost.
      --timestamps shows when each line was written, to about a second. Until the
      attempt ends, --follow shows when it received a line, and earlier ones get a
      dash.

      EXAMPLES
        hero-supervisor job logs backup-1
        hero-supervisor job logs backup-1 --timestamps
        hero-supervisor job logs backup-1 --follow --tail 10
        hero-supervisor job logs backup-1 --stream stderr --attempt 2
        hero-supervisor job logs --runner nightly --tail 20
        hero-supervisor job logs --runner nightly --follow --since 5m
      """)

  @OptionGroup var client: ClientOptions
  @Argument(help: "The id of a job, array or pipeline.", completion: .jobID) var id: String?
  @Option(
    name: .shortAndLong,
    help: "Print the latest lines of this runner's jobs. With --follow, include jobs that start later.",
    completion: .runnerName)
  var runner: String?
  @Flag(name: .shortAndLong, help: "Follow the output until the job ends; with --runner until Ctrl-C.")
  var follow = false

  @Option(help: "Only stdout or only stderr.", completion: .list(["stdout", "stderr"]))
  var stream: String?

  @Option(
    help: ArgumentHelp(
      "Start with this many trailing lines. (default: all; 100 with --runner; 10 per job with --runner --follow)",
      valueName: "lines"))
  var tail: Int?
  @Flag(help: "Show when each line was written.") var timestamps = false
  @Option(help: ArgumentHelp("The output of this attempt, counted from 1.", valueName: "number")) var attempt: Int64?
  @Option(
    help: ArgumentHelp(
      "With --runner --follow: also print finished jobs that were created this recently, such as 5m.",
      valueName: "duration"))
  var since: String?
  @OptionGroup var arrays: ArrayFlags

  static func check(tail: Int?, stream: String?) throws {
    if let tail, !(0...1_000_000).contains(tail) { throw ValidationError("--tail must be 0-1000000, got \(tail)") }
    if let stream, stream != "stdout", stream != "stderr" {
      throw ValidationError("--stream must be stdout or stderr, got \(quoted(stream))")
    }
  }

  func validate() throws {
    try Self.check(tail: tail, stream: stream)
    if (id == nil) == (runner == nil) { throw ValidationError("pass either a job id or --runner") }
    if runner != nil, !follow, since != nil || stream != nil {
      throw ValidationError("with --runner, --since and --stream require --follow")
    }
    if runner != nil, attempt != nil { throw ValidationError("--attempt cannot be combined with --runner") }
    if runner != nil, timestamps, !follow { throw ValidationError("with --runner, --timestamps requires --follow") }
    if let attempt, attempt < 1 { throw ValidationError("--attempt must be at least 1, got \(attempt)") }
    guard let since else { return }
    if runner == nil {
      throw ValidationError("--since requires --runner; for one job, use --tail, or `service logs NAME --since TIME`")
    }
    guard TimeSpan(argument: since)?.milliseconds != nil else {
      throw ValidationError("--since: expected \(TimeSpan.expectation), got \(quoted(since))")
    }
  }

  func run() async throws {
    var node = try NodeConnection.open(client)
    node.waitsForDatabase = follow
    let tail = tail ?? (follow && id == nil ? 10 : nil)
    let copy = JobLogCopy(
      node: node, streams: ["stdout", "stderr"].filter { stream == nil || $0 == stream }, follows: follow,
      showsTimes: timestamps, printsJSON: client.json)
    defer { copy.finish() }
    guard let id else {
      let since = since.flatMap(TimeSpan.init(argument:)).map { Duration.seconds($0.seconds) }
      let logs = RunnerLogs(runner: runner ?? "", copy: copy, tail: tail, since: since)
      return try await follow ? logs.run() : logs.latest(allowsPartial: arrays.allowPartial)
    }
    if follow, attempt == nil {
      // If this lookup fails, a run's steps are printed when it has ended.
      let job = try? await node.silent.call("job.get", ["job_id": .string(id)], timeout: .seconds(1))
      if let run = RunLogs(job: job) {
        return try await run.print(by: copy, tail: tail, allowsPartial: arrays.allowPartial)
      }
    }
    do { try await printJob(id, by: copy, on: node) } catch let failure as CommandFailure where attempt == nil {
      let group = try await JobGroup.stored(id, after: failure, arrays.check(on: node))
      try await group.shortfall.check {
        try await RunLogs(group).print(by: copy, tail: tail, allowsPartial: arrays.allowPartial)
      }
    }
  }

  private func printJob(_ id: String, by copy: JobLogCopy, on node: NodeConnection) async throws {
    let (last, missing) = try await node.expectingJob(id, namesGaps: false) {
      try await copy.run(id, tail: tail, attempt: attempt)
    }
    if last == 0, let run = RunLogs(job: try? await node.details(ofJob: id)) {
      return try await run.print(by: copy, tail: tail, allowsPartial: arrays.allowPartial)
    }
    try copy.report(missing: missing, of: id, allowsPartial: arrays.allowPartial)
  }
}
