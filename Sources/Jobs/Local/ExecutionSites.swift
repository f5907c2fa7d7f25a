import Cluster
import EventLoop
import ExactText
import Gossip

// Finds the jobs that a node or worker executed. Only a job's history records that.

extension [JobEvent] {
  /// The worker or node that executed the latest attempt; empty if there was none.
  var executionSite: String { attempts.last.map { $0.worker?.rawValue ?? $0.node.rawValue } ?? "" }
}

extension LocalJobs {
  /// Returns each job's site, or `nil` if this node's store cannot provide it.
  func executionSites(of ids: [JobID]) async -> [String?] {
    let store = core.store
    return await ids.concurrentMap(atOnce: 256) { (id) async -> String? in try? await store.history(id).executionSite }
  }
}
