import Gossip
import Testing

@testable import Catalog
@testable import JobModel

struct RunnerDirectoryTests {
  @Test func `overrides follow the records of their own kind`() {
    let directory = CatalogDirectory()
    func concurrency(after kind: RecordKind, isRemoved: Bool) -> Int? {
      let body = Array("concurrency=4".utf8)
      directory.learn(
        Record(kind: kind, name: "r", version: 1, author: MemberName("n"), isRemoved: isRemoved, body: body))
      return directory[RunnerName(trusted: "r")].concurrency
    }
    #expect(concurrency(after: CatalogDirectory.kind, isRemoved: false) == 4)
    #expect(concurrency(after: Schedule.kind, isRemoved: true) == 4)
    #expect(concurrency(after: CatalogDirectory.kind, isRemoved: true) == nil)
  }
}
