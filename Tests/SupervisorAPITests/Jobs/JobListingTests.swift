import HTTPServer
import JSONRPC
import Testing

@testable import SupervisorAPI

struct JobListingTests {
  @Test(.timeLimit(.minutes(5))) func `the pages of a long list join into one array`() async throws {
    try await TestNode.run { node async throws in
      let payload = String(repeating: "x", count: JobListing.pageBytes)
      for id in ["a", "b", "c"] { try await node.create(job(id, payload, executor: "echo")) }
      let call = APICall(HTTPRequest(method: .post, target: "/", peer: .user(uid: 0)))
      let listing = try JobListing(node.registry, call, of: .everything)
      var pages: [[UInt8]] = []
      while let page = try await listing.next() { pages.append(page) }
      let ids = try JSON.parse(Array(pages.joined())).arrayValue?.compactMap { $0["id"]?.stringValue }
      #expect(pages.count > 1)
      #expect(ids?.sorted() == ["a", "b", "c"])
    }
  }
}
