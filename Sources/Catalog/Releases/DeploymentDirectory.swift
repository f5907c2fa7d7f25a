import Gossip
import JSONRPC
import JobModel
import Synchronization

/// A thread-safe cache of all runners' releases and plans, fed by replicated records.
package final class DeploymentDirectory: Sendable {
  private struct State {
    var deployments: [RunnerName: Deployment] = [:]
    /// The runners whose latest record cannot be read.
    var unreadable: Set<RunnerName> = []
    var observers: [@Sendable () -> Void] = []
  }
  private let storedPlans = RecordCache<DeploymentPlan>(.plan) { DeploymentPlan($0) }
  private let state = Mutex(State())

  package init() {}

  package subscript(runner: RunnerName) -> Deployment? {
    state.withLock { $0.deployments.isEmpty ? nil : $0.deployments[runner] }
  }

  package var all: [Deployment] { state.withLock { Array($0.deployments.values) } }
  package var unreadable: Set<RunnerName> { state.withLock { $0.unreadable } }

  package func current(of runner: RunnerName) -> Release { self[runner]?.current ?? .empty }

  package func plan(_ id: String) -> DeploymentPlan? { storedPlans[id] }
  package var plans: [DeploymentPlan] { Array(storedPlans.all.values) }

  /// Gives a job the release that it keeps, or from whose predecessors' workers it is withheld.
  /// - Parameter submitter: the release of the program that submits it.
  package func releasing(_ job: Job, submittedBy submitter: String?) -> Job {
    guard let deployment = self[job.runner] else { return job }
    if job.executor == .task {
      return submitter != nil && submitter == deployment.arriving?.id ? job.with(release: submitter) : job
    }
    return deployment.current.isEmpty || job.environment["HERO_STEP"] == nil
      ? job : job.with(release: deployment.current.id)
  }

  /// Waits while a plan is changing templates and releases of these runners, which may not match meanwhile.
  package func waitForCommits(on runners: [RunnerName]) async throws(JSONRPCError) {
    let deadline = ContinuousClock.now + .seconds(10)
    while let runner = runners.first(where: { self[$0]?.next?.stage == .committing }) {
      guard deadline > .now, (try? await Task.sleep(for: .milliseconds(20))) != nil else {
        throw .unavailable("a deployment is changing the templates of runner \(runner)", retryAfterMilliseconds: 1000)
      }
    }
  }

  /// Applies a record, and returns its runner if it has a runner's releases. Ignores records of other kinds.
  func learn(_ record: Record) -> RunnerName? {
    if storedPlans.learn(record) { for observer in state.withLock({ $0.observers }) { observer() } }
    guard record.kind == .deployment, let runner = try? RunnerName(record.name.rawValue) else { return nil }
    let deployment = record.isRemoved ? nil : Deployment(record)
    let observers = state.withLock { state in
      state.deployments[runner] = deployment
      if record.isRemoved || deployment != nil {
        state.unreadable.remove(runner)
      } else {
        state.unreadable.insert(runner)
      }
      return state.observers
    }
    for observer in observers { observer() }
    return runner
  }

  /// - Parameter observer: called after each change.
  package func observe(_ observer: @escaping @Sendable () -> Void) { state.withLock { $0.observers.append(observer) } }
}

extension [RunnerCode] {
  /// All code that these runners, services and plans use, or could return to.
  package init(of deployments: [Deployment], _ services: [Service], _ plans: [DeploymentPlan]) {
    let ofServices = services.flatMap { [$0.current, $0.previous, $0.earlier].compactMap { $0?.program.release } }
    self = (deployments.flatMap(\.releases) + ofServices).compactMap(\.code) + plans.flatMap(\.code)
  }

  package init(namedIn records: [Record]) {
    let live = records.filter { !$0.isRemoved }
    self.init(
      of: live.filter { $0.kind == .deployment }.compactMap { Deployment($0) },
      live.filter { $0.kind == .service }.compactMap { Service($0) },
      live.filter { $0.kind == .plan }.compactMap { DeploymentPlan($0) })
  }

  package var fileSets: [String] { Set(compactMap(\.files)).sorted() }
}
