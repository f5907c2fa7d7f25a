import EventLoop

/// Decides, round by round, which of one webhook's alerts about absent members to hold back.
///
/// A node that reaches neither most of its cluster nor the receiver is probably the one that is cut off. Its alerts would
/// arrive when the network is back, and blame healthy peers.
struct DoubtfulAbsences {
  struct Subject {
    let isPresent: Bool
    /// Changes with each restart.
    let run: UInt64
  }

  enum Verdict { case hold, drop }

  /// Once the receiver responds again, gossip has this long to find the peers.
  static let roundsToHeal = 45
  /// A request that is in flight ends within this time. If it succeeds, the alert needs its resolution.
  private static let roundsToDrop = TestDelays.capped(17)

  private var doubts: [String: (run: UInt64, reachable: Int, present: Int)] = [:]

  /// - Parameter pending: the member that each undelivered alert is about, by the alert's id.
  /// - Returns: no verdict for the alerts to send.
  mutating func round(pending: [String: Subject], hasMajority: Bool, reachesReceiver: Bool) -> [String: Verdict] {
    var verdicts: [String: Verdict] = [:]
    let before = doubts
    doubts = [:]
    for (id, subject) in pending where before[id] != nil || !(hasMajority || reachesReceiver || subject.isPresent) {
      var doubt = before[id] ?? (run: subject.run, reachable: 0, present: 0)
      if reachesReceiver { doubt.reachable += 1 }
      doubt.present = subject.isPresent ? doubt.present + 1 : 0
      // A member that has restarted was really down.
      guard subject.run == doubt.run, subject.isPresent || doubt.reachable < Self.roundsToHeal else { continue }
      doubts[id] = doubt
      verdicts[id] = doubt.present < Self.roundsToDrop ? .hold : .drop
    }
    return verdicts
  }
}
