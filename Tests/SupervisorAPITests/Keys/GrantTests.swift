import JSONRPC
import Supervisor
import Testing

@testable import SupervisorAPI

struct GrantTests {
  @Test func `a key for some runners may use only those and the queues named after them`() throws {
    let grant = Grant(runners: [RunnerName(trusted: "a")])
    try grant.require(RunnerName(trusted: "a"))
    try grant.require(QueueName(trusted: "a"))
    #expect(throws: JSONRPCError.self) { try grant.require(RunnerName(trusted: "b")) }
    #expect(throws: JSONRPCError.self) { try grant.require(QueueName(trusted: "b")) }
    #expect(throws: JSONRPCError.self) { try grant.requireAllRunners() }
  }

  @Test func `a bound key compares callers by their bytes`() throws {
    let grant = Grant(runners: nil, caller: CallerName(trusted: "\u{E9}"))
    try grant.require(callerID: "\u{E9}")
    try Grant.everything.require(callerID: "any")
    #expect(throws: JSONRPCError.self) { try grant.require(callerID: "e\u{301}") }
  }
}
