import ExactText
import Testing

struct PlainTextTests {
  @Test func `only the ends of a text are trimmed`() {
    #expect(trimmed("\u{FEFF} a \u{FEFF}b\u{A0}\r\n") == "a \u{FEFF}b")
    #expect(trimmed(" \t").isEmpty)
  }

  @Test func `percent signs and all but visible ASCII are always encoded`() {
    #expect("a,%\t é/".percentEncoded { $0 != "," } == "a%2C%25%09%20%C3%A9/")
  }
}
