import Testing

@testable import JobModel

struct VariableNameTests {
  @Test func `a name is printable ASCII without an equals sign`() {
    let texts = ["PATH", "a b", "", "A=B", "é", String(repeating: "A", count: 257)]
    let valid = texts.filter { (try? VariableName($0)) != nil }
    #expect(valid == ["PATH", "a b"])
  }
}
