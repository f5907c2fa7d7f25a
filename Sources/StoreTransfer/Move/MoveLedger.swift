import Cluster
import Supervisor

/// The state of one attempt to move a cluster to PostgreSQL, and the rules by which it changes.
///
/// It is one row of the database, which every node changes by compare-and-swap. Each change can be repeated.
package struct MoveLedger: Hashable, Sendable {
  package enum Decision: String, CaseIterable, Sendable, WireValue { case open, aborted, committed }

  /// How much of a member's store is in the database.
  package enum Stage: String, CaseIterable, Sendable, WireValue {
    case nothing
    /// All but the unfinished jobs. Those wait for every member, so that a stale copy of a job that has ended elsewhere
    /// cannot take its id and run again.
    case finishedJobs
    case everything
    /// The operator has given up the rest.
    case givenUp
  }

  package struct Member: Hashable, Sendable {
    package let node: NodeName
    /// The number of its jobs; an estimate until it has stopped.
    package var jobs: Int
    package var copied = 0
    /// The jobs that it has stored under a derived id, because another member had theirs.
    package var renamed = 0
    /// Why its last try to copy has failed.
    package var problem: String?
    package fileprivate(set) var stage = Stage.nothing
    /// The transfers in which it has given a job away.
    fileprivate var moved: [TransferID] = []

    package init(node: NodeName, jobs: Int) { (self.node, self.jobs) = (node, jobs) }

    package var isDone: Bool { stage == .everything || stage == .givenUp }
  }

  /// What a node that has noted the attempt does next.
  enum Step: Hashable {
    /// Nothing is decided. Any node may abort the attempt.
    case decide
    /// It forgets the attempt, and continues with SQLite.
    case resume
    case copyFinishedJobs, copyUnfinishedJobs
    case wait(for: [NodeName])
    /// It starts with PostgreSQL.
    case switchStores
  }

  package private(set) var decision = Decision.open
  package private(set) var members: [Member]
  let proposedAt: Timestamp

  init(members: [Member], at time: Timestamp) { (self.members, proposedAt) = (members, time) }

  package subscript(node: NodeName) -> Member? { members.first { $0.node == node } }

  package var isComplete: Bool { decision == .committed && members.allSatisfy(\.isDone) }

  func step(of node: NodeName) -> Step {
    switch (decision, self[node]?.stage) {
    case (.open, _): return .decide
    case (.aborted, _): return .resume
    case (.committed, .nothing): return .copyFinishedJobs
    case (.committed, .finishedJobs):
      let behind = members.filter { $0.stage == .nothing }
      return behind.isEmpty ? .copyUnfinishedJobs : .wait(for: behind.map(\.node))
    case (.committed, _): return isComplete ? .switchStores : .wait(for: members.filter { !$0.isDone }.map(\.node))
    }
  }

  /// The members that copy their own jobs, and the transfers in which they have given some away. A job that one of
  /// them has offered in any other transfer is still its own.
  var givers: (nodes: [NodeName], moved: Set<TransferID>) {
    let copying = members.filter { $0.stage != .givenUp }
    return (copying.map(\.node), Set(copying.flatMap(\.moved)))
  }

  /// Call it only after every member has noted the attempt. The first decision stands.
  mutating func commit() { if decision == .open { decision = .committed } }

  mutating func abort() { if decision == .open { decision = .aborted } }

  /// Changes the figures of a member that is still copying.
  mutating func report(of node: NodeName, _ change: (inout Member) -> Void) {
    guard decision == .committed, let index = members.firstIndex(where: { $0.node == node && !$0.isDone }) else {
      return
    }
    change(&members[index])
  }

  mutating func copiedFinishedJobs(of node: NodeName, moved: [TransferID]) {
    report(of: node) { ($0.stage, $0.moved) = (.finishedJobs, moved) }
  }

  mutating func copiedUnfinishedJobs(of node: NodeName) { report(of: node) { $0.stage = .everything } }

  /// Stops waiting for a member, unless it is done or no other remains.
  package mutating func giveUp(_ node: NodeName) {
    guard members.contains(where: { $0.node != node && $0.stage != .givenUp }) else { return }
    report(of: node) { $0.stage = .givenUp }
  }
}

extension MoveLedger: WireValue {
  private static let format = 1

  package func encode(into writer: inout WireWriter) {
    writer.add(Self.format)
    writer.add(decision)
    writer.add(members)
    writer.add(proposedAt)
  }
  package init(from reader: inout WireReader) throws(MalformedWire) {
    guard try reader.value(Int.self) == Self.format else { throw MalformedWire("a newer release has written it") }
    decision = try reader.value()
    members = try reader.value()
    proposedAt = try reader.value()
  }
}

extension MoveLedger.Member: WireValue {
  package func encode(into writer: inout WireWriter) {
    writer.add(each: node, jobs, copied, renamed, problem, stage, moved)
  }

  package init(from reader: inout WireReader) throws(MalformedWire) {
    (node, jobs, copied, renamed, problem, stage, moved) = try reader.values()
  }
}
