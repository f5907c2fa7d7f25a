import Testing

@testable import PostgresJobStore

struct PostgresErrorTests {
  @Test func `failures are classified by whether to retry, reconnect or check the outcome`() {
    let states = ["08006", "22P02", "25006", "40003", "40P01", "53100", "53300"]
    let errors: [PostgresError] =
      [.notConnected("unsent"), .lost("lost"), .unanswered("late")] + states.map { .refused(state: $0, message: "") }
    func matching(_ test: (PostgresError) -> Bool) -> [String] { errors.filter(test).map { $0.state ?? "\($0)" } }
    #expect(matching(\.isInDoubt) == ["lost", "late", "40003"])
    #expect(matching(\.isOutage) == ["unsent", "lost", "08006", "25006", "53300"])
    #expect(matching(\.isConflict) == ["40P01"])
    #expect(matching(\.isShortage) == ["53100"])
    #expect(matching(\.isFenced) == [])
  }
}
