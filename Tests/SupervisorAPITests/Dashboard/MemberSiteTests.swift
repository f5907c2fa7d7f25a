import Testing

@testable import SupervisorAPI

struct MemberSiteTests {
  @Test func `an advertised address becomes a WebSocket source`() {
    #expect(MemberSite("10.0.0.1:80")?.webSocketSource == "ws://10.0.0.1:80")
    #expect(MemberSite("https://Node-1.example:443")?.webSocketSource == "wss://Node-1.example:443")
  }

  @Test(arguments: ["", "host", ":80", "host:65536", "[::1]:80", "*:80", "a; script-src b:80"])
  func `an address that a policy cannot safely name is rejected`(address: String) {
    #expect(MemberSite(address) == nil)
  }
}
