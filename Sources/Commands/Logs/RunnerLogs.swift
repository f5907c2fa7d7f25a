import JSONRPC
import Supervisor
import Synchronization
import Terminal

/// `job logs --runner NAME`: prints the output of all jobs of a runner, prefixing each line with the job's short id. It
/// discovers new jobs through cluster events.
struct RunnerLogs {
  let runner: String
  /// Fetches job output from the node and prints it.
  let copy: JobLogCopy
  /// The number of trailing lines to print of jobs that have already started.
  let tail: Int?
  /// If set, jobs created within this time are printed too, even if they have ended.
  let since: Duration?

  /// The maximum number of jobs followed at once; the others' output is printed later. Each followed job keeps up to
  /// two long polls open, for stdout and stderr.
  private static let maxConcurrent = 32

  /// Prints the last lines of the jobs that were created last.
  func latest(allowsPartial: Bool) async throws(CommandFailure) {
    let lines = Int64(min(max(tail ?? 100, 1), 1000))
    if let tail, tail > 1000 { copy.notice("warning: --tail: --runner prints at most 1000 lines, got \(tail)\n") }
    let answer = try await copy.node.answer(to: "get_runner_logs", ["actor_id": .string(runner), "lines": .int(lines)])
    // No job is followed here; the object only assigns the line prefixes.
    let labels = FollowedJobs(maxConcurrent: 1)
    for line in answer.result.elements where tail != 0 {
      let job = line["job_id"]?.cell ?? ""
      copy.print(
        Array((line["message"]?.stringValue ?? "").utf8) + [UInt8(ascii: "\n")], of: job, label: labels.label(of: job),
        stream: line["level"] == "error" ? "stderr" : "stdout")
    }
    let gaps = MissingMembers(answer).gaps(one: "its lines are missing", several: "their lines are missing")
    try Shortfall(gaps, isAllowed: allowsPartial).check()
  }

  /// Follows the runner's jobs until the program is terminated.
  func run() async throws {
    // Fail early for an unknown runner, which would never produce events.
    MissingMembers(try await copy.node.answer(to: "get_runner_status", ["actor_id": .string(runner)])).warn()
    let followed = FollowedJobs(maxConcurrent: Self.maxConcurrent)
    try await withThrowingDiscardingTaskGroup { group in
      func startFollowing(_ job: String, attempt: Int64, byEvent: Bool) {
        guard followed.recordStart(job, attempt: attempt, byEvent: byEvent) else { return }
        group.addTask {
          var next: String? = job
          var tail = byEvent ? nil : tail
          while let job = next {
            next = followed.next(after: job, attempt: try await follow(job, followed.label(of: job), tail))
            tail = nil
          }
        }
      }
      while true {
        do throws(CommandFailure) {
          // Take the event cursor before listing the running jobs, so that no start is missed.
          var cursor = try await events(after: nil)["cursor"]
          for job in try await startedJobs() { startFollowing(job.id, attempt: job.attempt, byEvent: false) }
          while true {
            let page = try await events(after: cursor)
            cursor = page["cursor"]
            for event in page["events"]?.elements ?? [] {
              startFollowing(event["job"]?.cell ?? "", attempt: event["attempt"]?.intValue ?? 1, byEvent: true)
            }
          }
        } catch {
          // `wrongState` means that the event cursor has expired. Start over with a new cursor and a new list of jobs.
          guard error.code == ErrorCode.wrongState else { throw error }
          copy.notice("hero-supervisor: jobs may be missing: their events have expired\n")
        }
      }
    }
  }

  private func events(after cursor: JSON?) async throws(CommandFailure) -> JSON {
    // The first call only gets a cursor. With the filter it would search the whole log for a match.
    guard let cursor else { return try await copy.node.call("events.list", ["limit": 1]) }
    let params: JSON = [
      "runner": .string(runner), "kinds": ["job.started"], "after": cursor, "wait_seconds": 10, "limit": 1000,
    ]
    return try await copy.node.call("events.list", params)
  }

  /// Returns the running jobs, plus the started jobs created within `since`, oldest first.
  private func startedJobs() async throws(CommandFailure) -> [(id: String, attempt: Int64)] {
    var queries: [JSONObject] = [["status": "running"]]
    if let since {
      let start = Timestamp(milliseconds: Timestamp.now.milliseconds - Int64(since / .milliseconds(1)))
      queries.append(["created_from": .string("\(start)")])
    }
    var found = JobQueryResults()
    for var query in queries {
      (query["runner"], query["fields"]) = (.string(runner), ["attempt", "status", "created_at"])
      try await found.fetch(query, from: copy.node)
    }
    var jobs: [String: (created: String, attempt: Int64)] = [:]
    for job in found.jobs where (job["attempt"]?.intValue ?? 0) > 0 {
      jobs[job["id"]?.cell ?? ""] = (job["created_at"]?.cell ?? "", job["attempt"]?.intValue ?? 1)
    }
    return jobs.sorted { ($0.value.created, $0.key) < ($1.value.created, $1.key) }.map { ($0.key, $0.value.attempt) }
  }

  /// Follows one job to its end. A refusal, e.g. for a deleted job, is printed and does not affect the others.
  /// - Returns: the last attempt whose output was printed; `nil` if unknown.
  private func follow(_ job: String, _ label: String, _ tail: Int?) async throws -> Int64? {
    do {
      let attempt = try await copy.run(job, label: label, tail: tail).attempt
      return attempt > 0 ? attempt : nil
    } catch let error as CommandFailure where error.status == .refused {
      copy.notice("\(label)  (\(error.message))\n")
      return nil
    }
  }
}

/// Which jobs of a runner are followed, and which wait for their turn.
final class FollowedJobs: Sendable {
  private struct Job {
    /// The last attempt that is known to have started, from an event or from a query.
    var attempt: Int64
    /// The last attempt whose `job.started` event has arrived; 0 if only a query has found the job so far.
    var reported: Int64
  }

  private struct State {
    /// The jobs that are followed or are in `waiting`, by id.
    var active: [String: Job] = [:]
    var waiting: [String] = []
    /// The id of the job that uses each line prefix.
    var labels: [String: String] = [:]
    /// By job id, the last attempt whose output was printed before its `job.started` event arrived. That event must not
    /// make the output print again.
    var printed: [String: Int64] = [:]
  }

  private let state = Mutex(State())
  private let maxConcurrent: Int

  init(maxConcurrent: Int) { self.maxConcurrent = maxConcurrent }

  /// Records that a job has started.
  /// - Parameter byEvent: whether an event reported the start (once per attempt), rather than a query.
  /// - Returns: whether the caller should start a new task to follow the job.
  func recordStart(_ job: String, attempt: Int64, byEvent: Bool) -> Bool {
    state.withLock { state in
      if let printed = state.printed[job], byEvent {
        if attempt >= printed { state.printed[job] = nil }
        if attempt <= printed { return false }
      }
      if let known = state.active[job] {
        state.active[job] = Job(attempt: max(known.attempt, attempt), reported: byEvent ? attempt : known.reported)
        return false
      }
      let hasFreeSlot = state.active.count - state.waiting.count < maxConcurrent
      state.active[job] = Job(attempt: attempt, reported: byEvent ? attempt : 0)
      if !hasFreeSlot { state.waiting.append(job) }
      return hasFreeSlot
    }
  }

  /// Records that a job's output has been printed.
  /// - Parameter attempt: the last attempt printed; `nil` for all known attempts.
  /// - Returns: the job to follow next: the same one if it has restarted, otherwise a waiting one, if any.
  func next(after job: String, attempt: Int64?) -> String? {
    state.withLock { state in
      guard let known = state.active[job] else { return nil }
      let printed = attempt ?? known.attempt
      if known.attempt > printed {
        // That start may have been undone, so follow the job only once more for it.
        state.active[job]?.attempt = printed
        return job
      }
      if known.reported < printed { state.printed[job] = printed }
      state.active[job] = nil
      state.labels = state.labels.filter { $0.value != job }
      return state.waiting.isEmpty ? nil : state.waiting.removeFirst()
    }
  }

  /// Returns a job's line prefix: its id, shortened to 8 characters if it is a UUID and that is unambiguous.
  func label(of job: String) -> String {
    state.withLock { state in
      let short = Self.isUUID(job) ? String(job.prefix(8)) : job
      if let other = state.labels[short], other != job { return job }
      state.labels[short] = job
      return short
    }
  }

  private static func isUUID(_ text: String) -> Bool {
    text.split(separator: "-", omittingEmptySubsequences: false).map(\.utf8.count) == [8, 4, 4, 4, 12]
  }
}
