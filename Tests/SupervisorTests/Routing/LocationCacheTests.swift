import Testing

@testable import JobModel
@testable import Jobs
@testable import Registry

struct LocationCacheTests {
  @Test func `an entry survives two generations only if it is used`() {
    let (hot, cold, node) = (JobID(trusted: "hot"), JobID(trusted: "cold"), NodeName(trusted: "a"))
    var cache = LocationCache()
    for id in [hot, cold] { cache[id] = node }
    for number in 0..<66_000 {
      cache[JobID(trusted: "\(number)")] = node
      if number == 40_000 { _ = cache[hot] }
    }
    let found = [cache[hot], cache[cold]]
    #expect(found == [node, nil])
  }
}
