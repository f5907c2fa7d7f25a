import Testing

@testable import HTTPServer

struct AdmissionTests {
  private let hosts = HostPolicy(allowed: ["a"], isLoopbackListener: false)

  @Test("each head of a connection is checked for its host, target, method and expectation")
  func refusals() throws {
    var admission = Admission(hosts: hosts)
    let statuses = try [
      makeHead("Host: a"), makeHead("Host: b"), makeHead("Host: b"), makeHead("Host: a", target: "http://b/"),
      makeHead("Host: a", method: .other("PUT")), makeHead("Host: a", "Expect: more"),
    ].map { admission.refusal(of: $0)?.status }
    #expect(statuses == [nil, 403, 403, 403, 405, 417])
  }

  @Test("a request is for loopback only if both Host and target are")
  func loopback() throws {
    var admission = Admission(hosts: hosts)
    for (host, target, expected) in [("[::1]", "/", true), ("[::1]", "http://a", false), ("a", "http://[::1]", false)] {
      _ = admission.refusal(of: try makeHead("Host: \(host)", target: target))
      #expect(admission.isForLoopback == expected)
    }
  }
}
