import Dashboard
import ExactText
import HTTPServer
import TLS

/// Serves the dashboard: the page at `/`, and the files that it loads below `/dashboard/`.
struct DashboardPages: Sendable {
  /// The prebuilt response for each path.
  private let answers: [ExactText: HTTPResponse]

  init() {
    var answers = [ExactText("/"): Self.answer(Dashboard.page)]
    for (name, file) in Dashboard.files { answers[ExactText("/dashboard/\(name)")] = Self.answer(file) }
    self.answers = answers
  }

  func isServed(_ path: String) -> Bool { answers[ExactText(path)] != nil }

  /// The file at the path of a GET, or 304 for a browser that has this version (RFC 9110, section 13.1.2); `nil` when
  /// there is none.
  /// - Parameter members: returns the members to which the page may fail over.
  func answer(to request: HTTPRequest, members: () -> [MemberSite]) -> HTTPResponse? {
    guard var response = answers[ExactText(request.path)] else { return nil }
    // Only the page itself, at "/", connects to members.
    if request.path.utf8.count == 1 { response.contentSecurityPolicy = Self.policy(members()) }
    guard let tag = response.entityTag, let known = request.headers["if-none-match"],
      known.utf8.firstRange(of: tag.utf8) != nil
    else { return response }
    var unchanged = HTTPResponse.empty(304)
    unchanged.entityTag = tag
    unchanged.contentSecurityPolicy = response.contentSecurityPolicy
    return unchanged
  }

  private static func answer(_ file: Dashboard.File) -> HTTPResponse {
    var response = HTTPResponse.bytes(file.bytes, contentType: file.contentType)
    // 15 bytes encode to Base64 without padding.
    response.entityTag = "\"\(Base64.encode(SHA256.digest(file.bytes)[..<15]))\""
    response.contentSecurityPolicy = policy([])
    return response
  }

  /// Returns the Content Security Policy: the page may only load its own files and connect to cluster members.
  /// `trusted-types 'none'` keeps job output from ever becoming markup or script.
  static func policy(_ members: [MemberSite]) -> String {
    let sources = (["'self'"] + Set(members.map(\.webSocketSource)).sorted()).joined(separator: " ")
    return """
      default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self'; connect-src \(sources); base-uri 'none'; \
      form-action 'none'; frame-ancestors 'none'; require-trusted-types-for 'script'; trusted-types 'none'
      """
  }
}
