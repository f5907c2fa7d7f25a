import ExactText
import JSONRPC
import JobModel

/// Refuses new jobs and definitions that are valid, but certainly do not do what they say. Stored ones keep running.
package struct JobMistakes: Sendable {
  private let host: any CatalogHost
  /// Whether a runner retries no failure, for the runners that this call has looked at.
  private var verdicts: [RunnerName: Bool] = [:]

  package init(_ host: any CatalogHost) { self.host = host }

  /// Spares most jobs the `await` of `refuse`.
  package static func mayConcern(_ job: Job) -> Bool { countsOnRunner(job) || beginsWithComment(job) }

  /// - Parameter path: that of the job in the call.
  package mutating func refuse(_ job: Job, at path: String) async throws(JSONRPCError) {
    try await refuse(job, at: path, on: nil, replacing: [])
  }

  /// - Parameters:
  ///   - planned: the job's runner, if the same call may change it.
  ///   - payloads: those of the stored definition. An export cannot correct a script.
  mutating func refuse(_ job: Job, at path: String, on planned: RunnerDefinition?, replacing payloads: [String])
    async throws(JSONRPCError)
  {
    if let reason = Self.unusedArray(in: job), !payloads.containsExactly(job.payload) {
      throw .invalidField("\(path).payload", reason)
    }
    guard Self.countsOnRunner(job), await retriesNothing(job.runner, planned) else { return }
    throw .invalidField("\(path).max_attempts", Self.unusedAttempts(of: job))
  }

  /// Returns a stored schedule or template with `retry_on: []` in the jobs that `refuse` would not take without it.
  mutating func stating(_ definition: JSON) async -> JSON {
    guard var stated = definition.objectValue else { return definition }
    if let job = stated["job"] { stated["job"] = await stating(job: job, runner: definition["runner"]) }
    if let steps = stated["steps"]?.objectValue {
      var members = steps.members
      for index in members.indices {
        members[index].value = await stating(job: members[index].value, runner: definition["runner"])
      }
      stated["steps"] = .object(JSONObject(members: members))
    }
    return .object(stated)
  }

  private mutating func stating(job: JSON, runner: JSON?) async -> JSON {
    guard var fields = job.objectValue, Self.countsOnRunner(fields), let name = (job["runner"] ?? runner)?.stringValue,
      await retriesNothing(RunnerName(trusted: name), nil)
    else { return job }
    fields["retry_on"] = .array([])
    return .object(fields)
  }

  // MARK: Attempts

  /// A task asks for its retries itself, and `echo` never fails.
  private static func isScript(_ executor: ExecutorName) -> Bool { executor != .task && executor != .echo }

  /// Whether a script has several attempts, but only its runner can say after which failures.
  static func countsOnRunner(_ job: Job) -> Bool {
    guard let retry = job.options?.retry else { return false }
    return retry.maxAttempts ?? 1 > 1 && retry.conditions == nil && isScript(job.executor)
  }

  static func countsOnRunner(_ job: JSONObject) -> Bool {
    let attempts = job["max_attempts"].flatMap { $0.doubleValue ?? $0.stringValue.flatMap { Double($0) } }
    return attempts ?? 1 > 1 && job["retry_on"]?.isNull != false
      && isScript(ExecutorName(trusted: job["executor"]?.stringValue ?? "shell"))
  }

  /// The program in a remote worker can ask for a retry itself.
  static func runsOnlyScripts(_ workers: RunnerWorkers) -> Bool { workers == .local || workers == .cluster }

  static func retriesNothing(_ settings: RunnerSettings) -> Bool {
    settings.retryOn?.isEmpty != false && runsOnlyScripts(settings.workers)
  }

  /// Continues the field's name.
  static func unusedAttempts(of job: Job) -> String {
    let attempts = job.options?.retry.maxAttempts ?? 1
    return "is \(attempts), but no failure would be retried, because neither the job nor runner \"\(job.runner)\" sets "
      + "retry_on; use retries: \(attempts - 1) (--retries \(attempts - 1)) instead, or add retry_on, such as [\"failed\"]; "
      + "retry_on: [] (--retry-on '') repeats the job only after its node is lost"
  }

  private mutating func retriesNothing(_ name: RunnerName, _ planned: RunnerDefinition?) async -> Bool {
    if let known = verdicts[name] { return known }
    guard let queue = planned?.queue ?? host.queue(of: name) else { return false }
    let stored = host.catalog[name].paused(false)
    var verdict = Self.retriesNothing(host.settings(of: name, queue: queue, overrides: planned?.overrides ?? stored))
    // The owner's configuration may set what this node's does not.
    if verdict, host.hasPeers, host.queue(of: name) != nil, stored.retry.conditions?.isEmpty != false,
      stored.workers.map(Self.runsOnlyScripts) != false
    {
      let actual = await host.ownersSettings(of: name)
      verdict =
        actual.map { $0.retry.conditions?.isEmpty != false && Self.runsOnlyScripts($0.workers ?? .local) } ?? false
    }
    verdicts[name] = verdict
    return verdict
  }

  // MARK: Slurm

  private static func beginsWithComment(_ job: Job) -> Bool {
    job.payload.utf8.first == UInt8(ascii: "#") && (job.executor == .shell || job.executor == .python)
  }

  /// Explains an `#SBATCH --array` line that would not give each part of the work its job. It continues the field's name.
  static func unusedArray(in job: Job) -> String? {
    guard beginsWithComment(job), asksForArray(job.payload) else { return nil }
    if job.environment[VariableName(trusted: "HERO_INDEX")] == nil {
      return "has #SBATCH --array, which is ignored, so the script would run once; remove that line, and use --array "
        + "RANGES, or array in a step, with $HERO_INDEX"
    }
    let (script, variable) = (job.payload.utf8, "SLURM_ARRAY_TASK_ID")
    guard job.environment[VariableName(trusted: variable)] == nil, script.contains(variable.utf8),
      !script.contains("HERO_INDEX".utf8), !script.contains("HERO_ITEM".utf8)
    else { return nil }
    return "reads $\(variable), which is not set, so all jobs would do the same; write $HERO_INDEX instead"
  }

  /// Like `sbatch`, it reads only the comments before the first command.
  private static func asksForArray(_ script: String) -> Bool {
    var rest = script.utf8.prefix(16_384)
    while !rest.isEmpty {
      let line = rest.prefix { $0 != UInt8(ascii: "\n") }
      rest = rest[line.endIndex...].dropFirst()
      guard let first = line.first(where: { $0 > UInt8(ascii: " ") }) else { continue }
      guard first == UInt8(ascii: "#") else { return false }
      guard line.starts(with: "#SBATCH".utf8) else { continue }
      let words = line.dropFirst(7).prefix { $0 != UInt8(ascii: "#") }.split { $0 <= UInt8(ascii: " ") }
      if words.contains(where: { $0.starts(with: "--array".utf8) || $0.starts(with: "-a".utf8) }) { return true }
    }
    return false
  }
}

extension Definition {
  /// The job of a schedule, or one job of each step of a new template, by its path in the entry.
  var writtenJobs: [(path: String, job: Job)] {
    if let schedule = self as? Schedule { return schedule.template == nil ? [("job", schedule.job)] : [] }
    guard let template = self as? Template else { return [] }
    return template.samples.map { job in
      (template.hasSteps ? "steps.\(job.environment[VariableName(trusted: "HERO_STEP")] ?? "")" : "job", job)
    }
  }

  /// The scripts of a schedule or template.
  var payloads: [String] {
    let definition = definition
    let jobs = definition["steps"]?.objectValue?.members.map { $0.value } ?? [definition["job"] ?? .null]
    return jobs.compactMap { $0["payload"]?.stringValue }
  }
}
