import EventLoop

/// Decides what a stop, retry or deletion covers. A call and its dry run use the same plan.
package struct ChangePlanner: Sendable {
  package enum Selector: Sendable {
    /// Each job by itself, or a whole run.
    case ids([JobID])
    case filter(Filter)
  }

  /// Selects the jobs that match all its parts.
  package struct Filter: Sendable {
    /// Its `status` is ignored.
    let query: JobQuery
    /// `nil` for the usual states of the action.
    let statuses: [JobStatus]?
    let search: JobSearch?

    package init(_ query: JobQuery, statuses: [JobStatus]?, search: JobSearch?) {
      (self.query, self.statuses, self.search) = (query, statuses, search)
    }
  }

  /// The most jobs that a plan can hold, and that a retry puts in order.
  package static let maximumJobs = 100_000
  /// The bound on concurrent lookups, which a shared store gathers.
  static let lookupsAtOnce = 256

  let runs: RunControl
  let templates: TemplateDirectory
  let scope: JobScope
  /// The only `caller_id` whose jobs may be retried.
  let caller: String?
  let limit: Int
  var loop: EventLoop { runs.router.core.loop }

  package init(_ runs: RunControl, templates: TemplateDirectory, of scope: JobScope, caller: String?, limit: Int) {
    (self.runs, self.templates, self.scope, self.caller, self.limit) = (runs, templates, scope, caller, limit)
  }

  package func deletion(of selector: Selector) async throws(SupervisorError) -> ChangePlan {
    var selection = ChangeSelection()
    switch selector {
    case .ids(let ids):
      var seen: Set<JobID> = []
      selection.plan.listing = ids.filter { seen.insert($0).inserted }
      selection.plan.entries = selection.plan.listing.map { ChangePlan.Entry(id: $0) }
      return selection.plan
    case .filter(let filter):
      for status in filter.statuses ?? [.completed, .failed, .timeout] {
        try await search(filter, in: status, atMost: limit, &selection) { $0.add($1) }
      }
    }
    return await finish(selection, .any)
  }

  /// Passes the pages of matching jobs to `take`, until the selection holds `maximum` jobs.
  func search(
    _ filter: Filter, in status: JobStatus, atMost maximum: Int, parts: JobParts = [],
    _ selection: inout ChangeSelection,
    _ take: (inout ChangeSelection, [JobRecord]) -> Void
  ) async throws(SupervisorError) {
    var query = filter.query
    (query.status, query.cursor, query.limit, query.parts) = (status, nil, 1000, parts)
    repeat {
      let page =
        if let search = filter.search { try await search.page(query, from: runs.lists) } else {
          try await runs.lists.query(query)
        }
      selection.plan.unreachable.formUnion(page.unreachable)
      take(&selection, parts.isEmpty && filter.search == nil ? page.jobs : page.jobs.map(Self.trimmed))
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
        Self.trimmed(try await runs.routing.details(id, of: scope).record)
      }
      return (id, record)
    }
  }

  /// Thousands of payloads and results would fill the memory.
  private static func trimmed(_ record: JobRecord) -> JobRecord {
    var record = record
    record.fields.job = record.job.with(payload: "")
    if !record.wasStopped { record.fields.result = nil }
    return record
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
