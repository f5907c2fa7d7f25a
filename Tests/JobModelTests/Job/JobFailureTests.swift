import Testing

@testable import JobModel

struct JobFailureTests {
  @Test func `only an attempt that failed by itself has a reason`() {
    let endings: [JobEnding] = [.exited(0), .stopped("stop"), .lost(signal: 9), .exited(3), .signalled(11), .timedOut]
    let failures = endings.compactMap { JobFailure($0, timeoutSeconds: 1.5) }
    #expect(failures.map(\.reason) == ["exit status 3", "killed by signal 11 (SIGSEGV)", "timed out after 1.5 s"])
    #expect(failures.map(\.condition) == [.exitStatus(3), .signal, .timeout])
  }
}
