import ArgumentParser
import JSONRPC
import Supervisor
import TLS
import Terminal

/// `hero-supervisor job show`: a human-readable report on one job.
struct JobShow: AsyncParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "show", abstract: "Show a job's status, attempts and result, or why it is waiting.",
    discussion: """
      EXAMPLES
        hero-supervisor job show backup-1
        hero-supervisor job show backup-1 --json | jq '.attempts[-1]'
      """)

  @OptionGroup var client: ClientOptions
  @Argument(help: "The job id.", completion: .jobID) var id: String

  func run() async throws {
    let node = try NodeConnection.open(client)
    let job = try await node.expectingJob(id) { try await node.details(ofJob: id) }
    if client.json { return StandardStreams.out(json: job) }
    let timeout = job["timeout"] == nil ? "-" : await node.timeoutText(of: job)
    let output = await Self.lastOutput(of: job, on: node)
    StandardStreams.out(table: Self.text(job, timeout: timeout, output: output))
    if Self.endedByItself(job), let fields = job.objectValue {
      for reason in await node.settingWarnings(.flags, { [$0.retries(of: fields)].compactMap(\.self) }) {
        StandardStreams.out("\nnot retried: \(reason.printable())\n")
      }
    }
    if let note = await Self.changeOfRelease(before: job, on: node) { StandardStreams.error("note: \(note)\n") }
    if await Self.mayHaveMetReadOnlyCode(job, output: output, on: node) {
      StandardStreams.error(
        "note: it ran in its runner's code, and that directory is read-only; let it write to $HERO_WORKSPACE\n")
    }
    var failed = job
    if let step = job["failed_step"]?["id"]?.stringValue {
      failed = (try? await node.silent.details(ofJob: step)) ?? job
    }
    if let hint = await OtherNodeHint.text(for: failed, on: node) {
      StandardStreams.error("note: \(hint.printable())\n")
    }
  }

  /// The end of the standard output of a failed job, or of the step at fault. Many programs report their errors there.
  static func lastOutput(of job: JSON, on node: NodeConnection) async -> [String] {
    let hasFailed = job["result"]?["error"] != nil && site(of: job) != nil
    guard let id = (job["failed_step"] ?? (hasFailed ? job : JSON.null))["id"],
      let log = await node.lookUp("job.logs", ["job_id": id, "tail": 10]), log["eof"] == true,
      let data = log["data"]?.stringValue
    else { return [] }
    let text = log["encoding"] == "base64" ? String(decoding: Base64.decode(data) ?? [], as: UTF8.self) : data
    return ErrorSummary.lastLines(5, of: text, maximumBytes: maximumWidth)
  }

  private static func release(of job: JSON) -> String? { job["attempts"]?.elements.last?["release"]?.stringValue }

  /// A deployment can fall between a job and its dependency, unless both are steps of one pipeline.
  private static func changeOfRelease(before job: JSON, on node: NodeConnection) async -> String? {
    guard let own = release(of: job) else { return nil }
    for id in job["after"]?.strings?.prefix(10) ?? [] {
      guard let earlier = try? await node.silent.details(ofJob: id), earlier["runner"] == job["runner"],
        let other = release(of: earlier), other != own
      else { continue }
      return "it ran with release \(own), but job \(id) before it with release \(other)"
    }
    return nil
  }

  /// Some programs exit without a word if they cannot write their log beside their project.
  private static func mayHaveMetReadOnlyCode(_ job: JSON, output: [String], on node: NodeConnection) async -> Bool {
    guard job["status"] == "failed", endedByItself(job), release(of: job) != nil, job["directory"] == nil,
      let error = job["result"]?["error"]?.stringValue
    else { return false }
    let isSilent = output.isEmpty && !error.contains(": ") && !error.contains("\n")
    let isDenied = (output + [error]).contains {
      $0.contains("Permission denied") || $0.contains("Read-only file system")
    }
    guard isSilent || isDenied else { return false }
    return await node.lookUp("runner.get", name: job[cell: "runner"])?["code"] != nil
  }

  /// Whether the job failed in a way that `retry_on` could match.
  private static func endedByItself(_ job: JSON) -> Bool {
    guard job["status"] == "failed", let error = job["result"]?["error"]?.stringValue else {
      return job["status"] == "timeout"
    }
    return [.exit, .signal].contains(MessageText.cause(ofJobError: error))
  }

  /// The node or worker that executed the latest attempt of a job from `job.get`.
  static func site(of job: JSON) -> String? { job["attempts"]?.elements.last.flatMap { site(ofAttempt: $0) } }

  private static func site(ofAttempt attempt: JSON) -> String? {
    attempt["worker"].map { "worker \($0.cell)" } ?? attempt["node"]?.cell
  }

  /// A job's status as people read it.
  static func status(of job: JSON) -> String {
    job["not_run"] == true ? "not run" : job["skipped"] == true ? "skipped" : job[cell: "status"]
  }

  /// The rows that say why a job failed: its own error, or that of the step at fault.
  private static func failure(of job: JSON) -> [(String, String)] {
    func rows(_ name: String, _ lines: [String]) -> [(String, String)] {
      lines.enumerated().map { ($0.offset == 0 ? name : "", $0.element) }
    }
    if let step = job["failed_step"] {
      let (id, place) = (step[cell: "id"], site(ofAttempt: step).map { " on \($0)" } ?? "")
      let lines = rows("error", step["error_lines"]?.elements.map(\.cell) ?? [])
      let item = step["item"]?.stringValue.map { [("its item", summary($0))] } ?? []
      return [("failed step", id + place)] + item + lines + [("step logs", "hero-supervisor job logs \(shellWord(id))")]
    }
    guard let error = job["result"]?["error"]?.stringValue else { return [] }
    // The first of them is either in the summary, or one too many.
    var end = Array(ErrorSummary.lastLines(11, of: error, maximumBytes: maximumWidth).dropFirst())
    if end.isEmpty, error.count > maximumWidth { end = [String(error.suffix(maximumWidth))] }
    return rows("error", [summary(error)] + Array(end.dropLast())) + rows("error ends", Array(end.suffix(1)))
  }

  private static func text(_ job: JSON, timeout: String, output: [String]) -> String {
    var rows: [(String, String)] = [("job", job[cell: "id"]), ("status", status(of: job))] + failure(of: job)
    rows += output.enumerated().map { ($0.offset == 0 ? "stdout ends" : "", $0.element) }
    if let reason = job["waiting"]?.stringValue { rows.append(("waiting", reason)) }
    let dependents = job["dependents"]?.elements.map(\.cell) ?? []
    if !dependents.isEmpty { rows.append(("needed by", dependents.joined(separator: ", "))) }
    if let nodes = job["unreachable"]?.elements.map(\.cell) {
      rows.append(("unreachable", "\(nodes.joined(separator: ", ")) (dependent jobs there are not listed)"))
    }
    let place = Self.site(of: job)
    rows += [("runner", job[cell: "runner"]), ("node", place ?? "-")]
    if place != job[cell: "node"] { rows.append(("owner", job[cell: "node"])) }
    if let release = Self.release(of: job) { rows.append(("release", release)) }
    rows += [("executor", job[cell: "executor"]), ("timeout", timeout)]
    for name in ["caller_id", "context_id", "created_at", "started_at", "completed_at"] {
      rows.append((name.replacing("_", with: " "), job[cell: name]))
    }
    if let payload = job["payload"]?.stringValue { rows.append(("payload", summary(payload))) }
    if let item = job["item"]?.stringValue { rows.append(("item", summary(item))) }
    rows += options(of: job)
    if let reason = job["allowed_failure"]?.stringValue { rows.append(("allowed failure", summary(reason))) }
    if let output = job["result"]?["success"]?.stringValue { rows.append(("output", summary(output))) }
    let omitted = job["omitted"]?.elements.map(\.cell) ?? []
    if !omitted.isEmpty { rows.append(("omitted", "\(omitted.joined(separator: ", ")) (too large to show)")) }
    if job["truncated"] == .bool(true) { rows.append(("truncated", "the output exceeded jobs.max_output_bytes")) }
    if let counts = job["masked"]?.objectValue?.members.filter({ $0.value != .int(0) }) {
      rows.append(("masked", counts.map { "\($0.value.cell) in \($0.key)" }.joined(separator: ", ")))
    }
    let outputBytes = job["result"]?["success"]?.stringValue?.utf8.count ?? 0
    if omitted.contains("result") || outputBytes > maximumWidth {
      rows.append(("logs", "hero-supervisor job logs \(shellWord(job[cell: "id"]))"))
    }
    if let run = job["run"] { rows.append(("template", run[cell: "template"])) }
    if job["run"]?["role"] == "closing" {
      // A closing job executes nothing, and its variables are the run's parameters.
      rows.removeAll {
        ["node", "executor", "timeout", "started at", "payload", "after", "on failure", "output"].contains($0.0)
      }
      for value in job["env_vars"]?.objectValue?.members ?? [] {
        if value.key == ScheduledTime.variable.rawValue {
          rows.append(("scheduled for", value.value.cell))
        } else if value.key != ScheduledTime.dateVariable.rawValue {
          rows.append(("parameter", summary("\(value.key)=\(value.value.stringValue ?? "")")))
        }
      }
      let id = shellWord(job[cell: "id"])
      rows.append(("steps", "hero-supervisor job list --context \(id)"))
      rows.append(("logs", "hero-supervisor job logs \(id)"))
    }
    let table = Table(["FIELD", "VALUE"], rows: rows.map { [$0, $1] })
    let attempts = job["attempts"]?.elements ?? []
    guard !attempts.isEmpty else { return table.rendered }
    let history = attempts.map { attempt in
      let outcome = [attempt["outcome"]?.cell ?? "running", attempt["reason"]?.stringValue]
      let site = attempt[cell: "node"] + (attempt["worker"].map { " (worker \($0.cell))" } ?? "")
      return [attempt[cell: "attempt"], site, attempt[cell: "started_at"], attempt[cell: "ended_at"]]
        + usage(of: attempt) + [outcome.compactMap(\.self).joined(separator: ": ")]
    }
    let list = Table(
      ["ATTEMPT", "NODE", "STARTED", "ENDED", "CPU", "MEMORY", "OUTCOME"], rightAligned: ["ATTEMPT", "CPU", "MEMORY"],
      rows: history)
    return table.rendered + "\n" + list.rendered(dropping: ["ENDED", "STARTED"])
  }

  /// A row for each option that has a value, and one for all that are switched on.
  private static func options(of job: JSON) -> [(String, String)] {
    let given = JobField.options.filter(\.isShown).compactMap { field in job[field.name].map { (field.name, $0) } }
    let switches = given.filter { $1 == .bool(true) }.map(\.0)
    let rows = given.filter { $1.boolValue == nil }.map { ($0.replacing("_", with: " "), text(ofOption: $0, $1)) }
    return rows + (switches.isEmpty ? [] : [("options", switches.joined(separator: ", "))])
  }

  private static func text(ofOption name: String, _ value: JSON) -> String {
    if let text = value.stringValue { return text }
    if name == "item_from" {
      return "\(value[cell: "job"]), item \(value[cell: "index"]) of at most \(value[cell: "max"])"
    }
    switch FileSection.step[name]?.shape {
    case .pairs where name == "resources": return ResourceFlags.text(value)
    case .commas: return value.elements.map(\.cell).joined(separator: ", ")
    case .listOrText where name == "after" || name == "skip_with":
      return summary(value.elements.map(\.cell).joined(separator: ", "))
    case .limit, .unique, .backoff:
      return (value.objectValue?.members ?? []).map { key, part in
        "\(key)=\(part.integerValue.map { "\($0)" } ?? part.strings?.joined(separator: ",") ?? part.cell)"
      }.joined(separator: " ")
    default: return summary(value.text)
    }
  }

  /// Returns the cells for an attempt's CPU time and peak memory.
  private static func usage(of attempt: JSON) -> [String] {
    [
      attempt["cpu_seconds"]?.doubleValue.map { "\(($0 * 1000).rounded() / 1000) s" } ?? "-",
      attempt["peak_memory_bytes"]?.doubleValue.map { "\(($0 * 10 / 1_048_576).rounded() / 10) MiB" } ?? "-",
    ]
  }

  private static let maximumWidth = 200

  /// Returns the start of the first line and a count of the remaining ones.
  static func summary(_ text: String) -> String {
    let lines = text.utf8.split(separator: UInt8(ascii: "\n"), omittingEmptySubsequences: false).map { Substring($0) }
    let rest = lines.dropFirst().filter { !$0.isEmpty }.count
    return String((lines.first ?? "").prefix(maximumWidth + 1)).cut(toWidth: maximumWidth)
      + (rest > 0 ? " (and \(counted(rest, "more line")))" : "")
  }
}

/// `hero-supervisor job retry`
struct JobRetry: AsyncParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "retry", abstract: "Queue ended jobs for another attempt.",
    discussion: """
      The job keeps its id and its attempt count. To change more than its timeout,
      create another one. Filters select jobs that failed or timed out. Without --all,
      the command asks for confirmation, and fails if there is no terminal.

      EXAMPLES
        hero-supervisor job retry backup-1
        hero-supervisor job retry backup-1 --timeout 2h
        hero-supervisor job retry --runner nightly --status timeout --dry-run
        hero-supervisor job retry --ended-since 1h --skip-stopped --all
      """)

  @OptionGroup var client: ClientOptions
  @OptionGroup var jobs: JobSelection
  @Option(
    name: .shortAndLong,
    help: ArgumentHelp(
      "Raise the jobs' timeout to this, or with none to a year. A job whose own is longer keeps it.",
      valueName: "duration"))
  var timeout: String?
  @Flag(help: "Leave out the jobs that were stopped on purpose.") var skipStopped = false
  @Flag(help: "Retry a run without asking, although its `always` step may have undone a completed step.") var yes =
    false
  @OptionGroup var arrays: ArrayFlags

  func run() async throws {
    var fields = JSONObject()
    if let timeout {
      let seconds = try FlagValue.timeout("--timeout", timeout)
      guard seconds > 0, seconds <= Job.maximumTimeoutSeconds else {
        throw CommandFailure.usage(
          "--timeout: expected more than 0 and at most a year, or none, got \(quoted(timeout))")
      }
      fields["timeout"] = .double(seconds)
    }
    var action = JobAction.retry
    if skipStopped { action.planFields["skip_stopped"] = true }
    try await jobs.act(action, client, fields: fields, arrays: arrays, acceptsUndoneSteps: yes)
  }
}
