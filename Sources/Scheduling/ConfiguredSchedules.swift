import Cluster
import ExactText
import Gossip
import JSONRPC
import Logging

/// Applies the schedules of a node's configuration when it starts, and pauses those that have left it.
package struct ConfiguredSchedules: Sendable {
  private let registry: RunnerRegistry
  private let writer: ScheduleWriter
  private let logger: Logger

  package init(_ registry: RunnerRegistry, _ records: RecordKeeper, logger: Logger) {
    self.registry = registry
    writer = ScheduleWriter(host: registry, records: RecordWriter(records))
    self.logger = logger
  }

  /// Stores the configured schedules, pauses those that are no longer configured, and logs all warnings.
  /// - Returns: `false` if it has to be repeated, because the node has had no majority.
  package func apply(_ configured: [Schedule]) async -> Bool {
    guard registry.context.lifecycle.missingVoters == nil else { return false }
    let names = Set(configured.map(\.name))
    await restoreListed(among: configured)
    var results = await configured.concurrentMap(atOnce: 256, on: registry.loop) { schedule in
      await save(schedule.name) { try await writer.save([schedule], from: .configuration) }
    }
    for schedule in registry.schedules.all.map(\.schedule) {
      if !names.contains(schedule.name) {
        results.append(await save(schedule.name) { try await markRemoved(schedule.name) })
      }
      for warning in registry.warnings(about: schedule) {
        logger.warning("schedule needs attention", metadata: ["schedule": "\(schedule.name)", "reason": "\(warning)"])
      }
    }
    return !results.contains(false)
  }

  /// Resumes the schedules that another node pauses although this one still lists them, until it is cancelled.
  /// - Parameter areApplied: what `apply` has returned.
  package func keepListed(_ configured: [Schedule], areApplied: Bool) async {
    var areApplied = areApplied
    while !areApplied, (try? await registry.loop.sleep(for: .milliseconds(500))) != nil {
      areApplied = await apply(configured)
    }
    while !configured.isEmpty, (try? await registry.loop.sleep(for: .seconds(2))) != nil {
      await restoreListed(among: configured)
    }
  }

  private func restoreListed(among configured: [Schedule]) async {
    for name in configured.map(\.name)
    where registry.schedules.notes(of: name).source == .removedFromConfig && registry.schedules[name] != nil {
      await save(name) { try await writer.setListed(true, name) }
    }
  }

  /// - Returns: `false` if the write has failed for lack of a majority.
  @discardableResult
  private func save(_ name: ScheduleName, _ write: () async throws -> Void) async -> Bool {
    do { try await write() } catch let error as JSONRPCError where error.code == ErrorCode.unreachable {
      return false
    } catch {
      let reason = CatalogWriters.reason(for: error)
      logger.error("cannot save a configured schedule", metadata: ["schedule": "\(name)", "reason": "\(reason)"])
    }
    return true
  }

  private func markRemoved(_ name: ScheduleName) async throws {
    let notes = registry.schedules.notes(of: name)
    // Someone else's pause must outlast a return to the configuration, which ends ours.
    guard notes.source == .config, let node = notes.sourceNode, registry.schedules[name]?.schedule.isPaused == false
    else { return }
    // The peer that configured the schedule may still have it in its own file. One that is down is expected back,
    // except with a shared store, whose nodes are replaced under new names.
    let isGone =
      registry.store.isRemote ? !registry.view.isPresent(node) : !registry.isMember(NodeName(trusted: node.rawValue))
    if node == registry.node.member || isGone { try await writer.setListed(false, name) }
  }
}
