import JobModel
import Testing

@testable import JobStoreSupport

struct JobColumnsTests {
  @Test func `a part that was not requested is selected as NULL`() {
    let list = JobColumns.list(.result, table: "j.", bytes: "BLOB")
    #expect(list.contains("CAST(NULL AS BLOB) AS payload"))
    #expect(list.contains("CAST(j.result AS BLOB) AS result"))
    #expect(list.split(separator: ",").count == JobColumns.count)
  }
}
