import HeapModule

/// A topological order (Kahn's algorithm), as positions in a list. Dependencies outside the list count as met.
package struct DependencyOrder {
  /// No entry precedes one that it depends on. Among those that could come next, the first in the list does.
  package private(set) var sorted: [Int] = []
  /// The same entries, grouped by the length of their longest chain of dependencies.
  package private(set) var levels: [[Int]] = []
  /// The entries that are in a cycle or depend on one.
  package let blocked: [Int]

  package init<ID: Hashable>(_ entries: [(id: ID, dependencies: [ID])]) {
    let listed = Set(entries.map(\.id))
    var dependents: [ID: [Int]] = [:]
    var pending = [Int](repeating: 0, count: entries.count)
    var depths = pending
    for (index, entry) in entries.enumerated() {
      for dependency in entry.dependencies where listed.contains(dependency) {
        dependents[dependency, default: []].append(index)
        pending[index] += 1
      }
    }
    var ready = Heap(entries.indices.filter { pending[$0] == 0 })
    while let index = ready.popMin() {
      sorted.append(index)
      if depths[index] == levels.count { levels.append([]) }
      for next in dependents.removeValue(forKey: entries[index].id) ?? [] {
        depths[next] = max(depths[next], depths[index] + 1)
        pending[next] -= 1
        if pending[next] == 0 { ready.insert(next) }
      }
    }
    for index in entries.indices where pending[index] == 0 { levels[depths[index]].append(index) }
    blocked = entries.indices.filter { pending[$0] > 0 }
  }
}
