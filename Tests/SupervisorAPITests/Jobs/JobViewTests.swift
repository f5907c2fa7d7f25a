import JSONRPC
import Supervisor
import Testing

@testable import SupervisorAPI

struct JobViewTests {
  @Test func `a view loads only the parts that it shows`() throws {
    #expect(try Params([:]).jobView().parts.isEmpty)
    #expect(try Params(["fields": ["status", "result"]]).jobView().parts == .result)
    #expect(throws: JSONRPCError.self) { try Params(["view": "full", "fields": []]).jobView() }
  }

  @Test func `a shortened job keeps its id and small fields, and names the others`() throws {
    let large = try Params(["job": job("j", String(repeating: "x", count: 300))]).job()
    let view = try Params(["fields": ["status", "payload", "caller_id"]]).jobView()
    var bytes: [UInt8] = []
    view.writeShortened(JobRecord(job: large, createdAt: .now), into: &bytes)
    let text = String(decoding: bytes, as: UTF8.self)
    #expect(text == #"{"id":"j","caller_id":"caller","status":"created","omitted":["payload"]}"#)
  }
}
