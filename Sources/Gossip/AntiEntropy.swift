import EventLoop

/// Detects members whose state differs and starts a push-pull with them.
///
/// Acknowledgements carry an eight-byte digest of the whole state, so each member compares itself with a peer whenever
/// one of its probes is answered. If digests differ while no update is spreading, an update was lost. While they match,
/// no member sends its full state, so idle traffic grows with neither the cluster nor its runners.
struct AntiEntropy: Sendable {
  /// Seed addresses. A seed is contacted periodically unless a present (alive or suspected) member has its address.
  var seeds: [MemberAddress] = []
  /// When a peer's digest last matched this member's.
  private var agreedAt: Duration?
  /// The earliest time at which a digest mismatch may start another push-pull.
  private var nextPushPull: Duration
  /// The backoff between push-pulls that a digest mismatch starts. It is reset when digests match again.
  private var delay: RetryDelay

  init(at now: Duration, settings: GossipSettings) {
    (nextPushPull, delay) = (now, RetryDelay(from: settings.probeInterval, upTo: settings.pushPullInterval))
  }

  /// Compares the digest in a peer's acknowledgement with the local one; starts a push-pull if they differ.
  mutating func compare(_ theirs: UInt64, with mine: UInt64, of peer: MemberName, _ context: inout ProtocolContext) {
    if mine == theirs {
      agreedAt = context.now
      delay.reset()
    } else if context.now >= nextPushPull, let member = context.members[peer] {
      // Back off exponentially in case the push-pull does not help.
      nextPushPull = context.now + delay.next()
      context.emit(.pushPull(with: member.profile.address))
    }
  }

  /// Runs the periodic push-pull with a random peer, unless a digest matched recently. It is the fallback for a cluster
  /// that never stops changing, where digests are no help. Also contacts a failed member and a seed that is not a
  /// present member, so that partitions heal even if members have changed their addresses.
  func pushPull(_ context: inout ProtocolContext) {
    let interval = context.settings.pushPullInterval(members: context.members.presentCount)
    if agreedAt.map({ context.now - $0 > interval }) ?? true {
      for name in context.generator.choose(1, of: context.members.presentOthers) {
        context.emit(.pushPull(with: context.members[name]!.profile.address))
      }
    }
    // `gone` also holds members that left on purpose. Look for a failed one in a small sample instead of scanning all.
    let gone = context.generator.choose(4, of: context.members.gone)
    if let failed = gone.compactMap({ context.members[$0] }).first(where: { $0.state == .failed }) {
      context.emit(.pushPull(with: failed.profile.address))
    }
    guard !seeds.isEmpty else { return }
    let others = context.members.presentOthers.map { context.members[$0]!.profile.address }
    let known = Set(others).union([context.me.profile.address])
    if let seed = seeds.filter({ !known.contains($0) }).randomElement(using: &context.generator) {
      context.emit(.pushPull(with: seed))
    }
  }
}
