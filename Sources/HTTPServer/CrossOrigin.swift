import ExactText

/// Cross-origin resource sharing (the Fetch standard, "HTTP-CORS protocol"): off unless origins are configured.
struct CrossOrigin: Sendable {
  private let allowsAll: Bool
  private let origins: Set<ExactText>

  init(origins: [String]) {
    allowsAll = origins.contains("*")
    self.origins = Set(origins.map { ExactText($0) })
  }

  var isOff: Bool { !allowsAll && origins.isEmpty }

  /// Whether pages of this origin may call.
  func allows(_ origin: String) -> Bool { allowsAll || origins.contains(ExactText(origin)) }

  /// Returns the CORS response headers for `origin`. They grant access only if the origin is allowed.
  func fields(for origin: String?) -> [(String, String)] {
    guard !isOff else { return [] }
    if allowsAll { return origin == nil ? [] : [("Access-Control-Allow-Origin", "*")] }
    // Caches must keep responses to different origins apart, including those that deny access.
    guard let origin, origins.contains(ExactText(origin)) else { return [("Vary", "Origin")] }
    return [("Access-Control-Allow-Origin", origin), ("Vary", "Origin")]
  }

  /// Returns the 204 response to an OPTIONS request, with CORS permissions for a preflight from an allowed origin.
  func answerToOptions(_ headers: HTTPHeaders, origin: String?) -> HTTPResponse {
    var response = HTTPResponse(status: 204, headers: [("Allow", Refusal.servedMethods)])
    guard headers["access-control-request-method"] != nil, let origin, allows(origin) else { return response }
    response.headers += [
      ("Access-Control-Allow-Methods", Refusal.servedMethods),
      ("Access-Control-Allow-Headers", "Content-Type, Authorization"),
      ("Access-Control-Max-Age", "600"),
    ]
    return response
  }
}
