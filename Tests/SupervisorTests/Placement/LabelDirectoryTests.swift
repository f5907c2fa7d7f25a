import ExactText
import Gossip
import Testing

@testable import JobModel
@testable import Runners

struct LabelDirectoryTests {
  @Test func `the labels of a former member are remembered until its tombstone expires`() {
    let (directory, node) = (LabelDirectory(), NodeName(trusted: "m"))
    let tombstone = Record(
      kind: LabelDirectory.kind, name: "m", version: 1, author: MemberName("a"), isRemoved: true,
      body: Array("gpu".utf8))
    directory.remember(tombstone)
    #expect(directory[node].list == ["gpu"])
    directory.forget(tombstone)
    #expect(directory[node].list == [])
  }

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
