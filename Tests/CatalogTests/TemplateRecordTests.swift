import JSONRPC
import JobModel
import Testing

@testable import Catalog

struct TemplateRecordTests {
  private func template(_ parameters: JSON = .object([:])) throws -> Template {
    try Template.validated(Params(["name": "t", "params": parameters, "job": ["payload": "true"]]))
  }

  @Test func `a stored template keeps a parameter that may choose code, but gains none`() throws {
    let stored = try template(["PERL5LIB": .object([:]), "GEM_PATH": ["choices": ["/a"]]])
    try stored.refuseNewCodeParameters(over: stored, at: "params")
    let opened = try template(["PERL5LIB": .object([:]), "GEM_PATH": .object([:])])
    let error = #expect(throws: JSONRPCError.self) { try opened.refuseNewCodeParameters(over: stored, at: "params") }
    #expect(error?.data?["field"] == "params.params.GEM_PATH")
  }

  @Test func `a template without the defaults shows the fields that decline them, and stores none`() throws {
    let new = try template()
    let old = new.withoutDefaults
    #expect(new.definition["job"] == ["payload": "true"])
    #expect(old.definition["job"] == ["payload": "true", "strict": false, "wait_for": "main"])
    #expect(try JSON.parse(old.body) == new.definition)
    #expect(try JSON.parse(new.body)["rules"] == "errexit,grace")
  }
}
