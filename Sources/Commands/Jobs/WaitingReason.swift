import JSONRPC

/// Finds out why the job that a command waits for does not start, for the progress line.
struct WaitingReason {
  private var job: String?
  private var askedAt = ContinuousClock.now
  private var reason: String?

  /// `job.get` is expensive, and a shorter wait needs no explanation.
  private static let interval = Duration.seconds(2)

  /// Returns the latest known reason.
  /// - Parameter id: `nil` while the job is running.
  mutating func text(for id: String?, on node: NodeConnection) async -> String? {
    if id != job { (job, askedAt, reason) = (id, .now, nil) }
    guard let id, askedAt.duration(to: .now) >= Self.interval else { return reason }
    let details = try? await node.silent.call("job.get", ["job_id": .string(id)], timeout: Self.interval)
    (askedAt, reason) = (.now, details?["waiting"]?.stringValue)
    return reason
  }
}
