import JobModel
import Testing

// What attempts wrote: of one that runs, of those that did not end their job, and of the last.

extension StoreCheck {
  static let outputs = [
    StoreCheck("what a running attempt has written outlives the store, until its end has the whole") { under in
      let id = JobID(trusted: "job")
      try await under.store.make(.sample("job"), .running)
      func keep(_ number: Int, _ output: JobOutput) async throws {
        try await under.store.keep([OutputPiece(number: number, output: output)], of: id, attempt: 1)
      }
      let end = JobOutput(stdout: [9], stdoutDropped: 70, stderrDropped: 0, stdoutTailBytes: 1)
      try await keep(7, JobOutput(stdout: [1, 2, 3], stderr: [5]))
      try await keep(0, JobOutput(stdout: [0, 0xFF], stderr: [4]))
      try await keep(7, end)
      // It is of another attempt, or of no job.
      try await under.store.keep([OutputPiece(number: 1, output: end)], of: JobID(trusted: "other"), attempt: 1)
      let kept = JobOutput(stdout: [0, 0xFF, 9], stderr: [4], stdoutDropped: 70, stdoutTailBytes: 1)
      #expect(try await under.store.output(id) == kept)
      #expect(try await under.store.output(id, attempt: 2) == JobOutput())
      let store = try await under.reopen()
      #expect(try await store.output(id, attempt: 1) == kept)
      // A job that was lost has what was kept; one that ended by itself all of it.
      _ = try await store.transition(id, .finish(.failed, .error("lost"), nil, at: .at(5)))
      #expect(try await store.output(id) == kept)
    },
    StoreCheck("a long output reads the same while it grows, and lists only its last pieces singly") { under in
      let id = JobID(trusted: "job")
      let store = try #require(under.store as? any FullJobStore)
      try await under.store.make(.sample("job"), .running)
      let record = try await under.store.record(id)
      var (whole, count) = (JobOutput(), 0)
      for added in [10, 1500, 1, 40, 700] {
        let pieces = (count..<count + added).map { number in
          let line = Array("line \(number)\n".utf8)
          return OutputPiece(
            number: 2 * number, output: number % 7 == 0 ? JobOutput(stderr: line) : JobOutput(stdout: line))
        }
        try await under.store.keep(pieces, of: id, attempt: 1)
        count += added
        whole.stdout += pieces.flatMap(\.output.stdout)
        whole.stderr += pieces.flatMap(\.output.stderr)
        for (offset, tail) in [(0, nil), (whole.stdout.count / 2, nil), (whole.stdout.count - 5, nil), (0, 1200)] {
          var request = OutputRequest(stdout: offset, stderr: 0, limit: 1 << 18)
          request.tail = tail
          let part = try await store.read(request, of: record, attempt: 1, isFinal: false)
          let wanted = request.part(of: whole, attempt: 1, isFinal: false)
          #expect(part.stdout.bytes == wanted.stdout.bytes && part.stderr.bytes == wanted.stderr.bytes)
        }
      }
      // A worker may overwrite any piece.
      try await under.store.keep([OutputPiece(number: 2, output: JobOutput(stdout: [65]))], of: id, attempt: 1)
      let part = try await store.read(OutputRequest(stdout: 0, limit: 7), of: record, attempt: 1, isFinal: false)
      #expect(part.stdout.bytes == Array("Aline 2".utf8))
      guard case .pieces(let outlines) = try await store.storedOutput(of: record, attempt: 1) else {
        Issue.record("the output is not in pieces")
        return
      }
      #expect(outlines.count < 50)
    },
    StoreCheck("the end of a job replaces the pieces of its last attempt") { under in
      let (store, id) = (under.store, JobID(trusted: "job"))
      try await store.make(.sample("job"), .running)
      try await store.keep([OutputPiece(number: 0, output: JobOutput(stdout: [65]))], of: id, attempt: 1)
      var whole = JobOutput(stdout: [65, 66], stderr: [67], stderrDropped: 1 << 40, stderrTailBytes: 1)
      whole.replacesPieces = true
      _ = try await store.transition(id, .finish(.completed, .success("AB"), whole, at: .at(5)))
      whole.replacesPieces = false
      #expect(try await store.output(id) == whole)
      _ = try await store.transition(id, .retry(at: .at(6)))
      #expect(try await under.reopen().output(id, attempt: 1) == whole)
    },
    StoreCheck("each attempt of a job keeps its own output") { under in
      let (store, id) = (under.store, JobID(trusted: "job"))
      try await store.make(.sample("job"), .running)
      try await store.keep([OutputPiece(number: 0, output: JobOutput(stdout: [1]))], of: id, attempt: 1)
      _ = try await store.transition(id, .retryAfterBackoff("exit status 1", notBefore: .at(3), at: .at(3)))
      // Of a job that waits for its next attempt the last one's is asked for.
      #expect(try await store.output(id) == JobOutput(stdout: [1]))
      _ = try await store.transition(id, .start(at: .at(4)))
      _ = try await store.transition(id, .completed("done"))
      _ = try await store.transition(id, .retry(at: .at(5)))
      _ = try await store.transition(id, .start(at: .at(6)))
      _ = try await store.transition(id, .finish(.failed, .error("no"), JobOutput(stderr: [3]), at: .at(7)))
      for isReopened in [false, true] {
        let store = isReopened ? try await under.reopen() : store
        #expect(try await store.output(id, attempt: 1) == JobOutput(stdout: [1]))
        #expect(try await store.output(id, attempt: 2) == JobOutput(stdout: Array("done".utf8)))
        #expect(try await store.output(id, attempt: 3) == JobOutput(stderr: [3]))
        #expect(try await store.output(id) == JobOutput(stderr: [3]))
        #expect(try await store.output(id, attempt: 4) == JobOutput())
      }
    },
    StoreCheck("the output of a start that was undone is not that of the next") { under in
      let (store, id) = (under.store, JobID(trusted: "job"))
      let start = JobTransition.start(at: .at(3), lease: JobLease(seconds: 60, worker: WorkerName(trusted: "w")))
      try await store.make(.sample("job"), .queued)
      _ = try await store.transition(id, start)
      try await store.keep([OutputPiece(number: 0, output: JobOutput(stdout: [1]))], of: id, attempt: 1)
      for step in [.putBack(at: .at(3)), start, .finish(.completed, .success("done"), nil, at: .at(4))] {
        _ = try await store.transition(id, step)
      }
      #expect(try await store.output(id) == JobOutput(stdout: Array("done".utf8)))
    },
    StoreCheck("a retry keeps what a remote worker wrote, or else its result") { under in
      let store = under.store
      let written = JobOutput(stdout: [1], stderr: [2])
      for (name, expected) in [("wrote", written), ("silent", JobOutput(stdout: Array("done".utf8)))] {
        let id = JobID(trusted: name)
        try await store.make(.sample(name), .queued)
        _ = try await store.transition(
          id, .start(at: .at(3), lease: JobLease(seconds: 60, worker: WorkerName(trusted: "w"))))
        if expected == written { try await store.keep([OutputPiece(number: 0, output: written)], of: id, attempt: 1) }
        _ = try await store.transition(id, .finish(.completed, .success("done"), nil, at: .at(4)))
        _ = try await store.transition(id, .retry(at: .at(5)))
        #expect(try await store.output(id, attempt: 1) == expected)
      }
    },
    StoreCheck("of the log those steps come that match, and the place behind all that were looked at") { under in
      let store = under.store
      var traced = JobOptions()
      traced.trace = TraceContext("00-4bf92f3577b34da6a3ce929d0e0e4736-00f067aa0ba902b7-01")
      let special = Job(
        id: JobID(trusted: "special"), callerID: "Zoë", contextID: "", payload: "", runner: RunnerName(trusted: "s"),
        executor: .echo, options: traced)
      try await store.make(.sample("before", runner: "r"), .failed)
      try await store.make(special, .completed)
      try await store.make(.sample("after", runner: "r"), .failed)
      let node = try await store.history(special.id)[0].node
      let all = try await store.log(of: node, from: .after(0), limit: 100)
      func jobs(_ change: (inout EventFilter) -> Void) async throws -> [String] {
        var filter = EventFilter()
        change(&filter)
        let page = try await store.log(of: node, from: .after(0), limit: 100, matching: filter)
        #expect(page.last == all.last && !page.isFull)
        return page.events.map(\.job.rawValue)
      }
      let four = Array(repeating: "special", count: 4)
      #expect(try await jobs { $0.job = special.id } == four)
      #expect(try await jobs { $0.callerID = "Zoë" } == four)
      #expect(try await jobs { $0.runners = [special.runner, RunnerName(trusted: "nobody")] } == four)
      #expect(try await jobs { $0.kinds = [.failed, .timeout] } == ["before", "after"])
      #expect(try await jobs { ($0.kinds, $0.job) = ([.failed], special.id) } == [])
      var failures = EventFilter()
      failures.kinds = [.failed]
      let first = try await store.log(of: node, from: .after(0), limit: 1, matching: failures)
      #expect(first.isFull && first.events.map(\.job.rawValue) == ["before"] && first.last == first.events[0].position)
      // From the end, too, the limit counts matching steps.
      let latest = try await store.log(of: node, from: .end, limit: 2, matching: failures)
      #expect(latest.events.map(\.job.rawValue) == ["before", "after"])
      #expect(Set(all.events.filter { $0.trace == traced.trace }.map(\.job.rawValue)) == ["special"])
    },
  ]
}
