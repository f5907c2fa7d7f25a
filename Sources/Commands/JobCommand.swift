import ArgumentParser
import JSONRPC
import Terminal

/// `hero-supervisor job …`
struct JobCommand: ParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "job", abstract: "Run jobs and look after them.",
    discussion: """
      EXAMPLES
        hero-supervisor job run --runner default 'echo hello'
        id=$(hero-supervisor job submit --runner default --file report.sh)
        hero-supervisor job logs "$id" --follow
        hero-supervisor job show "$id"
      """,
    subcommands: [
      JobRun.self, JobSubmit.self, JobCreate.self, JobStart.self, JobStatusCommand.self, JobShow.self,
      JobResultCommand.self, JobWaitCommand.self,
      JobLogs.self, JobRetry.self, JobStop.self, JobDelete.self, JobList.self,
    ])
}

struct JobCreate: AsyncParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "create", abstract: "Create a job without starting it; prints its id.",
    discussion: """
      EXAMPLES
        hero-supervisor job create --runner default 'make backup'
        hero-supervisor job create --runner default --id backup-1 --file b.sh
      """)

  @OptionGroup var client: ClientOptions
  @OptionGroup var fields: JobFields

  func run() async throws {
    let result = try await NodeConnection.open(client).call("jobs.create", ["job": try fields.job().json])
    client.print(id: result)
  }
}

struct JobStart: AsyncParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "start", abstract: "Queue a created job to its runner.",
    discussion: """
      EXAMPLES
        hero-supervisor job start backup-1
        hero-supervisor job start backup-1 --now
      """)

  @OptionGroup var client: ClientOptions
  @Argument(help: "The jobs.", completion: .jobID) var ids: [String]
  @Flag(help: "Do not wait for its --run-at, or for the pause before its next attempt.") var now = false

  func run() async throws {
    let calls = JobCalls(
      node: try NodeConnection.open(client), printsJSON: client.json, fields: now ? ["now": true] : [:])
    try await calls.make(.start, for: ids)
  }
}

struct JobStop: AsyncParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "stop", abstract: "Stop unfinished jobs; they fail with the error \"stopped\".",
    discussion: """
      Filters choose the jobs that wait or run. Without --all it asks first, and
      where nobody can be asked it refuses.

      EXAMPLES
        hero-supervisor job stop backup-1
        hero-supervisor job stop --runner nightly --dry-run
        hero-supervisor job stop --runner nightly --older-than 1h --all
      """)

  @OptionGroup var client: ClientOptions
  @OptionGroup var jobs: JobSelection

  func run() async throws { try await jobs.act(.stop, client) }
}

struct JobDelete: AsyncParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "delete", abstract: "Forget jobs that are not running.",
    discussion: """
      Filters choose jobs that have ended; those that wait only with --status.
      Without --all it asks first, and where nobody can be asked it refuses.

      EXAMPLES
        hero-supervisor job delete backup-1
        hero-supervisor job delete --status failed --older-than 7d --dry-run
        hero-supervisor job delete --context import-3 --all
      """)

  @OptionGroup var client: ClientOptions
  @OptionGroup var jobs: JobSelection

  func run() async throws { try await jobs.act(.delete, client) }
}

struct JobStatusCommand: AsyncParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "status", abstract: "Show where a job is in its life.",
    discussion: """
      While its queue starts nothing, since the machine is short of something or
      the store cannot be written, a line on standard error says so.

      EXAMPLES
        hero-supervisor job status backup-1
        hero-supervisor job status backup-1 --json | jq -r .status
      """)

  @OptionGroup var client: ClientOptions
  @Argument(help: "The job.", completion: .jobID) var id: String

  func run() async throws {
    let result = try await client.call("job.status", ["job_id": .string(id)])
    if client.json { return StandardStreams.out(json: result) }
    var table = Table([("JOB", .left), ("STATUS", .left), ("CREATED", .left), ("STARTED", .left), ("COMPLETED", .left)])
    table.add(["job_id", "status", "created_at", "started_at", "completed_at"].map { result[$0]?.cell ?? "-" })
    StandardStreams.out(table: table.rendered(dropping: ["CREATED", "STARTED"]))
    if let reason = result["on_hold"]?.stringValue { StandardStreams.error("its queue is on hold: \(reason)\n") }
  }
}
