import Cluster
import JobFixtures
import Testing

@testable import JobModel

struct JobScopeTests {
  @Test func `an empty scope stays distinct from the unrestricted one on the wire`() throws {
    let job = sampleJob()
    func check(_ scope: JobScope) throws { try JobScope(wireBytes: scope.wireBytes).check(job) }
    try check(.all)
    try check(JobScope(runners: [job.runner]))
    for scope in [JobScope(runners: []), JobScope(runners: [RunnerName(trusted: "other")])] {
      #expect(throws: SupervisorError.outOfScope(job.id)) { try check(scope) }
    }
  }
}
