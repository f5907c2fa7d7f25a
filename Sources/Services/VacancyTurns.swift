/// Limits how many services ask the other nodes for a vacancy at once. On a busy node, hundreds of such calls would
/// all time out, and start again.
final class VacancyTurns: @unchecked Sendable {
  // @unchecked: used on the loop's thread only.

  private var free = 8
  private var waiting: [CheckedContinuation<Void, Never>] = []

  /// Waits for a turn, which the caller must `end`, and returns how long that took.
  func begin(isolation: isolated (any Actor)? = #isolation) async -> Duration {
    let begun = ContinuousClock.now
    if free > 0 { free -= 1 } else { await withCheckedContinuation { waiting.append($0) } }
    return begun.duration(to: .now)
  }

  func end() {
    if waiting.isEmpty { free += 1 } else { waiting.removeFirst().resume() }
  }
}
