import HTTPServer
import Testing

@testable import SupervisorAPI

struct DashboardPagesTests {
  private let pages = DashboardPages()

  private func get(_ path: String, tag: String = "none") -> HTTPResponse? {
    let request = HTTPRequest(
      method: .get, target: path, headers: HTTPHeaders([("If-None-Match", tag)]), peer: .user(uid: 0))
    return pages.answer(to: request) { ["b:2", "a:1", "b:2"].compactMap(MemberSite.init) }
  }

  @Test func `a cached page is not sent again, but its policy names the current members`() throws {
    let tag = try #require(get("/")?.entityTag)
    let cached = try #require(get("/", tag: "W/\(tag)"))
    #expect(cached.status == 304 && cached.body.isEmpty)
    #expect(cached.contentSecurityPolicy?.contains("connect-src 'self' ws://a:1 ws://b:2;") == true)
  }

  @Test func `only embedded files are served`() {
    #expect(get("/dashboard/style.css")?.status == 200)
    #expect(get("/dashboard/../openrpc.json") == nil)
  }
}
