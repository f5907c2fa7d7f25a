import JSONRPC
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

  /// Prints all steps, and then throws if one was deleted or truncated.
  func print(by copy: JobLogCopy, tail: Int? = nil) async throws {
    var failures: [CommandFailure] = []
    for id in steps {
      do {
        let step = try await copy.node.details(ofJob: id)
        Self.announce(step)
        if let reason = step["allowed_failure"]?.stringValue {
          StandardStreams.error("  allowed failure: \(reason.printable())\n")
        }
        guard copy.follows || step["attempt"] != .int(0) else { continue }
        let missing = try await copy.run(id, tail: tail).missing
        if missing > 0 { failures.append(.truncated(id, missing: missing)) }
      } catch let failure as CommandFailure where failure.code == ErrorCode.notFound {
        failures.append(.failed("step \(id) was deleted, and its output with it"))
      }
    }
    for failure in failures.dropLast() { copy.notice(failure.rendered) }
    if let last = failures.last { throw last }
  }
}
