import JobFixtures
import Testing

@testable import JobModel

struct JobRecordTests {
  @Test func `a result adds its bytes, not its characters, to the size`() {
    var record = JobRecord(job: sampleJob(), createdAt: Timestamp(milliseconds: 0))
    let before = record.approximateBytes
    record.result = .error("5 €")
    #expect(record.approximateBytes == before + 5)
  }
}
