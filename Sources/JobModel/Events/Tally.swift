import Synchronization

/// A counter for each case of an enumeration: the samples of a metric with one label.
public final class Tally<Label: CaseIterable & Hashable & Sendable>: Sendable {
  private let counts = Mutex<[Label: Int]>([:])

  package func add(_ label: Label) { counts.withLock { $0[label, default: 0] += 1 } }

  /// Every case with its count, zeros included, in the order of declaration.
  public var all: [(label: Label, count: Int)] {
    counts.withLock { counts in Label.allCases.map { ($0, counts[$0] ?? 0) } }
  }
}
