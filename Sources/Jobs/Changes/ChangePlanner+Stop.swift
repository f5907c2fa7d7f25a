extension ChangePlanner {
  /// - Parameter force: also stops the clean-ups. Without it, only one that is named by its id is stopped.
  package func stop(_ selector: Selector, force: Bool) async throws(SupervisorError) -> ChangePlan {
    var selection = ChangeSelection()
    var spared: [JobID] = []
    var named: Set<JobID> = []
    switch selector {
    case .ids(let ids):
      named = Set(ids)
      for (id, lookup) in await lookUp(ids) {
        switch lookup {
        case .success(let record):
          selection.add([record])
          if record.status.isFinal, record.job.steps == nil {
            selection.refuse(id, .store(.wrongState(id, record.status)))
          }
        case .failure(let error):
          selection.plan.listing.append(id)
          // The stop of a run whose node is down takes effect when that node returns.
          if error.isUnreachable { selection.plan.entries.append(.init(id: id)) } else { selection.refuse(id, error) }
        }
      }
    case .filter(let filter):
      var unstarted: [JobID] = []
      // A job can change stores between the reads of its receiver and its giver. A second search then finds it.
      let hasOtherStores = !runs.routing.storeHasAllJobs
      for round in 0..<(hasOtherStores ? 2 : 1) where round == 0 || !selection.plan.hasMore {
        if round == 1 { selection.plan.unreachable.formUnion(await runs.lists.awaitArrivals(of: filter.query.runner)) }
        if filter.statuses == nil { unstarted = try await addWaitingRuns(matching: filter, to: &selection) }
        for status in filter.statuses ?? [.queued, .running] {
          try await search(filter, in: status, atMost: limit, &selection) { selection, page in
            if !force { spared += page.filter(\.outlivesStop).map(\.job.id) }
            selection.add(page.filter { force || !$0.outlivesStop })
          }
        }
      }
      selection.note(.notStarted, unstarted)
    }
    let closing = selection.records.filter { $0.job.steps != nil }.map(\.job.id)
    let found = await snapshots(of: Set(closing))
    for id in closing {
      // Without a snapshot, the call for the run reports why.
      guard case .success(let run)? = found[id] else { continue }
      let steps = run.stepsToStop(force: force)
      if run.closing.status.isFinal, steps.stopped.isEmpty, steps.spared.isEmpty {
        selection.refuse(id, .store(.wrongState(id, run.closing.status)))
      }
      selection.add(steps.stopped.filter { !named.contains($0.job.id) }, coveredBy: id)
      spared += steps.spared.map(\.job.id)
      if run.closing.status == .created || runs.notes[id]?.state == .waiting { selection.waitingRuns.insert(id) }
    }
    selection.note(.spared, spared.filter { !selection.contains($0) })
    return await finish(selection, .dependentsFirst)
  }

  /// Adds the scheduled runs that await their turn. A match of any step takes the whole run, of which nothing has begun.
  /// - Returns: the other matching jobs that were created but not started.
  private func addWaitingRuns(matching filter: Filter, to selection: inout ChangeSelection)
    async throws(SupervisorError) -> [JobID]
  {
    var (waiting, others): (Set<JobID>, [JobID]) = ([], [])
    try await search(filter, in: .created, atMost: limit, &selection) { selection, page in
      for record in page {
        guard let mark = record.job.runMark, mark.role != .job, RunControl.schedule(of: record.job) != nil else {
          if others.count < Self.maximumJobs { others.append(record.job.id) }
          continue
        }
        waiting.insert(mark.run)
        selection.add([record])
      }
    }
    let closing = await lookUp(waiting.filter { !selection.contains($0) }.sorted())
    selection.add(closing.compactMap { try? $0.record.get() }.filter { $0.status == .created })
    return others
  }
}
