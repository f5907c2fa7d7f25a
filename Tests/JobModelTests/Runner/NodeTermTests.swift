import Testing

@testable import JobModel

struct NodeTermTests {
  @Test func `a negated value has two spellings and one text`() {
    for text in ["zone!=east", "!zone=east"] { #expect(NodeTerm(text)?.text == "zone!=east") }
    #expect(NodeTerm("!zone!=east") == nil)
  }

  @Test func `keys and values have at most 64 bytes`() {
    let longest = String(repeating: "a", count: 64)
    #expect(NodeTerm("\(longest)=\(longest)") != nil)
    for text in ["\(longest)a", "a=\(longest)a"] { #expect(NodeTerm(text) == nil) }
  }
}
