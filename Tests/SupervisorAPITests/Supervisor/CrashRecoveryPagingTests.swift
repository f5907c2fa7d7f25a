import Supervisor
import TestKit
import Testing

@testable import JobModel
@testable import Registry
@testable import Runners

@Suite(.timeLimit(.minutes(5))) struct CrashRecoveryPagingTests {
  @Test func `the runners of one queue share one page at the start, and their jobs are leased in order`() async throws {
    let directory = TemporaryDirectory()
    var options = TestNode.Options()
    options.database = "\(directory.path)/jobs.db"
    options.runners = (0..<50).map { number in
      var settings = runner("r\(number)", queue: "q", concurrency: 2000)
      (settings.workers, settings.leaseSeconds) = (.remote, 3600)
      return settings
    }
    let names = options.runners.map(\.name)
    let jobs = (0..<1500).map {
      Job(
        id: JobID(trusted: "j\($0)"), callerID: "c", contextID: "x", payload: "", runner: names[$0 % 50],
        executor: .echo)
    }
    try await TestNode.run(options) { node async throws in
      #expect(await node.registry.submissions.submit(jobs, starts: true).allSatisfy { $0 == nil })
    }
    try await TestNode.run(options) { node async throws in
      let queue = try #require(await node.registry.local.queues.values.first)
      #expect(await queue.knows(jobs[999].id))
      #expect(await !queue.knows(jobs[1000].id))
      var (request, order) = (WorkRequest(runner: names[0], worker: WorkerName(trusted: "w")), [JobID]())
      (request.limit, request.waitMilliseconds) = (100, 60_000)
      while order.count < jobs.count {
        let leased = try await Task(executorPreference: node.loop) { [request, registry = node.registry] in
          try await registry.local.runner(request.runner).fetch(request)
        }.value
        try #require(!leased.isEmpty)
        order += leased.map(\.record.job.id)
      }
      #expect(order == jobs.map(\.id))
    }
  }
}
