/// The round-robin order of probe targets. It is reshuffled after each round, and bounds the time until a failure is
/// detected (SWIM, §4.3).
struct ProbeOrder: Sendable {
  /// All targets, in the order of this round.
  private(set) var names: [MemberName] = []
  private var nextIndex = 0

  /// Inserts a member at a random position in the remainder of this round.
  mutating func insert(_ name: MemberName, using generator: inout some RandomNumberGenerator) {
    names.append(name)
    names.swapAt(names.count - 1, Int.random(in: nextIndex..<names.count, using: &generator))
  }

  mutating func remove(_ name: MemberName) {
    guard var index = names.firstIndex(of: name) else { return }
    // The names before `nextIndex` were probed in this round. Move the name out of that part first, so that the swap
    // with the last name cannot put an unprobed one into it.
    if index < nextIndex {
      nextIndex -= 1
      names.swapAt(index, nextIndex)
      index = nextIndex
    }
    names.swapAt(index, names.count - 1)
    names.removeLast()
  }

  /// Returns the next target, or `nil` if there are none.
  mutating func take(using generator: inout some RandomNumberGenerator) -> MemberName? {
    guard !names.isEmpty else { return nil }
    if nextIndex >= names.count { shuffle(using: &generator) }
    defer { nextIndex += 1 }
    return names[nextIndex]
  }

  /// Begins another round.
  mutating func shuffle(using generator: inout some RandomNumberGenerator) {
    names.shuffle(using: &generator)
    nextIndex = 0
  }
}
