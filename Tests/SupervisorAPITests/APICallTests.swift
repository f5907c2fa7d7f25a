import HTTPServer
import Supervisor
import Testing

@testable import SupervisorAPI

struct APICallTests {
  @Test func `notes become headers with percent-encoded names`() {
    let call = APICall(HTTPRequest(method: .post, target: "/", peer: .user(uid: 0)))
    #expect(call.noteHeaders.isEmpty)
    call.add(unreachable: ["n3", "n2", "n3"].map { NodeName(trusted: $0) })
    call.add(ignored: ["a,b", "\u{E9} %\n"])
    let headers = call.noteHeaders.map { "\($0): \($1)" }
    #expect(headers == ["Hero-Unreachable: n2, n3", "Hero-Ignored: a%2Cb, %C3%A9%20%25%0A"])
  }

  @Test func `invalid keys are counted by reason`() {
    let call = APICall(HTTPRequest(method: .post, target: "/", peer: .user(uid: 0)))
    for reason in ["unknown", "expired", "unknown"] { call.add(wrongKey: reason) }
    #expect(call.wrongKeys == ["unknown": 2, "expired": 1])
  }
}
