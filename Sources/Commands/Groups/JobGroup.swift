import JSONRPC
import Supervisor
import SupervisorClient
import Terminal

/// Submits the jobs of an array or a pipeline.
struct JobGroup: Sendable {
  enum Source: Equatable {
    case array
    case file(String)
    /// The node has submitted the jobs.
    case template
  }

  let node: NodeConnection
  let run: JobGraph.Run
  /// Whether the user chose the prefix, so that an earlier command may have submitted some of the ids.
  let mayExist: Bool
  let source: Source
  let members: [JobGraph.Member]
  /// The ids of the members that a resumed run already has.
  var kept: Set<String> = []
  /// Whether each member runs on the node after which it is named.
  var isByNode = false
  /// The jobs that should be members, and are not.
  var shortfall = Shortfall()
  /// Whether the node may have had a template's run before this command.
  var isRepeatedRun = false

  static let resumeHint =
    "pass --resume to keep the completed, unchanged steps and rerun the rest, or choose a new --id"

  /// About a thousand small jobs. It also keeps a call below a node's limit of 50,000 JSON values.
  private static let batchBytes = 256 << 10
  /// How often a batch is sent during a failover or an overload, a second apart.
  static let maximumTries = 30

  /// Has the node check the jobs without creating any.
  /// - Parameter ids: the jobs that will be deleted first. With them, unique keys and waiting limits are checked too.
  func validate(without ids: JSON? = .none) async throws(CommandFailure) {
    let refusals = try await send(members.map { .object($0.job) }, isDryRun: true, without: ids)
    if let refusal = Self.culprit(among: refusals) { throw failure(refusal) }
  }

  /// Submits the jobs in order, and those of a pipeline atomically. Returns early if the task is cancelled.
  func submit() async throws(CommandFailure) {
    if members.isEmpty { return StandardStreams.error("the list is empty; no job was submitted\n") }
    StandardStreams.error("context: \(run.context)\n")
    if source == .template { return }
    var rest = members.filter { !kept.contains($0.id) }[...]
    var accepted = 0
    let earlier = mayExist && kept.isEmpty ? await EarlierRun.note(of: self) : nil
    do throws(CommandFailure) {
      while !rest.isEmpty, !Task.isCancelled {
        var (jobs, bytes): ([JSON], Int) = ([], 0)
        while bytes < Self.batchBytes || source != .array, let member = rest.popFirst() {
          jobs.append(.object(member.job))
          bytes += jobs[jobs.count - 1].text.utf8.count
        }
        // A cancelled call could still create its jobs after the caller has stopped the others.
        let call = Task { [jobs] in await Result.of { () async throws(CommandFailure) in try await send(jobs) } }
        let refusals = try await call.value.get()
        accepted += jobs.count - refusals.count
        if let refusal = Self.culprit(among: refusals) { throw failure(refusal) }
      }
    } catch {
      var failure = error
      let isChanged = mayExist && source == .array && failure.code == ErrorCode.conflict
      if isChanged { failure.hints = ["--id \(run.prefix) was used for other jobs; choose a new one"] }
      if accepted > 0 {
        failure.hints.append(
          "\(accepted) of \(members.count) jobs were submitted; `hero-supervisor job stop --context \(shellWord(run.context))` stops them"
        )
        if !isChanged { failure.hints.append("to submit the rest, repeat the command with --id \(run.prefix)") }
      }
      throw failure
    }
    if let earlier { StandardStreams.error(earlier) }
  }

  /// Submits the jobs and prints their ids.
  func detach(_ client: ClientOptions) async throws {
    try await shortfall.check { try await submitAndList(client) }
  }

  /// Returns the unfinished members that an earlier command may have created. Call it before `submit`.
  func earlierMembers() async -> Set<String> {
    if source == .template { return isRepeatedRun ? Set(members.map(\.id)) : [] }
    guard mayExist else { return [] }
    var found = JobQueryResults()
    let query: JSONObject = [
      "context_id": .string(run.context), "status": ["created", "queued", "running"], "fields": ["status"],
    ]
    // The submission reports an outage, and a key need not be allowed to list jobs.
    guard (try? await found.fetch(query, from: node.silent)) != nil, found.missing.isEmpty else {
      return Set(members.map(\.id))
    }
    return Set(found.jobs.map { $0[cell: "id"] }).intersection(members.map(\.id))
  }

  private func submitAndList(_ client: ClientOptions) async throws(CommandFailure) {
    if source == .template { return client.print(id: .string(run.prefix)) }
    try await submit()
    await node.warnOfUnplaceable(members.lazy.map { (id: $0.id, fields: $0.template) })
    if members.isEmpty, !client.json { return }
    guard client.json else { return StandardStreams.out(name: members.map(\.id).joined(separator: "\n")) }
    StandardStreams.out(json: ["context_id": .string(run.context), "ids": .array(members.map { .string($0.id) })])
  }

  /// - Returns: the outcomes of the jobs that were refused.
  private func send(_ jobs: [JSON], isDryRun: Bool = false, without ids: JSON? = .none) async throws(CommandFailure)
    -> [JSON]
  {
    var tries = 0
    // If an array was edited, its items have other indices. Adding only the new indices would run some items twice.
    var isAtomic = source != .array || mayExist
    while true {
      tries += 1
      var params: JSONObject = ["jobs": .array(jobs), "atomic": .bool(isAtomic)]
      if isDryRun { params["dry_run"] = true }
      params["without"] = ids
      let result = try await node.call("jobs.submit", .object(params))
      guard result.elements.count == jobs.count else { throw .unexpected("jobs.submit", result) }
      let refusals = result.elements.filter { $0["error"] != nil }
      let isOverLimit = Self.culprit(among: refusals)?["error"].flatMap(ErrorCause.init(of:)) == .callerLimit
      if isDryRun, isOverLimit { return refusals }
      if isAtomic, source == .array, isOverLimit {
        // A limit on waiting jobs may admit only a part of the batch.
        (isAtomic, tries) = (false, 0)
        continue
      }
      guard tries < Self.maximumTries, let cause = Self.culprit(among: refusals).map(failure), cause.isTransient else {
        return refusals
      }
      if tries == 1 { StandardStreams.error("warning: \(cause.message); trying again\n") }
      try? await Task.sleep(for: .seconds(1))
    }
  }

  /// An atomic call also refuses the jobs that are not at fault.
  private static func culprit(among refusals: [JSON]) -> JSON? {
    refusals.first { $0["error"].flatMap(ErrorCause.init(of:)) != .refusedWithOthers } ?? refusals.first
  }

  private func failure(_ outcome: JSON) -> CommandFailure {
    let error = outcome["error"] ?? JSON.null
    var step: String?
    if case .file(let file) = source, let name = members.first(where: { $0.id == outcome[cell: "id"] })?.step {
      step = "\(file): steps.\(name)"
    }
    if let step, let (name, remark) = NodeConnection.fault(ofSubmitted: error) {
      return .usage("\(step)\(name)\(remark)")
    }
    var failure = node.failure(ofSubmitted: error)
    if let step { failure.message = "\(step): \(failure.message)" }
    if step != nil, ErrorCause(of: error) == .duplicateID { failure.hints = [Self.resumeHint] }
    return failure
  }
}

extension NodeConnection {
  /// Runs a command that takes one job, and explains its failure if `id` is the context of an array or a pipeline.
  /// - Parameter namesGaps: whether the explanation also says how many members are missing.
  func expectingJob<Value>(
    _ id: String, hint: String? = nil, namesGaps: Bool = true, _ command: () async throws -> Value
  ) async throws -> Value {
    do { return try await command() } catch var failure as CommandFailure where failure.code == ErrorCode.notFound {
      if await isGroup([id], after: failure) {
        let advice = hint ?? "`hero-supervisor job list --context \(shellWord(id))` shows its jobs"
        failure.hints = ["it is an array or a pipeline; \(advice)"]
        let check = ArrayCheck(node: self)
        if namesGaps { failure.hints += (try? await check.gaps(in: check.list(id, fields: []), of: id)) ?? [] }
      }
      throw failure
    }
  }

  /// Whether a lone argument that failed as a job's id is the context of an array or a pipeline. Other contexts, such
  /// as `cli`, may hold unrelated jobs, so they need `--context`.
  func isGroup(_ arguments: [String], after failure: CommandFailure) async -> Bool {
    guard arguments.count == 1, [ErrorCode.notFound, ErrorCode.unreachable].contains(failure.code) else { return false }
    let page = try? await call("jobs.query", ["context_id": .string(arguments[0]), "fields": ["status"]])
    return page?["jobs"]?.elements.contains { $0[cell: "id"].hasPrefix("\(arguments[0]).") } == true
  }
}
