import Supervisor
import Testing

@testable import Cluster
@testable import Gossip
@testable import Hosting
@testable import JobModel
@testable import Placement
@testable import Registry

@Suite(.timeLimit(.minutes(5))) struct FaultReportsTests {
  @Test func `only faults between live members are current`() async throws {
    try await TestNode.run { node async throws in
      await node.registry.placement.stop()
      let (reports, peer) = (node.registry.faultReports, MemberName("n2"))
      for member in [sampleMember("n2", .alive), sampleMember("n3", .failed)] { node.registry.view.learn(member) }
      let faults = [PathFault(peer: peer, kind: .noUDPTo), PathFault(peer: MemberName("n3"), kind: .noLink)]
      for observer in ["n1", "n3"] { await reports.record(faults, of: NodeName(trusted: observer)) }
      let current = await reports.current
      #expect(current.count == 1)
      #expect(reports.problems(of: peer, current) == ["no UDP to it"])
    }
  }

  @Test func `a member's report ends with its process`() async throws {
    try await TestNode.run { node async throws in
      await node.registry.placement.stop()
      let reports = node.registry.faultReports
      var observer = sampleMember("n2", .alive)
      for member in [observer, sampleMember("n3", .alive)] { node.registry.view.learn(member) }
      await reports.record([PathFault(peer: MemberName("n3"), kind: .noUDPTo)], of: observer.nodeName)
      #expect(await reports.current.count == 1)
      observer.profile.startedAt += 1
      node.registry.view.learn(observer)
      #expect(await reports.current.isEmpty)
    }
  }
}
