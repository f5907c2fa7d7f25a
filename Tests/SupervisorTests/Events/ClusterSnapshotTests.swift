import Testing

@testable import JobModel
@testable import Registry

/// What has changed between two looks at a cluster.
@Suite struct ClusterSnapshotTests {
  private let n1 = NodeName(trusted: "n1")
  private let n2 = NodeName(trusted: "n2")
  private let r = RunnerName(trusted: "r")

  private func snapshot(
    _ nodes: [NodeName: ClusterSnapshot.NodeState], _ runners: [RunnerName: ClusterSnapshot.Runner] = [:]
  ) -> ClusterSnapshot {
    var snapshot = ClusterSnapshot()
    (snapshot.nodes, snapshot.runners) = (nodes, runners)
    return snapshot
  }

  @Test func `a death is told before what moves because of it`() {
    let before = snapshot([n1: .present, n2: .present], [r: .init(owner: n1, isStopped: false)])
    let after = snapshot([n1: .failed, n2: .present], [r: .init(owner: n2, isStopped: true)])
    #expect(before.changes(since: before).isEmpty)
    #expect(
      after.changes(since: before) == [
        ClusterChange(kind: .nodeFailed, node: n1), ClusterChange(kind: .runnerMoved, node: n2, runner: r, former: n1),
        ClusterChange(kind: .runnerStopped, node: n2, runner: r),
      ])
    #expect(
      before.changes(since: after).map(\.kind) == [.nodeJoined, .runnerMoved, .runnerStarted])
  }

  @Test func `runners come and go, nodes drain and leave`() {
    let empty = snapshot([:])
    let full = snapshot([n1: .draining, n2: .left], [r: .init(owner: n1, isStopped: false)])
    #expect(full.changes(since: empty).map(\.kind) == [.nodeDraining, .nodeLeft, .runnerRegistered])
    #expect(
      snapshot([n1: .draining, n2: .left]).changes(since: full) == [
        ClusterChange(kind: .runnerRemoved, node: nil, runner: r, former: n1)
      ])
  }
}
