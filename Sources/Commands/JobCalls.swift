import JSONRPC
import Supervisor
import Terminal

/// Calls a method for many jobs with bounded concurrency, and reports the results in job order.
struct JobCalls {
  let node: NodeConnection
  let printsJSON: Bool
  /// Sent with each call, beside the id of its job.
  var fields: JSONObject = [:]

  /// A job as `--dry-run` shows it.
  struct Subject: Sendable {
    let id: String
    let runner: String
    let status: String

    init(_ job: JSON) {
      id = job["id"]?.cell ?? ""
      runner = job[cell: "runner"]
      status = job[cell: "status"]
    }
  }

  /// The limit on concurrent calls: enough for a store's group commit, without overloading a node.
  private static let atATime = 16

  static func table(_ jobs: [Subject]) -> String {
    Table(["JOB", "RUNNER", "STATUS"], rows: jobs.map { [$0.id, $0.runner, $0.status] }).rendered
  }

  /// Returns all matching jobs, grouped by state.
  func matching(
    _ filter: JobFilter, in states: [JobStatus]
  ) async throws(CommandFailure) -> (jobs: [Subject], missing: MissingMembers) {
    var jobs: [Subject] = []
    var seen: Set<String> = []
    var missing = MissingMembers()
    let common = filter.members().filter { $0.0 != "status" } + [("limit", 1000), ("fields", ["runner", "status"])]
    for state in states {
      var cursor: String?
      repeat {
        let place = cursor.map { [("cursor", JSON.string($0))] } ?? []
        let params = JSONObject(members: common + [("status", .string(state.rawValue))] + place)
        let answer = try await node.answer(to: "jobs.query", .object(params))
        missing.add(answer)
        // A job that starts meanwhile may be found in both states.
        jobs += (answer.result["jobs"]?.elements ?? []).map(Subject.init).filter { seen.insert($0.id).inserted }
        cursor = answer.result["next"]?.stringValue
      } while cursor != nil
    }
    return (jobs, missing)
  }

  /// Looks up jobs by id.
  func described(_ ids: [String]) async throws(CommandFailure) -> [Subject] {
    var jobs: [Subject] = []
    var refusal: CommandFailure?
    await forEach(ids, "job.get") { _, answer in
      switch answer {
      case .success(let job): jobs.append(Subject(job))
      case .failure(let failure): refusal = refusal ?? failure
      }
    }
    if let refusal { throw refusal }
    return jobs
  }

  /// Applies `action` to each job and prints the outcomes. Continues after a refusal, and throws at the end.
  /// - Parameter isChosen: whether a filter selected the jobs; if so, one that has changed since is not an error.
  func make(_ action: JobAction, for ids: [String], isChosen: Bool = false) async throws(CommandFailure) {
    var tally = JobTally(asked: ids.count)
    var (last, lost): (CommandFailure?, CommandFailure?)
    await forEach(ids, action.method) { id, answer in
      switch answer {
      case .success(let result):
        tally.done += 1
        StandardStreams.out(printsJSON ? result.pretty() : "\(action.done) \(id)\n")
      case .failure(let failure) where failure.status != .refused: lost = lost ?? failure
      case .failure(let failure) where isChosen && [ErrorCode.notFound, ErrorCode.wrongState].contains(failure.code):
        tally.changed += 1
      case .failure(let failure):
        tally.refused += 1
        last = failure
        if ids.count > 1 { StandardStreams.error(failure.rendered) }
      }
    }
    if let summary = tally.summary(action) { StandardStreams.error("\(summary)\n") }
    if let lost { throw lost }
    if let failure = tally.failure(action, last: last) { throw failure }
  }

  /// - Parameter body: receives the responses in job order. Once no node is reachable, no further calls start, because
  ///   they would fail too.
  private func forEach(
    _ ids: [String], _ method: String, _ body: (String, Result<JSON, CommandFailure>) -> Void
  ) async {
    var answers: [Int: Result<JSON, CommandFailure>] = [:]
    var (started, reported, isLost) = (0, 0, false)
    await withTaskGroup(of: (Int, Result<JSON, CommandFailure>).self) { group in
      while true {
        while !isLost, started < ids.count, started - reported < Self.atATime {
          let (index, id) = (started, ids[started])
          started += 1
          group.addTask {
            let params = JSON.object(JSONObject(members: [("job_id", .string(id))] + fields.members))
            let answer = await Result.of { () async throws(CommandFailure) in try await node.call(method, params) }
            return (index, answer)
          }
        }
        guard let (index, answer) = await group.next() else { break }
        if case .failure(let failure) = answer, failure.status != .refused { isLost = true }
        answers[index] = answer
        while let next = answers.removeValue(forKey: reported) {
          body(ids[reported], next)
          reported += 1
        }
      }
    }
  }
}
