import JobStoreConformance
import Supervisor
import Testing

@testable import SQLiteJobStore

struct CommitTests {
  @Test func `the steps of one job become one row write`() async {
    let record = JobRecord.created(.sample("job"))
    var changes: [JobChange] = []
    _ = await withCheckedContinuation { (caller: CheckedContinuation<Result<JobRecord, JobStoreError>, Never>) in
      let steps = [
        PendingStep(id: record.id, kind: .create(record, nil), position: nil, continuation: caller),
        PendingStep(id: record.id, kind: .transition(.enqueue(at: .at(1))), position: 7, continuation: caller),
      ]
      var jobs = UnwrittenJobs()
      for step in steps { try? jobs.add(step, onDisk: nil) }
      changes = Commit(steps, of: jobs, [], at: 0, node: NodeName(trusted: "node")).changes
      caller.resume(returning: .success(record))
    }
    #expect(changes.map(\.exists) == [false])
    #expect(changes.first?.record?.status == .queued)
    #expect(changes.first?.record?.position == 7)
  }
}
