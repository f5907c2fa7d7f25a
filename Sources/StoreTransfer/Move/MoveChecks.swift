import Supervisor

/// What the checks before a move have found out.
struct MoveChecks: Sendable {
  var members: [(node: NodeName, report: MoveReport)] = []
  /// One for each member.
  var trials: [MoveTrial] = []
  /// The services that will stop.
  var services: [ServiceName] = []

  private static let maximumListedServices = 20

  var nodes: [NodeName] { members.map(\.node) }

  func total(_ count: (MoveReport) -> Int) -> Int { members.reduce(0) { $0 + count($1.report) } }

  /// What the move will break, unless the operator acts first.
  var warnings: [String] {
    var warnings: [String] = []
    let finished = total(\.finishedJobs)
    if members.count > 1, let limit = members.map(\.report.retainedJobs).min(), finished > limit {
      warnings.append(
        "retention.max_jobs (\(limit)) will apply to the whole cluster, and delete the oldest \(finished - limit) "
          + "finished jobs; raise it on every node first to keep them")
    }
    let bytes = zip(members, trials).reduce(0) { $0 + ($1.1.bytes ?? $1.0.report.bytes) }
    if members.count > 1, let limit = trials.compactMap(\.retainedBytes).min(), bytes > limit {
      warnings.append(
        "retention.max_bytes (\(sizeText(limit))) will apply to the whole cluster, which has about \(sizeText(bytes)), "
          + "and delete the oldest finished jobs; raise it on every node first to keep them")
    }
    if !services.isEmpty {
      let (listed, rest) = (services.prefix(Self.maximumListedServices), services.count - Self.maximumListedServices)
      warnings.append(
        "these services stop until the move has ended: \(listed.map(\.rawValue).joined(separator: ", "))"
          + "\(rest > 0 ? " and \(rest) more" : ""); the database and its pooler or proxy must not be among them")
    }
    return warnings
  }
}
