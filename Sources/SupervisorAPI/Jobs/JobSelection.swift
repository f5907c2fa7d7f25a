import Supervisor

/// The jobs that a bulk call has selected by a filter, and the order in which to act on them.
struct JobSelection {
  private var entries: [(job: JobOrder.Entry, createdAt: Timestamp)] = []
  private var ids: Set<JobID> = []
  private var closingJobs: Set<JobID> = []
  private var runsByStep: [JobID: JobID] = [:]
  /// The contexts of the jobs that are steps.
  private(set) var pipelines: Set<String> = []

  var count: Int { entries.count }

  /// Adds a page of jobs, newest first. A job that changes its state during the search can appear twice.
  mutating func add(_ records: [JobRecord]) {
    for record in records where ids.insert(record.job.id).inserted {
      let job = JobOrder.Entry(
        id: record.job.id, isRunning: record.status == .running, dependencies: record.job.options?.after ?? [])
      if record.job.steps != nil { closingJobs.insert(job.id) }
      if let mark = record.job.runMark, mark.role == .step { runsByStep[job.id] = mark.run }
      if record.job.isNamedAsStep { pipelines.insert(record.job.contextID) }
      entries.append((job, record.createdAt))
    }
  }

  /// Returns those of these jobs that wait for a selected one.
  func dependents(among records: [JobRecord]) -> [JobRecord] {
    records.filter { !ids.isDisjoint(with: $0.job.options?.after ?? []) }
  }

  /// Returns the first `limit` jobs in stages. The jobs of a stage may be handled concurrently, once the previous stage
  /// is complete.
  func stages(_ order: JobOrder, limit: Int) -> [[JobID]] {
    let ordered = order == .dependenciesFirst ? entries.reversed().sorted { $0.createdAt < $1.createdAt } : entries
    let jobs = ordered.map(\.job).filter { target(for: $0.id) == $0.id }.map { job -> JobOrder.Entry in
      (job.id, job.isRunning, job.dependencies.map { target(for: $0) }.filter { $0 != job.id })
    }
    let all = order.stages(of: jobs)
    var room = limit
    return all.compactMap { stage in
      defer { room -= min(room, stage.count) }
      return room > 0 ? Array(stage.prefix(room)) : nil
    }
  }

  /// Returns the jobs of these stages in the order in which they were found.
  func listing(_ stages: [[JobID]]) -> [JobID] {
    let chosen = Set(stages.joined())
    return entries.map(\.job.id).filter { chosen.contains(target(for: $0)) }
  }

  /// A step is left to its closing job, if that is selected too.
  private func target(for id: JobID) -> JobID { runsByStep[id].flatMap { closingJobs.contains($0) ? $0 : nil } ?? id }
}
