import EventLoop
import JobFixtures
import TestKit
import Testing

@testable import Execution

/// A plain directory stands for the node's cgroup, since few test machines delegate the memory controller.
@Suite struct MemoryGroupsTests {
  @Test(arguments: [("memory", "", ""), ("cpu", "", "no controller memory"), ("memory", "0", "other than the node's")])
  func `the controller is enabled on first use, and a failure has a reason`(
    controller: String, occupant: String, reason: String
  ) async throws {
    try await LaunchFixture.with { fixture in
      let path = fixture.scratch.path
      let files = "echo \(controller) >cgroup.controllers; echo \(occupant) >cgroup.procs"
      try #require(ScratchDirectory.shell("cd \(path); \(files); touch cgroup.type cgroup.subtree_control"))
      let groups = MemoryGroups(in: path, instance: "i", controllers: [], logger: nil)
      #expect(groups.obstacle?.contains(reason) == (reason.isEmpty ? nil : true))
      #expect(KernelFiles.lines("\(path)/cgroup.subtree_control").joined() == "")
      #expect(groups.prepared() == nil)
      #expect(KernelFiles.lines("\(path)/cgroup.subtree_control").joined() == (reason.isEmpty ? "+memory" : ""))
      #expect(groups.obstacle?.contains(reason.isEmpty ? "cgroup.kill" : reason) == true)
    }
  }
}
