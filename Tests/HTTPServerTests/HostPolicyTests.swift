import Testing

@testable import HTTPServer

struct HostPolicyTests {
  private func statuses(_ hosts: [String], allowed: [String] = [], onLoopback: Bool = true) -> [Int?] {
    let policy = HostPolicy(allowed: allowed, isLoopbackListener: onLoopback)
    return hosts.map { host in refusedStatus { try policy.check(host) } }
  }

  @Test("by default only a loopback listener restricts names")
  func defaults() {
    let hosts = ["localhost:80", "evil.example", "", "a b"]
    #expect(statuses(hosts) == [nil, 403, 403, 400])
    #expect(statuses(hosts, onLoopback: false) == [nil, nil, nil, 400])
    #expect(statuses(hosts, allowed: ["*"]) == [nil, nil, nil, 400])
  }

  @Test("an allowed name matches any port unless it names one")
  func ports() {
    #expect(statuses(["a:1", "b:2", "b:3", "b", "[::1]"], allowed: ["a", "b:2"]) == [nil, nil, 403, 403, nil])
  }

  @Test("only an absolute target has an authority, and only OPTIONS may use an asterisk")
  func targets() throws {
    #expect(try HostPolicy.authority(inTarget: "HTTP://a:1?q=/", method: .get) == "a:1")
    #expect(try HostPolicy.authority(inTarget: "*", method: .options) == nil)
    for target in ["*", "http:///", "ftp://a/"] {
      #expect(refusedStatus { try HostPolicy.authority(inTarget: target, method: .get) } == 400)
    }
  }
}
