import EventLoop

// Explains the waits for resources that other jobs and services hold.

extension WaitReasons {
  /// Names the node that a waiting job's queue has reserved, to continue its reason for waiting.
  func reservationNote(for record: JobRecord, of runner: Runner) async -> String {
    guard let (site, isOwn) = await runner.queue.reservations.reservation(seenBy: record) else { return "" }
    return "; node \(name(of: site)) is reserved for \(isOwn ? "this job" : "the first job that waits for resources")"
  }

  /// Names what keeps a job from the node that is reserved for it or closest to having room, to end its reason for waiting.
  /// - Parameter scope: whose jobs and services may be named.
  func holdersNote(for record: JobRecord, size: ResourceAmounts, of runner: Runner, in scope: JobScope) async -> String
  {
    let reservation = await runner.queue.reservations.reservation(seenBy: record)
    let site = reservation?.isOwn == true ? reservation?.site : nil
    return await holdersNote(for: Backlog.Needs(record.job), size: size, of: runner, at: site, in: scope)
  }

  package func holdersNote(
    for needs: Backlog.Needs, size: ResourceAmounts, of runner: Runner, at reserved: WorkSite?, in scope: JobScope
  ) async -> String {
    let isClustered = runner.workers == .cluster
    var site = isClustered ? reserved : .owner
    if site == nil { site = await offers.closestSite(for: needs, size: size, of: runner) }
    let claim = SlotClaim(runner.name, clusterOwner: isClustered ? node : nil, size: size)
    guard let name = site.map(name(of:)), let found = await shortfalls.shortfall(of: claim, on: name) else { return "" }
    var note = ""
    if let holders = found.holderList(naming: scope.includes(runner:)) {
      let lacking = (found.amounts.isEmpty ? [] : ["\(found.amounts)"]) + (found.lacksSlot ? ["a slot"] : [])
      note += "; node \(name) lacks \(lacking.joined(separator: " and ")), held by \(holders)"
    }
    if let other = found.reservation, let size = other.size {
      let owner = scope.includes(runner: other.runner) ? "runner \(other.runner)" : "another runner"
      note += "; node \(name) keeps \(size) for a waiting \(other.copy == nil ? "job" : "service") of \(owner)"
    }
    return note
  }

  private func name(of site: WorkSite) -> NodeName { if case .peer(let peer) = site { peer } else { node } }
}
