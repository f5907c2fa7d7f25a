import ArgumentParser
import JSONRPC
import Supervisor
import Terminal

/// `hero-supervisor job logs`: prints the stdout and stderr of one job, or of all jobs of a runner.
struct JobLogs: AsyncParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "logs", abstract: "Print what jobs wrote to standard output and standard error.",
    discussion: """
      What a job wrote to standard error goes to standard error. Each attempt of
      a job has its own output: the last one's is printed, unless --attempt says
      otherwise. With --follow a line on standard error tells of a new attempt.

      Nodes do not timestamp lines. --timestamps shows when this command received a
      line, and a dash for earlier output.

      EXAMPLES
        hero-supervisor job logs backup-1
        hero-supervisor job logs backup-1 --follow --tail 10 --timestamps
        hero-supervisor job logs backup-1 --stream stderr --attempt 2
        hero-supervisor job logs --runner nightly --tail 20
        hero-supervisor job logs --runner nightly --follow --since 5m
      """)

  @OptionGroup var client: ClientOptions
  @Argument(help: "The job.", completion: .jobID) var id: String?
  @Option(
    name: .shortAndLong,
    help: "The last lines of this runner's jobs; with --follow all jobs, those that start later too.",
    completion: .runnerName)
  var runner: String?
  @Flag(name: .shortAndLong, help: "Follow the output until the job ends; with --runner until Ctrl-C.")
  var follow = false

  @Option(help: "Only stdout or only stderr.", completion: .list(["stdout", "stderr"]))
  var stream: String?

  @Option(
    help: ArgumentHelp(
      "Start with this many trailing lines. (default: all; with --follow 10; with --runner alone 100, at most 1000)",
      valueName: "lines"))
  var tail: Int?
  @Flag(help: "With --follow: show when each line was received.") var timestamps = false
  @Option(help: ArgumentHelp("The output of this attempt, counted from 1.", valueName: "number")) var attempt: Int64?
  @Option(
    help: ArgumentHelp(
      "With --runner: begin with the jobs that were created in this time, such as 5m, the ended ones too.",
      valueName: "time"))
  var since: String?

  func validate() throws {
    if let tail, !(0...1_000_000).contains(tail) { throw ValidationError("--tail must be from 0 to 1000000") }
    if let stream, stream != "stdout", stream != "stderr" { throw ValidationError("--stream must be stdout or stderr") }
    if (id == nil) == (runner == nil) { throw ValidationError("name a job, or a runner by --runner") }
    if runner != nil, !follow, since != nil || stream != nil {
      throw ValidationError("with --runner, --since and --stream require --follow")
    }
    if runner != nil, attempt != nil { throw ValidationError("--attempt is for one job") }
    if timestamps, !follow { throw ValidationError("--timestamps requires --follow: nodes do not timestamp lines") }
    if let attempt, attempt < 1 { throw ValidationError("--attempt must be at least 1") }
    guard let since else { return }
    if runner == nil { throw ValidationError("--since requires --runner: nodes do not timestamp lines") }
    guard TimeSpan(argument: since)?.milliseconds != nil else {
      throw ValidationError("--since: expected \(TimeSpan.expectation), got \(quoted(since))")
    }
  }

  func run() async throws {
    let node = try NodeConnection.open(client)
    let tail = tail ?? (follow ? 10 : nil)
    let copy = JobLogCopy(
      node: node, streams: ["stdout", "stderr"].filter { stream == nil || $0 == stream }, follows: follow,
      showsTimes: timestamps, printsJSON: client.json)
    guard let id else {
      let since = since.flatMap(TimeSpan.init(argument:)).map { Duration.seconds($0.seconds) }
      let logs = RunnerLogs(runner: runner ?? "", copy: copy, tail: tail, since: since)
      return try await follow ? logs.run() : logs.latest()
    }
    _ = try await copy.run(id, tail: tail, attempt: attempt)
  }
}
