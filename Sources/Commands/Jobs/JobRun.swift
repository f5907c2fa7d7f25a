import ArgumentParser
import JSONRPC
import Supervisor
import Terminal

/// `hero-supervisor job run`: creates and starts a job, waits for it, and exits according to its outcome.
struct JobRun: AsyncParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "run", abstract: "Run a job, wait for it, and print its output.",
    discussion: """
      Streams the job's standard output and standard error. The job starts in an
      empty directory on the node or worker. Send files with --input and --stdin.
      Each --artifact is downloaded to the current directory, or to --output.

      Several words after -- form a shell command, with each word quoted. A single
      word is the script itself, and may contain pipes and variables.

      Ctrl-C stops the jobs that this command has created; they survive a hang-up.
      If the job is retried, the new output follows the old, with a notice on
      standard error. --json prints only the last attempt's result.

      EXAMPLES
        hero-supervisor job run 'echo hello'
        hero-supervisor job run --timeout 5m -- ls -l /srv
        hero-supervisor job run --runner default --env WHO=you 'echo "hi $WHO"'
        hero-supervisor job run --runner default -e python --file a.py > a.csv
        hero-supervisor job run --runner default --timeout 2.5 'sleep 60'
        hero-supervisor job run --runner default --timeout 5m --file backup.sh
        echo 'uname -a' | hero-supervisor job run --runner default -
        hero-supervisor job run --runner default --array 1-9 'echo $HERO_INDEX'
        hero-supervisor job run --each-file '*.txt' 'wc -w "$HERO_ITEM"'
        hero-supervisor job run --each-node 'df -h /'
        hero-supervisor job run --pipeline build.yaml
        hero-supervisor job run --pipeline build.yaml --resume pipeline-5f2c
        hero-supervisor job run --template report --param TENANT=acme

      EXIT STATUS
        0 the job completed
        1 the job failed, or output to a file or pipe is truncated or masked
        2 invalid usage
        3 no node could be reached
        4 the node rejected the job
        124 the job timed out
        130 interrupted by Ctrl-C; 143, 129 by SIGTERM, SIGHUP
      """)

  @OptionGroup var client: ClientOptions
  @OptionGroup var basics: JobBasics
  @OptionGroup(title: "Job options") var flags: JobFlags
  @OptionGroup(title: "Delays and dependencies") var timing: JobTiming
  @OptionGroup(title: "Input files") var files: InputFlags
  @OptionGroup(title: "Arrays, pipelines and templates") var several: GroupOptions
  @Flag(
    inversion: .prefixedNo,
    help: "Stop the job on Ctrl-C, SIGTERM and SIGHUP, or on none. (default: on Ctrl-C, if this command created it)")
  var stopOnInterrupt: Bool?
  @Flag(name: .shortAndLong, help: "Do not wait; print the job's id, as job submit does.") var detach = false
  @OptionGroup(title: "Artifacts") var destination: DownloadOptions

  private var fields: JobFields { JobFields(basics: basics, flags: flags, timing: timing, files: files) }

  func validate() throws {
    try several.check(fields)
    if detach, stopOnInterrupt == true { throw ValidationError("--detach cannot be combined with --stop-on-interrupt") }
    if detach, destination.choosesPlace {
      throw ValidationError("--detach downloads nothing; pass --output and --flatten to `job artifacts` later")
    }
    if destination.choosesPlace, !several.resume, fields.payload != nil || fields.flags.file != nil,
      fields.flags.attachments.artifact.isEmpty
    {
      throw ValidationError("--output and --flatten need --artifact; to save the job's output, redirect it with >")
    }
  }

  func run() async throws {
    if several.takesNoInput || files.stdin == "-" { return try await start() }
    try await IgnoredInput.reportLateInput(waits: !detach) { try await start() }
  }

  private var options: ForegroundOptions {
    ForegroundOptions(printsJSON: client.json, allowsPartial: timing.allowPartial, stopsOnInterrupt: stopOnInterrupt)
  }

  private func start() async throws {
    if let group = try await several.group(fields, client) {
      if detach { return try await group.detach(client) }
      if let job = group.members.first, job.id == group.run.prefix {
        let artifacts = job.template["artifacts"]?.strings ?? []
        let foreground = ForegroundJob(node: group.node, id: job.id, options: options, isNew: !group.isRepeatedRun)
        return try await follow(foreground, "job.result", ["job_id": .string(job.id)], artifacts: artifacts)
      }
      return try await ForegroundGroup(group, options: options, destination: destination).run()
    }
    if several.dryRun { return }
    if detach { return try await fields.submit(client) }
    var (job, node) = try await fields.prepare(client)
    let before = fields.id == nil ? EarlierRun.none : await EarlierRun(ofJob: job.id, on: node)
    let earlier = before.note
    let foreground = ForegroundJob(node: node, id: job.id, options: options, isNew: !before.mayExist)
    // If the command is a repeat, its relative times must become those of the existing job.
    if fields.id != nil, !job.offsets.isEmpty { try await job.create(on: node, starts: true) }
    do {
      try await follow(foreground, "job.run", job.params, artifacts: flags.attachments.artifact)
    } catch let status as ExitCode {
      if let earlier { StandardStreams.error(earlier) }
      throw status
    }
    if let earlier { StandardStreams.error(earlier) }
  }

  /// Makes the call that waits for a single job, and downloads its artifacts.
  private func follow(_ foreground: ForegroundJob, _ method: String, _ params: JSON, artifacts: [String]) async throws {
    func download() async throws(CommandFailure) {
      try await destination.save(
        foreground.id, declared: artifacts, inside: nil, from: foreground.node, console: foreground.console)
    }
    do { try await foreground.run(method, params) } catch let status as ExitCode {
      // A job that failed may have left a report.
      do throws(CommandFailure) { try await download() } catch { StandardStreams.error(error.rendered) }
      throw status
    }
    try await download()
  }
}

/// `hero-supervisor job submit`
struct JobSubmit: AsyncParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "submit", abstract: "Create and start a job without waiting for it; prints its id.",
    discussion: """
      EXAMPLES
        id=$(hero-supervisor job submit --runner default --file backup.sh)
        hero-supervisor job logs "$id" --follow
      """)

  @OptionGroup var client: ClientOptions
  @OptionGroup var basics: JobBasics
  @OptionGroup(title: "Job options") var flags: JobFlags
  @OptionGroup(title: "Delays and dependencies") var timing: JobTiming
  @OptionGroup(title: "Input files") var files: InputFlags
  @OptionGroup(title: "Arrays, pipelines and templates") var several: GroupOptions

  private var fields: JobFields { JobFields(basics: basics, flags: flags, timing: timing, files: files) }

  func validate() throws { try several.check(fields) }

  func run() async throws {
    if several.takesNoInput || files.stdin == "-" { return try await submit() }
    try await IgnoredInput.reportLateInput(waits: false) { try await submit() }
  }

  private func submit() async throws {
    if let group = try await several.group(fields, client) { return try await group.detach(client) }
    if !several.dryRun { try await fields.submit(client) }
  }
}

extension JobFields {
  /// Creates and starts a job, and prints its id.
  fileprivate func submit(_ client: ClientOptions) async throws {
    var (job, node) = try await prepare(client)
    let id = job.id
    let earlier = self.id == nil ? nil : await EarlierRun(ofJob: id, on: node).note
    try await job.create(on: node, starts: true)
    if let earlier { StandardStreams.error(earlier) }
    client.print(id: .string(id))
    await node.warnOfUnplaceable([(id, job.fields)])
  }
}

/// `hero-supervisor job result`
struct JobResultCommand: AsyncParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "result", abstract: "Wait for a job's result and print it.",
    discussion: """
      The output and exit status are the same as for `job run`.

      EXAMPLES
        hero-supervisor job result backup-1
        hero-supervisor job result backup-1 --json | jq -r .error
      """)

  @OptionGroup var client: ClientOptions
  @Argument(help: "The id of a job, array or pipeline.", completion: .jobID) var id: String
  @OptionGroup var arrays: ArrayFlags

  func run() async throws {
    let options = ForegroundOptions(printsJSON: client.json, allowsPartial: arrays.allowPartial)
    let foreground = ForegroundJob(node: try NodeConnection.open(client), id: id, options: options, isNew: false)
    do { try await foreground.run("job.result", ["job_id": .string(id)]) } catch let failure as CommandFailure {
      let group = try await JobGroup.stored(id, after: failure, arrays.check(on: foreground.node))
      try await group.shortfall.check { try await ForegroundGroup(group, options: options, destination: nil).follow() }
    }
  }
}
