import Testing

@testable import Commands

struct NodeCompletionsTests {
  @Test func `a line whose options cannot be parsed gets no completions`() async {
    #expect(await NodeCompletions.ask("list_runners", [], as: ["job", "show", "--endpoint", "--json"]) == nil)
  }
}
