import Testing

@testable import Execution

struct RestartPolicyTests {
  private let start = ContinuousClock.now

  @Test func `a crash loop backs off to 30 seconds, until a start is healthy`() {
    var policy = RestartPolicy()
    var delays: [Duration] = []
    for _ in 0..<100 { delays.append(policy.noteEnd(isError: true, at: start)) }
    #expect(delays[0] == Duration.milliseconds(250))
    #expect(delays[99] == Duration.seconds(30))
    policy.noteHealthy()
    #expect(policy.failures(at: start) == 0)
  }

  @Test func `failures before healthy_after back off, until a process lasts`() {
    var policy = RestartPolicy()
    let delays = [false, false, false, true, false].map { hasLasted in
      policy.noteHealthy()
      return policy.noteEnd(isError: true, hasLasted: hasLasted, at: start)
    }
    #expect(delays == [250, 500, 1000, 0, 250].map { Duration.milliseconds($0) })
  }

  /// Three healthy processes, each of which lasts for `seconds`.
  private func policy(every seconds: Int, isError: Bool = true) -> RestartPolicy {
    var policy = RestartPolicy()
    for number in 1...3 {
      policy.noteHealthy()
      let delay = policy.noteEnd(isError: isError, at: start + .seconds(number * seconds))
      #expect(delay == Duration.zero)
    }
    return policy
  }

  @Test(arguments: [2, 12, 140]) func `frequent failures count until the copy outlasts them`(seconds: Int) {
    let failing = policy(every: seconds)
    #expect(failing.failures(at: start + .seconds(4 * seconds + 1)) == 3)
    #expect(failing.failures(at: start + .seconds(5 * seconds + 10)) == 0)
  }

  @Test func `rare failures and exits with status 0 are no crash loop`() {
    #expect(policy(every: 400).failures(at: start + .seconds(1200)) == 1)
    #expect(policy(every: 2, isError: false).failures(at: start + .seconds(6)) == 0)
  }
}
