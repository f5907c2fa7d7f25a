import JobModel

/// Orders jobs for the bulk operations of the API and the command line.
package enum JobOrder: Sendable {
  /// No job affects another.
  case any
  /// No job before its dependencies: it would see their former failure and fail again.
  case dependenciesFirst
  /// Waiting jobs before running ones, and dependents before their dependencies, so that no end starts another job.
  case dependentsFirst

  package typealias Entry = (id: JobID, isRunning: Bool, dependencies: [JobID])

  /// Groups jobs into stages, each of which must be complete before the next begins.
  package func stages(of entries: [Entry]) -> [[JobID]] {
    switch self {
    case .any: return [entries.map(\.id)]
    case .dependenciesFirst: return Self.levels(of: entries)
    case .dependentsFirst:
      return Array(Self.levels(of: entries.filter { !$0.isRunning }).reversed()) + [
        entries.filter(\.isRunning).map(\.id)
      ]
    }
  }

  private static func levels(of entries: [Entry]) -> [[JobID]] {
    let order = DependencyOrder(entries.map { ($0.id, $0.dependencies) })
    // Cycle detection at submission is bounded, so a cycle may exist.
    return (order.levels + [order.blocked]).map { $0.map { entries[$0].id } }
  }
}
