import JobStoreConformance
import PostgresServer
import TestKit
import Testing

@testable import Jobs
@testable import Maintenance
@testable import Registry

/// The scans that read a store in parts, here of a few jobs each.
@Suite(.timeLimit(.minutes(5)), .enabled(if: PostgresServer.isInstalled, "PostgreSQL's server is not installed"))
struct StoreScanTests {
  private func withStore(_ isDatabase: Bool, _ body: (any FullJobStore) async throws -> Void) async throws {
    let url = isDatabase ? try await PostgresServer.aside { try PostgresServer.shared.get().makeDatabase() } : nil
    try await MovedStore(database: url).with { store in
      try await store.save(RegisteredRunner(name: RunnerName(trusted: "runner"), queue: QueueName(trusted: "q")))
      try await body(try #require(store as? any FullJobStore))
    }
  }

  @Test(arguments: [false, true], [1, 4, 1000])
  func `two sweeps together delete the oldest unneeded jobs, and no more`(isDatabase: Bool, size: Int) async throws {
    try await withStore(isDatabase) { store in
      for number in 10..<40 { try await store.make(.sample("j\(number)"), .completed) }
      let sweep = SizeSweep(store: store, jobsPerRange: size) { $0.filter { ["j10", "j15"].contains($0.rawValue) } }
      let each = try await sweep.measure().bytes / 30
      for status in [JobStatus.created, .queued, .running] { try await store.make(.sample(status.rawValue), status) }
      let measured = try await sweep.measure()
      #expect(each > 512 && (32 * each...33 * each).contains(measured.bytes))
      let limit = measured.bytes - 20 * each
      #expect(try await sweep.shrink(measured, to: limit) == 20)
      // A peer has measured at the same time.
      #expect(try await sweep.shrink(measured, to: limit) == 0)
      let left = try await store.query(JobQuery()).jobs.filter(\.status.isFinal).map(\.job.id.rawValue)
      #expect(left.sorted() == ([10, 15] + (32..<40)).map { "j\($0)" })
    }
  }

  @Test(arguments: [false, true])
  func `a paged scan returns what one statement does`(isDatabase: Bool) async throws {
    try await withStore(isDatabase) { store in
      var random = TestSeed.generator()
      for number in 0..<60 {
        let (job, isRare) = (Job.sample("j\(number)"), Int.random(in: 0..<5, using: &random) == 0)
        _ = try await store.create(JobRecord(job: job, status: .queued, createdAt: .at(Int64(number / 2))), output: nil)
        if isRare { _ = try await store.transition(job.id, .start(at: .at(70), lease: nil)) }
        if number % 3 > 0 { _ = try await store.transition(job.id, .finish(.failed, .error("e"), nil, at: .at(80))) }
      }
      let times = try await store.query(JobQuery()).jobs.map(\.createdAt)
      #expect(try await store.creationTime(skipping: 3, in: JobStatus.allCases, before: nil) != nil)
      for _ in 0..<25 {
        let scan = PagedScan(store: store, jobsPerStatement: .random(in: 1...8, using: &random))
        var query = JobQuery(limit: .random(in: 1...6, using: &random))
        query.minimumAttempts = [1, 1, 1, 2].randomElement(using: &random)
        if Bool.random(using: &random) { query.createdFrom = times[30...].randomElement(using: &random) }
        if Bool.random(using: &random) { query.createdBefore = times[..<30].randomElement(using: &random) }
        let counts = try await store.count(query, statuses: JobStatus.allCases, limit: 5)
        #expect(try await scan.count(query, statuses: JobStatus.allCases, limit: 5).mapValues { min($0, 5) } == counts)
        repeat {
          let (page, expected) = (try await scan.page(query), try await store.query(query))
          #expect(page.jobs == expected.jobs && page.next == expected.next)
          query.cursor = expected.next
        } while query.cursor != nil
      }
    }
  }
}
