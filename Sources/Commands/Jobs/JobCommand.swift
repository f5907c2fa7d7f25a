import ArgumentParser
import JSONRPC
import Terminal

/// `hero-supervisor job …`
struct JobCommand: ParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "job", abstract: "Run and manage jobs.",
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
      JobLogs.self, JobArtifacts.self, JobRetry.self, JobStop.self, JobDelete.self, JobList.self, JobCount.self,
      JobOverview.self,
    ])
}

struct JobCreate: AsyncParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "create", abstract: "Create a job without starting it; prints its id.",
    discussion: """
      EXAMPLES
        hero-supervisor job create --runner default 'make -C /srv/app backup'
        hero-supervisor job create --runner default --id backup-1 --file b.sh
      """)

  @OptionGroup var client: ClientOptions
  @OptionGroup var basics: JobBasics
  @OptionGroup(title: "Job options") var flags: JobFlags
  @OptionGroup(title: "Delays and dependencies") var timing: JobTiming
  @OptionGroup(title: "Input files") var files: InputFlags

  private var fields: JobFields { JobFields(basics: basics, flags: flags, timing: timing, files: files) }

  func validate() throws {
    try fields.requirePayload()
    if !files.exclude.isEmpty, files.input.isEmpty { throw ValidationError("--exclude needs --input") }
  }

  func run() async throws {
    try await IgnoredInput.reportLateInput(waits: false) {
      var (job, node) = try await fields.prepare(client)
      try await job.create(on: node)
      client.print(id: .string(job.id))
    }
  }
}

struct JobStart: AsyncParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "start", abstract: "Queue jobs that were created but not started.",
    discussion: """
      EXAMPLES
        hero-supervisor job start backup-1
        hero-supervisor job start backup-1 --now
      """)

  @OptionGroup var client: ClientOptions
  @Argument(help: "The job ids.", completion: .jobID) var ids: [String]
  @Flag(help: "Skip any remaining --run-at delay or retry backoff.") var now = false

  func run() async throws {
    let calls = JobCalls(
      node: try NodeConnection.open(client), printsJSON: client.json, fields: now ? ["now": true] : [:])
    try await calls.apply(.start, stages: [ids])
  }
}

struct JobStop: AsyncParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "stop", abstract: "Stop unfinished jobs; they fail with the error \"stopped\".",
    discussion: """
      Filters select queued and running jobs, and scheduled runs that await their
      turn. Without --all, the command asks for confirmation, and fails if there is
      no terminal.

      A step with `always` still runs, unless you pass its own id or --force.

      EXAMPLES
        hero-supervisor job stop backup-1
        hero-supervisor job stop --runner nightly --dry-run
        hero-supervisor job stop --runner nightly --older-than 1h --all
      """)

  @OptionGroup var client: ClientOptions
  @OptionGroup var jobs: JobSelection
  @Flag(help: "Also stop the steps with `always`, and so skip a run's clean-up.") var force = false

  func run() async throws { try await jobs.act(.stop, client, fields: force ? ["force": true] : [:]) }
}

struct JobDelete: AsyncParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "delete", abstract: "Delete jobs that are not running.",
    discussion: """
      Filters select ended jobs; use --status for created or queued ones. Without
      --all, the command asks for confirmation, and fails if there is no terminal.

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
    commandName: "status", abstract: "Show a job's status.",
    discussion: """
      A line on standard error reports if the job's queue is on hold because the
      machine lacks resources or the store is not writable.

      EXAMPLES
        hero-supervisor job status backup-1
        hero-supervisor job status backup-1 --json | jq -r .status
      """)

  @OptionGroup var client: ClientOptions
  @Argument(help: "The job id.", completion: .jobID) var id: String

  func run() async throws {
    let node = try NodeConnection.open(client)
    let result = try await node.expectingJob(id) { try await node.call("job.status", ["job_id": .string(id)]) }
    if client.json { return StandardStreams.out(json: result) }
    let row = result.cells("job_id", "status", "created_at", "started_at", "completed_at")
    let table = Table(["JOB", "STATUS", "CREATED", "STARTED", "COMPLETED"], rows: [row])
    StandardStreams.out(table: table.rendered(dropping: ["CREATED", "STARTED"]))
    if let reason = result["on_hold"]?.stringValue { StandardStreams.error("its queue is on hold: \(reason)\n") }
  }
}
