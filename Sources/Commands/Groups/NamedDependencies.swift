import EventLoop
import JSONRPC
import Supervisor
import Terminal

/// Replaces the names of arrays and pipelines in `--after` and `--input-from` with their jobs.
struct NamedDependencies: Sendable {
  let node: NodeConnection
  /// The value of `--context`, which the dependencies may share.
  private let context: String?
  private let mustExist: Bool
  private let allowsPartial: Bool

  init(_ fields: JobFields, on node: NodeConnection) {
    (self.node, context, mustExist) = (node, fields.flags.context, fields.timing.mustExist)
    allowsPartial = fields.timing.allowPartial
  }

  private enum Target: Sendable {
    case job
    /// - Parameter gaps: which of its arrays lack members.
    case group([GraphPosition], gaps: [String])
    /// It may be created later.
    case absent
    case unknown(reason: String)
  }

  private var check: ArrayCheck { ArrayCheck(node: node, mustExist: mustExist, allowsPartial: allowsPartial) }

  private static let maximum = JobGraph.maximumDependencies
  /// A context may hold other jobs besides the members.
  private static let maximumListed = 10_000

  func expand(in job: inout NewJob) async throws(CommandFailure) {
    let after = job.fields["after"]?.strings ?? []
    let sources = job.fields["input_from"]?.objectValue?.members.map { ($0.key, $0.value.cell) } ?? []
    let read = Set(sources.map(\.1))
    // A repeated command must not find its own jobs.
    let names = read.union(after).subtracting([job.id]).filter { (try? JobID($0)) != nil }.sorted()
    let targets = await names.concurrentMap(atOnce: 16) { name in
      await Result.of { () async throws(CommandFailure) in try await self.target(name, isRead: read.contains(name)) }
    }
    var groups: [String: [GraphPosition]] = [:]
    for (name, target) in zip(names, targets) {
      switch try target.get() {
      case .job: break
      case .group(let members, let gaps):
        try check.shortfall(gaps).check()
        groups[name] = members
        StandardStreams.error("\(name): \(counted(members.count, "job"))\n")
      case .absent:
        if mustExist { throw .usage("--must-exist: there is no job, array or pipeline \(quoted(name))") }
        StandardStreams.error("note: \(quoted(name)) does not exist yet; waiting for a job with that id\n")
      case .unknown(let reason):
        StandardStreams.error(
          "warning: \(quoted(name)) is taken as a job's id, not as an array or pipeline: \(reason)\n")
        StandardStreams.error("  if it is one, this job will never start; --must-exist refuses such a name\n")
      }
    }
    if groups.isEmpty { return }
    func ids(_ name: String) -> [String] { groups[name]?.map { "\(name).\($0.text)" } ?? [name] }
    var results = JSONObject()
    for (base, name) in sources {
      let directories = groups[name].map { GraphPosition.directories(for: $0, named: base) } ?? [base]
      for (directory, id) in zip(directories, ids(name)) {
        guard results[directory] == nil else {
          throw .usage("--input-from: two jobs would share the directory \(quoted(directory))")
        }
        results[directory] = .string(id)
      }
    }
    let awaited = Set(after.flatMap(ids))
    guard results.count <= JobGraph.maximumSources else {
      throw .usage("--input-from names \(results.count) jobs; a job may read from \(JobGraph.maximumSources)")
    }
    let count = awaited.union(read.flatMap(ids)).count
    guard count <= Self.maximum else {
      throw .usage("--after and --input-from name \(count) jobs; a job may have \(Self.maximum) dependencies")
    }
    if !after.isEmpty { job.fields["after"] = JSON(strings: awaited.sorted()) }
    if !sources.isEmpty { job.fields["input_from"] = .object(results) }
  }

  private func target(_ name: String, isRead: Bool) async throws(CommandFailure) -> Target {
    var fallback = Target.job
    var stepCount: Int?
    do throws(CommandFailure) {
      let job = try await node.call(isRead ? "job.get" : "job.status", ["job_id": .string(name)])
      // The job that closes a template's run has no results of its own.
      guard isRead, job["run"]?["role"] == "closing" else { return .job }
      stepCount = job["after"]?.elements.count
    } catch {
      if error.isUnsent { throw error }
      // A key may wait for a job that it cannot read.
      if error.status == .refused, error.code != ErrorCode.notFound, !error.isTransient { return .job }
      // Nothing else tells a group on a node that is down from a plain job, which scripts may depend on.
      if error.code != ErrorCode.notFound, mustExist || Self.isGenerated(name) { throw error }
      fallback = error.code == ErrorCode.notFound ? .absent : .unknown(reason: error.message)
    }
    if let stepCount {
      guard case .group(let steps, _)? = try await group(name, in: name), steps.count == stepCount else {
        throw .failed("--input-from: steps of \(quoted(name)) were deleted, so its results are incomplete")
      }
      return .group(steps, gaps: [])
    }
    // An array step has the context of its pipeline.
    let pipelines = name.indices.filter { name[$0] == "." && $0 != name.startIndex }.map { String(name[..<$0]) }
    for candidate in [name] + pipelines.suffix(2) + [context].compactMap({ $0 }) {
      if let group = try await self.group(name, in: candidate) { return group }
    }
    // An array with a `--context` of its own.
    if let first = try? await node.details(ofJob: "\(name).1"), GraphPosition(of: first, in: name) != nil,
      let group = try await self.group(name, in: first[cell: "context_id"])
    {
      return group
    }
    return fallback
  }

  /// Whether the CLI chose the name for a group, so that no single job will have it.
  private static func isGenerated(_ name: String) -> Bool {
    ["array-", "pipeline-"].contains(name.dropLast(16)) && name.suffix(16).allSatisfy(\.isHexDigit)
  }

  /// - Returns: a group with its members in order, or `nil` if the context has none.
  private func group(_ name: String, in context: String) async throws(CommandFailure) -> Target? {
    let found = try await check.list(context, fields: ["env_vars"], limit: Self.maximumListed, withUnused: true)
    let jobs = found.jobs.filter { GraphPosition(of: $0, in: name) != nil }
    let members = Set(jobs.compactMap { GraphPosition(of: $0, in: name) })
    if members.isEmpty { return nil }
    guard members.count <= Self.maximum else {
      throw .usage(
        "\(quoted(name)) has more than \(Self.maximum) jobs, which is the limit on a job's dependencies",
        hints: ["split it, or wait for it with `hero-supervisor job wait \(shellWord(name))`"])
    }
    try found.requireAll(of: name)
    return .group(members.sorted(), gaps: ArrayCheck.gaps(among: jobs))
  }
}
