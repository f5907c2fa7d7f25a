import Gossip

// Conversions between the domain's registrations and the claims of the membership layer.

extension RunnerClaim {
  /// The revision for a new claim. It is wall-clock time, so an owner's later claim wins even across restarts.
  package static var newRevision: UInt64 { UInt64(Timestamp.now.milliseconds) }

  /// - Parameter revision: 0 for a claim that this node infers, which the owner's own claim then replaces.
  package init(_ entry: RegisteredRunner, owner: NodeName, revision: UInt64 = newRevision) {
    self.init(
      runner: entry.name.rawValue, queue: entry.queue.rawValue, owner: owner.member, epoch: entry.epoch,
      revision: revision, state: entry.isStopped ? .stopped : .running)
  }

  /// The runner's name; `nil` if a peer sent an invalid one.
  package var runnerName: RunnerName? { try? RunnerName(runner) }
  package var ownerName: NodeName { owner.nodeName }
  package var queueName: QueueName { QueueName(trusted: queue) }
}

extension RegisteredRunner {
  /// Creates the registration for the runner's next owner, with the epoch incremented.
  package init(next claim: RunnerClaim, _ name: RunnerName) {
    self.init(name: name, queue: claim.queueName, isStopped: claim.state == .stopped, epoch: claim.epoch + 1)
  }

  /// Creates the registration of a runner whose jobs on this node must go to the claim's owner.
  package init(releasedTo claim: RunnerClaim, _ name: RunnerName) {
    self.init(
      name: name, queue: claim.queueName, isStopped: claim.state == .stopped, epoch: claim.epoch,
      newOwner: claim.ownerName)
  }
}
