import ExactText
import Gossip
import Testing

@testable import JobModel
@testable import Runners

struct LabelDirectoryTests {
  @Test func `a record sets a node's labels, and a tombstone clears them`() {
    let directory = LabelDirectory()
    for (isRemoved, expected) in [(false, ["gpu", "zone=a"]), (true, [])] {
      directory.learn(
        Record(
          kind: LabelDirectory.kind, name: "m", version: 1, author: MemberName("m"), isRemoved: isRemoved,
          body: Array("gpu\nzone=a".utf8)))
      #expect(directory[NodeName(trusted: "m")].list == expected)
    }
  }
}
