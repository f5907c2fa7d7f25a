import ArgumentParser
import JSONRPC
import Terminal

/// `hero-supervisor job run`: creates and starts a job, waits for it, and exits according to its outcome.
struct JobRun: AsyncParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "run", abstract: "Run a job, wait for it, and print what it wrote.",
    discussion: """
      Streams the job's standard output unchanged. If the job fails, its error goes
      to standard error. A terminal also shows a progress line. Ctrl-C stops waiting,
      not the job; with --stop-on-interrupt it stops the job, and so do SIGTERM and
      SIGHUP. If the job is started again, the new output follows the old, and a line
      on standard error says so; --json prints only that of the last attempt.

      EXAMPLES
        hero-supervisor job run --runner default 'echo hello'
        hero-supervisor job run --runner default --env WHO=you 'echo "hi $WHO"'
        hero-supervisor job run --runner default -e python --file a.py > a.csv
        hero-supervisor job run --runner default --timeout 2.5 'sleep 60'
        hero-supervisor job run --runner default --timeout 5m './backup.sh'
        echo 'uname -a' | hero-supervisor job run --runner default -

      EXIT STATUS
        0 the job completed
        1 the job failed
        2 wrong usage
        3 no node could be reached
        4 the node refused the job
        124 the job ran into its timeout
        130 interrupted by Ctrl-C; 143, 129 by SIGTERM, SIGHUP
      """)

  @OptionGroup var client: ClientOptions
  @OptionGroup var fields: JobFields
  @Flag(help: "Let Ctrl-C, SIGTERM and SIGHUP stop the job too.") var stopOnInterrupt = false
  @Flag(name: .shortAndLong, help: "Do not wait; print the job's id, as job submit does.") var detach = false

  func validate() throws {
    if detach, stopOnInterrupt { throw ValidationError("--detach cannot be combined with --stop-on-interrupt") }
  }

  func run() async throws {
    if detach { return try await fields.submit(client) }
    let (id, job) = try fields.job()
    let foreground = ForegroundJob(
      node: try NodeConnection.open(client), id: id, printsJSON: client.json, stopsOnInterrupt: stopOnInterrupt)
    try await foreground.run("job.run", ["job": job])
  }
}

/// `hero-supervisor job submit`
struct JobSubmit: AsyncParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "submit", abstract: "Create and start a job without waiting for it; prints its id.",
    discussion: """
      EXAMPLES
        id=$(hero-supervisor job submit --runner default './backup.sh')
        hero-supervisor job logs "$id" --follow
      """)

  @OptionGroup var client: ClientOptions
  @OptionGroup var fields: JobFields

  func run() async throws { try await fields.submit(client) }
}

extension JobFields {
  /// Creates and starts a job, and prints its id.
  fileprivate func submit(_ client: ClientOptions) async throws {
    let node = try NodeConnection.open(client)
    let (id, job) = try job()
    _ = try await node.call("jobs.create", ["job": job])
    do throws(CommandFailure) { _ = try await node.call("job.start", ["job_id": .string(id)]) } catch {
      // With `--id`, the job may exist from an earlier submission and have ended. `job.start` refuses such a job, but
      // submitting it again is not an error.
      guard let endedAt = try? await node.silent.call("job.status", [.string(id)])["completed_at"], !endedAt.isNull
      else {
        throw error
      }
    }
    client.print(id: .string(id))
  }
}

/// `hero-supervisor job result`
struct JobResultCommand: AsyncParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "result", abstract: "Wait for a job's result and print it.",
    discussion: """
      Prints and exits as `job run` does: 0 completed, 1 failed, 124 timeout.

      EXAMPLES
        hero-supervisor job result backup-1
        hero-supervisor job result backup-1 --json | jq -r .error
      """)

  @OptionGroup var client: ClientOptions
  @Argument(help: "The job.", completion: .jobID) var id: String

  func run() async throws {
    let foreground = ForegroundJob(
      node: try NodeConnection.open(client), id: id, printsJSON: client.json, stopsOnInterrupt: false)
    try await foreground.run("job.result", ["job_id": .string(id)])
  }
}
