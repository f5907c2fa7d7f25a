/// Which waiting jobs may start while others are still on their way to the queue.
struct StartLimit: Equatable, Sendable {
  /// A place in the order in which jobs start: by priority, then by position.
  struct Rank: Comparable, Sendable {
    let priority: Int
    let position: Int64

    static func < (a: Rank, b: Rank) -> Bool { (b.priority, a.position) < (a.priority, b.position) }
  }

  /// The highest position, whatever the priority.
  var position = Int64.max
  /// The last rank; `nil` for any.
  var rank: Rank?

  static let none = StartLimit()

  /// The highest position that a job of this priority may have.
  func position(for priority: Int) -> Int64 {
    guard let rank, priority <= rank.priority else { return position }
    return priority == rank.priority ? min(position, rank.position) : .min
  }
}
