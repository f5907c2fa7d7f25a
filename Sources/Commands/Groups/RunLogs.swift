import JSONRPC
import Supervisor
import Terminal

/// The output of a run or an array, which is that of its jobs, one after another.
struct RunLogs {
  private let steps: [String]

  init(_ group: JobGroup) { steps = group.members.map(\.id) }

  /// Returns `nil` unless `job`, a result of `job.get`, is a run's closing job.
  init?(job: JSON?) {
    guard let job, job["run"]?["role"] == "closing" else { return nil }
    steps = job["after"]?.elements.map(\.cell) ?? []
  }

  /// Names a job, its status and its node on standard error.
  static func announce(_ job: JSON) {
    let site = JobShow.site(of: job).map { " on \($0)" } ?? ""
    StandardStreams.error("job \(job[cell: "id"]): \(JobShow.status(of: job))\(site)\n")
  }

  private typealias Prefetched = (job: JSON, chunks: [String: JSON])
  /// How many steps are read ahead in one batch, so that their lookups share a request, also those to the store.
  private static let concurrentSteps = 32
  /// With it, the logs of a batch stay below the default limit of a response, even if every byte is escaped.
  private static let prefetchedBytes = 16 << 10

  /// Has `nil` for a step that could not be read, or that is to be followed. It is then read in its turn.
  private static func prefetch(_ ids: [String], by copy: JobLogCopy, tail: Int?) async -> [Prefetched?] {
    let calls = ids.flatMap { id -> [(method: String, params: JSON)] in
      [("job.get", ["job_id": .string(id)])]
        + copy.firstRequests(for: id, tail: tail, limit: prefetchedBytes).map { ("job.logs", $0) }
    }
    guard let results = try? await copy.node.client.batch(calls) else { return ids.map { _ in nil } }
    return stride(from: 0, to: calls.count, by: 1 + copy.streams.count).map { start in
      guard let job = try? results[start].get(),
        !copy.follows || JobStatus(rawValue: job[cell: "status"])?.isFinal == true
      else { return nil }
      // The last lines may be longer than a prefetched chunk.
      let chunks = zip(copy.streams, results[(start + 1)...]).map { ($0, try? $1.get()) }
        .filter { tail == nil || $0.1?["eof"] == true }
      return (job, Dictionary(uniqueKeysWithValues: chunks).compactMapValues(\.self))
    }
  }

  /// Prints all steps, and then throws if one was deleted or truncated.
  func print(by copy: JobLogCopy, tail: Int? = nil, allowsPartial: Bool = false) async throws {
    var failures: [CommandFailure] = []
    var ahead: [Prefetched?] = []
    for (index, id) in steps.enumerated() {
      if index.isMultiple(of: Self.concurrentSteps) {
        ahead = await Self.prefetch(Array(steps[index...].prefix(Self.concurrentSteps)), by: copy, tail: tail)
      }
      do {
        let known = ahead[index % Self.concurrentSteps]
        let step = if let known { known.job } else { try await copy.node.details(ofJob: id) }
        if step["unused"] == true { continue }
        Self.announce(step)
        if let reason = step["allowed_failure"]?.stringValue {
          StandardStreams.error("  allowed failure: \(reason.printable())\n")
        }
        guard copy.follows || step["attempt"] != .int(0), step["skipped"] != true else { continue }
        let missing = try await copy.run(id, tail: tail, prefetched: known?.chunks ?? [:]).missing
        if missing > 0 { failures.append(.truncated(id, missing: missing)) }
      } catch let failure as CommandFailure where failure.code == ErrorCode.notFound {
        failures.append(.failed("step \(id) was deleted, and its output with it"))
      }
    }
    if allowsPartial { return StandardStreams.warn(failures.map(\.message)) }
    for failure in failures.dropLast() { copy.notice(failure.rendered) }
    if let last = failures.last { throw last }
  }
}
