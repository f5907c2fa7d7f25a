import EventLoop
import Glibc
import JobModel

/// Knows which kinds of job this machine cannot start. A failed start only raises a suspicion. A check that takes
/// nothing from the job has to confirm it, and is repeated until it passes.
package actor StartHealth {
  /// Something that jobs need in order to start.
  package enum Part: Hashable, Sendable {
    case executor(ExecutorName)
    case secrets(RunnerName)
    /// The tree of a runner's current release. `CodeTrees` tracks it, and not this type.
    case code(RunnerName)
  }

  private struct Suspicion {
    let cause: String
    let passes: @Sendable () async -> Bool
    /// How many more checks must fail before it is a fault.
    var doubts: Int
    let since = ContinuousClock.now
  }

  private nonisolated let loop: EventLoop
  package nonisolated var unownedExecutor: UnownedSerialExecutor { loop.asUnownedSerialExecutor() }
  private let trial: ExecutorTrial
  private var suspicions: [Part: Suspicion] = [:]

  init(_ trial: ExecutorTrial) {
    self.trial = trial
    loop = trial.workspaces.loop
  }

  /// The parts that do not work, each with the error that revealed it.
  package var faults: [Part: String] { suspicions.filter { $1.doubts == 0 }.mapValues(\.cause) }

  /// Returns whether an executor that has failed to start a job fails without that job too.
  func confirmFault(of executor: ProcessExecutor, _ cause: String) async -> Bool {
    let part = Part.executor(executor.configuration.name)
    if suspicions[part]?.doubts == 0 { return true }
    if await trial.passes(executor) { return false }
    // The error of a launch does not tell a missing directory from a missing program.
    let path = trial.workspaces.path
    let isMissing = try? await loop.blocking { access(path, F_OK) != 0 }
    let cause = isMissing == true ? "cannot reach the work directory \(path)" : cause
    suspicions[part] = Suspicion(cause: cause, passes: { [trial] in await trial.passes(executor) }, doubts: 0)
    return true
  }

  /// Notes a shortage, which is a fault only if it lasts.
  func noteShortage(of executor: ProcessExecutor, _ error: UVError) {
    let part = Part.executor(executor.configuration.name)
    guard suspicions[part] == nil else { return }
    suspicions[part] = Suspicion(
      cause: executor.describeLaunchFailure(error), passes: { [trial] in await trial.passes(executor) }, doubts: 3)
  }

  func noteUnreadableSecrets(of job: Job, on runner: RunnerName, _ cause: String) {
    suspicions[.secrets(runner)] = Suspicion(
      cause: cause, passes: { [source = trial.settings.secrets] in source?.lacksKey(for: job) != true }, doubts: 0)
  }

  /// Notes that a job's command was started at this time, which outweighs any trial.
  func noteStart(by executor: ExecutorName, at time: ContinuousClock.Instant) {
    if let since = suspicions[.executor(executor)]?.since, since < time { suspicions[.executor(executor)] = nil }
  }

  /// Repeats the check of each suspected part.
  package func probe() async {
    for (part, suspicion) in suspicions where !Task.isCancelled {
      if await suspicion.passes() {
        suspicions[part] = nil
      } else if let doubts = suspicions[part]?.doubts {
        suspicions[part]?.doubts = max(0, doubts - 1)
      }
    }
  }

  package nonisolated var workDirectory: String { trial.workspaces.path }

  /// Returns why no file can be written in the work directory, without writing one.
  package func diskFault() async -> String? {
    try? await loop.blocking { [directory = trial.workspaces.directory] in directory.writeObstacle }
  }
}

extension SecretSource {
  fileprivate func lacksKey(for job: Job) -> Bool {
    do throws(SecretUnavailable) { _ = try variables(of: job) } catch { return error.fault != nil }
    return false
  }
}
