import Testing

@testable import Execution
@testable import Supervisor

@Suite struct GuardDeadlineTests {
  @Test func `the leases of jobs neither extend nor clear the deadline of the store's lease`() async throws {
    try await withContext { context, _ in
      let processes = context.processes
      await processes.setKillDeadline(to: .now + .seconds(9000))
      for (lease, hours) in [(5400, 1), (90_000, 2), (nil, 2)] as [(Int?, Int64)] {
        await processes.setLeaseDeadline(to: lease.map { .now + .seconds($0) })
        let deadline = try #require(await processes.killDeadlineMilliseconds)
        #expect((deadline - GuardProcess.nowMilliseconds) / 3_600_000 == hours)
      }
    }
  }
}
