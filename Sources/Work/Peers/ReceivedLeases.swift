import Cluster
import EventLoop

/// Knows which of its peers' leases this process has received, so that an owner can take back a job whose grant was lost
/// on a broken link.
package actor ReceivedLeases {
  private nonisolated let loop: EventLoop
  package nonisolated var unownedExecutor: UnownedSerialExecutor { loop.asUnownedSerialExecutor() }
  private let spool: ResultSpool
  /// `nil` until the leases from before a restart in place are known again.
  private var run: NodeRun?
  private var held: Set<UInt64> = []
  /// The leases that were given up before they arrived, and when.
  private var refused: [UInt64: ContinuousClock.Instant] = [:]

  package init(_ spool: ResultSpool, on loop: EventLoop) { (self.spool, self.loop) = (spool, loop) }

  package nonisolated func serve(in calls: inout CallTable) {
    calls.serve(Calls.disownLeases) { run, numbers in await self.disown(numbers, grantedTo: run) }
  }

  func start(as run: NodeRun) { self.run = run }

  /// - Returns: `false` if the job must not start, because its owner has taken it back.
  func accept(_ lease: WorkLease) -> Bool {
    guard refused.removeValue(forKey: lease.number) == nil else { return false }
    held.insert(lease.number)
    return true
  }

  /// Call it once the holder or the spool has the report.
  func finish(_ lease: WorkLease) { held.remove(lease.number) }

  func disown(_ numbers: [UInt64], grantedTo grantee: NodeRun) -> [UInt64] {
    guard grantee == run else { return [] }
    let unknown = Set(numbers).subtracting(held).subtracting(spool.assumeIsolated { $0.leaseNumbers })
    // No response takes that long.
    refused = refused.filter { $0.value.duration(to: .now) < .seconds(3600) }
    for number in unknown { refused[number] = .now }
    return Array(unknown)
  }
}
