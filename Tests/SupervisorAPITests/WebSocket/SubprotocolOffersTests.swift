import HTTPServer
import Testing

@testable import SupervisorAPI

struct SubprotocolOffersTests {
  private func offers(_ value: String) -> SubprotocolOffers {
    SubprotocolOffers(HTTPHeaders([("Sec-WebSocket-Protocol", value)]))
  }

  @Test func `the protocol and the key are found among other offers`() {
    let found = offers("chat, hero.jsonrpc,\thero.key.Pz8_Pj4-Zg")
    #expect(found.hasRPC && found.key == "???>>>f")
    #expect(!offers("chat").hasRPC && offers("chat").key == nil)
  }

  @Test(arguments: ["Z", "Zh", "Zg==", "Pz8/", "_w"])
  func `an undecodable key counts as invalid rather than absent`(text: String) {
    #expect(offers("hero.key.\(text)").key == "")
  }
}
