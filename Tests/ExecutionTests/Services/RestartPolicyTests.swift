import Testing

@testable import Execution

struct RestartPolicyTests {
  @Test func `a crash loop backs off to 30 seconds, until a start is healthy`() {
    var policy = RestartPolicy()
    var delays: [Duration] = []
    for _ in 0..<100 { delays.append(policy.noteEnd(isError: true)) }
    #expect(delays[0] == Duration.milliseconds(250))
    #expect(delays[99] == Duration.seconds(30))
    policy.noteHealthy()
    #expect(policy.failures == 0)
  }

  @Test func `early errors of healthy processes count, but cause no delay`() {
    var policy = RestartPolicy()
    for _ in 0..<3 {
      policy.noteHealthy()
      let delay = policy.noteEnd(isError: true)
      #expect(delay == Duration.zero)
    }
    #expect(policy.failures == 3)
    policy.noteSteady()
    #expect(policy.failures == 0)
  }
}
