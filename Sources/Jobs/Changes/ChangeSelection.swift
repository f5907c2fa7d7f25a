/// The jobs that a planner has chosen so far. It puts them in order.
struct ChangeSelection: Sendable {
  private(set) var records: [JobRecord] = []
  private var ids: Set<JobID> = []
  private(set) var refused: Set<JobID> = []
  /// The run that takes care of each step.
  private var runsByStep: [JobID: JobID] = [:]
  /// The scheduled runs that await their turn.
  var waitingRuns: Set<JobID> = []
  /// The plan without its entries for `records`.
  var plan = ChangePlan()

  func contains(_ id: JobID) -> Bool { ids.contains(id) }

  /// Adds jobs, newest first. A job that changes its state during a search can appear twice.
  mutating func add(_ found: some Sequence<JobRecord>) {
    for record in found where ids.insert(record.job.id).inserted { records.append(record) }
  }

  /// Adds steps that the call for their run takes care of.
  mutating func add(_ steps: [JobRecord], coveredBy run: JobID) {
    add(steps)
    for step in steps { runsByStep[step.job.id] = run }
  }

  /// Takes jobs out again, before any is refused or covered by its run.
  mutating func remove(_ removed: Set<JobID>) {
    records.removeAll { removed.contains($0.job.id) }
    ids.subtract(removed)
  }

  mutating func refuse(_ id: JobID, _ error: SupervisorError) {
    if refused.insert(id).inserted { plan.refused.append((id, error)) }
  }

  mutating func note(_ kind: ChangeNote.Kind, _ ids: [JobID], retry: [JobID] = []) {
    if !ids.isEmpty { plan.notes.append(ChangeNote(kind: kind, ids: Set(ids).sorted(), retry: retry)) }
  }

  /// Returns the plan for the first `limit` jobs. A run and its steps stay together.
  func plan(_ order: JobOrder, limit: Int) -> ChangePlan {
    let sorted = order == .dependenciesFirst ? records.reversed().sorted { $0.createdAt < $1.createdAt } : records
    let accepted = sorted.filter { !refused.contains($0.job.id) }
    let groups = Dictionary(grouping: accepted.filter { runsByStep[$0.job.id] != nil }) { runsByStep[$0.job.id]! }
    let callees = accepted.filter { runsByStep[$0.job.id] == nil }
    let byID = Dictionary(callees.map { ($0.job.id, $0) }) { $1 }
    var plan = plan
    filling: for (number, stage) in stages(of: callees, steps: groups, order).enumerated() {
      for id in stage {
        let members = (groups[id] ?? []) + [byID[id]!]
        guard plan.entries.isEmpty || plan.entries.count + members.count <= limit else {
          plan.hasMore = true
          break filling
        }
        plan.entries += members.map {
          .init(id: $0.job.id, runner: $0.job.runner, status: $0.status, stage: number, run: runsByStep[$0.job.id])
        }
      }
    }
    let listed = refused.union(plan.entries.lazy.map(\.id))
    plan.listing += records.map(\.job.id).filter { listed.contains($0) }
    return plan
  }

  private func stages(of callees: [JobRecord], steps: [JobID: [JobRecord]], _ order: JobOrder) -> [[JobID]] {
    let entries = callees.filter { !waitingRuns.contains($0.job.id) }.map { record -> JobOrder.Entry in
      let members = (steps[record.job.id] ?? []) + [record]
      let dependencies = Set(members.flatMap(\.dependencies).map { runsByStep[$0] ?? $0 }).subtracting([record.job.id])
      return (record.job.id, members.contains { $0.status == .running }, Array(dependencies))
    }
    var stages = order.stages(of: entries)
    if order == .dependentsFirst, let running = stages.popLast() {
      // The end of a run would give the next one its turn, and that of a job would give a run's step its slot.
      let first = callees.map(\.job.id).filter { waitingRuns.contains($0) }
      stages = [first] + stages + [running.filter { steps[$0] != nil }, running.filter { steps[$0] == nil }]
    }
    return stages.filter { !$0.isEmpty }
  }
}
