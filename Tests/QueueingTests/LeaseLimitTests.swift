import Supervisor
import TestKit
import Testing

@testable import JobModel
@testable import Queueing
@testable import Runners

/// The limits that an owner enforces on a remote worker.
@Suite struct LeaseLimitTests {
  @Test func `an attempt times out exactly if its worker had it after the deadline`() {
    var random = SplitMix(state: 1)
    let start = ContinuousClock.now
    for _ in 0..<500 {
      let lease = JobLease(number: 1, seconds: 5, worker: WorkerName(trusted: "w"))
      var hold = LeaseHold(lease, at: start, timeLeft: .seconds(10))
      var lastContact = 0
      while hold.ending == nil {
        let pause = Int.random(in: 1...5, using: &random)
        let now = start + .seconds(lastContact + pause)
        if pause < 5 { lastContact += pause }
        if Int.random(in: 0..<6, using: &random) == 0 {
          let isClosed = hold.close(1, by: .released, at: now)
          #expect(isClosed == (pause < 5))
        } else {
          let state = hold.renew(1, at: now)
          let expected: RenewalState = pause == 5 ? .lost : lastContact > 10 ? .stop : .active
          #expect(state == expected)
        }
      }
      #expect(hold.hasTimedOut == (lastContact > 10))
    }
  }

  @Test(
    arguments: [AttemptEnd.released, .fenced, .finished(WorkOutcome(.success("")))],
    ["none", "takeover", "pause", "store"])
  func `a report that an outage has delayed is no timeout`(ending: AttemptEnd, outage: String) {
    let start = ContinuousClock.now
    let lease = JobLease(number: 1, seconds: 5, worker: WorkerName(trusted: "w"))
    for delay in [60, 64] {
      var hold = LeaseHold(lease, at: start, timeLeft: .seconds(5), isResumed: outage == "takeover")
      if outage == "pause" { hold.resume(at: start) }
      if outage == "store" { hold.postponeTimeout(at: start) }
      for second in stride(from: 4, to: delay, by: 4) { #expect(hold.renew(1, at: start + .seconds(second)) != .lost) }
      let isClosed = hold.close(1, by: ending, at: start + .seconds(delay))
      #expect(isClosed)
      let counts = ending == .fenced || outage != "none" && delay == 60
      #expect((hold.report(nil, timeoutSeconds: 5)?.end == ending) == counts)
    }
  }

  @Test func `output beyond the limit is counted once, and leaves no hole`() {
    var output = UploadedOutput()
    let dropped = [(0, 6), (1, 6), (1, 6), (2, 1), (0, 6)].map { number, size in
      let piece = OutputPiece(number: number, output: JobOutput(stdout: Array(repeating: 1, count: size)))
      return output.replacement(for: piece, limit: 10)?.map { "\($0.output.stdout.count)+\($0.output.stdoutDropped)" }
    }
    #expect(dropped == [nil, ["4+0", "0+2"], ["4+0", "0+2"], ["0+3"], nil])
  }
}
