import EventLoop
import JSONRPC
import Supervisor
import Terminal

/// The completed steps that a retry leaves with outdated results, such as a report with `on_failure: run`.
struct StaleSteps {
  /// The jobs of some contexts before the retry.
  private let jobs: [JSON]
  private let node: NodeConnection

  /// More than any pipeline has.
  private static let maximumJobs = 3000

  /// A failed query only costs the notice.
  init(contexts: [String], on node: NodeConnection) async {
    let lists = await contexts.concurrentMap(atOnce: 8) { context -> [JSON] in
      var found = JobQueryResults()
      try? await found.fetch(
        ["context_id": .string(context), "fields": ["status", "after"]], from: node.silent, limit: Self.maximumJobs)
      return found.jobs.reversed()
    }
    jobs = Array(lists.joined())
    self.node = node
  }

  /// Returns the contexts of the jobs that are steps.
  static func pipelines(of jobs: [JSON]) -> [String] {
    let steps = jobs.filter { $0[cell: "id"].hasPrefix("\($0[cell: "context_id"]).") }
    return Set(steps.map { $0[cell: "context_id"] }).sorted()
  }

  /// The steps that the retry of a template's run repeats.
  func failedSteps(ofRun id: String) -> [String] {
    jobs.filter { $0["status"] == "failed" || $0["status"] == "timeout" }.map { $0[cell: "id"] }
      .filter { $0.hasPrefix("\(id).") }
  }

  /// A retried step would run beside the clean-up, and get none of its own.
  func refuseDuringCleanUp(after ids: [String]) async throws(CommandFailure) {
    guard let id = await cleanUps(among: dependents(of: ids, in: "running")).first else { return }
    throw CommandFailure(
      message: "cannot retry while the step \(id) is running", hints: ["wait for it, or stop it"], status: .refused)
  }

  /// Warns of the stale steps.
  /// - Returns: the `always` steps among them, which must be retried too.
  func report(afterRetryOf ids: [String]) async -> [String] {
    let completed = dependents(of: ids, in: "completed")
    let repeated = await cleanUps(among: completed)
    if let id = repeated.first {
      StandardStreams.error(
        "note: \(id) has run; if that undid a completed step, repeat the step with `job run --resume --from`\n")
    }
    let list = completed.filter { !repeated.contains($0) }.map { shellWord($0) }.joined(separator: " ")
    if list.isEmpty { return repeated }
    StandardStreams.error("warning: these steps completed before the retry, so their results are stale: \(list)\n")
    StandardStreams.error("  pass them to `hero-supervisor job retry`, or use `job run --resume`\n")
    return repeated
  }

  /// Includes indirect dependents.
  private func dependents(of ids: [String], in status: String) -> [String] {
    let entries = jobs.map { (id: $0[cell: "id"], dependencies: $0["after"]?.strings ?? []) }
    var (affected, found) = (Set(ids), [String]())
    for index in DependencyOrder(entries).sorted {
      let (id, dependencies) = entries[index]
      guard !affected.isDisjoint(with: dependencies), affected.insert(id).inserted else { continue }
      if jobs[index][cell: "status"] == status { found.append(id) }
    }
    return found
  }

  private func cleanUps(among ids: [String]) async -> [String] {
    let flags = await ids.concurrentMap(atOnce: 16) { [node] id -> Bool in
      guard let job = try? await node.details(ofJob: id) else { return false }
      return job["always"] == .bool(true)
    }
    return zip(ids, flags).filter { $0.1 }.map { $0.0 }
  }
}
