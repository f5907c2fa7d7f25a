import EventLoop

/// Watches the space that this node's store takes.
package struct SpaceKeeper: NodeComponent {
  package let core: NodeCore

  package init(core: NodeCore) { self.core = core }

  package func problems() async -> [Problem] { await core.ownSpace().problems(isShared: core.store.asShared != nil) }

  /// Measures the file system of `path`, and keeps the store's live data within `maximumBytes`, until the node stops.
  /// It also makes the retention of an embedded store spare what the peers need.
  /// - Parameter maximumBytes: `nil` for the default.
  package func start(at path: String, maximumBytes: Int?) async {
    let core = core
    core.tasks.start {
      await core.loop.repeating(every: .seconds(1), first: .zero) {
        try? await core.loop.blocking { core.disk.measure(path) }
      }
    }
    await core.store.asEmbedded?.spareJobs(neededBy: PeerNeeds(core))
    let retention = SizeRetention(core: core, store: core.store, configured: maximumBytes)
    core.tasks.start { await retention.run() }
  }
}
