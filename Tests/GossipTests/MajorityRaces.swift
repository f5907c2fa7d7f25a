@testable import Gossip

extension MajorityModel {
  /// Histories that aim at a race which random events rarely hit. The seed chooses the timing.
  enum Race: CaseIterable {
    /// Votes reach a frozen owner late, and it is then cut off.
    case lateVotes
    /// A cut-off owner reaches one voter again, just as the other has its silence confirmed.
    case returnAtVerdict
    /// An owner is cut off while it counts the vote of a peer that restarts in place.
    case cutDuringRestart
    /// An owner restarts in place and is cut off, and both voters start anew.
    case rebootsDuringRestart
    /// Two founders are cut off just after two nodes have joined.
    case cutAfterJoins

    /// The fault that makes it fail.
    var fault: Fault {
      switch self {
      case .lateVotes: .countsFromArrival
      case .returnAtVerdict: .ignoresRefusal
      case .cutDuringRestart: .forgetsRestart
      case .rebootsDuringRestart: .forgetsRestartVote
      case .cutAfterJoins: .ignoresOtherVoters
      }
    }
  }

  static func history(of race: Race, _ seed: UInt64, _ fault: Fault? = nil) -> MajorityModel {
    var model = MajorityModel(seed: seed, size: race == .cutAfterJoins ? 5 : 3, fault: fault, founders: 3)
    let jitter = step * Int(seed % 12)
    model.run(for: .seconds(3))
    switch race {
    case .lateVotes:
      model.run(for: jitter)
      model.freeze(0, for: .seconds(14))
      model.run(for: .seconds(1))
      model.isolate([0])
    case .returnAtVerdict:
      model.isolate([0])
      model.run(for: .seconds(19) + jitter)
      model.cuts = [[0, 1], [1, 0]]
    case .cutDuringRestart:
      model.restartInPlace(1, taking: step + jitter)
      model.isolate([0])
    case .rebootsDuringRestart:
      model.restartInPlace(0, taking: .seconds(30))
      model.isolate([0])
      model.run(for: jitter)
      for node in 1...2 { model.crash(node, isSeen: false) }
      for node in 1...2 { model.start(node) }
    case .cutAfterJoins:
      for node in 3..<5 { model.start(node) }
      model.run(for: .seconds(1) + jitter)
      model.isolate([0, 1])
    }
    model.run(for: .seconds(race == .returnAtVerdict ? 5 : 40))
    return model
  }
}
