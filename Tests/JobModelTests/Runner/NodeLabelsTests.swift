import Testing

@testable import JobModel

struct NodeLabelsTests {
  @Test func `terms match keys and the last value of a key`() {
    let labels = NodeLabels(["zone=east", "gpu", "zone=a=b"])
    #expect(labels.list == ["gpu", "zone=a=b"])
    for term in ["gpu", "zone", "zone=a=b", "zone!=east", "!ssd"] { #expect(NodeTerm(term)?.isMet(by: labels) == true) }
    for term in ["!gpu", "gpu=1", "zone=east", "ssd"] { #expect(NodeTerm(term)?.isMet(by: labels) == false) }
  }

  @Test(arguments: ["", "!gpu", "a!=b", "a=", "a b", "a=b,c", "a=b\nc"])
  func `negations, empty parts and separators are not labels`(text: String) { #expect(!NodeLabels.isLabel(text)) }
}
