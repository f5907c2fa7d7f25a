import JobModel
import JobStoreSupport
import Testing

@Suite("Jobs as columns")
struct StoredRowTests {
  @Test("a status is the number that it was stored as; one of a newer version counts as ended")
  func statuses() {
    for status in JobStatus.allCases { #expect(JobStatus(number: status.number) == status) }
    #expect(JobStatus(number: 99).isFinal)
  }

  @Test(
    "standard output is stored only if the result does not say it",
    arguments: [
      (JobResult.success("out"), "out", false), (.success("end"), "out", true), (.success(""), "", false),
      (.error("out"), "out", true), (.error("failed"), "", false),
    ])
  func output(_ result: JobResult, _ stdout: String, _ isStored: Bool) {
    let output = JobOutput(stdout: Array(stdout.utf8), stderr: [1], stdoutDropped: 2, stderrDropped: 3)
    let stored = output.storedStdout(result: result)
    #expect((stored != nil) == isStored)
    #expect(JobOutput(OutputRow(stdout: stored), at: 0, result: result) == output)
  }

  @Test("an environment is one value, whatever it contains")
  func environment() throws {
    let environment = [VariableName(trusted: "A"): "\0\"é", VariableName(trusted: "B"): ""]
    let row = JobRow(environment: JobColumns.encode(environment))
    #expect(try JobColumns.environment(row) == environment)
    #expect(JobColumns.encode([:]) == nil)
    #expect(try JobColumns.environment(JobRow(environment: nil)) == [:])
  }

  @Test("what a list does not show is not read")
  func parts() {
    let all = JobColumns.list(table: "j.", bytes: "BLOB").split(separator: ", ")
    #expect(all.count == JobColumns.count)
    #expect(all[5] == "CAST(j.payload AS BLOB) AS payload")
    let few = JobColumns.list([.result], bytes: "BLOB").split(separator: ", ")
    #expect(few[5] == "CAST(NULL AS BLOB) AS payload")
    #expect(few[14] == "CAST(result AS BLOB) AS result")
  }
}

/// A row of which nothing is read but data and numbers.
private protocol TestRow: StoredRow {}
extension TestRow {
  func text(_ column: Int) -> String? { nil }
  func encodedText(_ column: Int) -> String? { nil }
  func int(_ column: Int) -> Int64? { nil }
  func bool(_ column: Int) -> Bool? { nil }
  func double(_ column: Int) -> Double? { nil }
  func time(_ column: Int) -> Int64? { nil }
}

private struct JobRow: TestRow {
  let environment: [UInt8]?
  func data(_ column: Int) -> [UInt8]? { column == 7 ? environment : nil }
}

private struct OutputRow: TestRow {
  let stdout: [UInt8]?
  func data(_ column: Int) -> [UInt8]? { column == 0 ? stdout : column == 1 ? [1] : nil }
  func int(_ column: Int) -> Int64? { Int64(column) }
}
