import ExactText
import Gossip
import JSONRPC
import Synchronization

@testable import Catalog
@testable import Deployments

/// Two runners with a service and a template each, whose records can lag and whose calls can fail.
final class SimulatedCluster: PlanCluster {
  /// A rule that is left out, to show that the checks notice.
  enum Flaw: CaseIterable { case undoesNothing, ignoresLocks, repeatsMigrations, losesNodesEarly, hidesBadServices }

  /// What is wrong with a release.
  enum Defect: String, CaseIterable { case none, prepare, migration, service, template }

  struct State {
    var records: [RunnerName: [UInt8]] = [:]
    /// What a node that lags knows of them.
    var known: [RunnerName: [UInt8]] = [:]
    var services: [RunnerName: Release] = [:]
    var templates: [RunnerName: Release] = [:]
    /// The migration's process on the one node that runs them, by runner.
    var processes: [RunnerName: (plan: String, token: String)] = [:]
    var launched: Set<String> = []
    var migrated: Set<String> = []
    var isNodeDown = false
    var tick: UInt64 = 0
    var isFaulty = true
    var violations: [String] = []

    subscript(runner: RunnerName) -> Deployment {
      get { records[runner].flatMap { Deployment(of: runner, body: $0) } ?? Deployment(of: runner) }
      set {
        records[runner] = newValue.body
        if self[runner] != newValue { violations.append("a record has changed when it was read") }
      }
    }
  }

  static let runners = ["a", "b"].map { RunnerName(trusted: $0) }
  static let node = NodeName(trusted: "n")

  let state = Mutex(State())
  let flaw: Flaw?
  private let seed: UInt64
  private let start = ContinuousClock.now

  init(seed: UInt64, flaw: Flaw?) { (self.seed, self.flaw) = (seed, flaw) }

  static func release(_ number: Int, _ defect: Defect, of runner: RunnerName) -> Release {
    var code = RunnerCode(of: runner, files: nil, prepare: "make \(number)")
    code.beforeUpdate = defect.rawValue
    return Release(code: code, variables: RunnerVariables())
  }

  static func defect(of release: Release?) -> Defect { Defect(rawValue: release?.code?.beforeUpdate ?? "") ?? .none }

  static func service(of runner: RunnerName, with release: Release?) throws -> Service {
    let fields: JSONObject = ["name": .string(runner.rawValue), "runner": .string(runner.rawValue), "payload": "serve"]
    return try Service(Params(fields)).starting(with: release)
  }

  /// It depends only on the seed and the time, since a driver makes its calls concurrently.
  private func happens(_ percent: UInt64, _ salt: String, in state: State) -> Bool {
    let key = salt.utf8.reduce(seed ^ state.tick &* 0x9E37_79B9) { $0 &* 1_099_511_628_211 &+ UInt64($1) }
    var random = SeededGenerator(seed: key)
    return state.isFaulty && random.next() % 100 < percent
  }

  /// Fails before or after its effect.
  private func call<Value: Sendable>(_ salt: String, _ effect: (inout State) throws -> Value) throws -> Value {
    try state.withLock { state in
      let outage = JSONRPCError.unavailable("down", retryAfterMilliseconds: 1)
      if happens(8, "before \(salt)", in: state) { throw outage }
      let value = try effect(&state)
      if happens(8, "after \(salt)", in: state) { throw outage }
      return value
    }
  }

  var now: ContinuousClock.Instant { start + .milliseconds(200) * Int(state.withLock { $0.tick }) }

  func knownDeployment(of runner: RunnerName) -> Deployment? {
    state.withLock { $0.known[runner] }.flatMap { Deployment(of: runner, body: $0) }
  }

  func change(_ runner: RunnerName, _ edit: @escaping @Sendable (inout Deployment) -> Void) throws -> Deployment? {
    try call("change \(runner)") { state in
      if flaw == .ignoresLocks, happens(10, "lock", in: state), state[runner].next?.stage == .active {
        state[runner].next?.stage = .halted
        state[runner].next?.plan = nil
      }
      edit(&state[runner])
      return state[runner]
    }
  }

  private func requireLocks(of plan: DeploymentPlan, in state: inout State) {
    if !plan.parts.allSatisfy({ state[$0.runner].isHeld(by: plan.id) }) {
      state.violations.append("a plan has written without its locks")
    }
  }

  func write(_ step: PlanProgress.Step, of plan: DeploymentPlan) throws {
    try call("write") { state in
      requireLocks(of: plan, in: &state)
      for part in plan.parts where step == .updating {
        if !state.migrated.contains(part.after.id) { state.violations.append("a service has preceded its migration") }
        state.services[part.runner] = part.after
      }
      for part in plan.parts where step == .committing {
        if Self.defect(of: part.after) == .template { throw JSONRPCError.wrongState("refused", data: [:]) }
        state.templates[part.runner] = part.after
      }
    }
  }

  func undo(_ plan: DeploymentPlan) throws -> [String] {
    try call("undo") { state in
      requireLocks(of: plan, in: &state)
      for change in plan.begun where flaw != .undoesNothing {
        let former: Service? = try change.load(change.original)
        state.services[change.runners[0]] = former?.current.program.release
        state.templates[change.runners[0]] = former?.current.program.release
      }
      return []
    }
  }

  func replaced(in step: PlanProgress.Step, of plan: DeploymentPlan) -> [String] { [] }
  func pinnedNode(for part: DeploymentPlan.Part, in plan: DeploymentPlan) -> NodeName? { nil }
  func owner(of runner: RunnerName) -> NodeName? { Self.node }
  func hasStopped(_ node: NodeName) -> Bool { flaw == .losesNodesEarly || state.withLock { $0.isNodeDown } }

  func preparation(of part: DeploymentPlan.Part, in plan: DeploymentPlan) -> Preparation {
    let isSlow = state.withLock { happens(50, "prepare", in: $0) }
    let end: CodeProgress.State = Self.defect(of: part.after) == .prepare ? .failed : .ready
    return Preparation([CodeProgress(node: Self.node, state: isSlow ? .preparing : end)])
  }

  func conditions(of services: [ServiceName]) -> [ServiceCondition] {
    state.withLock { state in
      services.map { name in
        let isBad = Self.defect(of: state.services[RunnerName(trusted: name.rawValue)]) == .service
        let end: ServiceCondition.State = isBad && flaw != .hidesBadServices ? .halted : .working
        return ServiceCondition(name, happens(50, "roll \(name)", in: state) ? .changing : end)
      }
    }
  }

  // MARK: The node that migrates

  /// Takes one step, as `MigrationKeeper` does.
  func migrate(_ runner: RunnerName) {
    state.withLock { state in
      if state.isNodeDown { return }
      if let (plan, token) = state.processes.removeValue(forKey: runner) {
        let release = state[runner].next?.release
        if !state[runner].isHeld(by: plan) || state[runner].next?.migration?.state != .running {
          state.violations.append("a migration has outlasted its lock")
        }
        let error = Self.defect(of: release) == .migration ? "failed" : nil
        if error == nil, let release { state.migrated.insert(release.id) }
        return state[runner].changeMigration(of: plan) { if $0?.isRunning(by: token) == true { $0?.end(error: error) } }
      }
      guard let lock = state.known[runner].flatMap({ Deployment(of: runner, body: $0) })?.next, let plan = lock.plan,
        lock.migration?.hasEnded == false
      else { return }
      let token = "t\(state.tick)"
      state[runner].changeMigration(of: plan) {
        if flaw == .repeatsMigrations, $0?.state == .running { $0 = Migration(on: Self.node) }
        if $0?.start(by: token) == false { $0?.end(error: Migration.lossText) }
      }
      guard state[runner].isHeld(by: plan), state[runner].next?.migration?.isRunning(by: token) == true else { return }
      if !state.launched.insert("\(plan) \(runner)").inserted { state.violations.append("a migration has run twice") }
      state.processes[runner] = (plan, token)
    }
  }
}
