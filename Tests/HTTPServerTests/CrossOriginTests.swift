import Testing

@testable import HTTPServer

struct CrossOriginTests {
  @Test("only an exact origin is granted access, and all responses vary by origin")
  func origins() {
    let policy = CrossOrigin(origins: ["https://a"])
    #expect(policy.fields(for: "https://a").map(\.1) == ["https://a", "Origin"])
    #expect(policy.fields(for: "https://a.evil").map(\.0) == ["Vary"])
    #expect(CrossOrigin(origins: []).fields(for: "https://a").isEmpty)
  }

  @Test("only a preflight from an allowed origin gets permissions", arguments: ["https://a", "https://b"])
  func preflight(_ origin: String) throws {
    let headers = try makeHead("Host: a", "Access-Control-Request-Method: POST").headers
    let names = CrossOrigin(origins: ["https://a"]).answerToOptions(headers, origin: origin).headers.map(\.0)
    #expect(names.contains("Access-Control-Allow-Methods") == (origin == "https://a"))
  }
}
