import Cluster
import ExactText
import Gossip
import Logging

/// Applies the schedules of a node's configuration when it starts.
package struct ConfiguredSchedules {
  private let registry: RunnerRegistry
  private let writer: ScheduleWriter
  private let logger: Logger

  package init(_ registry: RunnerRegistry, _ records: RecordKeeper, logger: Logger) {
    self.registry = registry
    writer = ScheduleWriter(host: registry, records: RecordWriter(records))
    self.logger = logger
  }

  /// Stores the configured schedules, marks those that are no longer configured, and logs all warnings.
  package func apply(_ configured: [Schedule]) async {
    let names = Set(configured.map(\.name))
    _ = await configured.concurrentMap(atOnce: 256, on: registry.loop) { schedule in
      await save(schedule.name) { try await writer.save([schedule], from: .configuration) }
    }
    for schedule in registry.schedules.all.map(\.schedule) {
      if !names.contains(schedule.name) { await save(schedule.name) { try await markRemoved(schedule.name) } }
      for warning in registry.warnings(about: schedule) {
        logger.warning("schedule needs attention", metadata: ["schedule": "\(schedule.name)", "reason": "\(warning)"])
      }
    }
  }

  private func save(_ name: ScheduleName, _ write: () async throws -> Void) async {
    do { try await write() } catch {
      let reason = CatalogWriters.reason(for: error)
      logger.error("cannot save a configured schedule", metadata: ["schedule": "\(name)", "reason": "\(reason)"])
    }
  }

  private func markRemoved(_ name: ScheduleName) async throws {
    let notes = registry.schedules.notes(of: name)
    // A live peer that configured the schedule may still have it in its own file.
    guard notes.source == .config, let node = notes.sourceNode,
      node == registry.node.member || !registry.view.isPresent(node)
    else { return }
    try await writer.note(.removedFromConfig, of: [ExactText(name.rawValue)])
  }
}
