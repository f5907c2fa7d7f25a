import EventLoop
import TestKit
import Testing

@testable import JobModel
@testable import Queueing

@Suite(.timeLimit(.minutes(5))) struct LookupPacerTests {
  @Test func `due lookups begin in order, at most 100 in 50 ms`() async throws {
    try await withLoop { loop in
      let start = ContinuousClock.now
      let (begun, continuation) = AsyncStream<JobID>.makeStream()
      let pacer = LookupPacer(on: loop) { id, _ in continuation.yield(id) }
      defer { pacer.close() }
      pacer.add(JobID(trusted: "tomorrow"), at: start + .seconds(86_400))
      let due = (0...200).map { JobID(trusted: "j\($0)") }
      for (index, id) in due.enumerated() { pacer.add(id, at: start + .nanoseconds(index)) }
      var ids: [JobID] = []
      for await id in begun.prefix(due.count) { ids.append(id) }
      #expect(ids == due)
      #expect(start.duration(to: .now) >= .milliseconds(100))
    }
  }
}
