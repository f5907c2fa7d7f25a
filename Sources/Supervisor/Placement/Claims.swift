import Gossip

// Conversions between the domain's names and registrations and those of the membership layer.

extension NodeName {
  /// This name as the membership layer's type.
  public var member: MemberName { MemberName(rawValue) }
}

extension MemberName {
  var nodeName: NodeName { NodeName(trusted: rawValue) }
}

extension Member {
  var nodeName: NodeName { name.nodeName }
}

extension RunnerClaim {
  /// The revision for a new claim. It is wall-clock time, so an owner's later claim wins even across restarts.
  static var newRevision: UInt64 { UInt64(Timestamp.now.milliseconds) }

  /// - Parameter revision: 0 for a claim that this node infers, which the owner's own claim then replaces.
  init(_ entry: RegisteredRunner, owner: NodeName, revision: UInt64 = newRevision) {
    self.init(
      runner: entry.name.rawValue, queue: entry.queue.rawValue, owner: owner.member, epoch: entry.epoch,
      revision: revision, state: entry.isStopped ? .stopped : .running)
  }

  /// The runner's name; `nil` if a peer sent an invalid one.
  var runnerName: RunnerName? { try? RunnerName(runner) }
  var ownerName: NodeName { owner.nodeName }
  var queueName: QueueName { QueueName(trusted: queue) }
}

extension RegisteredRunner {
  /// Creates the registration for the runner's next owner, with the epoch incremented.
  init(next claim: RunnerClaim, _ name: RunnerName) {
    self.init(name: name, queue: claim.queueName, isStopped: claim.state == .stopped, epoch: claim.epoch + 1)
  }

  /// Creates the registration of a runner whose jobs on this node must go to the claim's owner.
  init(releasedTo claim: RunnerClaim, _ name: RunnerName) {
    self.init(
      name: name, queue: claim.queueName, isStopped: claim.state == .stopped, epoch: claim.epoch,
      newOwner: claim.ownerName)
  }
}
