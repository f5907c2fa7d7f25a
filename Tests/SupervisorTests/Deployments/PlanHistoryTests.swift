import ExactText
import Gossip
import JSONRPC
import TestKit
import Testing

@testable import Catalog
@testable import Deployments

/// Users deploy and roll back at the same time, while drivers, owners and the migrating node fail at any point.
struct PlanHistoryTests {
  private struct Admin: CatalogAccess {
    let runners: Set<RunnerName>? = nil
    let caller: CallerName? = nil
    let isAdmin = true
    let limitedSince: Timestamp? = nil
  }

  private struct History {
    let cluster: SimulatedCluster
    var random: SeededGenerator
    var plans: [DeploymentPlan] = []
    /// Plans that a node has made, but has not stored yet.
    var unstored: [DeploymentPlan] = []
    var drivers: [String: PlanDriver] = [:]
    var undone: Set<String> = []
    var count = 0

    init(seed: UInt64, flaw: SimulatedCluster.Flaw?) {
      (cluster, random) = (SimulatedCluster(seed: seed, flaw: flaw), SeededGenerator(seed: seed))
    }

    private var runner: RunnerName { mutating get { SimulatedCluster.runners.randomElement(using: &random)! } }
    private func record(_ runner: RunnerName) -> Deployment { cluster.state.withLock { $0[runner] } }

    /// Makes a plan as `config.apply` does.
    mutating func apply() throws {
      var runners = Bool.random(using: &random) ? SimulatedCluster.runners : [runner]
      let holders = Set(runners.compactMap { record($0).next?.plan })
      let halted = plans.first { holders == [$0.id] && $0.progress.finalOutcome == .halted }
      guard holders.isEmpty || halted != nil else { return }
      runners = Set(runners + (halted?.parts.map(\.runner) ?? [])).sorted()
      count += 1
      var terms = DeploymentPlan.Terms(id: "p\(count)")
      terms.keepsOnFailure = Int.random(in: 0..<4, using: &random) == 0
      var plan = DeploymentPlan(terms, .apply, by: PlanAuthor(named: "key", Admin()), at: .now, parts: [])
      for runner in runners {
        let (known, defects) = (record(runner), SimulatedCluster.Defect.allCases + Array(repeating: .none, count: 6))
        let release = SimulatedCluster.release(count, defects.randomElement(using: &random)!, of: runner)
        plan.parts.append(
          .init(runner: runner, number: known.nextNumber, parent: nil, before: known.current, after: release))
        plan.parts[plan.parts.count - 1].migrates = true
        var change = PlannedChange(
          "service", ExactText(runner.rawValue), action: "update",
          from: try SimulatedCluster.service(of: runner, with: cluster.state.withLock { $0.services[runner] }),
          to: try SimulatedCluster.service(of: runner, with: release), owners: (nil, nil))
        change.inherited = halted?.begun.first { $0.title == change.title }?.original
        plan.changes.append(change)
      }
      plan.inherited = halted?.id
      unstored.append(plan)
    }

    mutating func rollBack(_ runner: RunnerName) {
      guard let id = record(runner).next?.plan else { return }
      cluster.state.withLock { $0[runner].requestUndo(of: id, by: "user") }
      if record(runner).next?.undoneBy != nil { undone.insert(id) }
    }

    mutating func drive(_ index: Int, isFaulty: Bool) async throws {
      let plan = plans[index]
      // A new owner has a new driver.
      var driver =
        isFaulty && Int.random(in: 0..<6, using: &random) == 0 ? PlanDriver() : drivers[plan.id] ?? PlanDriver()
      let next = await driver.advance(plan, in: cluster)
      let dies = isFaulty && Int.random(in: 0..<5, using: &random) == 0
      drivers[plan.id] = dies ? nil : driver
      if !dies { plans[index] = try #require(DeploymentPlan(id: next.id, body: next.body)) }
    }

    mutating func step(isFaulty: Bool) async throws {
      let runner = runner
      cluster.state.withLock { $0.tick += 1 }
      switch Int.random(in: isFaulty ? 0..<100 : 12..<100, using: &random) {
      case 0..<7: try apply()
      case 7..<9: rollBack(runner)
      case 9..<12: cluster.state.withLock { ($0.isNodeDown, $0.processes) = (true, [:]) }
      case 12..<24: cluster.state.withLock { $0.isNodeDown = false }
      case 24..<30:
        if !unstored.isEmpty { plans.append(unstored.remove(at: .random(in: unstored.indices, using: &random))) }
      case 30..<45: cluster.state.withLock { $0.known[runner] = $0.records[runner] }
      case 45..<58: cluster.migrate(runner)
      default:
        let open = plans.indices.filter { PlanDriver.hasWork(plans[$0], in: cluster) }
        if let index = open.randomElement(using: &random) { try await drive(index, isFaulty: isFaulty) }
      }
    }

    /// Returns the rules that it has broken.
    mutating func play() async throws -> [String] {
      for _ in 0..<400 { try await step(isFaulty: true) }
      cluster.state.withLock { $0.isFaulty = false }
      for _ in 0..<3 {
        for _ in 0..<600 where !unstored.isEmpty || plans.contains(where: { PlanDriver.hasWork($0, in: cluster) }) {
          try await step(isFaulty: false)
        }
        for runner in SimulatedCluster.runners { rollBack(runner) }
        cluster.state.withLock { $0.known = $0.records }
      }
      return cluster.state.withLock { $0.violations } + violationsAtEnd
    }

    private var violationsAtEnd: [String] {
      var found = plans.filter { $0.progress.step != .ended }.map { "\($0.id) is stuck at \($0.progress.step)" }
      let successes = plans.filter { $0.progress.outcome == .succeeded }
      found += successes.filter { undone.contains($0.id) }.map { "\($0.id) has succeeded despite its rollback" }
      for runner in SimulatedCluster.runners {
        let known = record(runner)
        let (service, template) = cluster.state.withLock { ($0.services[runner], $0.templates[runner]) }
        let latest = successes.compactMap { $0.part(of: runner) }.max { $0.number < $1.number }
        if known.next != nil { found.append("\(runner) is still locked") }
        if known.current != latest?.after ?? .empty { found.append("\(runner) lacks its latest successful release") }
        if known.latestSuccess?.number != latest?.number { found.append("the history of \(runner) is wrong") }
        if [service, template].contains(where: { $0 ?? .empty != known.current }) {
          found.append("\(runner) mixes releases")
        }
        if successes.contains(where: { SimulatedCluster.defect(of: $0.part(of: runner)?.after) != .none }) {
          found.append("a bad release of \(runner) has succeeded")
        }
      }
      return found
    }
  }

  @Test func `every plan ends on one working release, and migrates at most once`() async throws {
    var outcomes: [PlanProgress.Outcome: Int] = [:]
    for seed in TestSeed.values(60) {
      var history = History(seed: seed, flaw: nil)
      let violations = try await history.play()
      #expect(violations.isEmpty, "seed \(seed)")
      for outcome in history.plans.compactMap(\.progress.outcome) { outcomes[outcome, default: 0] += 1 }
    }
    #expect(outcomes.count == 4, "\(outcomes)")
  }

  @Test(arguments: SimulatedCluster.Flaw.allCases)
  func `the checks notice a missing rule`(flaw: SimulatedCluster.Flaw) async throws {
    for seed: UInt64 in 1...100 {
      var history = History(seed: seed, flaw: flaw)
      if try await !history.play().isEmpty { return }
    }
    Issue.record("no history has broken a rule")
  }

  @Test func `a node that is behind holds up no deployment, unless it is the only one`() {
    let (a, b) = (NodeName(trusted: "a"), NodeName(trusted: "b"))
    let reports = [CodeProgress(node: a, state: .ready), CodeProgress(node: b, state: .preparing)]
    #expect(Preparation(reports).pending == [b])
    #expect(Preparation(reports, lagging: [b]).nodes.map(\.state) == [.ready, .absent])
    #expect(Preparation(reports, lagging: [a, b]).pending == [b])
  }

  @Test func `a service fails a deployment only after lasting trouble, and only if it has worked`() {
    let (name, start) = (ServiceName(trusted: "web"), ContinuousClock.now)
    var watch = ServiceWatch()
    func verdict(_ state: ServiceCondition.State, after seconds: Int, excused: Set<ServiceName> = [])
      -> ServiceWatch.Verdict
    {
      watch.verdict(on: [ServiceCondition(name, state)], excused: excused, at: start + .seconds(seconds))
    }
    #expect(
      [verdict(.troubled, after: 0), verdict(.changing, after: 2), verdict(.troubled, after: 4)] == [
        .pending, .pending, .pending,
      ])
    #expect(verdict(.troubled, after: 8) == .fails(reason: "service web is "))
    #expect(verdict(.troubled, after: 8, excused: [name]) == .works)
  }
}
