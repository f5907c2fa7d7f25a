import Glibc

/// The intervals, timeouts and fan-outs of the gossip protocol.
///
/// `lan` follows the LAN profile of HashiCorp's memberlist library, except where that was measured to be too slow. In a
/// cluster of five, memberlist's values detected a silent host in 5.8 s (median) and 8.6 s (worst case); four parallel
/// probes and a shorter suspicion reduce that to 3.6 s and 4.3 s.
public struct GossipSettings: Hashable, Sendable {
  /// How long a probe may go unanswered before its target is suspected.
  public var probeInterval: Duration
  /// How many probes each member starts per `probeInterval`, and so how often each is probed on average.
  public var parallelProbes: Int
  /// The timeout of a direct probe, after which proxies are asked. It is well above a round trip, so that a target that
  /// stalls briefly on a busy machine still responds in time.
  public var probeTimeout: Duration
  /// The number of proxies per indirect probe (SWIM, §3.1: k = 3 makes false alarms rare even at 10 % loss).
  public var indirectProbes: Int
  /// The interval between the three pings that a member is sent when its peer link breaks, to find out whether it
  /// crashed. It has three such intervals to respond: many round trips within a site, yet a fraction of a second.
  public var crashPingInterval: Duration
  /// The interval between gossip rounds. Updates are also piggybacked on probes.
  public var gossipInterval: Duration
  /// The number of peers that receive each gossip round.
  public var gossipFanout: Int
  /// The maximum number of packets per peer and gossip round. With the `lan` values, a member's rounds carry about a
  /// thousand claims a second to each peer, and send about 170 kB a second at most.
  public var gossipPackets: Int
  /// How long a failed member still receives gossip: it may be alive and unaware that it was declared failed.
  public var gossipToTheDead: Duration
  /// Scales the minimum suspicion timeout, which is this × max(0.6, log₁₀(members)) × `probeInterval`.
  public var suspicionMultiplier: Double
  /// The timeout of an unconfirmed suspicion, as a multiple of the minimum (Lifeguard, §III-B).
  public var suspicionMaximumMultiplier: Double
  /// The number of independent confirmations that reduce a suspicion timeout to its minimum.
  public var suspicionConfirmations: Int
  /// Scales how many times each member transmits an update, which is this × max(2, ⌈log₁₀(members + 1)⌉).
  public var retransmitMultiplier: Double
  /// The cap on the local health score. Probe intervals and timeouts scale by score + 1 (Lifeguard, §III-A).
  public var maximumHealthScore: Int
  /// Whether every ping to a suspect carries the suspicion (Lifeguard, §III-C, "buddy system").
  public var usesBuddySystem: Bool
  /// How late a timer may fire before this member assumes that it was stopped or starved, and extends its deadlines
  /// instead of suspecting peers. It is above the usual scheduling delay of a busy machine.
  public var pauseTolerance: Duration
  /// The interval between push-pulls with a random peer, which are skipped while digests match.
  public var pushPullInterval: Duration
  /// Members that are gone are forgotten after this time.
  public var reapAfter: Duration
  /// With a store for each node: for how long a majority must not have heard from a node before its work is taken over.
  package var nodeLease = Duration.seconds(20)
  /// Whether the members that are `Voters` outlast `reapAfter`.
  package var keepsVoters = false

  /// One data centre.
  public static let lan = GossipSettings(
    probeInterval: .seconds(1), parallelProbes: 4, probeTimeout: .milliseconds(500), indirectProbes: 3,
    crashPingInterval: .milliseconds(50),
    gossipInterval: .milliseconds(200), gossipFanout: 3, gossipPackets: 8, gossipToTheDead: .seconds(30),
    suspicionMultiplier: 3.5, suspicionMaximumMultiplier: 6, suspicionConfirmations: 2,
    retransmitMultiplier: 4, maximumHealthScore: 8,
    usesBuddySystem: true, pauseTolerance: .milliseconds(500), pushPullInterval: .seconds(30),
    reapAfter: .seconds(72 * 3600))

  /// Several data centres: round trips of a tenth of a second, and network outages of several seconds.
  public static let wan = {
    var settings = lan
    settings.probeInterval = .seconds(5)
    settings.probeTimeout = .seconds(3)
    settings.crashPingInterval = .milliseconds(300)
    settings.gossipInterval = .milliseconds(500)
    settings.gossipFanout = 4
    settings.gossipToTheDead = .seconds(60)
    settings.suspicionMultiplier = 6
    settings.pushPullInterval = .seconds(60)
    settings.nodeLease = .seconds(60)
    return settings
  }()

  /// One machine: no loss, round trips of microseconds.
  public static let local = {
    var settings = lan
    settings.probeTimeout = .milliseconds(200)
    settings.gossipInterval = .milliseconds(100)
    settings.gossipToTheDead = .seconds(15)
    settings.suspicionMultiplier = 3
    settings.retransmitMultiplier = 2
    settings.pushPullInterval = .seconds(15)
    return settings
  }()
}

extension GossipSettings {
  /// How many times a suspect is pinged just before its suspicion expires, in case its refutation was lost. Once is
  /// enough in a large cluster: refutations are retransmitted more often there and rarely miss anyone, and the suspect
  /// would otherwise get four pings from every member.
  func finalPings(members: Int) -> Int { members <= 100 ? 4 : 1 }

  /// The time for an update to reach thousands of members: log₄(members) rounds plus a margin.
  var convergenceTime: Duration { gossipInterval * 15 }

  /// Scales the interval with the cluster's size, as memberlist does, because the state grows with it: each doubling
  /// beyond 32 members adds one `pushPullInterval`.
  func pushPullInterval(members: Int) -> Duration {
    pushPullInterval * max(1, (log2(Double(members) / 32)).rounded(.up) + 1)
  }

  /// Whether a departed member or a removed claim is too old to be learned by a member that does not have it.
  ///
  /// Members reap an entry at different times, and gossip carries the age that the entry had when it was queued. So the
  /// limit is a thousandth (about four minutes) below `reapAfter`; otherwise members would keep restoring the entry at
  /// those that have just reaped it.
  /// - Parameter age: seconds since the member departed or the claim was removed.
  func isTooOldToLearn(age: UInt32) -> Bool { .seconds(age) >= reapAfter - reapAfter / 1000 }

  /// How many times each member transmits an update in a cluster of the given size.
  func retransmissions(members: Int) -> Int {
    Int(retransmitMultiplier * max(2, logarithm(members + 1).rounded(.up)))
  }

  /// The shortest time that a suspicion lasts.
  func suspicionMinimum(members: Int) -> Duration {
    probeInterval * (suspicionMultiplier * max(0.6, logarithm(members)))
  }

  private func logarithm(_ members: Int) -> Double { members > 1 ? log10(Double(members)) : 0 }
}
