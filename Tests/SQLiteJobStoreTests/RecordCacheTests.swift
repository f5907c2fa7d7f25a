import JobModel
import JobStoreConformance
import Testing

@testable import SQLiteJobStore

struct RecordCacheTests {
  @Test func `a record in use outlives unused ones, until it is removed`() {
    var cache = RecordCache(maximumBytes: 16_384)
    let (hot, cold) = (JobRecord.created(.sample("hot")), JobRecord.created(.sample("cold")))
    cache.insert(hot)
    cache.insert(cold)
    for number in 0..<100 {
      cache.insert(.created(.sample("\(number)")))
      _ = cache[hot.id]
    }
    let found = [cache[hot.id], cache[cold.id]]
    #expect(found == [hot, nil])
    cache.remove(hot.id)
    let removed = cache[hot.id]
    #expect(removed == nil)
  }
}
