import Cluster
import ExactText
import Gossip
import JobModel
import Synchronization

/// A thread-safe cache of what users have defined, fed by replicated records: runners' overrides, services, templates and
/// releases.
public final class CatalogDirectory: Sendable {
  /// The kind of the override records; there is at most one record per runner.
  public static let kind = RecordKind.runnerSettings
  /// Keeps the tombstone of a removed record for 30 days.
  public static let rule = RecordRule.standard

  private struct State {
    var overrides: [RunnerName: RunnerOverrides] = [:]
    var sized: Set<RunnerName> = []
    var isHeld = false
    /// The removed runners, and for each whether the removal became known only in this run.
    var removals: [RunnerName: Bool] = [:]
    var holdObserver: (@Sendable () -> Void)?
    var observer: (@Sendable (RunnerName) -> Void)?
    weak var sharedSource: RecordKeeper?
  }
  // Needs a lock: at startup, `RecordKeeper` calls `learn` for the records on disk from outside the event loop.
  private let state = Mutex(State())
  /// The runners' services.
  package let services = ServiceDirectory()
  package let templates: TemplateDirectory
  package let deployments = DeploymentDirectory()
  private let storedDefaults = RecordCache<RunnerDefaults>(.runnerDefaults) { record in
    record.text.map { RunnerDefaults(RunnerOverrides(text: $0)) }
  }

  /// Creates an empty directory.
  public init() { templates = TemplateDirectory(deployments) }

  /// The overrides of a runner; empty if it has none. The `RestoreHold` pauses every runner, and an unreadable
  /// release pauses its own.
  public subscript(name: RunnerName) -> RunnerOverrides {
    let lacksRelease = deployments.unreadable.contains(name)
    return state.withLock { state in
      var overrides = state.overrides[name] ?? RunnerOverrides()
      if state.isHeld || lacksRelease { overrides.isPaused = true }
      return overrides
    }
  }

  /// Sets the keeper that reads the records from a shared store.
  package func follow(_ source: RecordKeeper) { state.withLock { $0.sharedSource = source } }

  /// See `RecordKeeper.refreshIfStale`.
  package func refreshIfStale() async throws(RecordsUnwritable) {
    try await state.withLock { $0.sharedSource }?.refreshIfStale()
  }

  /// What new runners get.
  package var defaults: RunnerDefaults { storedDefaults[RunnerDefaults.name] ?? RunnerDefaults() }

  /// All code that runners and services use or could return to; `nil` if an unreadable record may name more.
  package var namedCode: [RunnerCode]? {
    guard deployments.unreadable.isEmpty, !services.hasUnreadable else { return nil }
    return [RunnerCode](of: deployments.all, services.all, deployments.plans)
  }

  /// Whether the `RestoreHold` is in force.
  package var isHeld: Bool { state.withLock { $0.isHeld } }

  /// - Parameter observer: called when the `RestoreHold` begins or ends.
  package func observeHold(_ observer: @escaping @Sendable () -> Void) { state.withLock { $0.holdObserver = observer } }

  /// The runners that have overrides.
  package var names: [RunnerName] { state.withLock { Array($0.overrides.keys) } }

  /// The runners that override `resources`.
  package var sized: [RunnerName] { state.withLock { Array($0.sized) } }

  /// The overrides of every runner that has any.
  package var all: [RunnerName: RunnerOverrides] { state.withLock { $0.overrides } }

  /// Applies an override record, a service's or the `RestoreHold`. Ignores records of other kinds.
  public func learn(_ record: Record) {
    services.learn(record)
    templates.learn(record)
    storedDefaults.learn(record)
    if let name = deployments.learn(record) { state.withLock { $0.observer }?(name) }
    if record.subject == RestoreHold.subject {
      let observer = state.withLock { state in
        state.isHeld = !record.isRemoved
        return state.holdObserver
      }
      observer?()
    }
    if record.kind == .runnerRemoval, let name = try? RunnerName(record.name.rawValue) {
      state.withLock { $0.removals[name] = record.isRemoved ? true : nil }
    }
    guard record.kind == Self.kind, let name = try? RunnerName(record.name.rawValue) else { return }
    var parsed = record.text.map { RunnerOverrides(text: $0) }
    // The defaults could start jobs that the lost settings forbid.
    if !RunnerOverrides.canRead(record.body) { parsed?.isPaused = true }
    let overrides = parsed
    let observer = state.withLock { state in
      state.overrides[name] = overrides
      if overrides?.resources == nil { state.sized.remove(name) } else { state.sized.insert(name) }
      return state.observer
    }
    observer?(name)
  }

  /// Call it once the records of the previous run are loaded.
  package func finishLoading() { state.withLock { $0.removals = $0.removals.mapValues { _ in false } } }

  func hasRemoval(of name: RunnerName) -> Bool { state.withLock { $0.removals[name] != nil } }

  /// Whether a runner was removed after this node's previous run.
  package func missedRemoval(of name: RunnerName) -> Bool { state.withLock { $0.removals[name] == true } }

  /// - Parameter observer: called after each change.
  package func observe(_ observer: @escaping @Sendable (RunnerName) -> Void) {
    state.withLock { $0.observer = observer }
  }
}
