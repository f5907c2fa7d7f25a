import Cluster
import EventLoop
import FoundationEssentials
import Glibc
import Gossip
import JobModel
import Logging

/// Remembers which ids and unique keys each peer has asked for, so that none is used again while that peer is
/// unreachable. The lists stay on disk until they are needed.
package actor PeerNames: NodeActor {
  private struct Key: Hashable {
    let node: NodeName
    let list: NameList
  }

  package nonisolated let core: NodeCore
  /// Without one, the names stay in memory.
  private var directory: String?
  private var unwritten: [Key: [UInt64]] = [:]
  /// The lists of unreachable peers: what the disk had, in order, and what was added since.
  private var loaded: [Key: (stored: [UInt64], added: Set<UInt64>)] = [:]
  private var isFlushDue = false
  /// Whether a file is being read or written.
  private var isBusy = false
  private let turns: Waiters
  private var failureLogThrottle = LogThrottle(interval: .seconds(60))

  /// Bounds the memory while the disk refuses writes.
  private static let maximumUnwritten = 1 << 20

  init(_ core: NodeCore) {
    self.core = core
    turns = Waiters(on: core.loop)
  }

  package func use(directory: String) { self.directory = directory }

  // MARK: Adding

  /// Notes the names that a peer is about to use. They are written within a second.
  func note(_ claims: [NameClaim], of peer: NodeName) {
    guard !claims.isEmpty else { return }
    add(claims.flatMap { $0.names.map(\.stableHash) }, to: Key(node: peer, list: .stored))
    add(claims.compactMap { $0.key?.name.stableHash }, to: Key(node: peer, list: .active))
    guard directory != nil, !exchange(&isFlushDue, with: true) else { return }
    core.tasks.start {
      try? await self.core.loop.sleep(for: .milliseconds(900))
      await self.flush()
    }
  }

  private func add(_ hashes: [UInt64], to key: Key) {
    guard !hashes.isEmpty else { return }
    if unwritten[key]?.count ?? 0 < Self.maximumUnwritten { unwritten[key, default: []] += hashes }
    loaded[key]?.added.formUnion(hashes)
  }

  func flush() async {
    isFlushDue = false
    for key in unwritten.keys {
      do throws(SupervisorError) { try await write(key) } catch {
        guard failureLogThrottle.admit() != nil else { continue }
        core.logger.warning(
          "cannot save the job ids of a peer", metadata: ["node": "\(key.node)", "reason": "\(error)"])
      }
    }
  }

  /// Takes a page of the list that a peer is replacing. The first page must precede the peer's reading of its store.
  func replace(_ list: NameList, of peer: NodeName, with hashes: [UInt64], isFirst: Bool, isLast: Bool)
    async throws(SupervisorError)
  {
    let key = Key(node: peer, list: list)
    // What was noted earlier belongs to the list that is being replaced.
    if isFirst, unwritten[key] != nil { try await write(key) }
    add(hashes, to: key)
    try await write(key, begins: isFirst, ends: isLast)
    loaded[key] = nil
  }

  private func write(_ key: Key, begins: Bool = false, ends: Bool = false) async throws(SupervisorError) {
    guard let file = file(of: key) else { return }
    try await inTurn { () async throws(UVError) in
      let hashes = unwritten[key] ?? []
      try await SideThreads.state.run { () throws(UVError) in
        try file.append(hashes, beginsNext: begins)
        if ends { try file.replace() }
      }
      unwritten[key]?.removeFirst(hashes.count)
      if unwritten[key]?.isEmpty == true { unwritten[key] = nil }
    }
  }

  // MARK: Looking up

  /// Returns, for each claim, those of the nodes that may hold it.
  func holders(of claims: [NameClaim], among nodes: [NodeName]) async throws(SupervisorError) -> [[NodeName]] {
    var holders = [[NodeName]](repeating: [], count: claims.count)
    for node in nodes {
      for (index, claim) in claims.enumerated() {
        for (list, hash) in claim.lookups where holders[index].last != node {
          if try await contains(hash, in: Key(node: node, list: list)) { holders[index].append(node) }
        }
      }
    }
    return holders
  }

  private func contains(_ hash: UInt64, in key: Key) async throws(SupervisorError) -> Bool {
    while true {
      if let (stored, added) = loaded[key] {
        var range = stored.indices
        while !range.isEmpty {
          let middle = range.lowerBound + range.count / 2
          if stored[middle] == hash { return true }
          range = stored[middle] < hash ? middle + 1..<range.upperBound : range.lowerBound..<middle
        }
        return added.contains(hash)
      }
      let file = file(of: key)
      try await inTurn { () async throws(UVError) in
        guard loaded[key] == nil else { return }
        let stored = try await SideThreads.state.run { () throws(UVError) in try file?.read() ?? [] }
        loaded[key] = (stored, Set(unwritten[key] ?? []))
      }
    }
  }

  // MARK: Files

  /// Deletes the lists of the nodes that are no longer members.
  func removeForgotten() async {
    let members = Set(view.ownership.members.keys.map(\.nodeName))
    loaded = loaded.filter { members.contains($0.key.node) }
    guard let directory else { return }
    let stems = Set(members.map(Self.stem))
    await SideThreads.state.run {
      for name in (try? FileManager.default.contentsOfDirectory(atPath: directory)) ?? []
      where !stems.contains(String(name.prefix { $0 != "." })) {
        unlink("\(directory)/\(name)")
      }
    }
  }

  private static func stem(_ node: NodeName) -> String {
    var hash = StableHash()
    hash.add(node.rawValue.utf8)
    return String(hash.value, radix: 16)
  }

  private func file(of key: Key) -> NameFile? {
    directory.map {
      NameFile(directory: $0, name: "\(Self.stem(key.node)).\(key.list == .stored ? "stored" : "active")")
    }
  }

  private func inTurn(_ body: () async throws(UVError) -> Void) async throws(SupervisorError) {
    await turns.wait(while: { isBusy })
    isBusy = true
    defer {
      isBusy = false
      turns.resumeAll()
    }
    do { try await body() } catch { throw .store(.unavailable("cannot \(error)")) }
  }
}
