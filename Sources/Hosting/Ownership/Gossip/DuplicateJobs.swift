import Cluster
import EventLoop
import Gossip
import JobModel
import Logging

/// Finds ids that this node and a peer both store, and has `DuplicateResolver` settle them.
///
/// Such ids come from submissions while a member was unreachable, and from releases that did not check ids. Nothing
/// records which jobs those are, so two nodes compare all their ids in the background whenever they meet.
package actor DuplicateJobs: NodeActor {
  /// Ids in one call.
  private static let pageSize = 512
  /// A comparison rests this many times as long as its last page took, so that it leaves most of the time to jobs.
  private static let restFactor = 9

  package nonisolated let core: NodeCore
  package nonisolated let resolver: DuplicateResolver
  private let store: any JobNameStore
  /// The live peers, to tell a return or a restart from other changes.
  private var met: [MemberName: MemberProfile] = [:]
  /// The peers with a comparison in progress, and whether another must follow.
  private var comparisons: [NodeName: Bool] = [:]
  /// Ids to look up at all peers.
  private var suspects: Set<JobID> = []
  private var isChecking = false

  init(_ core: NodeCore, _ store: any JobNameStore, _ names: NameReservations) {
    self.core = core
    self.store = store
    resolver = DuplicateResolver(core, store, names)
  }

  func memberChanged(_ member: Member) {
    guard member.name != node.member else { return }
    let before = exchange(&met[member.name], with: member.isPresent ? member.profile : nil)
    if before?.startedAt != member.profile.startedAt { compare(with: member.nodeName) }
  }

  // MARK: All ids at one peer

  /// Starts a comparison with a live peer. With an absent one it starts when that returns.
  package func compare(with peer: NodeName) {
    guard view.isPresent(peer.member), comparisons.updateValue(true, forKey: peer) == nil else { return }
    core.tasks.start { await self.compare(with: peer) }
  }

  private func compare(with peer: NodeName) async {
    defer { comparisons[peer] = nil }
    var cursor: Int64?
    while view.isPresent(peer.member), core.lifecycle.phase < .leaving {
      // Begin again, unless all is done.
      if cursor == nil, comparisons.updateValue(false, forKey: peer) == false { return }
      let start = ContinuousClock.now
      var rest = Duration.milliseconds(500)
      do {
        let page = try await store.names(before: cursor ?? .max, limit: Self.pageSize)
        try await lookUp(page.names.compactMap { if case .id(let id) = $0 { id } else { nil } }, at: peer)
        (cursor, rest) = (page.next, min(rest, start.duration(to: .now) * Self.restFactor))
      } catch {
        // The peer link may not be up yet.
        cursor = cursor ?? .max
      }
      guard (try? await core.loop.sleep(for: rest)) != nil else { return }
    }
  }

  // MARK: Some ids at all peers

  /// Looks a job up at all peers in the background, as after a transfer, during which comparisons can miss it.
  func check(_ id: JobID) {
    guard view.cluster != nil else { return }
    suspects.insert(id)
    if !exchange(&isChecking, with: true) { core.tasks.start { await self.checkSuspects() } }
  }

  /// Call this before waiting for a job's end. Another node may have started its own copy of a created job, and the
  /// wait would then never end.
  func checkIfUnstarted(_ id: JobID) async {
    if view.cluster != nil, (try? await store.record(id))?.status == .created { check(id) }
  }

  private func checkSuspects() async {
    while !suspects.isEmpty, !Task.isCancelled {
      let ids = Array(suspects.prefix(Self.pageSize))
      suspects.subtract(ids)
      _ = await view.ownership.peers.concurrentMap { peer in
        do { try await self.lookUp(ids, at: peer) } catch { await self.compare(with: peer) }
      }
    }
    isChecking = false
  }

  private func lookUp(_ ids: [JobID], at peer: NodeName) async throws(SupervisorError) {
    guard !ids.isEmpty else { return }
    let found = try await peers.ask(peer, "a comparison of job ids") { try await $0.call(Calls.summaries, ids) }
    await resolver.settle(found.compactMap { $0?.id })
  }
}
