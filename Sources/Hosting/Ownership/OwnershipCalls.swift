import Cluster
import JobFiles

// The peer calls between a runner's owners, and about names and leases.

extension Calls {
  /// Reports the state of this node's lease to a peer that wants to take over its runners.
  /// The argument is the store's id for the process whose lease is in question.
  package static let leaseState = Call<Int, LeaseState>("$s10Supervisor04NodeA0C10leaseStateyAA05LeaseD0OSiYaKFTE")
  /// Notifies this node that a peer has lost its lease and no longer runs any job.
  /// The argument is the store's id for the peer's process.
  static let leaseIsOver = Call<Int, Void>("$s10Supervisor04NodeA0C11leaseIsOveryySiYaKFTE")
  /// Returns what this node still has of queues that the caller owns or is about to own.
  static let leftovers = Call<([QueueName], RatedStart.ID?), QueueLeftovers>("queues.leftovers")
  /// Pulls a runner's jobs from its former owner. Returns once they have arrived and none still runs there.
  static let receive = Call<(RunnerName, UInt64, NodeName), Void>(
    "$s10Supervisor04NodeA0C7receive_5epoch4fromyAA10RunnerNameV_s6UInt64VAA0bG0VtYaKFTE")
  /// Offers the head of the backlog to the runner's new owner and reports which jobs still run here. Waits until there
  /// is a job to offer or a change to report. A node that is stopping also offers the jobs that run on peers and workers.
  static let transfer = Call<TransferRequest, TransferOffer>("transfer.release")
  /// Tells a giver which of a runner's offered jobs the caller cannot take.
  static let decline = Call<([DeclinedOffer], RunnerName), Void>("transfer.decline")

  /// Commits the transfer of jobs that the receiver has persisted, provided they are unchanged since the offer. The
  /// receiver calls it on the giver; it has nothing to do with the claim of a runner.
  /// - Returns: for each transfer id, whether the job was moved; if not, it never will be under that transfer id.
  static let claim = Call<[TransferID], [Bool]>("$s10Supervisor04NodeA0C5claimySaySbGSayAA10TransferIDVGYaKFTE")
  /// Notifies the receiver that the former owner has committed these transfers.
  static let confirm = Call<[TransferID], Void>("$s10Supervisor04NodeA0C7confirmyySayAA10TransferIDVGYaKFTE")
  /// Reports which ids and unique keys are taken here, to a peer that is about to write jobs with them.
  static let inquire = Call<NameInquiry, NameReply>("names.inquire")
  /// Returns, for each claim, those of some unreachable nodes that have asked for its id or key.
  static let findHolders = Call<(NameInquiry, [NodeName]), [[NodeName]]>("names.holders")

  /// Takes a page of a peer's `NameList`, and whether it is the first and the last.
  static let replaceNames = Call<(NodeName, Int, [UInt64], Bool, Bool), Void>("names.replace")

  /// Notifies this node that a peer has other jobs with these ids, to which its own should give way.
  static let settle = Call<[JobID], Void>("names.settle")

  // A transfer also reads jobs and files. `LocalJobs` serves these.
  /// A job with its history, and why it waits.
  package static let details = Call<(JobID, JobScope), JobDetails>(
    "$s10Supervisor04NodeA0C7details_2ofAA10JobDetailsVAA0E2IDV_AA0E5ScopeVtYaKFTE")
  /// Reads the output of a job that this node has offered to the caller.
  package static let outputPage = Call<(JobID, PiecePlace), OutputPage>("output.page")
  package static let fileState = Call<(JobID, JobScope), JobFileState>("files.state")
  /// Returns a summary for each of `ids`, in order; `nil` where `summary` would throw.
  package static let summaries = Call<[JobID], [JobSummary?]>(
    "$s10Supervisor04NodeA0C9summariesySayAA10JobSummaryVSgGSayAA0D2IDVGYaKFTE")
  package static let fileSet = Call<String, FileSet?>("files.list")
  package static let chunks = Call<([String], String), [WireBytes]>("files.get")
}

extension CallTable {
  /// Only one is set: `transfers` with an embedded store, `leases` with a shared one. Calls that need the other get an
  /// empty response.
  package mutating func serveOwnership(transfers: GossipOwnership?, leases: PeerLeases?) {
    serve(Calls.leaseState) { session in await leases?.leaseState(Int64(session)) ?? .unknown }
    serve(Calls.leaseIsOver) { session in await leases?.leaseIsOver(Int64(session)) }
    serve(Calls.leftovers) { queues, last in
      try await transfers?.formerOwners.leftovers(of: queues, after: last)
        ?? QueueLeftovers(runners: [], starts: [], now: .now)
    }
    serve(Calls.receive) { name, epoch, giver in try await transfers?.receiver.receive(name, epoch: epoch, from: giver)
    }
    serve(Calls.transfer) { request in
      try await transfers?.giver.release(request) ?? TransferOffer(waiting: .empty)
    }
    serve(Calls.decline) { offers, runner in await transfers?.giver.strand(offers, of: runner) }
    serve(Calls.claim) { ids in await transfers?.giver.claim(ids) ?? ids.map { _ in false } }
    serve(Calls.confirm) { ids in try await transfers?.receiver.confirm(ids) }
    serve(Calls.inquire) { inquiry in try await transfers?.names.answer(inquiry) ?? NameReply() }
    serve(Calls.findHolders) { inquiry, nodes in
      try await transfers?.names.ofPeers.holders(of: inquiry.claims, among: nodes) ?? []
    }
    serve(Calls.replaceNames) { peer, list, hashes, isFirst, isLast in
      guard let list = NameList(rawValue: list) else { return }
      try await transfers?.names.ofPeers.replace(list, of: peer, with: hashes, isFirst: isFirst, isLast: isLast)
    }
    serve(Calls.settle) { ids in await transfers?.duplicates.resolver.settle(ids) }
  }
}
