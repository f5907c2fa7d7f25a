import Testing

@testable import JobModel

struct JobQueryTests {
  @Test func `up to 16 runners are few, and a single runner overrides the set`() {
    let names = (10...26).map { RunnerName(trusted: "r\($0)") }
    var query = JobQuery()
    #expect(query.fewRunners == nil)
    query.runners = Set(names.prefix(16))
    #expect(query.fewRunners == Array(names.prefix(16)))
    query.runners = Set(names)
    #expect(query.fewRunners == nil)
    query.runner = names[3]
    #expect(query.fewRunners == [names[3]])
  }
}
