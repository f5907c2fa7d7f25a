import JobModel
import JobStoreConformance
import Testing

@testable import SQLiteJobStore

@Suite("Reads of single records")
struct RecordReadsTests {
  private let a = JobID(trusted: "a")
  private let b = JobID(trusted: "b")
  private var reads = RecordReads()

  @Test("what is asked for while others are read is read next, once for all who ask")
  mutating func gather() {
    #expect(reads.add(a) { _ in })
    #expect(!reads.add(a) { _ in })
    #expect(reads.begin() == [a])
    #expect(!reads.add(b) { _ in })
    #expect(!reads.add(a) { _ in })
    #expect(reads.begin().isEmpty, "others are being read")
    reads.end()
    #expect(reads.takeWaiters(for: a).count == 3)
    #expect(reads.begin() == [b])
    reads.end()
    #expect(reads.takeWaiters(for: b).count == 1)
    #expect(reads.count == 0)
  }

  @Test("a read is no answer to whoever asked after the job was deleted")
  mutating func deleted() {
    _ = reads.add(a) { _ in }
    _ = reads.begin()
    #expect(reads.isInFlight(a))
    #expect(reads.takeWaiters(for: a).count == 1)
    _ = reads.add(a) { _ in }
    #expect(!reads.isInFlight(a))
    reads.end()
    #expect(reads.begin() == [a])
    #expect(reads.isInFlight(a))
  }
}
