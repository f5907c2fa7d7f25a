import EventLoop
import Gossip

// While a peer restarts in place, it is not accused of its silence, and calls to it wait.
extension ClusterNode {
  /// - Returns: the peer as it was before, or `nil` if it does not count as present.
  package func beginRestart(of peer: MemberName) async -> Member? {
    guard let member = await member(peer), member.isPresent else { return nil }
    restarting[peer] = member.profile.startedAt
    await gossip?.perform { swim, _ in
      swim.setExcused(peer, true)
      return []
    }
    return member
  }

  package func endRestart(of peer: MemberName) async {
    guard restarting.removeValue(forKey: peer) != nil else { return }
    restartEndTimes[peer] = .now
    let isLinked = await links?.link(to: peer) != nil
    await gossip?.perform { swim, now in
      swim.setExcused(peer, false)
      return isLinked ? [] : swim.linkLost(peer, at: now)
    }
    restartEnds.resumeAll()
  }

  /// Whether a peer is restarting in place, or was until less than `time` ago.
  package func isRestarting(_ peer: MemberName, orWasWithin time: Duration) -> Bool {
    restarting[peer] != nil || restartEndTimes[peer].map { $0.duration(to: .now) < time } == true
  }

  /// Makes calls to a restarting peer without holding them.
  /// - Returns: `nil` if there is no link to the peer, or `calls` fails.
  package func reachRestarting<Value: Sendable>(_ peer: MemberName, _ calls: @Sendable () async throws -> Value) async
    -> Value?
  {
    guard await links?.link(to: peer) != nil else { return nil }
    return try? await Self.$holdsCalls.withValue(false, operation: calls)
  }

  @TaskLocal private static var holdsCalls = true

  func awaitRestart(of peer: MemberName, atMost limit: Duration?) async throws(ClusterError) {
    guard restarting[peer] != nil, Self.holdsCalls else { return }
    if await restartEnds.waitUnlessCancelled(while: { restarting[peer] != nil }, atMost: limit) { return }
    throw Task.isCancelled ? .cancelled : .unreachable(peer, reason: "\(peer) is restarting")
  }
}
