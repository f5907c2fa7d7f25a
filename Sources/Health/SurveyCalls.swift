import Cluster
import EventLoop

// The peer calls about a node's figures.

extension Calls {
  /// Returns this node's per-minute job statistics for the last hour, omitting idle minutes.
  static let history = Call<Void, [JobMinute]>("$s10Supervisor04NodeA0C7historySayAA9JobMinuteVGyYaKFTE")
  static let diskSpace = Call<Void, NodeSpace>("node.space")
  static let dataLosses = Call<Void, [DataLoss]>("node.losses")
}

extension NodeCore {
  package func serveFigures(in calls: inout CallTable) {
    let local = local
    calls.serve(Calls.history) { local.measurements.lastHour }
    calls.serve(Calls.diskSpace) { await self.ownSpace() }
    calls.serve(Calls.dataLosses) { local.dataLosses.withLock { $0.recent() } }
  }
}
