import EventLoop
import Gossip
import Logging

/// Lets a run end after one of its steps was deleted, or was forgotten with its node. No step is queued before all
/// exist, so a missing one will not appear, and counts as failed for the steps that wait for it.
struct MissingSteps: Sendable {
  let registry: RunnerRegistry
  let logger: Logger

  /// A step is also missing for a moment while its run is resumed or deleted.
  private static let patience = Duration.seconds(TestDelays.capped(10))

  /// Runs until it is cancelled.
  func run() async {
    var others = Set<JobID>()
    let dependencies = registry.local.dependencies
    await registry.loop.repeating("end a run that lacks a step", every: .seconds(1), logger: logger) {
      await dependencies.waitForMissingJob()
      let waits = await dependencies.waitsForMissingJobs(longerThan: Self.patience)
      others.formIntersection(waits.map(\.dependent.id))
      for (missing, dependent) in waits where !others.contains(dependent.id) {
        guard let run = try await self.run(of: dependent.id, waitingFor: missing) else {
          others.insert(dependent.id)
          continue
        }
        guard await isMissing(missing) else { continue }
        logger.error("a step of a run no longer exists", metadata: ["job": "\(run)", "step": "\(missing)"])
        await dependencies.giveUp(missing, for: dependent.id)
      }
    }
  }

  /// Repeats the failed lookups of dependencies when a node has returned or was forgotten, until it is cancelled.
  func followAbsences() async {
    var absent = registry.view.ownership.absent
    await registry.loop.repeating(every: .seconds(1)) {
      // A member can be dropped without notice, but only after it was absent.
      while absent.isEmpty, registry.view.ownership.absent.isEmpty {
        guard await registry.view.change(within: nil) else { return }
      }
      guard absent != registry.view.ownership.absent else { return }
      absent = registry.view.ownership.absent
      await registry.local.dependencies.repeatFailedLookups()
    }
  }

  /// Returns the run of which both jobs are steps.
  private func run(of id: JobID, waitingFor other: JobID) async throws(SupervisorError) -> JobID? {
    let shared = Set(id.possibleRuns.dropFirst()).intersection(other.possibleRuns.dropFirst())
    guard !shared.isEmpty, let mark = try await registry.localJobs.record(id).job.runMark else { return nil }
    return mark.role == .step && shared.contains(mark.run) ? mark.run : nil
  }

  private func isMissing(_ id: JobID) async -> Bool {
    do throws(SupervisorError) { _ = try await registry.jobs.summary(id) } catch {
      return error == .store(.notFound(id))
    }
    return false
  }
}
