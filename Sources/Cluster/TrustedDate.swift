/// A conservative wall-clock time for deleting data permanently. The system clock may be ahead for a whole run, until a
/// time server or an operator corrects it.
///
/// A date is trusted if a previous run also reached it, or if the wall clock has tracked the monotonic clock for a day.
/// Clock readings come in as arguments.
struct TrustedDate: Sendable {
  /// How far the wall clock may drift from the monotonic clock, in milliseconds.
  private static let tolerance: Int64 = 3_600_000
  /// How long the wall clock must stay within the tolerance to be trusted, in milliseconds.
  private static let trial: Int64 = 86_400_000

  private var trusted: UInt64
  /// What both clocks showed when the trial began.
  private var start: (date: UInt64, time: Duration)

  /// - Parameters:
  ///   - former: the date as the run before knew it, in milliseconds since 1970; 0 for none.
  ///   - date: the current wall-clock time, in the same unit.
  ///   - time: the monotonic time, from any origin.
  init(former: UInt64, date: UInt64, at time: Duration) {
    trusted = former
    start = (date, time)
  }

  /// - Returns: the latest trusted date, capped at `date`.
  mutating func advance(to date: UInt64, at time: Duration) -> UInt64 {
    let counted = Int64((time - start.time) / .milliseconds(1))
    let moved = Int64(clamping: date) - Int64(clamping: start.date)
    if abs(moved - counted) > Self.tolerance {
      start = (date, time)
    } else if counted >= Self.trial {
      trusted = max(trusted, date)
      start = (date, time)
    }
    return min(trusted, date)
  }
}
