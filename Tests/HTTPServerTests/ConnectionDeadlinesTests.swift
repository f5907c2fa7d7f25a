import Testing

@testable import HTTPServer

struct ConnectionDeadlinesTests {
  private var deadlines = ConnectionDeadlines()

  private mutating func events(at times: UInt64..., unwritten: Int = 0) -> [ConnectionDeadlines.Event?] {
    times.map { deadlines.expired(now: $0, unwritten: unwritten) }
  }

  @Test("further bytes do not extend the time for a head")
  mutating func head() {
    deadlines.idle(until: 50)
    deadlines.readingHead(now: 0, timeout: 100)
    deadlines.readingHead(now: 90, timeout: 100)
    #expect(events(at: 99, 100) == [nil, .head])
  }

  @Test("a body earns time at the minimum rate")
  mutating func body() {
    deadlines.readingBody(now: 10, bytes: 0, timeout: 100, rate: 1000)
    deadlines.readingBody(now: 90, bytes: 500, timeout: 100, rate: 1000)
    #expect(events(at: 609, 610) == [nil, .body])
  }

  @Test("a write stalls without progress, or with progress below the minimum rate")
  mutating func write() {
    deadlines.writing(now: 0, unwritten: 50, timeout: 100, rate: 1000)
    #expect(events(at: 99, 100, unwritten: 50) == [nil, .stalledWrite])
    #expect(events(at: 100, unwritten: 49) == [nil])
    #expect(events(at: 149, 150, unwritten: 48) == [nil, .stalledWrite])
  }

  @Test("lingering replaces the grace period of a half-closed peer")
  mutating func lingering() {
    deadlines.halfClosed(until: 10)
    #expect(events(at: 9, 10) == [nil, .halfClosed])
    deadlines.lingering(until: 20)
    #expect(events(at: 19, 20) == [nil, .lingering])
  }
}
