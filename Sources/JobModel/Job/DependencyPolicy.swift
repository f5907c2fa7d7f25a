/// What happens to a job when one of its dependencies does not succeed.
public enum DependencyPolicy: String, Hashable, Sendable, CaseIterable {
  /// It fails as well.
  case fail
  /// It runs all the same.
  case run
  /// It waits until another attempt of the dependency succeeds.
  case wait
}

/// A job that is to run after another one.
public struct JobDependent: Hashable, Sendable {
  /// The ID of the waiting job.
  public let id: JobID
  /// The runner in whose queue it waits.
  public let runner: RunnerName

  package init(id: JobID, runner: RunnerName) {
    self.id = id
    self.runner = runner
  }
}
