import JSONRPC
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

  private static func job(_ id: String = "j", caller: String = "") -> Job {
    Job(id: JobID(trusted: id), callerID: caller, contextID: "", payload: "", runner: runner, executor: .shell)
  }

  private static func deployment(of trees: Int...) -> Deployment {
    var deployment = Deployment(of: runner)
    for tree in trees { deployment.set(release(tree: tree), at: now) }
    return deployment
  }

  @Test func `a migration that version 0.6.0 has queued never runs, unlike a user's job with its caller`() {
    let deployment = Self.deployment(of: 1)
    #expect(deployment.release(for: Self.job("before-update-a", caller: "before_update")) == nil)
    #expect(deployment.release(for: Self.job("mine", caller: "before_update")) == Self.release(tree: 1))
  }

  @Test func `a migration is not shown as failed if it was cancelled before its start`() {
    var (cancelled, failed) = (Migration(on: NodeName(trusted: "n")), Migration(on: NodeName(trusted: "n")))
    #expect(cancelled.shown["state"] == "waiting")
    cancelled.cancel(because: "the node was lost")
    failed.start(by: "task")
    failed.end(error: "the node was lost")
    #expect(cancelled.shown.isNull && failed.shown["state"] == "failed")
  }

  @Test func `a new variable makes a new release of the same tree, which is migrated`() {
    let (old, new) = (Self.release(tree: 1), Self.release(tree: 1, variable: 1))
    #expect(old.id != new.id && old.code?.tree == new.code?.tree)
    #expect(Self.deployment(of: 1).needsMigration(to: new) && !Self.deployment(of: 1).needsMigration(to: old))
  }

  @Test func `a step keeps its release through several deployments, until that is dropped`() {
    var deployment = Self.deployment(of: 1, 2, 3, 4)
    deployment.addFinished("p", parent: nil)
    let step = Self.job().with(release: Self.release(tree: 1).id)
    #expect(deployment.release(for: step) == Self.release(tree: 1) && step == Self.job())
    #expect(deployment.release(for: Self.job()) == Self.release(tree: 4))
    let ids: Set = [Self.release(tree: 1).id]
    // A step that arrives after the first review saves the release and its tree.
    for (unused, hasTree) in [(ids, false), ([], true), (ids, false)] {
      deployment.review(kept: ids, unused: unused)
      #expect(deployment.releasesWithTrees.contains(Self.release(tree: 1)) == hasTree)
      #expect(deployment.release(for: step) == Self.release(tree: 1))
      #expect(Deployment(of: Self.runner, body: deployment.body) == deployment)
    }
    deployment.review(kept: ids, unused: ids)
    #expect(deployment.release(for: step) == nil && deployment.idle.isEmpty)
  }

  @Test func `an idle release that returns is reviewed anew`() {
    var deployment = Self.deployment(of: 1, 2, 3)
    deployment.review(kept: [Self.release(tree: 1).id], unused: [Self.release(tree: 1).id])
    for tree in [1, 4, 5] { deployment.set(Self.release(tree: tree), at: Self.now) }
    #expect(deployment.releasesWithTrees.contains(Self.release(tree: 1)))
  }

  @Test func `failures do not push the successful entries out of the history`() {
    var deployment = Deployment(of: Self.runner)
    for number in 1...40 {
      let part = DeploymentPlan.Part(runner: Self.runner, number: number, parent: nil, before: .empty, after: .empty)
      #expect(deployment.lock(for: "p\(number)", part, inheriting: nil) == true)
      deployment.unlock("p\(number)", as: number <= 15 ? .succeeded : .failed)
    }
    #expect(deployment.history.map(\.number) == Array(6...15) + Array(31...40))
  }

  @Test func `an unfinished deployment of version 0.6.0 counts as halted`() throws {
    let next: JSON = ["release": .object(Self.release(tree: 2).members), "token": "a", "step": "updating"]
    let body = JSON.object(["current": .object(Self.release(tree: 1).members), "next": next]).serialized()
    var deployment = try #require(Deployment(of: Self.runner, body: body))
    #expect(deployment.next?.stage == .halted && deployment.arriving == nil)
    try deployment.rollBack(at: Self.now)
    #expect(deployment.next == nil && deployment.current == Self.release(tree: 1))
  }

  @Test(arguments: [
    (["a/link": "../.venv/b"], true), (["link": "../x"], false), (["link": "/etc"], false), (["a/l": "b/../.."], false),
    (["a": "b", "a/l": "../c"], false), (["../l": "x"], false), (["a/l": ".."], false),
  ])
  func `no link leads out of the code, also by a chain`(links: [String: String], isValid: Bool) {
    let code: JSON = ["links": .object(JSONObject(members: links.map { ($0.key, .string($0.value)) }))]
    #expect((Release(stored: ["code": code], of: Self.runner) != nil) == isValid)
  }
}
