// Gossiped counters are bounded by the wall clock. Otherwise a hostile member could send the largest possible value,
// which nobody could override. The counters are a member's incarnation, a claim's epoch and revision, and a record's
// version.
//
// They grow by one at a time, and each step takes a packet, a disk write or an operator's action: far fewer than one
// per millisecond. Revisions and versions start at the date in milliseconds, the others at 1. So no legitimate counter
// exceeds the milliseconds since 1970, and the bound is that number plus `clockTolerance`. Because the bound keeps
// growing, any value accepted from a hostile member can be overridden a millisecond later.
//
// A bound relative to the counter's last known value would be tighter, but members know different values and would
// disagree on what to accept.

extension SWIM {
  /// The tolerated clock error, in milliseconds. Even a node whose clock starts at 1970 must accept valid counters, and
  /// a century is negligible for a 63-bit counter.
  static let clockTolerance: UInt64 = 100 * 365 * 86_400_000

  /// Returns the highest acceptable counter value.
  /// - Parameter date: the current time, in milliseconds since 1970.
  static func highestCounter(at date: UInt64) -> UInt64 { min(date + clockTolerance, MemberUpdate.maximumCounter) }

  /// An update, claim or record that was rejected because one of its counters is implausibly high.
  public struct RejectedCounter: Hashable, Sendable {
    /// What it was about, for the log: `member n1`, `runner r`, `record k`.
    public let subject: String
    /// The rejected counter value.
    public let value: UInt64
    /// The member named as the author; not verified.
    public let source: MemberName
  }
}
