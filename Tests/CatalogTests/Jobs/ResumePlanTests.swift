import Catalog
import JobModel
import Testing

struct ResumePlanTests {
  private func job(_ id: String, after: [String] = [], payload: String = "", policy: DependencyPolicy = .fail) -> Job {
    var options = JobOptions()
    options.onFailure = policy
    options.after = after.map { JobID(trusted: $0) }
    return Job(
      id: JobID(trusted: id), callerID: "", contextID: "", payload: payload, runner: RunnerName(trusted: "r"),
      executor: .shell, options: options)
  }

  private func names(_ ids: [JobID]) -> [String] { ids.map(\.rawValue) }

  @Test func `a change reruns its dependents, which are deleted first`() {
    let old = [job("a"), job("b", after: ["a"]), job("c", after: ["b"]), job("gone", after: ["c"])]
    let plan = ResumePlan(
      wanted: [old[0], job("b", after: ["a"], payload: "new"), old[2]], stored: old.map { .init($0, .completed) })
    #expect(names(plan.kept) == ["a"])
    #expect(names(plan.submitted) == ["b", "c"])
    #expect(names(plan.removed) == ["gone"])
    #expect(plan.discarded.map(\.reason) == [.changed(fields: ["payload"]), .follows(old[1].id), .removed])
    #expect(plan.deletions.map(names) == [["gone"], ["c"], ["b"]])
  }

  @Test func `a queued step stays, but not a result that predates it`() {
    let jobs = [job("a"), job("report", after: ["a"])]
    let plan = ResumePlan(wanted: jobs, stored: [.init(jobs[0], .queued), .init(jobs[1], .completed)])
    #expect(names(plan.kept) == ["a"])
    #expect(names(plan.submitted) == ["report"])
  }

  @Test func `after a retry only the times of one node are compared`() {
    let jobs = [job("a"), job("deploy", after: ["a"]), job("report", after: ["a"], policy: .run)]
    func plan(after end: JobStatus, node: String, start: Int64) -> ResumePlan {
      var stored = jobs.map { ResumePlan.Stored($0, .completed) }
      stored[0].formerEnds = [end]
      stored[0].ended = ("n1", Timestamp(milliseconds: 5))
      for index in 1...2 { stored[index].started = (node, Timestamp(milliseconds: start)) }
      return ResumePlan(wanted: jobs, stored: stored)
    }
    #expect(plan(after: .completed, node: "n1", start: 9).submitted.isEmpty)
    #expect(names(plan(after: .completed, node: "n1", start: 1).submitted) == ["deploy", "report"])
    for start: Int64 in [1, 9] {
      #expect(names(plan(after: .failed, node: "n2", start: start).submitted) == ["report"])
      #expect(names(plan(after: .completed, node: "n2", start: start).doubtful) == ["deploy"])
    }
  }

  @Test func `a step whose only change is its dependencies needs consent, unless it would run anyway`() {
    let old = [job("a"), job("b"), job("c", after: ["b"]), job("d")]
    let wanted = [old[0], job("b", after: ["a"]), job("c", after: ["a", "b"]), job("d", after: ["a"], payload: "new")]
    let plan = ResumePlan(wanted: wanted, stored: old.map { .init($0, .completed) })
    #expect(names(plan.submitted) == ["b", "c", "d"])
    #expect(names(plan.reordered) == ["b"])
  }

  @Test func `an absent step needs consent unless it is new or would run anyway`() {
    let jobs = [job("a"), job("b", after: ["a"]), job("c")]
    let stored = [ResumePlan.Stored(jobs[0], .failed)]
    #expect(names(ResumePlan(wanted: jobs, stored: stored).missing) == ["c"])
    #expect(names(ResumePlan(wanted: jobs, stored: stored, roster: [jobs[0].id, jobs[1].id]).missing) == ["b"])
  }
}
