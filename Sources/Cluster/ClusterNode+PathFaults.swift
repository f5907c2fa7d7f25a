import EventLoop
import Gossip
import Logging

// Monitors connectivity to peers and reports faults in the log and as events.

extension ClusterNode {
  /// The polling interval. A fault is an absence of traffic, so no event signals it.
  private static let interval = Duration.seconds(5)

  /// Checks certificate expiry and connectivity periodically until the node closes.
  func watchLinks() async {
    while (try? await loop.sleep(for: Self.interval)) != nil, !isClosed {
      // Poll for expiry instead of setting a timer, because the wall clock may be adjusted.
      await links?.endExpired(at: MonotonicClock.wallMilliseconds / 1000)
      await checkLinks()
    }
  }

  /// The current connectivity faults between this node and its peers.
  public var pathFaults: [PathFault] { faults.current }

  /// How long this node has had no link to any present peer; `nil` if it has a link or there are no peers.
  public var isolation: Duration? { faults.isolatedSince.map { MonotonicClock.now - $0 } }

  func checkLinks() async {
    guard let gossip else { return }
    let linked = Set(await linked)
    var views: [PathFaults.View] = []
    for member in await gossip.membership.members where member.isPresent && member.name != name {
      views.append(
        PathFaults.View(
          peer: member.name, hasLink: linked.contains(member.name), failure: dialFailures[member.name] ?? "",
          packets: await gossip.packetLoss(with: member.name)))
    }
    // Drop the dial errors of peers that now have a link or are gone.
    let unlinked = Set(views.filter { !$0.hasLink }.map(\.peer))
    dialFailures = dialFailures.filter { unlinked.contains($0.key) }
    let report = faults.update(views, at: MonotonicClock.now)
    if !report.toLog.isEmpty {
      logger.warning(
        "traffic between live members is being lost; is a firewall between them?",
        metadata: ["faults": "\(report.toLog.map(\.description).joined(separator: "; "))"])
    }
    if !report.ended.isEmpty {
      logger.notice(
        "connectivity faults ended",
        metadata: ["faults": "\(report.ended.map(\.description).joined(separator: "; "))"])
    }
    if report.isDue { tell(of: faults.current) }
    await publishIsolation()
  }

  // MARK: Isolation

  /// The members that report that no peer can call them.
  public var isolatedMembers: Set<MemberName> {
    get async { await gossip?.membership.isolated ?? [] }
  }

  /// Tells all members when no peer can call this one any more, and when one can again.
  private func publishIsolation() async {
    let isIsolated = isolation.map { $0 >= PathFaults.patience } ?? false
    guard await isolatedMembers.contains(name) != isIsolated else { return }
    let subject = SWIM.isolation(of: name)
    guard let records else {
      return await announce([
        Record(
          kind: subject.kind, name: subject.name, version: GossipNode.date, author: name, isRemoved: !isIsolated,
          body: [])
      ])
    }
    do throws(RecordsUnwritable) {
      _ = try await records.change(subject) { (_, _) throws(Never) in isIsolated ? .state(body: []) : .remove(body: [])
      }
    } catch {
      logger.debug("cannot publish this node's isolation state, trying again", metadata: ["reason": "\(error.reason)"])
    }
  }
}
