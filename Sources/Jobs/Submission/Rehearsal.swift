import EventLoop
import ExactText
import Gossip
import JobModel

// Tells whether jobs would be admitted in place of others, before those are deleted. Nothing is reserved.

extension JobSubmitter {
  /// Like `check`. With `deleted`, it also checks unique keys and limits on waiting jobs, as if those jobs were gone.
  package func rehearse(_ jobs: [Job], without deleted: [JobID]?) async -> [SupervisorError?] {
    var errors = await check(jobs)
    guard let deleted, errors.allSatisfy({ $0 == nil }) else { return errors }
    let gone = Set(deleted)
    let isNew = await jobs.concurrentMap(atOnce: 64, on: core.loop) { job -> Bool in
      if gone.contains(job.id) { return true }
      return (try? await self.routing.summary(job.id)) == nil
    }
    let new = jobs.indices.filter { isNew[$0] }
    var holders: [ExclusiveName: JobID] = [:]
    for index in new {
      guard let claim = KeyClaim(jobs[index], isNew: true),
        let holder = holders.updateValue(claim.job, forKey: claim.name)
      else { continue }
      if claim.key.seconds > 0 || !claim.key.states.isDisjoint(with: [.created, .queued]) {
        errors[index] = .duplicate(of: holder)
      }
    }
    for member in [node] + view.ownership.peers.filter({ routing.reader(of: $0) == $0 }) {
      let owned = Set(jobs.map(\.runner)).filter { routing.reader(of: view.claim(of: $0)?.ownerName ?? node) == member }
      let indices = new.filter { owned.contains(jobs[$0].runner) || jobs[$0].options?.unique != nil }
      if indices.isEmpty { continue }
      let sent = indices.map { jobs[$0] }
      do throws(SupervisorError) {
        let found = try await router.ask(member, "\(sent.count) jobs") {
          try await $0.call(Calls.rehearse, (sent, storing: Array(owned), without: deleted))
        }
        for (index, error) in zip(indices, found) { errors[index] = errors[index] ?? error }
      } catch {
        return jobs.map { _ in router.forClient(error) }
      }
    }
    return errors
  }
}

extension LocalJobs {
  /// Checks new jobs against this node's store.
  /// - Parameter runners: those whose jobs this store would take. Only they count against the limits.
  func rehearse(_ jobs: [Job], storing runners: [RunnerName], without deleted: [JobID]) async throws(SupervisorError)
    -> [SupervisorError?]
  {
    let (store, gone) = (core.store, Set(deleted))
    var errors = [SupervisorError?](repeating: nil, count: jobs.count)
    let keyed = jobs.enumerated().compactMap { index, job in (job.options?.unique).map { (index: index, key: $0) } }
    let holders = try await keyed.concurrentMapUntilFailure(atOnce: 256) { (entry) async throws(SupervisorError) in
      let job = jobs[entry.index]
      return try await mappingStoreErrors(await store.holder(of: entry.key, runner: job.runner, besides: job.id))
    }
    for ((index, _), holder) in zip(keyed, holders) {
      if let holder, !gone.contains(holder) { errors[index] = .duplicate(of: holder) }
    }
    let excess = try await local.callers.excess(of: jobs.filter { runners.contains($0.runner) }, without: gone)
    return zip(jobs, errors).map { $1 ?? excess[ExactText($0.callerID)] }
  }
}
