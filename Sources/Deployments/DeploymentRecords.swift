import Cluster
import EventLoop
import ExactText
import Gossip

/// Writes the `Deployment` records of the runners that this node owns.
///
/// With a store for each node, two nodes could change a record at the same time. The owner puts those changes in order.
package actor DeploymentRecords: NodeActor {
  package nonisolated let core: NodeCore
  private var keeper: RecordKeeper?

  /// Carries the body that a swap has found instead of the expected one.
  private struct Mismatch: Error { let body: [UInt8] }

  package init(_ core: NodeCore) { self.core = core }

  func use(_ keeper: RecordKeeper) { self.keeper = keeper }

  /// The body as this node knows it.
  func body(of runner: RunnerName) async -> [UInt8] {
    await keeper?.record(.deployment, runner.rawValue).flatMap { $0.isRemoved ? nil : $0.body } ?? []
  }

  /// See `Calls.swapDeployment`.
  func swap(of runner: RunnerName, _ expected: [UInt8], for new: [UInt8]) async throws(SupervisorError) -> [UInt8] {
    _ = try await local.runner(runner)
    guard let keeper else { throw .nodeUnavailable(node, "it keeps no records") }
    if expected == new { return await body(of: runner) }
    let result: Result<Record?, Mismatch>
    do throws(RecordsUnwritable) {
      result = try await keeper.change(Record.Subject(kind: .deployment, name: ExactText(runner.rawValue))) {
        (known, _) throws(Mismatch) in
        let body = known.flatMap { $0.isRemoved ? nil : $0.body } ?? []
        guard body == expected else { throw Mismatch(body: body) }
        return .set(body: new)
      }
    } catch {
      throw .store(.unavailable("the release cannot be saved: \(error.reason)"))
    }
    if case .failure(let mismatch) = result { return mismatch.body }
    return new
  }
}
