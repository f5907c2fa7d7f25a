import Cluster
import JobFixtures
import JobModel
import Testing

@testable import Catalog

struct ScheduleRecordTests {
  @Test func `a schedule stored by the previous release overlaps until a policy is chosen`() throws {
    let (name, job) = (ScheduleName(trusted: "s"), sampleJob())
    var writer = WireWriter()
    writer.addInteger(UInt8(1))
    for text in ["", "60"] { writer.add(text) }
    writer.add(Int(0))
    for text in ["queue", "one"] { writer.add(text) }
    writer.add(false)
    writer.addInteger(Int64(1000))
    writer.add(job)
    let stored = try #require(Schedule(name: name, body: writer.bytes))
    #expect(stored.overlap == .allow && stored.job(at: 1060).options?.limit == nil)

    var configured = Schedule(name: name, timing: .every(seconds: 60), createdAt: 2000, job: job)
    #expect(configured.following(stored).overlap == .queue)
    configured.hasDefaultOverlap = true
    #expect(configured.following(stored) == stored && configured.repeats(stored))

    var chosen = stored
    chosen.hasDefaultOverlap = false
    #expect(Schedule(name: name, body: chosen.body) == chosen)
    #expect(configured.following(chosen).overlap == .queue && !configured.repeats(chosen))
  }
}
