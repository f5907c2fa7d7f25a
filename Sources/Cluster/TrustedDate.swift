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
  /// The wall-clock and monotonic readings from which the current `trial` period is measured.
  private var start: (date: UInt64, time: Duration)

  /// - Parameters:
  ///   - previousRun: the wall-clock time saved by the previous run, in milliseconds since 1970; 0 for none.
  ///   - date: the current wall-clock time, in the same unit.
  ///   - time: the monotonic time, from any origin.
  init(previousRun: UInt64, date: UInt64, at time: Duration) {
    trusted = previousRun
    start = (date, time)
  }

  /// - Returns: the latest trusted date, capped at `date`.
  mutating func advance(to date: UInt64, at time: Duration) -> UInt64 {
    let monotonicElapsed = Int64((time - start.time) / .milliseconds(1))
    let wallElapsed = Int64(clamping: date) - Int64(clamping: start.date)
    if abs(wallElapsed - monotonicElapsed) > Self.tolerance {
      start = (date, time)
    } else if monotonicElapsed >= Self.trial {
      trusted = max(trusted, date)
      start = (date, time)
    }
    return min(trusted, date)
  }
}
