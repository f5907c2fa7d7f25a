import EventLoop

/// Tells each `always` job how its dependencies ended.
package struct RunOutcomes: Sendable {
  let routing: any JobRouting
  let loop: EventLoop

  package init(routing: any JobRouting, loop: EventLoop) { (self.routing, self.loop) = (routing, loop) }

  /// The highest of a run's steps is that of the run.
  private enum Status: Comparable { case completed, unknown, failed, stopped }
  /// A step that never ran because of another, or of a stop, is not at fault.
  private typealias End = (status: Status, isAtFault: Bool)

  /// Linux refuses a variable of 128 KiB. Only the full ids of unrelated jobs can be that long.
  private static let maximumNameBytes = 100_000
  /// No further lookup begins after this time, since the job holds a slot meanwhile.
  private static let patience = Duration.seconds(5)

  package func variables(for job: Job) async -> [VariableName: String] {
    let ids = job.options?.after ?? []
    let deadline = ContinuousClock.now + Self.patience
    let ends: [End] = await ids.concurrentMap(atOnce: 64, on: loop) { id -> End in
      guard ContinuousClock.now < deadline, let end = try? await self.end(of: id) else { return (.unknown, false) }
      return end
    }
    let prefix = job.runPrefix
    var names = ""
    for (id, end) in zip(ids, ends) where end.isAtFault {
      guard names.utf8.count < Self.maximumNameBytes else {
        names += " ..."
        break
      }
      let bytes = id.rawValue.utf8
      if !names.isEmpty { names += " " }
      names += String(decoding: bytes.dropFirst(bytes.starts(with: prefix) ? prefix.count : 0), as: UTF8.self)
    }
    let status = ends.map { $0.status }.max() ?? .completed
    return [VariableName(trusted: "HERO_RUN_STATUS"): "\(status)", VariableName(trusted: "HERO_FAILED_STEPS"): names]
  }

  private func end(of id: JobID) async throws(SupervisorError) -> End {
    let summary = try await routing.summary(id)
    if summary.status == .completed { return (.completed, false) }
    guard summary.status.isFinal else { return (.unknown, false) }
    let cause = try? await routing.details(id, of: .all).history.lastTransition?.cause
    return cause == .stopped ? (.stopped, summary.startedAt != nil) : (.failed, cause != .dependency)
  }
}
