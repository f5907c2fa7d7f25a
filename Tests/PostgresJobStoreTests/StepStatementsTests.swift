import JobModel
import JobStoreConformance
import Testing

@testable import PostgresJobStore

struct StepStatementsTests {
  @Test func `a retry saves the last output before it clears it, and takes a new position`() {
    let step = PendingStep(
      id: JobID(trusted: "a"), kind: .transition(.retry(at: .at(1))), number: 1, token: 1, caller: StepCaller(nil))
    let writer = WriterIdentity(session: 1, node: "n", number: 1, keepsTimes: false)
    let statements = StepStatements([step], by: writer)
    #expect(statements.all.map(\.name) == ["drop pieces", nil, "retry", "log"])
    #expect(statements.all[1].sql.hasPrefix("INSERT INTO hero_pieces"))
    #expect(statements.assignsPositions)
  }
}
