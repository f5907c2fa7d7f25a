import ExactText
import Testing

@testable import JobModel
@testable import Queueing

@Suite struct CallerLoadsTests {
  private let one = CallerLoad(jobs: 1, bytes: 10)
  private let limit = CallerLoad(jobs: 3, bytes: 100)

  @Test func `what was counted is believed until it reaches the limit, and for some seconds`() {
    var loads = CallerLoads()
    let start = ContinuousClock.now
    func add(_ caller: String = "a", after time: Duration = .zero) -> CallerLoads.Verdict {
      loads.add(one, of: ExactText(caller), within: limit, at: start + time)
    }
    func count(_ jobs: Int, _ bytes: Int, of caller: String = "a", after time: Duration = .zero) {
      loads.cache(
        CallerLoad(jobs: jobs, bytes: bytes), of: ExactText(caller), before: one, within: limit, took: .milliseconds(1),
        at: start + time)
    }
    #expect(add() == .unknown)
    count(1, 10)
    // Some may have left since, which only the store knows.
    #expect([add(), add(), add()] == [.accepted, .accepted, .unknown])
    count(3, 30)
    #expect(add() == .refused && add(after: .milliseconds(9)) == .refused && add(after: .milliseconds(11)) == .unknown)
    #expect(add("b") == .unknown)
    count(0, 95, of: "b")
    #expect(add("b") == .refused)
    count(0, 0, of: "b")
    #expect(add("b") == .accepted && add("b", after: .seconds(5)) == .unknown)
  }

  @Test func `callers without number take no memory without end`() {
    var loads = CallerLoads()
    for number in 0..<5000 {
      loads.cache(
        one, of: ExactText("\(number)"), before: one, within: limit, took: .milliseconds(1), at: .now)
    }
    #expect(loads.add(one, of: "4999", within: limit, at: .now) == .accepted)
    #expect(loads.add(one, of: "0", within: limit, at: .now) == .unknown)
  }
}
