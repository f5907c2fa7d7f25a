import JobModel
import JobStoreConformance
import Testing

@testable import PostgresJobStore

struct BatchTests {
  private func names(_ kinds: PendingStep.Kind..., isForOwner: Bool = false) -> String {
    let steps = kinds.enumerated().map { number, kind in
      PendingStep(
        id: JobID(trusted: "\(number)"), kind: kind, number: 1, token: 1, caller: StepCaller(nil),
        isForOwner: isForOwner)
    }
    let writer = WriterIdentity(session: 1, node: "n", number: 1, keepsTimes: false)
    return Batch(steps, by: writer).statements.compactMap(\.name).joined(separator: ", ")
  }

  @Test func `steps of one kind share a statement, and ends precede starts`() {
    let start = PendingStep.Kind.transition(.start(at: .at(1)))
    let finish = PendingStep.Kind.transition(.finish(.failed, .error("no"), nil, at: .at(1)))
    #expect(names(start, finish, start) == "begin, fence, locks, finish, start, log, commit")
  }

  @Test func `a job for another owner gets its position under the lock and marks the runner`() {
    let names = names(.create(.queued(.sample("0")), nil), isForOwner: true)
    #expect(names == "begin, fence, locks for owners, number, arrival, insert for owners, log, commit")
  }

  @Test func `a deletion needs no position and no separate log statement`() {
    #expect(names(.delete) == "begin, fence, locks, delete, commit")
  }
}
