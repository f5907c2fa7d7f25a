import Glibc
import JobModel
import JobStoreConformance
import TestKit
import Testing

@testable import SQLiteJobStore

@Suite(.timeLimit(.minutes(10)))
struct WALSizeTests {
  @Test(arguments: [false, true])
  func `the WAL shrinks after a long reader has ended`(isIdle: Bool) async throws {
    try await StoreFixture.with { fixture in
      var options = SQLiteJobStore.Options.keepingAll
      if isIdle { options.retention.interval = .milliseconds(200) }
      let store = try await fixture.open(options)
      func size() -> Int {
        var status = stat()
        return stat(fixture.path + "-wal", &status) == 0 ? status.st_size : .max
      }
      let reader = try Database(path: fixture.path, isReadOnly: true, busyTimeout: .seconds(60))
      try reader.execute("BEGIN; SELECT count(*) FROM jobs")
      let payload = String(repeating: "x", count: 1 << 20)
      for number in 0..<12 { _ = try await store.create(.created(.sample("job-\(number)", payload: payload))) }
      #expect(size() > 12 << 20)
      reader.close()
      if !isIdle { try await store.make(.sample("next"), .completed) }
      #expect(await eventually { size() <= 8 << 20 })
    }
  }
}
