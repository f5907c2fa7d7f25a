import EventLoop

/// Watches the space that this node's store takes.
package struct SpaceKeeper: NodeComponent {
  package let services: NodeServices

  package init(services: NodeServices) { self.services = services }

  /// Measures the file system of `path`, and keeps the store's live data within `maximumBytes`, until the node stops.
  /// It also makes the retention of an embedded store spare what the peers need.
  package func start(at path: String, maximumBytes: Int?) async {
    let services = services
    services.tasks.start {
      await services.loop.repeating(every: .seconds(1), first: .zero) {
        try? await services.loop.blocking { services.disk.measure(path) }
      }
    }
    await services.store.asEmbedded?.spareJobs(neededBy: PeerNeeds(services))
    let retention = SizeRetention(services: services, store: services.store, limit: maximumBytes)
    services.tasks.start { await retention.run() }
  }
}
