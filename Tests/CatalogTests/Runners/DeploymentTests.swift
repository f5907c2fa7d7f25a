import TestKit
import Testing

@testable import Catalog
@testable import JobModel

struct DeploymentTests {
  private static let runner = RunnerName(trusted: "r")
  private static let now = Timestamp(milliseconds: 1)

  private static func release(tree: Int, variable: Int = 0) -> Release {
    var code = RunnerCode(of: runner, files: nil, prepare: "make \(tree)")
    code.beforeUpdate = "migrate"
    var variables = RunnerVariables()
    variables.plain["V"] = String(variable)
    return Release(code: code, variables: variables)
  }

  /// What happened to a runner, as its callers saw it.
  enum Event: Equatable {
    case began(token: String, Release)
    case migrated(token: String)
    case committed(token: String)
    case abandoned(token: String)
    case rolledBack
    /// The release with which a job started.
    case started(Release)
  }

  /// Returns the first rule that a history breaks.
  private static func violation(in history: [Event]) -> String? {
    var (current, previous): (Release, Release?) = (.empty, nil)
    var open: (token: String, release: Release, isMigrated: Bool)?
    for event in history {
      switch event {
      case .began(let token, let release): open = (token, release, release.code?.tree == current.code?.tree)
      case .migrated(let token):
        guard open?.token == token else { return "a replaced deployment has advanced" }
        open?.isMigrated = true
      case .committed(let token):
        guard let done = open, done.token == token else { return "a replaced deployment has committed" }
        guard done.isMigrated else { return "a release has skipped its migration" }
        if done.release != current { (previous, current) = (current.isEmpty ? nil : current, done.release) }
        open = nil
      case .abandoned(let token):
        guard open?.token == token else { return "a replaced deployment has undone another" }
        open = nil
      case .rolledBack:
        if open == nil {
          guard let target = previous else { return "a rollback has had no target" }
          (previous, current) = (current, target)
        }
        open = nil
      case .started(let release): guard release == current else { return "a job has got the wrong release" }
      }
    }
    return nil
  }

  /// Several callers deploy at once. Any of them may stall, repeat a call, or send a step too early.
  private static func history(_ random: inout SplitMix) throws -> [Event] {
    var (deployment, tokens, events) = (Deployment(of: runner), ["unknown"], [Event]())
    let job = Job(id: JobID(trusted: "j"), callerID: "", contextID: "", payload: "", runner: runner, executor: .shell)
    for number in 0..<200 {
      let token = tokens.suffix(2).randomElement(using: &random)!
      switch Int.random(in: 0..<16, using: &random) {
      case 0, 1:
        let wanted = release(tree: .random(in: 0..<3, using: &random), variable: .random(in: 0..<2, using: &random))
        tokens.append("t\(number)")
        deployment.begin(wanted, token: "t\(number)")
        events.append(.began(token: "t\(number)", wanted))
      case 2...8:
        let step = Deployment.Step.allCases.randomElement(using: &random)!
        let migrates = deployment.needsMigration
        if (try? deployment.advance(token, to: step)) != nil, step == .updating, migrates {
          events.append(.migrated(token: token))
        }
      case 9...12: if (try? deployment.commit(token, at: now)) != nil { events.append(.committed(token: token)) }
      case 13: if (try? deployment.abandon(token)) != nil { events.append(.abandoned(token: token)) }
      case 14: if (try? deployment.rollBack(at: now)) != nil { events.append(.rolledBack) }
      default:
        let stored = try #require(Deployment(of: runner, body: deployment.body))
        #expect(stored == deployment)
        deployment = stored
      }
      events.append(.started(try #require(deployment.release(for: job))))
    }
    return events
  }

  @Test func `only the latest deployment commits, after its migration`() throws {
    var (random, commits) = (TestSeed.generator(), 0)
    for _ in 0..<30 {
      let history = try Self.history(&random)
      #expect(Self.violation(in: history) == nil, "HERO_SEED=\(TestSeed.value)")
      commits += history.count { if case .committed = $0 { true } else { false } }
    }
    #expect(commits > 30)
  }

  @Test func `the checker finds bad histories`() {
    let (first, second) = (Self.release(tree: 1), Self.release(tree: 2))
    let both: [Event] = [.began(token: "a", first), .migrated(token: "a"), .began(token: "b", second)]
    let endings: [Event] = [
      .committed(token: "a"), .committed(token: "b"), .abandoned(token: "a"), .migrated(token: "a"), .started(second),
    ]
    #expect(Self.violation(in: both) == nil)
    for ending in endings { #expect(Self.violation(in: both + [ending]) != nil) }
    #expect(Self.violation(in: [.rolledBack]) != nil)
  }

  @Test func `a repeated deployment joins its migration, and another one disowns it`() throws {
    var deployment = Deployment(of: Self.runner)
    let (release, id) = (Self.release(tree: 1), JobID(trusted: "before-update-a"))
    let job = Job(
      id: id, callerID: Deployment.migrationCaller, contextID: "", payload: "", runner: Self.runner, executor: .shell)
    deployment.begin(release, token: "a")
    try deployment.advance("a", to: .migrating, migration: id)
    deployment.begin(release, token: "b")
    #expect(deployment.next?.step == .preparing && deployment.release(for: job) == release)
    deployment.begin(Self.release(tree: 2), token: "c")
    #expect(deployment.next?.migration == nil && deployment.release(for: job) == nil)
  }

  @Test func `a user's job with the caller of migrations gets the current release`() {
    var deployment = Deployment(of: Self.runner)
    deployment.set(Self.release(tree: 1), at: Self.now)
    let job = Job(
      id: JobID(trusted: "mine"), callerID: "before_update", contextID: "", payload: "", runner: Self.runner,
      executor: .shell)
    #expect(deployment.release(for: job) == Self.release(tree: 1))
  }

  @Test func `a new variable makes a new release of the same tree`() {
    let (old, new) = (Self.release(tree: 1), Self.release(tree: 1, variable: 1))
    var deployment = Deployment(of: Self.runner)
    deployment.set(old, at: Self.now)
    deployment.begin(new, token: "a")
    #expect(old.id != new.id && old.code?.tree == new.code?.tree && !deployment.needsMigration)
  }
}
