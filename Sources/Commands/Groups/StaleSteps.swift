import JSONRPC
import Supervisor
import Terminal

/// The completed steps that a retry leaves with outdated results, such as a report with `on_failure: run`.
struct StaleSteps {
  /// The jobs of a context before the retry.
  private let jobs: [JSON]

  /// More than any pipeline has.
  private static let maximumJobs = 3000

  /// A failed query only costs the notice.
  init(context: String?, on node: NodeConnection) async {
    var found = JobQueryResults()
    if let context {
      try? await found.fetch(
        ["context_id": .string(context), "fields": ["status", "after"]], from: node.silent, limit: Self.maximumJobs)
    }
    jobs = found.jobs.reversed()
  }

  /// The steps that the retry of a template's run repeats.
  func failedSteps(ofRun id: String) -> [String] {
    jobs.filter { $0["status"] == "failed" || $0["status"] == "timeout" }.map { $0[cell: "id"] }
      .filter { $0.hasPrefix("\(id).") }
  }

  func report(afterRetryOf ids: [String]) {
    let entries = jobs.map { (id: $0[cell: "id"], dependencies: $0["after"]?.strings ?? []) }
    var (affected, stale) = (Set(ids), [String]())
    for index in DependencyOrder(entries).sorted {
      let (id, dependencies) = entries[index]
      guard !affected.isDisjoint(with: dependencies), affected.insert(id).inserted else { continue }
      if jobs[index]["status"] == "completed" { stale.append(id) }
    }
    if stale.isEmpty { return }
    let list = stale.map { shellWord($0) }.joined(separator: " ")
    StandardStreams.error("warning: these steps completed before the retry, so their results are stale: \(list)\n")
    StandardStreams.error("  pass them to `hero-supervisor job retry`, or use `job run --resume`\n")
  }
}
