import Cluster
import Distributed
import EventLoop
import Gossip

extension RunnerRegistry {
  /// Measures the file system of `path`, and keeps the store's live data within `maximumBytes`, until the node stops.
  package func watchSpace(at path: String, maximumBytes: Int?) {
    let services = localJobs.services
    services.tasks.start {
      repeat {
        try? await services.loop.blocking { services.disk.measure(path) }
      } while (try? await services.loop.sleep(for: .seconds(1))) != nil
    }
    guard let store = services.abilities.full else { return }
    let retention = SizeRetention(services: services, store: store, limit: maximumBytes)
    services.tasks.start { await retention.run() }
  }

  /// This node's space. It does not wait for I/O.
  package func space() async -> NodeSpace { await localJobs.ownSpace() }

  package func spaceProblems() async -> [Problem] { await space().problems(isShared: local.abilities.shared != nil) }

  /// Returns the space of the members that report it in time, sorted by name.
  package func spaces() async -> [NodeSpace] {
    let answers = await router.askAll(view.ownership.present(with: .storeSizes), within: .seconds(1)) {
      try await $0.diskSpace()
    }
    return answers.values.sorted { $0.node < $1.node }
  }
}
