import Supervisor
import Testing

@testable import Webhooks

struct FailureQuotaTests {
  /// Returns the minutes of the failed runs that are sent, and the counts by the minute at which they are sent.
  private func messages(failingAt minutes: [Int], inARow: Bool = false) -> (sent: [Int], counts: [Int: Int]) {
    var (quota, streak) = (FailureQuota(), FailureStreak())
    var (sent, counts): ([Int], [Int: Int]) = ([], [:])
    let node = NodeName(trusted: "n1")
    for minute in 0...600 {
      let (now, time) = (Duration.seconds(minute * 60), 1_800_000_000 + Int64(minute) * 60)
      for count in quota.takeCounts(at: now) { counts[minute] = count.runs.count }
      guard minutes.contains(minute) else { continue }
      let run = Schedule.id(of: ScheduleName(trusted: "s"), at: time)
      let verdicts = [JobID(trusted: "\(run).step"), run].map { job -> Bool in
        let event = LoggedEvent(
          position: 1, job: job, runner: RunnerName(trusted: "r"), callerID: "",
          event: JobEvent(.failed, at: .now, node: node))
        return quota.admit(PendingWebhook(webhook: "chat", node: node, event: event), at: now) { _ in streak }
      }
      #expect(verdicts[0] == verdicts[1])
      if verdicts[0] { sent.append(minute) }
      if inARow { streak.update(failures: [time], lastSuccess: nil) }
    }
    return (sent, counts)
  }

  @Test(arguments: [false, true]) func `three failures are sent, and the rest counted until a quiet hour`(inARow: Bool)
  {
    let found = messages(failingAt: Array(stride(from: 0, to: 100, by: 2)) + [300], inARow: inARow)
    #expect(found.sent == [0, 2, 4, 300])
    #expect(found.counts == [66: 30, 126: 17])
  }

  @Test(arguments: [(20, false), (60, true)]) func `rare failures are all sent`(interval: Int, inARow: Bool) {
    let minutes = Array(stride(from: 0, to: 600, by: interval))
    let found = messages(failingAt: minutes, inARow: inARow)
    #expect(found.sent == minutes && found.counts.isEmpty)
  }
}
