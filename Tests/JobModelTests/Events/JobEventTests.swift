import Testing

@testable import JobModel

struct JobEventTests {
  @Test func `a reason cannot forge fields or lines, and unknown kinds are skipped`() {
    let event = JobEvent(
      .failed, at: Timestamp(milliseconds: 7), node: NodeName(trusted: "n"), attempt: 2, reason: "a\tb\nc", who: "key")
    #expect(event.text() == "7\tfailed\t2\tn\ta b c\tkey\n")
    #expect(JobEvent.list("6\tfuture\t1\tn\t\n" + event.text()) == [event])
  }

  @Test func `a start that was rolled back is not an attempt`() {
    let kinds: [JobEvent.Kind] = [.started, .unstarted, .started, .retrying, .moved, .started]
    let ends = kinds.map { JobEvent($0, at: .now, node: NodeName(trusted: "n")) }.attempts.map(\.end?.kind)
    #expect(ends == [.retrying, nil])
  }
}
