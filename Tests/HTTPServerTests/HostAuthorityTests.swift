import Testing

@testable import HTTPServer

struct HostAuthorityTests {
  @Test("spellings of one host are equal, and lookalikes of loopback names are not loopback")
  func canonical() {
    #expect(Set(["Node.Example.", "node.example", "[0:0::1]", "[::1]"].compactMap(HostAuthority.init)).count == 2)
    let hosts = ["LOCALHOST.", "127.9.9.9:1", "127.0.0.1.example", "127.1"]
    #expect(hosts.compactMap(HostAuthority.init).map(\.isLoopback) == [true, true, false, false])
  }

  @Test("malformed text is rejected", arguments: ["", "a..b", "u@a", "a:", "a:080", "a:65536", "::1", "[::1]x"])
  func malformed(_ text: String) { #expect(HostAuthority(text) == nil) }
}
