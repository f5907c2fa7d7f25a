import EventLoop

/// Decides, round by round, which of one webhook's alerts about absent members and their consequences to hold back.
///
/// A node that reaches neither most of its cluster nor the receiver is probably the one that is cut off. Its alerts would
/// arrive when the network is back, and blame healthy peers.
struct DoubtfulAbsences {
  struct Subject {
    /// Whether the member is back, or the consequence has ended.
    let isPresent: Bool
    /// Changes with each restart of the member.
    let run: UInt64
  }

  enum Verdict { case hold, drop }

  private struct Doubt {
    let run: UInt64
    /// For how many more rounds with a reachable receiver the alert waits.
    var patience: Int
    var present = 0
    /// When two sides meet, an alert's record is overwritten, and restored a little later.
    var missing = 0
  }

  /// Once the receiver responds again, gossip has this long to find the peers.
  static let roundsToHeal = 45
  /// A request that begins during a short outage arrives after it, so a node that has lost all its peers waits first.
  private static let roundsAlone = TestDelays.capped(30)
  /// A request that is in flight ends within this time. If it succeeds, the alert needs its resolution.
  private static let roundsToDrop = TestDelays.capped(17)

  private var doubts: [String: Doubt] = [:]

  /// - Parameter pending: what each undelivered alert is about, by the alert's id.
  /// - Parameter isAlone: whether this node has lost all its peers, and at least two.
  /// - Returns: no verdict for the alerts to send.
  mutating func round(pending: [String: Subject], hasMajority: Bool, isAlone: Bool = false, reachesReceiver: Bool)
    -> [String: Verdict]
  {
    var verdicts: [String: Verdict] = [:]
    for id in doubts.keys { if pending[id] == nil { doubts[id]?.missing += 1 } else { doubts[id]?.missing = 0 } }
    doubts = doubts.filter { $0.value.missing <= Self.roundsToHeal }
    let isCutOff = !hasMajority && !reachesReceiver
    for (id, subject) in pending where doubts[id] != nil || (isCutOff || isAlone) && !subject.isPresent {
      var doubt = doubts[id] ?? Doubt(run: subject.run, patience: Self.roundsAlone)
      if isCutOff { doubt.patience = Self.roundsToHeal } else if reachesReceiver { doubt.patience -= 1 }
      doubt.present = subject.isPresent ? doubt.present + 1 : 0
      doubts[id] = doubt
      // A member that has restarted was really down.
      guard subject.run == doubt.run, subject.isPresent || doubt.patience > 0 else { continue }
      verdicts[id] = doubt.present < Self.roundsToDrop ? .hold : .drop
    }
    return verdicts
  }
}
