import JobModel
import JobStoreSupport
import TestKit
import Testing

// What has happened to jobs, beside each job and in the log of the node.

extension StoreCheck {
  static let history = [
    StoreCheck("a job's history has every step that changed its state, and its attempts") { under in
      let store = under.store
      let id = JobID(trusted: "job")
      try await store.make(.sample("job"), .running)
      for step in [
        JobTransition.spawned(.sample, at: .at(3)), .requeue(at: .at(4)), .start(at: .at(5)), .putBack(at: .at(6)),
        .start(at: .at(7)), .failed("exit status 1\nbecause\tof it", at: .at(8)),
      ] { _ = try await store.transition(id, step) }
      await expect(.wrongState(id, .failed)) { _ = try await store.transition(id, .start(at: .at(9))) }
      for isReopened in [false, true] {
        let store = isReopened ? try await under.reopen() : store
        let history = try await store.history(id)
        #expect(
          history.map(\.kind) == [.created, .queued, .started, .requeued, .started, .unstarted, .started, .failed])
        #expect(history.map(\.attempt) == [0, 0, 1, 1, 2, 1, 2, 2])
        #expect(history.map(\.at) == [0, 1, 2, 4, 5, 6, 7, 8].map { .at($0) })
        #expect(history.last?.reason == "exit status 1 because of it")
        #expect(history.attempts.map(\.number) == [1, 2])
        #expect(history.attempts.map(\.end?.kind) == [.requeued, .failed])
      }
    },
    StoreCheck("of a very long history the beginning goes") { under in
      let (store, id) = (under.store, JobID(trusted: "job"))
      try await store.make(.sample("job"), .running)
      let reason = String(repeating: "x", count: JobEvent.maximumReasonBytes)
      let turns = 5 * JobColumns.maximumHistory / (4 * reason.utf8.count)
      for turn in 1...turns {
        _ = try await store.transition(id, .retryAfterBackoff(reason, notBefore: .at(0), at: .at(0)))
        #expect(try await store.transition(id, .start(at: .at(0))).attempt == turn + 1)
      }
      let history = try await store.history(id)
      let bytes = history.reduce(0) { $0 + $1.text().utf8.count }
      #expect(bytes > JobColumns.maximumHistory / 2 && bytes < JobColumns.maximumHistory + 1000)
      // Whole lines, up to the last.
      #expect(history.map(\.attempt).suffix(3) == [turns, turns, turns + 1] && history[0].kind != .created)
    },
    StoreCheck("callers and contexts of any length are kept, and told apart by their last byte") { under in
      // Random digits, which a database cannot compress to fit an index entry.
      var generator = TestSeed.generator()
      let long = (0..<600).map { _ in String(generator.next(), radix: 36) }.joined()
      let labels = [long + "a", long + "b"] + [255, 256, 257].map { String(long.prefix($0)) }
      for (number, label) in labels.enumerated() {
        let job = Job(
          id: JobID(trusted: "j\(number)"), callerID: label, contextID: label, payload: "",
          runner: RunnerName(trusted: "r"), executor: .shell)
        try await under.store.make(job, .queued)
      }
      for (number, label) in labels.enumerated() {
        var (byCaller, byContext) = (JobQuery(), JobQuery())
        (byCaller.callerID, byContext.contextID) = (label, label)
        for query in [byCaller, byContext] {
          #expect(try await under.store.query(query).jobs.map(\.job.id.rawValue) == ["j\(number)"])
        }
        #expect(try await under.store.load(of: label, atMost: 9).jobs == 1)
      }
    },
    StoreCheck("a job that is not there has no history") { under in
      let id = JobID(trusted: "other")
      await expect(.notFound(id)) { _ = try await under.store.history(id) }
    },
    StoreCheck("an ended job may have another attempt, at the end of the queue and without what the last one left") {
      under in
      let store = under.store
      for (number, status) in JobStatus.allCases.enumerated() {
        let job = Job.sample("\(status)")
        let record = try await store.make(job, status)
        let last = try await store.make(.sample("behind \(status)"), .queued)
        guard status.isFinal else {
          await expect(.wrongState(job.id, status)) { _ = try await store.transition(job.id, .retry(at: .at(10))) }
          continue
        }
        let again = try await store.transition(job.id, .retry(at: .at(10)))
        #expect(again.status == .queued && again.attempt == record.attempt && again.result == nil, "\(number)")
        #expect(again.startedAt == nil && again.completedAt == nil)
        #expect(try #require(again.position) > last.position!)
        #expect(try await store.transition(job.id, .start(at: .at(11))).attempt == record.attempt + 1)
        _ = try await store.transition(job.id, .finish(.failed, .error("no"), nil, at: .at(12)))
        #expect(try await store.output(job.id) == JobOutput())
        #expect(try await store.history(job.id).attempts.count == 2)
      }
      #expect(try await under.reopen().query(JobQuery()).jobs.count == 12)
    },
    StoreCheck("the log of a node has each step once, in order, from any place on") { under in
      let store = under.store
      let before = store.logSignal.count
      let job = Job.sample("job", caller: "somebody", runner: "r")
      try await store.make(job, .completed)
      // As an in-process executor has it.
      var echo = JobRecord(job: .sample("echo"), status: .completed, attempt: 1, createdAt: .at(5))
      (echo.startedAt, echo.completedAt, echo.result) = (.at(5), .at(5), .success("hello"))
      _ = try await store.create(echo, output: nil)
      try await store.delete(job.id)
      #expect(store.logSignal.count > before)
      let node = try await store.history(echo.job.id)[0].node
      for isReopened in [false, true] {
        let store = isReopened ? try await under.reopen() : store
        var (events, place) = ([LoggedEvent](), LogPlace.after(0))
        while true {
          let page = try await store.log(of: node, from: place, limit: 2)
          events += page.events
          place = .after(page.last)
          #expect(page.oldest == nil)
          guard page.isFull else { break }
        }
        #expect(
          events.map(\.event.kind) == [
            .created, .queued, .started, .completed, .created, .queued, .started, .completed, .deleted,
          ])
        #expect(
          events.map(\.job.rawValue) == Array(repeating: "job", count: 4) + Array(repeating: "echo", count: 4) + ["job"]
        )
        #expect(events[0].callerID == "somebody" && events[0].runner.rawValue == "r")
        #expect(events.map(\.position) == events.map(\.position).sorted())
        #expect(try await store.log(of: node, from: place, limit: 9).events == [])
        #expect(try await store.log(of: node, from: .end, limit: 1).events.map(\.event.kind) == [.deleted])
        #expect(try await store.log(of: node, from: .since(.at(4)), limit: 9).events.first?.job == echo.job.id)
        #expect(try await store.log(of: NodeName(trusted: "nobody"), from: .end, limit: 9).events == [])
      }
    },
  ]
}

extension JobStore {
  /// Checks that a reader whose events were deleted is told where the log begins, and can go on from there.
  /// - Parameter sweep: runs a retention pass that keeps only the last step in the log.
  package func checkResumingAfterPrunedEvents(of node: NodeName, sweep: () async -> Void) async throws {
    try await make(.sample("read"), .failed)
    let cursor = try await log(of: node, from: .end, limit: 1).last
    for name in ["deleted", "kept"] { try await make(.sample(name), .failed) }
    await sweep()
    let oldest = try #require(try await log(of: node, from: .after(cursor), limit: 9).oldest)
    let rest = try await log(of: node, from: .after(oldest), limit: 9)
    #expect(rest.oldest == nil && Set(rest.events.map(\.job.rawValue)) == ["kept"])
    // So is one that began while the log was empty, and one that read a log that has been replaced since.
    for position in [0, rest.last + 1] {
      #expect(try await log(of: node, from: .after(position), limit: 9).oldest == oldest, "\(position)")
    }
    #expect(try await log(of: node, from: .after(rest.last), limit: 9).oldest == nil)
  }
}
