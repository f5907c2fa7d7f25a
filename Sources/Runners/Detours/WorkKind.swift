/// Jobs that need the same of the site that starts them.
package struct WorkKind: Hashable, Sendable {
  /// The runner that has taken them from the queue.
  package let runner: RunnerName
  package let executor: ExecutorName
  package var features: JobFeatures = []
  package var shape: JobShape?

  package init(runner: RunnerName, executor: ExecutorName, features: JobFeatures = []) {
    (self.runner, self.executor, self.features) = (runner, executor, features)
  }

  init(_ job: Job, takenBy runner: RunnerName) {
    self.init(runner: runner, executor: job.executor, features: job.features)
    shape = job.options?.shape
  }
}
