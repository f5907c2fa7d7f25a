import ExactText
import JobModel
import TestKit
import Testing

@testable import Catalog
@testable import Jobs
@testable import Registry

struct RunHistoryTests {
  /// The chain a, b, c and a report. Versions differ in the payload of b.
  private func version(_ payload: String) -> TemplateRun {
    func job(_ id: String, _ payload: String = "", after: [Job] = [], _ policy: DependencyPolicy = .fail) -> Job {
      var options = JobOptions()
      (options.after, options.onFailure) = (after.map(\.id), policy)
      options.runMark = RunMark(template: "t", run: RunState.id, role: id == "run" ? .closing : .step)
      return Job(
        id: JobID(trusted: id), callerID: "", contextID: "", payload: payload, runner: RunnerName(trusted: "r"),
        executor: .shell, options: options)
    }
    let a = job("a")
    let b = job("b", payload, after: [a])
    let c = job("c", after: [b])
    let steps = [a, b, c, job("report", after: [c], .run)]
    return TemplateRun(root: job("run", "hash of \(payload)", after: steps, .run), steps: steps, members: [])
  }

  private func submit(_ run: TemplateRun, starts: Bool = true) -> RunModel.Call {
    { stores in
      try await RunSubmission(stores: stores, run: run).write(starts: starts)
      _ = try await stores.step { $0.acknowledged.insert(run.root).inserted }
    }
  }

  /// A round of `PendingRuns`.
  private func settle(isOverdue: Bool) -> RunModel.Call {
    { stores in _ = try await stores.settle(stores.snapshot(RunState.id, of: .all), isOverdue: isOverdue) }
  }

  private func resume(_ run: TemplateRun) -> RunModel.Call {
    { stores in
      let records = try await stores.step { state in run.steps.compactMap { state.record($0.id) } }
      let plan = ResumePlan(wanted: run.steps, stored: records.map { ResumePlan.Stored($0.job, $0.status) })
      for id in plan.deletions.joined() { try await stores.step { $0.delete(id) } }
      let submission = RunSubmission(stores: stores, run: run)
      try await submission.reopen(of: .all)
      try await submission.write(starts: true)
    }
  }

  @Test func `concurrent calls that crash run one version once or nothing`() async {
    let (x, y) = (version("x"), version("y"))
    var outcomes: Set<JobStatus?> = []
    for seed in TestSeed.values(300) {
      let model = RunModel(seed: seed)
      await model.play([submit(x), submit(x, starts: false), submit(y), settle(isOverdue: false)], crashes: true)
      // A run is overdue only long after its calls have ended.
      for crashes in [true, false] { await model.play([settle(isOverdue: true)], crashes: crashes) }
      let state = await model.state
      let (outcome, winner) = (state.statuses[RunState.id], state.jobs[RunState.id] == x.root ? x : y)
      let hasEnded = state.statuses.values.allSatisfy { $0.isFinal }
      #expect(hasEnded && !state.hasQueuedPartialRun, "seed \(seed)")
      #expect(state.executions == (outcome == .completed ? winner.steps : []), "seed \(seed)")
      #expect(state.acknowledged.isSubset(of: outcome == .completed ? [winner.root] : []), "seed \(seed)")
      outcomes.insert(outcome)
    }
    #expect(outcomes.isSuperset(of: [.completed, .failed]))
  }

  @Test func `a repeated call completes a partial run`() async {
    let run = version("x")
    for seed in TestSeed.values(100) {
      let model = RunModel(seed: seed)
      for crashes in [true, false] { await model.play([submit(run), submit(run)], crashes: crashes) }
      let state = await model.state
      #expect(state.executions == run.steps && state.statuses[RunState.id] == .completed, "seed \(seed)")
    }
  }

  @Test func `a refused step leaves no job`() async {
    let run = version("x")
    for seed in TestSeed.values(100) {
      let model = RunModel(seed: seed, refused: JobID(trusted: "c"))
      await model.play([submit(run), submit(run), settle(isOverdue: false)], crashes: false)
      let state = await model.state
      #expect(state.jobs.isEmpty && state.executions.isEmpty && state.acknowledged.isEmpty, "seed \(seed)")
    }
  }

  @Test func `interrupted resumes keep what completed and rerun the rest once`() async {
    let (broken, fixed) = (version("bad"), version("x"))
    for seed in TestSeed.values(150) {
      let model = RunModel(seed: seed)
      await model.play([submit(broken)], crashes: false)
      for crashes in [true, true, false] {
        if seed.isMultiple(of: 2) { await model.play([settle(isOverdue: true)], crashes: true) }
        await model.play([resume(fixed)], crashes: crashes)
      }
      let state = await model.state
      let executed = state.executions.map(\.id.rawValue)
      #expect(executed == ["a", "b", "report", "b", "c", "report"], "seed \(seed)")
      #expect(state.statuses[RunState.id] == .completed && !state.hasQueuedPartialRun, "seed \(seed)")
    }
  }
}
