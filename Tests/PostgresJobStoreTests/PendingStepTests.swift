import JobModel
import JobStoreConformance
import Testing

@testable import PostgresJobStore

struct PendingStepTests {
  @Test func `starts and ends outlast an outage, but the requests of clients do not`() {
    let kinds: [PendingStep.Kind] = [
      .transition(.start(at: .at(1))), .transition(.completed()), .transition(.enqueue(at: .at(1))), .delete,
    ]
    let steps = kinds.map {
      PendingStep(id: JobID(trusted: "a"), kind: $0, number: 1, token: 1, caller: StepCaller(nil))
    }
    #expect(steps.map(\.isEssential) == [true, true, false, false])
  }
}
