import EventLoop

/// Decides what a stop, retry or deletion covers. A call and its dry run use the same plan.
package struct ChangePlanner: Sendable {
  package enum Selector: Sendable {
    /// Each job by itself, or a whole run.
    case ids([JobID])
    case filter(JobQuery)
  }

  /// The most jobs that a plan can hold, and that a retry puts in order.
  package static let maximumJobs = 100_000
  /// The bound on concurrent lookups, which a shared store gathers.
  static let lookupsAtOnce = 256

  let runs: RunControl
  let scope: JobScope
  /// The only `caller_id` whose jobs may be retried.
  let caller: String?
  let limit: Int
  var loop: EventLoop { runs.router.services.loop }

  package init(_ runs: RunControl, of scope: JobScope, caller: String?, limit: Int) {
    (self.runs, self.scope, self.caller, self.limit) = (runs, scope, caller, limit)
  }

  package func deletion(of query: JobQuery) async throws(SupervisorError) -> ChangePlan {
    var selection = ChangeSelection()
    for status in query.status.map({ [$0] }) ?? [.completed, .failed, .timeout] {
      try await search(query, in: status, atMost: limit, &selection) { $0.add($1) }
    }
    return await finish(selection, .any)
  }

  /// Passes the pages of matching jobs to `take`, until the selection holds `maximum` jobs.
  func search(
    _ filter: JobQuery, in status: JobStatus, atMost maximum: Int, _ selection: inout ChangeSelection,
    _ take: (inout ChangeSelection, [JobRecord]) -> Void
  ) async throws(SupervisorError) {
    var query = filter
    (query.status, query.cursor, query.limit, query.parts) = (status, nil, 1000, [])
    repeat {
      let page = try await runs.lists.query(query)
      selection.plan.unreachable.formUnion(page.unreachable)
      take(&selection, page.jobs)
      query.cursor = page.next
    } while query.cursor != nil && selection.records.count < maximum
    if query.cursor != nil { selection.plan.hasMore = true }
  }

  /// Leaves out repeated ids.
  func lookUp(_ ids: [JobID]) async -> [(id: JobID, record: Result<JobRecord, SupervisorError>)] {
    var seen: Set<JobID> = []
    return await ids.filter { seen.insert($0).inserted }.concurrentMap(
      atOnce: Self.lookupsAtOnce, on: loop, yieldingEvery: 64
    ) { id in
      let record = await Result.of { () async throws(SupervisorError) -> JobRecord in
        var record = try await runs.routing.details(id, of: scope).record
        // Thousands of payloads and results would fill the memory.
        record.fields.job = record.job.with(payload: "")
        record.fields.result = nil
        return record
      }
      return (id, record)
    }
  }

  func snapshots(of ids: Set<JobID>) async -> [JobID: Result<RunControl.Snapshot, SupervisorError>] {
    let found = await Array(ids).concurrentMap(atOnce: 64, on: loop) { id in
      (id, await Result.of { () async throws(SupervisorError) in try await runs.snapshot(id, of: scope) })
    }
    return Dictionary(found) { $1 }
  }

  /// A large selection is put in order off the loop.
  func finish(_ selection: ChangeSelection, _ order: JobOrder) async -> ChangePlan {
    guard selection.records.count > 100 else { return selection.plan(order, limit: limit) }
    return await SideThreads.requests.run { selection.plan(order, limit: limit) }
  }
}
