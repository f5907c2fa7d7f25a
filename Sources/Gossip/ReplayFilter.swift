/// Remembers recent packets in order to drop replays.
///
/// Replaying a packet that is too old to be remembered causes at most one more response. Its updates cannot override
/// later ones, which have a higher incarnation or a worse state, and an old acknowledgement carries the number of a
/// probe that has ended.
struct ReplayFilter: Sendable {
  /// The random nonces of recent packets, in two generations so that the older can be dropped in one step.
  private var recent: Set<UInt64> = []
  private var older: Set<UInt64> = []
  /// Nonces per generation: a few minutes of one node's traffic in a large cluster.
  static let generation = 8192

  /// Records a nonce and returns whether it is new.
  mutating func admit(_ nonce: UInt64) -> Bool {
    guard !recent.contains(nonce) && !older.contains(nonce) else { return false }
    if recent.count >= Self.generation { (older, recent) = (recent, []) }
    return recent.insert(nonce).inserted
  }
}
