import JSONRPC
import Terminal

/// Reports the ends of a context's jobs in a given order. It polls `jobs.query`, so a few calls cover any number of jobs.
struct ContextWatch {
  struct End: Sendable {
    /// The position in `ids`.
    let index: Int
    /// A final status, or "deleted".
    let status: String
    let createdAt: String?
    let isSkipped: Bool
    /// Whether it is an unused member of an array, which nobody is told about.
    let isUnused: Bool
  }

  private let node: NodeConnection
  private let context: String
  private let ids: [String]
  private let indices: [String: Int]
  private var ends: [End?]
  private var reported = 0
  /// The creation time of the last reported job. Queries skip older jobs.
  private var since: String?
  private var pause = Duration.zero
  /// Ends with the run, or after a few seconds.
  private var earlyEnd: Task<Void, Never>?
  private var failingSince: ContinuousClock.Instant?
  private(set) var endedCount = 0
  private(set) var failedCount = 0
  private(set) var unusedCount = 0
  /// The first job that has not ended, if it is queued.
  private(set) var queuedJob: String?

  /// How long all nodes may be unreachable, as during a restart.
  static let patience = Duration.seconds(60)
  /// Half a page, so that one query can return the results even if it also matches their neighbours.
  private static let maximumEnds = 500

  init(_ ids: [String], context: String, on node: NodeConnection) {
    (self.ids, self.context, self.node) = (ids, context, node)
    indices = Dictionary(zip(ids, 0...)) { first, _ in first }
    ends = ids.map { _ in nil }
  }

  /// Returns the next ends, which may be none yet, or `nil` after the last.
  mutating func next() async throws(CommandFailure) -> [End]? {
    guard reported < ids.count else { return nil }
    if ends[reported] == nil {
      await rest()
      let start = ContinuousClock.now
      do throws(CommandFailure) {
        try await poll()
        failingSince = nil
      } catch {
        let outage = (failingSince ?? start).duration(to: .now)
        guard error.isTransient || (error.status == .unreachable && outage < Self.patience) else { throw error }
        if failingSince == nil {
          ProgressLine.wipeTerminal()
          StandardStreams.error("warning: \(error.message); still waiting\n")
        }
        if failingSince == nil || error.isTransient { failingSince = start }
      }
      // Back off to four polls a second, or fewer if they are expensive.
      let cost = start.duration(to: .now)
      pause = max(min(pause + .milliseconds(10), .milliseconds(250)), min(cost * 5, .seconds(2)))
    }
    let ready = ends[reported...].prefix(Self.maximumEnds).prefix { $0 != nil }.compactMap { $0 }
    reported += ready.count
    since = ready.last?.createdAt ?? since
    return ready
  }

  /// Lets the end of the context's closing job cut a pause short, which would otherwise be much of a short run.
  mutating func watchClosingJob() {
    earlyEnd = Task { [node, context] in
      _ = try? await node.silent.call("job.result", ["job_id": .string(context), "wait_seconds": 5])
    }
  }

  private mutating func rest() async {
    let sleep = Task { [pause] in (try? await Task.sleep(for: pause)) != nil }
    if let earlyEnd {
      Task {
        await earlyEnd.value
        sleep.cancel()
      }
    }
    if await !sleep.value { earlyEnd = nil }
  }

  private mutating func poll() async throws(CommandFailure) {
    var found = JobQueryResults(withUnused: true)
    var query: JSONObject = ["context_id": .string(context), "fields": ["status", "created_at"]]
    query["created_from"] = since.map { .string($0) }
    for status in ["completed", "failed", "timeout"] {
      query["status"] = .string(status)
      try await found.fetch(query, from: node)
    }
    for job in found.jobs {
      if let index = indices[job[cell: "id"]] { note(job, at: index) }
    }
    // Queries miss a job that was deleted, or that is older than its predecessor.
    while let index = ends[reported...].firstIndex(where: { $0 == nil }) {
      do throws(CommandFailure) {
        var job = try await node.call("job.status", ["job_id": .string(ids[index])])
        // Only the whole job tells whether it was skipped.
        if job["status"] == "completed", job["started_at"] == .null { job = try await node.details(ofJob: ids[index]) }
        queuedJob = job["status"] == "queued" ? ids[index] : nil
        if job["completed_at"]?.isNull == false { note(job, at: index) }
        return
      } catch {
        guard error.code == ErrorCode.notFound else { throw error }
        note(["status": "deleted"], at: index)
      }
    }
  }

  private mutating func note(_ job: JSON, at index: Int) {
    guard ends[index] == nil else { return }
    ends[index] = End(
      index: index, status: job[cell: "status"], createdAt: job["created_at"]?.stringValue,
      isSkipped: job["skipped"] == true, isUnused: job["unused"] == true)
    if job["unused"] == true { unusedCount += 1 } else { endedCount += 1 }
    if job[cell: "status"] != "completed" { failedCount += 1 }
  }

  var bar: String { ProgressLine.bar(endedCount, of: ids.count - unusedCount) }

  var counts: String { "\(endedCount)/\(ids.count - unusedCount)" + (failedCount > 0 ? ", \(failedCount) failed" : "") }
}
