import JSONRPC
import Supervisor
import Testing

@testable import SupervisorAPI

struct ParamsValuesTests {
  private let params = Params(["null": .null, "five": 5, "state": "queued", "words": ["a", "b"]])

  @Test func `null counts as absent`() throws {
    #expect(try params.optionalInt("null", in: 1...5) == nil)
    #expect(try params.choice("null") == JobStatus?.none)
  }

  @Test func `a value must be within its bounds`() throws {
    #expect(try params.optionalInt("five", in: 1...5) == 5)
    #expect(try params.choice("state") == JobStatus.queued)
    #expect(try params.list("words", expected: "") { $0.stringValue } == ["a", "b"])
    #expect(throws: JSONRPCError.self) { try params.optionalInt("five", in: 1...4) }
    #expect(throws: JSONRPCError.self) { try params.choice("state") as Scope? }
    #expect(throws: JSONRPCError.self) { try params.list("words", count: 0...1, expected: "") { $0.stringValue } }
    #expect(throws: JSONRPCError.self) { try params.list("words", expected: "") { $0.integerValue } }
  }
}
