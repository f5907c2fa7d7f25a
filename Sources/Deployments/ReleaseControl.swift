import Cluster
import EventLoop
import ExactText
import Gossip
import JSONRPC

/// The entry point to runners' releases on this node. It changes their records, and starts the parts that prepare code
/// and carry out plans.
package actor ReleaseControl: NodeActor {
  package nonisolated let core: NodeCore
  private nonisolated let router: Router
  private nonisolated let records: DeploymentRecords
  private nonisolated let keeper: CodeKeeper
  private nonisolated let worker: ClusterWorker
  private nonisolated let lists: JobLists
  private nonisolated let plans: PlanKeeper
  private nonisolated let migrations: MigrationKeeper

  /// Each try fails only if another change has succeeded.
  private static let maximumSwaps = 20

  package init(
    _ core: NodeCore, _ router: Router, _ records: DeploymentRecords, _ keeper: CodeKeeper,
    _ worker: ClusterWorker, _ lists: JobLists
  ) {
    (self.core, self.router, self.records, self.keeper) = (core, router, records, keeper)
    (self.worker, self.lists, plans, migrations) = (worker, lists, PlanKeeper(core), MigrationKeeper(core))
  }

  /// Call it before the node recovers its runners.
  package func load(records store: RecordKeeper) async {
    await records.use(store)
    await local.trees.load()
  }

  /// Begins to prepare code and to carry out plans. Call it once the node has joined and has resumed its services.
  package func start(writers: CatalogWriters) {
    let cluster = LiveCluster(core: core, releases: self, services: ServiceSurvey(core, router), writers: writers)
    core.tasks.start { [keeper, worker] in await keeper.run(waking: worker) }
    core.tasks.start { [plans] in await plans.run(in: cluster) }
    core.tasks.start { [migrations] in await migrations.run(recordingTo: self) }
    core.tasks.start { [core, lists] in await KeptReleases(core: core, lists: lists).run(recordingTo: self) }
  }

  /// Call it while the node still has its runners, which take the outcomes of its migrations.
  package func finishMigrations(by deadline: ContinuousClock.Instant) async { await migrations.shutDown(by: deadline) }

  /// - Parameter known: the problems that are open already.
  package func problems(known: [Problem]) async -> [Problem] {
    await keeper.problems + plans.problems(known: known.subjectsByKind[.deploymentUnfinished] ?? [])
  }

  /// Edits a runner's record at its owner, and returns the result. An unreadable record is replaced.
  package func change(of runner: RunnerName, _ edit: @Sendable (inout Deployment) throws(JSONRPCError) -> Void)
    async throws
    -> Deployment
  {
    var known = await records.body(of: runner)
    for _ in 0..<Self.maximumSwaps {
      let present = Deployment(of: runner, body: known) ?? Deployment(of: runner)
      var (edited, refusal): (Deployment, JSONRPCError?) = (present, nil)
      do throws(JSONRPCError) { try edit(&edited) } catch { (edited, refusal) = (present, error) }
      let (expected, wanted) = (known, edited == present ? known : edited.body)
      known = try await router.askOwner(of: runner) {
        try await $0.call(Calls.swapDeployment, (runner, WireBytes(expected), WireBytes(wanted)))
      }.bytes
      guard known == wanted else { continue }
      if let refusal { throw refusal }
      return edited
    }
    throw JSONRPCError.unavailable("other calls keep changing the runner's release", retryAfterMilliseconds: 500)
  }

  /// Whether the cluster has the files of some code.
  package func hasFiles(of code: RunnerCode) async throws(SupervisorError) -> Bool {
    guard let id = code.files else { return true }
    return try await files.gather(id, of: code.runner)
  }

  /// Asks the live nodes how far they are with a plan's tree.
  package func preparation(of part: DeploymentPlan.Part, in plan: DeploymentPlan) async -> Preparation {
    let (ownership, runner, id) = (view.ownership, part.runner, plan.id)
    let live = ownership.present.filter { ownership.takesRunners($0.member) }
    let answers = await router.askAll(live, within: .seconds(2)) { try await $0.call(Calls.codeProgress, (runner, id)) }
    let absent = Set(ownership.present + ownership.missing).subtracting(live)
    let work = WorkKind(runner: runner, executor: part.after.code?.executor ?? .shell)
    let lagging = live.filter {
      let health = ownership.health(of: $0.member)
      return health.grade == .noSlots ? health.lacksCode(of: runner) : !health.mayStart(work)
    }
    return Preparation(
      answers.values + answers.unreachable.map { CodeProgress(node: $0, state: .waiting) }
        + absent.map { CodeProgress(node: $0, state: .absent) }, lagging: Set(lagging))
  }

  /// Has the live nodes build these runners' current trees again if they are damaged, and returns a warning for each.
  package func repairTrees(of runners: [RunnerName]) async -> [String] {
    let codes = runners.compactMap { local.catalog.deployments.current(of: $0).code }
    if codes.isEmpty { return [] }
    let nodes = view.ownership.present.filter { view.ownership.supports(.deployments, $0) }
    let found = await nodes.concurrentMap { [router] node in
      try? await router.ask(node, within: .seconds(5), "its code") {
        try await $0.call(Calls.checkTrees, codes.map(\.tree))
      }
    }
    return zip(nodes, found).flatMap { node, trees in
      codes.filter { trees?.contains($0.tree) == true }.map {
        "something has changed the modes of runner \($0.runner)'s code on \(node), which prepares it again"
      }
    }
  }
}
