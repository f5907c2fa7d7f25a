import EventLoop
import ExactText

extension ChangePlanner {
  /// A filter also takes the clean-ups that follow its jobs, and reopens the runs that have no failed step left. An id
  /// takes neither, because older clients retry a run step by step.
  /// - Parameter skipsStopped: leaves out the jobs that someone stopped, and the runs whose retry would repeat one.
  package func retry(_ selector: Selector, skipsStopped: Bool) async throws(SupervisorError) -> ChangePlan {
    var draft = RetryDraft(scope: scope, caller: caller)
    draft.skipsStopped = skipsStopped
    var group: JobQuery?
    switch selector {
    case .ids(let ids):
      for (id, lookup) in await lookUp(ids) {
        do throws(SupervisorError) { draft.selection.add([try permitted(lookup.get())]) } catch {
          draft.selection.plan.listing.append(id)
          draft.selection.refuse(id, error)
        }
      }
    case .filter(let filter):
      draft.isFiltered = true
      // Lists begin with the newest job, and dependencies are usually the oldest.
      for status in filter.statuses ?? [.failed, .timeout] {
        let parts: JobParts = status == .failed ? .error : []
        try await search(filter, in: status, atMost: Self.maximumJobs, parts: parts, &draft.selection) { $0.add($1) }
      }
      if filter.selectsWholeContext { group = filter.query }
    }
    try await loadNeighbours(of: &draft, group: group)
    await loadOtherContexts(of: &draft)
    if draft.isFiltered || skipsStopped { draft.stopped = await stoppedJobs(in: draft) }
    let complete = draft
    let selection =
      draft.jobCount > 100 ? await SideThreads.requests.run { complete.resolved() } : complete.resolved()
    var plan = await finish(selection, .dependenciesFirst)
    if let note = await noteOnChangedSchedules(in: plan, selection) { plan.notes.append(note) }
    return plan
  }

  /// Refuses the entries of a plan whose status has changed, or whose clean-up has started since.
  package func recheckRetry(_ plan: inout ChangePlan) async throws(SupervisorError) {
    let entries = plan.entries.filter { $0.run == nil }
    var (records, errors): ([JobRecord], [JobID: SupervisorError]) = ([], [:])
    for (entry, lookup) in zip(entries, await lookUp(entries.map(\.id))) {
      do throws(SupervisorError) {
        let record = try permitted(lookup.record.get())
        if record.status != entry.status ?? record.status { throw .store(.wrongState(entry.id, record.status)) }
        if let error = record.refusalOfRetry { throw error }
        records.append(record)
      } catch { errors[entry.id] = error }
    }
    errors.merge(try await runs.refusalsDuringCleanUp(of: records, scope)) { $1 }
    plan.refused += entries.compactMap { entry in errors[entry.id].map { (entry.id, $0) } }
    plan.entries.removeAll { errors[$0.run ?? $0.id] != nil }
  }

  private func permitted(_ record: JobRecord) throws(SupervisorError) -> JobRecord {
    if let caller, !record.job.callerID.isExactly(caller) { throw .outOfScope(record.job.id) }
    return record
  }

  /// The steps of a run are listed without errors, so those that were not selected are looked up.
  private func stoppedJobs(in draft: RetryDraft) async -> Set<JobID> {
    let steps = draft.snapshots.flatMap(\.steps).filter { $0.status == .failed && !draft.selection.contains($0.job.id) }
    let others = await lookUp(steps.map(\.job.id)).compactMap { try? $0.record.get() }
    return Set((draft.selection.records + others).filter(\.wasStopped).map(\.job.id))
  }

  /// Loads the runs of the selected jobs, and the jobs with dependencies in their other contexts.
  /// - Parameter group: the filter, if it is for a whole context, whose outdated clean-ups are then retried too.
  private func loadNeighbours(of draft: inout RetryDraft, group: JobQuery?) async throws(SupervisorError) {
    var ids = Set(draft.selection.records.compactMap { $0.job.steps != nil ? $0.job.id : $0.run })
    if let id = group?.contextID.flatMap({ try? JobID($0) }), !ids.contains(id),
      try await runs.record(id)?.job.steps != nil
    {
      ids.insert(id)
    }
    draft.runs = await snapshots(of: ids)
    var oldest: [ExactText: JobRecord] = [:]
    for record in draft.selection.records where record.job.steps == nil {
      if case .success? = record.run.flatMap({ draft.runs[$0] }) { continue }
      let context = ExactText(record.job.contextID)
      if oldest[context].map({ record.createdAt < $0.createdAt }) ?? true { oldest[context] = record }
    }
    var contexts = oldest.mapValues { Optional($0.createdAt) }
    if let whole = group?.contextID { contexts[ExactText(whole)] = .some(nil) }
    let found = try await Array(contexts).concurrentMapUntilFailure(atOnce: 64, on: loop) {
      (context, time) async throws(SupervisorError) in (context, try await dependents(in: context, near: time))
    }
    for (context, part) in found {
      draft.neighbours += part.jobs
      draft.selection.plan.unreachable.formUnion(part.unreachable)
      if !part.isComplete, let record = oldest[context] { draft.unsearched.append(record.job.id) }
      guard let group, group.contextID?.isExactly(context.rawValue) == true else { continue }
      draft.outdated = await outdatedCleanUps(among: part.jobs).filter {
        group.callerID?.isExactly($0.job.callerID) != false
      }
    }
  }

  /// Loads the jobs with dependencies that were created, in any context, around the lifetime of the selected ones. No
  /// index leads from a job to its ended dependents, so a failure of this search is only noted.
  private func loadOtherContexts(of draft: inout RetryDraft) async {
    let selected = draft.selection.records + draft.outdated
    guard let first = selected.lazy.map(\.createdAt).min(), let last = selected.lazy.compactMap(\.completedAt).max()
    else { return }
    var query = JobQuery(limit: 1000, parts: [])
    query.needsOnlyDependents = true
    query.createdFrom = Timestamp(milliseconds: first.milliseconds - Self.dependentLead)
    query.createdBefore = Timestamp(milliseconds: last.milliseconds + Self.dependentLead)
    var (read, isComplete) = (0, true)
    repeat {
      guard let page = try? await runs.lists.query(query) else {
        isComplete = false
        break
      }
      draft.distant += page.jobs.filter { !$0.dependencies.isEmpty && $0.job.steps == nil }
      if !draft.selection.plan.unreachable.isSuperset(of: page.unreachable) { isComplete = false }
      read += page.jobs.count
      query.cursor = page.next
    } while query.cursor != nil && read < Self.maximumJobs
    draft.hasSearchedOtherContexts = isComplete && query.cursor == nil
  }

  private struct Dependents: Sendable {
    var jobs: [JobRecord] = []
    var unreachable: [NodeName] = []
    var isComplete = true
  }

  /// How much older than its dependency a dependent may be in a large context, such as `cli`, or in another one.
  private static var dependentLead: Int64 { 3_600_000 }

  /// Returns the jobs of a context that have dependencies.
  private func dependents(in context: ExactText, near time: Timestamp?) async throws(SupervisorError) -> Dependents {
    // A shared store gathers such first pages.
    var query = JobQuery(limit: 100, parts: [])
    query.contextID = context.rawValue
    var (found, read) = (Dependents(), 0)
    repeat {
      let page = try await runs.lists.query(query)
      found.jobs += page.jobs.filter { !$0.dependencies.isEmpty && $0.job.steps == nil }
      found.unreachable += page.unreachable
      read += page.jobs.count
      query.createdFrom = time.map { Timestamp(milliseconds: $0.milliseconds - Self.dependentLead) }
      (query.cursor, query.limit, query.needsOnlyDependents) = (page.next, 1000, true)
    } while query.cursor != nil && read < Self.maximumJobs
    found.isComplete = query.cursor == nil
    return found
  }

  private func outdatedCleanUps(among jobs: [JobRecord]) async -> [JobRecord] {
    let cleanUps = jobs.filter { $0.job.rules.always && $0.status == .completed }
    var known = Dictionary(jobs.map { ($0.job.id, $0) }) { $1 }
    let missing = Set(cleanUps.flatMap(\.dependencies)).filter { known[$0] == nil }
    for (id, lookup) in await lookUp(Array(missing)) { known[id] = try? lookup.get() }
    return cleanUps.filter { $0.isOutdatedCleanUp(among: known) }
  }
}

extension ChangePlanner.Filter {
  fileprivate var selectsWholeContext: Bool {
    query.contextID != nil && statuses == nil && search == nil && query.runner == nil && query.minimumAttempts == nil
      && query.createdFrom == nil && query.createdBefore == nil
  }
}

extension RunControl {
  /// Returns an error for each job that a running clean-up follows. A retry would run beside it, and get no clean-up.
  func refusalsDuringCleanUp(of jobs: [JobRecord], _ scope: JobScope) async throws(SupervisorError) -> [JobID:
    SupervisorError]
  {
    let ended = jobs.filter { $0.status.isFinal && $0.job.steps == nil }
    let contexts = Set(ended.map { ExactText($0.job.contextID) })
    let running = try await Array(contexts).concurrentMapUntilFailure(atOnce: 256, on: router.core.loop) {
      (context) async throws(SupervisorError) -> [JobRecord] in
      var (query, found) = (JobQuery(limit: 100, parts: []), [JobRecord]())
      (query.contextID, query.status) = (context.rawValue, .running)
      repeat {
        let page = try await lists.query(query)
        found += page.jobs.filter(\.job.rules.always)
        (query.cursor, query.limit, query.needsOnlyDependents) = (page.next, 1000, true)
      } while query.cursor != nil
      return found
    }
    return RetryDraft.refusals(of: ended, beside: running.joined(), scope)
  }
}
