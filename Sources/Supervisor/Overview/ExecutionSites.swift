import Cluster
import Distributed
import EventLoop
import ExactText
import Gossip

// Finds the jobs that a node or worker executed. Only a job's history records that.

extension [JobEvent] {
  /// The worker or node that executed the latest attempt; empty if there was none.
  fileprivate var executionSite: String { attempts.last.map { $0.worker?.rawValue ?? $0.node.rawValue } ?? "" }
}

extension LocalJobs {
  /// Returns each job's site, or `nil` if this node's store cannot provide it.
  func executionSites(of ids: [JobID]) async -> [String?] {
    let store = services.store
    return await ids.concurrentMap(atOnce: 32) { (id) async -> String? in try? await store.history(id).executionSite }
  }
}

extension RunnerRegistry {
  /// Returns those of the jobs whose latest attempt ran on the node or worker with this name.
  /// - Parameter stores: the nodes that listed the jobs.
  package func jobs(among ids: [JobID], executedBy name: String, in stores: [NodeName]) async throws(SupervisorError)
    -> Set<JobID>
  {
    guard !ids.isEmpty else { return [] }
    let members = view.ownership.members
    let capable = stores.filter { members[$0.member]?.supports(.activityReports) != false }
    let answers = await router.askAll(capable) { try await $0.executionSites(of: ids) }
    var sites: [JobID: String] = [:]
    for answer in answers.values {
      for case (let id, let site?) in zip(ids, answer) { sites[id] = site }
    }
    // The rest are on older nodes, or were moved or deleted meanwhile.
    for id in ids where sites[id] == nil {
      do throws(SupervisorError) { sites[id] = try await details(id).history.executionSite } catch {
        guard case .store(.notFound) = error else { throw error }
      }
    }
    return Set(ids.filter { sites[$0]?.isExactly(name) == true })
  }
}
