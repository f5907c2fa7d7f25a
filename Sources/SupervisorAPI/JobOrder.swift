import Supervisor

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

  /// Groups jobs by their depth in the dependency graph (Kahn's algorithm), keeping their order within each level.
  private static func levels(of entries: [Entry]) -> [[JobID]] {
    let selected = Set(entries.map(\.id))
    var dependents: [JobID: [Int]] = [:]
    var pending = [Int](repeating: 0, count: entries.count)
    for (index, entry) in entries.enumerated() {
      for dependency in entry.dependencies where selected.contains(dependency) {
        dependents[dependency, default: []].append(index)
        pending[index] += 1
      }
    }
    var levels: [[Int]] = []
    var level = entries.indices.filter { pending[$0] == 0 }
    while !level.isEmpty {
      levels.append(level)
      var next: [Int] = []
      for index in level.flatMap({ dependents[entries[$0].id] ?? [] }) {
        pending[index] -= 1
        if pending[index] == 0 { next.append(index) }
      }
      level = next.sorted()
    }
    // Cycle detection at submission is bounded, so a cycle may exist.
    levels.append(entries.indices.filter { pending[$0] > 0 })
    return levels.map { $0.map { entries[$0].id } }
  }
}
