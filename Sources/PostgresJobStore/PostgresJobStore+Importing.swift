import EventLoop
import JobModel

// An import runs while nodes use the store. It may create jobs for runners that those nodes own
// (`Options.skipsOwnerCheck`), and notifies the owners afterwards.

extension PostgresJobStore {
  /// Stores jobs exported from another store. Queued jobs enter the backlog in the given order.
  /// - Returns: the result of `create` for each job.
  public func importJobs(_ jobs: [ExportedJob]) async -> [Result<JobCreation, JobStoreError>] {
    // Order is preserved: the loop starts tasks in order, and a transaction keeps the order of its steps.
    await jobs.concurrentMap(on: loop) { job in
      await Result.of { () async throws(JobStoreError) in try await self.create(job.record, output: job.output) }
    }
  }

  /// Notifies the owners of these runners that their backlogs have new jobs. An owner that misses the notification
  /// finds the jobs later, through its periodic `check` or when it next loads the backlog.
  public func notifyOwners(of runners: Set<RunnerName>) async {
    await notifier.send(queued: runners)
  }
}
