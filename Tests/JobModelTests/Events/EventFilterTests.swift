import Testing

@testable import JobModel

struct EventFilterTests {
  @Test func `every field that is set must match, the caller byte by byte`() {
    let event = LoggedEvent(
      position: 1, job: JobID(trusted: "j"), runner: RunnerName(trusted: "r"), callerID: "\u{E9}",
      event: JobEvent(.queued, at: .now, node: NodeName(trusted: "n")))
    var filter = EventFilter()
    #expect(filter.matches(event))
    (filter.kinds, filter.job, filter.runners, filter.callerID) = ([.queued], event.job, [event.runner], "\u{E9}")
    #expect(filter.matches(event))
    var others = Array(repeating: filter, count: 4)
    others[0].kinds = [.failed]
    others[1].job = JobID(trusted: "k")
    others[2].runners = []
    others[3].callerID = "e\u{301}"
    for other in others { #expect(!other.matches(event)) }
  }
}
