import Testing

@testable import JobModel

struct TraceContextTests {
  private let ids = "4bf92f3577b34da6a3ce929d0e0e4736-00f067aa0ba902b7"

  @Test func `later versions are read as version 00, and invalid headers are rejected`() {
    #expect(TraceContext("01-\(ids)-01-more")?.text == "00-\(ids)-01")
    #expect(TraceContext("00-\(ids)-01")?.id == "4bf92f3577b34da6a3ce929d0e0e4736")
    for text in ["ff-\(ids)-01", "00-\(ids)-01-more", "00-\(ids.uppercased())-01", "00-\(ids)"] {
      #expect(TraceContext(text) == nil)
    }
  }
}
