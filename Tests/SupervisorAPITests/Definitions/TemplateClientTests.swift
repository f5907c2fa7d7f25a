import JSONRPC
import SupervisorClient
import Testing

@Suite struct TemplateClientTests {
  @Test func `the client stores, lists, runs and deletes a template`() async throws {
    try await TestNode.run { node async throws in
      let client = SupervisorClient(endpoints: [node.endpoint], secret: Key.admin, loop: node.loop, limits: .patient)
      let stored = try await client.setTemplate(
        "t", ["runner": "r", "params": ["A": ["choices": ["007"]]], "job": ["payload": "echo $A"]])
      #expect(stored.runners == ["r"] && stored.parameters.first?.choices == ["007"])
      #expect(try await client.template("t") == stored)
      #expect(try await client.templates().first?.parameters == stored.parameters)
      let run = try await client.runTemplate("t", parameters: ["A": "007"], id: "one")
      #expect(run.id == "one" && run.jobs == ["one"])
      #expect(try await client.call("job.result", ["one"])["success"]?.stringValue == "007\n")
      try await client.deleteTemplate("t")
      #expect(try await client.templates().isEmpty)
      await client.close()
    }
  }
}
