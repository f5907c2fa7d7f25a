import Testing

@testable import JobModel

struct TallyTests {
  @Test func `every case is reported in order, including zeros`() {
    let tally = Tally<LeaseOutcome>()
    for outcome in [LeaseOutcome.expired, .finished, .expired] { tally.add(outcome) }
    let counts = tally.all.map { $0.count }
    #expect(counts == [1, 0, 2])
  }
}
