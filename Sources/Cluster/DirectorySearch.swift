import EventLoop
import Gossip

/// Finds the peers whose addresses have changed, in a shared store.
actor DirectorySearch {
  /// Returns the addresses of the other nodes, each with a number that changes while that node uses the store.
  typealias Directory = @Sendable () async -> [String: Int64]?

  nonisolated var unownedExecutor: UnownedSerialExecutor { node.loop.asUnownedSerialExecutor() }
  private let node: ClusterContext
  private let pushPull: PushPull
  /// Whether a push-pull with a listed node has succeeded.
  private(set) var hasFound = false

  /// A node with peers looks only this often, in seconds, for a group that it does not know.
  private static let idleRounds = 30

  init(_ node: ClusterContext, _ pushPull: PushPull) {
    self.node = node
    self.pushPull = pushPull
  }

  /// Runs until the task is cancelled.
  func run(_ directory: Directory) async {
    var previous: [String: Int64]?
    for round in 1... {
      guard (try? await node.loop.sleep(for: .seconds(1))) != nil else { return }
      let known = Set(await node.peers().map(\.profile.address.rawValue))
      guard known.isEmpty || round.isMultiple(of: Self.idleRounds), let listed = await directory() else { continue }
      // A restored copy of a database lists the nodes of the original, but their numbers do not change in it.
      for (address, beat) in listed where (previous ?? listed)[address] != beat && !known.contains(address) {
        node.tasks.start(on: self) { await $0.contact(MemberAddress(address)) }
      }
      previous = listed
    }
  }

  private func contact(_ address: MemberAddress) async {
    if case .done = await pushPull.run(with: address) { hasFound = true }
  }
}
