import JobModel
import JobStoreConformance
import TestKit
import Testing

@testable import SQLiteJobStore

struct CommitTests {
  @Test func `the steps of one job become one row write`() async {
    let record = JobRecord.created(.sample("job"))
    var changes: [JobChange] = []
    _ = await withCheckedContinuation { (caller: CheckedContinuation<Result<JobRecord, JobStoreError>, Never>) in
      let steps = [
        PendingStep(id: record.id, kind: .create(record, nil), position: nil, waiter: .single(caller)),
        PendingStep(id: record.id, kind: .transition(.enqueue(at: .at(1))), position: 7, waiter: .single(caller)),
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

  @Test func `an end and a retry in one transaction store the output once`() async throws {
    try await StoreFixture.with { fixture in
      let (store, id, loop) = (try await fixture.open(), JobID(trusted: "job"), fixture.loop)
      try await store.make(.sample("job"), .running)
      try await store.keep(
        [1, 2].map { OutputPiece(number: $0 - 1, output: JobOutput(stdout: [UInt8($0)])) }, of: id, attempt: 1)
      let steps: [JobTransition] = [
        .finish(.failed, .error("no"), JobOutput(stdout: [1, 2, 3]), at: .at(4)), .retry(at: .at(5)),
      ]
      let commits = await store.statistics.commits
      try await Task(executorPreference: loop) {
        let tasks = steps.map { step in Task(executorPreference: loop) { try await store.transition(id, step) } }
        for task in tasks { _ = try await task.value }
      }.value
      #expect(await store.statistics.commits == commits + 1)
      #expect(try await store.output(id, attempt: 1).stdout == [1, 2, 3])
    }
  }

  @Test(arguments: [false, true])
  func `an end replaces a piece in its own transaction`(isRetried: Bool) async throws {
    try await StoreFixture.with { fixture in
      let (store, id, loop) = (try await fixture.open(), JobID(trusted: "job"), fixture.loop)
      try await store.make(.sample("job"), .running)
      let piece = OutputPiece(number: 0, output: JobOutput(stderr: [UInt8](repeating: 1, count: 9000)))
      var whole = JobOutput(stderr: piece.output.stderr + [2])
      whole.replacesPieces = true
      let steps: [JobTransition] =
        [.finish(.failed, .error("no"), whole, at: .at(4))] + (isRetried ? [.retry(at: .at(5))] : [])
      let commits = await store.statistics.commits
      try await Task(executorPreference: loop) {
        let keeping = Task(executorPreference: loop) { try await store.keep([piece], of: id, attempt: 1) }
        let tasks = steps.map { step in Task(executorPreference: loop) { try await store.transition(id, step) } }
        for task in tasks { _ = try await task.value }
        try await keeping.value
      }.value
      #expect(await store.statistics.commits == commits + 1)
      #expect(try await store.output(id, attempt: 1).stderr.count == 9001)
      let range = try #require(try await store.range(of: 1, in: isRetried ? .queued : nil, before: nil))
      #expect(try await store.liveData(in: range, listing: 0).bytes < 18_000)
    }
  }

  @Test func `a retry in the same transaction does not hide a job's end`() async throws {
    try await StoreFixture.with { fixture in
      let (store, id, loop) = (try await fixture.open(), JobID(trusted: "job"), fixture.loop)
      try await store.make(.sample("job"), .running)
      let waiter = Task { try await store.finished(id) }
      #expect(await eventually { await store.waits == 1 })
      let steps: [JobTransition] = [.finish(.failed, .error("no"), nil, at: .at(4)), .retry(at: .at(5))]
      let commits = await store.statistics.commits
      let statuses = try await Task(executorPreference: loop) { () async throws -> [JobStatus] in
        let tasks = steps.map { step in Task(executorPreference: loop) { try await store.transition(id, step) } }
        var statuses: [JobStatus] = []
        for task in tasks { statuses.append(try await task.value.status) }
        return statuses
      }.value
      #expect(await store.statistics.commits == commits + 1)
      #expect(statuses == [.failed, .queued])
      // Closing the store fails a waiter that the commit has not resumed.
      await fixture.close(store)
      #expect(try await waiter.value.result == .error("no"))
    }
  }
}
