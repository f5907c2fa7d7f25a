import Cluster

// The peer calls about the jobs in a node's store.

extension Calls {
  /// Takes new jobs for local runners, and reports the members that could not be asked about them.
  static let accept = Call<([Job], Submission), SubmissionReceipt>("jobs.accept")
  /// Creates jobs and, if `starts` is set, enqueues them in order.
  /// - Returns: one entry per job: its error, or `nil` on success.
  static let submit = Call<([Job], Bool), [SupervisorError?]>(
    "$s10Supervisor04NodeA0C6submit_6startsSayAA0A5ErrorOSgGSayAA3JobCG_SbtYaKFTE")
  /// Queues jobs that were created, in this order.
  /// - Returns: one entry per job: its error, or `nil` on success.
  static let startJobs = Call<[Job], [SupervisorError?]>(
    "$s10Supervisor04NodeA0C5startySayAA0A5ErrorOSgGSayAA3JobCGYaKFTE")
  static let create = Call<Job, Void>("$s10Supervisor04NodeA0C6createyyAA3JobCYaKFTE")
  /// Creates and enqueues a job, then waits for its result.
  static let run = Call<Job, JobResult>("$s10Supervisor04NodeA0C3runyAA9JobResultOAA0D0CYaKFTE")
  static let start = Call<(JobID, JobScope), Void>("$s10Supervisor04NodeA0C5start_2ofyAA5JobIDV_AA0E5ScopeVtYaKFTE")
  /// Like `start`, but also skips any remaining `runAt` delay or retry backoff.
  static let startNow = Call<(JobID, JobScope), Void>(
    "$s10Supervisor04NodeA0C8startNow_2ofyAA5JobIDV_AA0F5ScopeVtYaKFTE")
  static let stop = Call<(JobID, JobScope), Void>("$s10Supervisor04NodeA0C4stop_2ofyAA5JobIDV_AA0E5ScopeVtYaKFTE")
  /// Deletes a job that is not running, even if its runner no longer exists.
  package static let delete = Call<(JobID, JobScope), Void>(
    "$s10Supervisor04NodeA0C6delete_2ofyAA5JobIDV_AA0E5ScopeVtYaKFTE")
  /// Queues an ended job for another attempt.
  package static let retry = Call<(JobID, JobScope), Void>(
    "$s10Supervisor04NodeA0C5retry_2ofyAA5JobIDV_AA0E5ScopeVtYaKFTE")
  /// Like `retry`, and raises the job's timeout to this many seconds.
  package static let retryLonger = Call<(JobID, JobScope, Double), Void>("jobs.retryLonger")
  /// Returns why this node's store would refuse each new job, once other jobs are deleted.
  static let rehearse = Call<([Job], [RunnerName], [JobID]), [SupervisorError?]>("jobs.rehearse")
  /// Changes a closing job, and none of its steps.
  package static let changeClosingJob = Call<(JobID, ClosingChange), Void>("runs.change")
  /// Returns the local jobs that depend on job `id`, which may be on any node.
  static let dependents = Call<(JobID, Int), [JobDependent]>(
    "$s10Supervisor04NodeA0C10dependentsySayAA12JobDependentVGAA0D2IDV_SitYaKFTE")
  /// Reads a page of this node's event log, or of any node's log in a shared store.
  static let log = Call<LogRequest, LogPage>("$s10Supervisor04NodeA0C3logyAA7LogPageVAA0D7RequestVYaKFTE")
  static let summary = Call<JobID, JobSummary>("$s10Supervisor04NodeA0C7summaryyAA10JobSummaryVAA0D2IDVYaKFTE")
  /// Whether the job is in this node's store, or on its way to or from it.
  static let has = Call<JobID, Bool>("$s10Supervisor04NodeA0C3hasySbAA5JobIDVYaKFTE")
  /// Waits for a job to end and returns its result.
  static let result = Call<(JobID, JobScope), JobResult>(
    "$s10Supervisor04NodeA0C6result_2ofAA9JobResultOAA0E2IDV_AA0E5ScopeVtYaKFTE")
  static let query = Call<JobQuery, JobPage>("$s10Supervisor04NodeA0C5queryyAA7JobPageVAA0D5QueryVYaKFTE")
  /// Waits briefly for the jobs in transit to this node, of one runner or all, and returns whether they have arrived.
  static let awaitArrivals = Call<RunnerName?, Bool>("jobs.awaitArrivals")
  /// Reads a job's output. Long-polls if there is nothing new and the job may still write.
  static let output = Call<(JobID, JobScope, OutputRequest), OutputPart>(
    "$s10Supervisor04NodeA0C6output_2of_AA10OutputPartVAA5JobIDV_AA0G5ScopeVAA0E7RequestVtYaKFTE")
  /// Counts the matching jobs of this node's store by state.
  static let countJobs = Call<JobQuery, JobCounts>("jobs.count")
  /// Renews a job's lease. `LocalLeases` serves it.
  package static let renew = Call<WorkLease, RenewalState>(
    "$s10Supervisor04NodeA0C5renewyAA12RenewalStateOAA9WorkLeaseVYaKFTE")
  package static let oldestWait = Call<[RunnerName]?, QueueWait?>("queues.oldest")
  /// Returns the latest jobs of each schedule in this node's store.
  package static let scheduledJobs = Call<([ScheduleName], Int), [JobSummary]>("schedules.jobs")
  static let executionSites = Call<[JobID], [String?]>("jobs.sites")
  /// Returns those of the jobs that unfinished jobs of this node depend on or share a run with.
  package static let neededJobs = Call<[JobID], [JobID]>("jobs.needed")
}

extension Peer {
  func retry(_ id: JobID, of scope: JobScope, timeout: Double?) async throws {
    guard let timeout else { return try await call(Calls.retry, (id, of: scope)) }
    try await call(Calls.retryLonger, (id, of: scope, timeout: timeout))
  }
}

extension LocalJobs {
  /// `NodeMaintenance` serves the calls that change finished jobs, which it may be handing over.
  package nonisolated func serveJobs(in calls: inout CallTable) {
    let (jobs, local) = (self, local)
    calls.serve(Calls.accept) { batch, kind in await jobs.accept(batch, kind) }
    calls.serve(Calls.outputPage) { id, place in try await jobs.outputPage(of: id, from: place) }
    calls.serve(Calls.submit) { batch, starts in await jobs.submit(batch, starts: starts) }
    calls.serve(Calls.startJobs) { batch in await jobs.start(batch) }
    calls.serve(Calls.create) { job in try await jobs.create(job) }
    calls.serve(Calls.run) { job in try await jobs.run(job) }
    calls.serve(Calls.start) { id, scope in try await jobs.start(id, of: scope) }
    calls.serve(Calls.startNow) { id, scope in try await jobs.startNow(id, of: scope) }
    calls.serve(Calls.stop) { id, scope in try await jobs.stop(id, of: scope) }
    calls.serve(Calls.rehearse) { new, runners, deleted in
      try await jobs.rehearse(new, storing: runners, without: deleted)
    }
    calls.serve(Calls.details) { id, scope in try await jobs.details(id, of: scope) }
    calls.serve(Calls.dependents) { id, limit in await local.dependencies.dependents(of: id, limit: limit) }
    calls.serve(Calls.log) { request in try await jobs.log(request) }
    calls.serve(Calls.summary) { id in try await jobs.summary(id) }
    calls.serve(Calls.summaries) { ids in await jobs.summaries(ids) }
    calls.serve(Calls.has) { id in try await jobs.has(id) }
    calls.serve(Calls.result) { id, scope in try await jobs.result(id, of: scope) }
    calls.serve(Calls.query) { query in try await jobs.query(query) }
    calls.serve(Calls.awaitArrivals) { runner in await jobs.ownership.waitForArrivals(of: runner) }
    calls.serve(Calls.output) { id, scope, request in try await jobs.output(id, of: scope, request) }
    calls.serve(Calls.countJobs) { query in try await mappingStoreErrors(await jobs.survey.count(query)) }
    calls.serve(Calls.oldestWait) { runners in await jobs.survey.oldestWait(of: runners) }
    calls.serve(Calls.scheduledJobs) { names, limit in
      try await mappingStoreErrors(await jobs.survey.jobs(of: names, limit: limit))
    }
    calls.serve(Calls.executionSites) { ids in await jobs.executionSites(of: ids) }
    calls.serve(Calls.neededJobs) { ids in
      try await mappingStoreErrors(await jobs.core.store.dependencies(among: ids))
    }
    calls.serve(Calls.shortfall) { claim in await jobs.reasons.shortfalls.ownShortfall(of: claim) }
  }
}
