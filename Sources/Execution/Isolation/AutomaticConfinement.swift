import JobModel
import Synchronization

/// `jobs.confine: "auto"`. Confinement protects nothing while only admins can submit, so it waits for `start`, and
/// then applies to every new process.
package final class AutomaticConfinement: Sendable {
  /// The executors that follow the setting.
  private let names: Set<ExecutorName>
  /// `nil` if this machine cannot confine.
  private let confined: Executors?
  /// Why jobs could reach the node's keys even after `start`, each with its fix.
  package let obstacles: [String]
  private let onStart: @Sendable () -> Void
  private let isStarted = Atomic(false)
  /// The unconfined processes of those executors, which `status` names after `start`.
  private let running = Mutex<[ObjectIdentifier: (noun: String, name: String)]>([:])

  /// - Parameter onStart: called once, to log the change.
  package init(
    of names: Set<ExecutorName>, confined: Executors?, obstacles: [String], onStart: @escaping @Sendable () -> Void
  ) {
    (self.names, self.confined, self.obstacles, self.onStart) = (names, confined, obstacles, onStart)
  }

  /// It cannot be undone, because the jobs and schedules of a key outlast the key.
  package func start() { if !isStarted.exchange(true, ordering: .sequentiallyConsistent) { onStart() } }

  package var hasStarted: Bool { isStarted.load(ordering: .sequentiallyConsistent) }

  /// Whether `start` would change how jobs run.
  package var isPending: Bool { !hasStarted && !names.isEmpty }

  /// The executors that replace the node's own; `nil` while those apply.
  var active: Executors? { hasStarted ? confined : nil }

  /// The directories in which unconfined jobs can create files, and confined ones cannot. It blocks on I/O.
  package func unwritableDirectories() -> [String] {
    let confinements = names.compactMap {
      if case .process(let process)? = confined?[$0] { process.confinement } else { nil }
    }
    return confinements.first?.unwritableDirectories() ?? []
  }

  /// The jobs and services whose processes are older than the confinement, such as "service web".
  package var olderProcesses: [String] {
    active == nil ? [] : Set(running.withLock { $0.values.map { "\($0.noun) \($0.name)" } }).sorted()
  }

  func noteStart(of process: JobProcess, _ noun: String, _ name: String, by executor: ProcessExecutor) {
    guard executor.confinement == nil, names.contains(executor.configuration.name) else { return }
    running.withLock { $0[ObjectIdentifier(process)] = (noun, name) }
  }

  func noteEnd(of process: JobProcess) { running.withLock { $0[ObjectIdentifier(process)] = nil } }
}

extension Executors {
  /// The executors as they are before an automatic confinement starts.
  package var asConfigured: Executors {
    var executors = self
    executors.automatic = nil
    return executors
  }
}
