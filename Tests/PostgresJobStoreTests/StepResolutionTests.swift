import JobModel
import JobStoreConformance
import Testing

@testable import PostgresJobStore

struct StepResolutionTests {
  private let start = PendingStep.Kind.transition(.start(at: .at(1)))

  /// Resolves a step with token 1 against a queued job with `token`, or against no job.
  private func resolve(_ kind: PendingStep.Kind, token: Int64?, isOurs: Bool = true, isInDoubt: Bool = false) -> String
  {
    let step = PendingStep(
      id: JobID(trusted: "a"), kind: kind, number: 1, token: 1, caller: StepCaller(nil), isInDoubt: isInDoubt)
    return switch StepResolution(step, found: token.map { (.queued(.sample("a")), $0) }, isOurs: isOurs) {
    case .done: "done"
    case .again: "again"
    case .refused(.fenced): "fenced"
    case .refused(.notFound): "not found"
    case .refused(let error): "\(error)"
    }
  }

  @Test func `a step whose token is in the row was applied, whoever owns the runner now`() {
    #expect(resolve(start, token: 1, isOurs: false) == "done")
  }

  @Test func `a valid step is retried by the owner only`() {
    #expect(resolve(start, token: 2) == "again")
    #expect(resolve(start, token: 2, isOurs: false) == "fenced")
  }

  @Test func `deleting a missing job succeeds only if the deletion was resent`() {
    #expect(resolve(.delete, token: nil, isInDoubt: true) == "done")
    #expect(resolve(.delete, token: nil) == "not found")
  }
}
