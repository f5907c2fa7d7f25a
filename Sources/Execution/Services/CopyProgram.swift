import Glibc
import JobModel

/// What one copy of a service runs on this machine.
package struct CopyProgram: Sendable {
  /// A command that tells whether the copy works. It runs through `/bin/sh`; see `Executors.checker`.
  package struct Check: Sendable {
    package var command: String
    package var interval: Duration
    package var timeout: Duration
    /// Failures do not count during this time after a start, until the check first passes.
    package var startPeriod: Duration

    package init(command: String, interval: Duration, timeout: Duration, startPeriod: Duration) {
      self.command = command
      self.interval = interval
      self.timeout = timeout
      self.startPeriod = startPeriod
    }
  }

  package let service: String
  package let replica: Int
  /// Supplies the runner, executor, payload, arguments, variables and secrets. Its id only appears in ps(1).
  package var job: Job
  /// Where the program starts, if not in its workspace. It grants no access.
  package var directory: String?
  package var stopSignal: Int32 = SIGTERM
  /// Whether only the main process gets the stop signal.
  package var stopsOnlyMainProcess = false
  package var stopGrace: Duration = .seconds(10)
  package var check: Check?
  /// A process that fails sooner is restarted with a growing delay.
  package var healthyAfter = Duration.zero
  /// Returns the runner's current executors; `nil` for the default ones.
  package var allowedExecutors: @Sendable () -> Set<ExecutorName>? = { nil }
  /// Whether the copy must end with the node's lease on a shared store, since another node then starts it.
  package var isExclusive = false
  /// For a worker: issues the credentials of each process.
  package var workerAccess: (any WorkerAccess)?
  /// The further runners for which those are valid.
  package var workerRunners: [RunnerName] = []
  /// For a worker: how its health depends on its first call of a `work` method.
  package var firstCall = CopyStatus.FirstCall.optional
  /// Whether a process that never makes that call counts as failed, instead of causing a warning.
  package var failsWithoutCall = false
  /// For a worker: the variables of its release that it does not set itself. The jobs that it takes get them too.
  package var runnerVariables = RunnerVariables()

  /// How long a worker lives beyond its grace period, to interrupt its jobs after a second stop signal.
  package static let interruptionTime = Duration.seconds(2)

  package init(service: String, replica: Int, job: Job) {
    self.service = service
    self.replica = replica
    self.job = job
  }
}
