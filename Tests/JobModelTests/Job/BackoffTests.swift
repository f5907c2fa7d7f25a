import Testing

@testable import JobModel

struct BackoffTests {
  @Test func `pauses grow as their kind says, up to the longest`() {
    func pauses(_ kind: Backoff.Kind, jitter: Double = 0) -> [Double] {
      var backoff = Backoff()
      (backoff.kind, backoff.seconds, backoff.factor) = (kind, 2, 3)
      (backoff.maxSeconds, backoff.jitter) = (30, jitter)
      return (1...5).map { backoff.pause(after: $0, fraction: 0.5) / .seconds(1) }
    }
    #expect(pauses(.constant) == [2, 2, 2, 2, 2])
    #expect(pauses(.linear) == [2, 4, 6, 8, 10])
    #expect(pauses(.exponential) == [2, 6, 18, 30, 30])
    #expect(pauses(.exponential, jitter: 1) == [1, 3, 9, 15, 15])
    var longest = Backoff()
    (longest.factor, longest.maxSeconds) = (100, Backoff.longest)
    #expect(longest.pause(after: 1000, fraction: 0) == .seconds(Backoff.longest))
  }
}
