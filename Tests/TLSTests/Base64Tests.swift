import TLS
import Testing

@Suite("Base 64")
struct Base64Tests {
  @Test("is read back to bytes")
  func base64() {
    #expect(Base64.decode("AP/+aGk=") == [0, 255, 254, 104, 105])
    #expect(Base64.decode("") == [])
    #expect(Base64.decode("Zg==") == [102])
    #expect(Base64.encode([0, 255, 254, 104, 105]) == "AP/+aGk=")
    for text in ["a b", "Zg", "Z=g=", "    Zg=="] { #expect(Base64.decode(text) == nil) }
  }
}
