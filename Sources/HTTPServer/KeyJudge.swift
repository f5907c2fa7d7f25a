/// Tells the server whether a request has a valid API key. The application defines what a key is and where it appears.
///
/// The server calls it on the loop, and only for messages large enough to count against a memory budget.
/// It must not block.
public protocol KeyJudge: Sendable {
  /// Whether the header fields of a request carry a valid key. Called before the body arrives.
  func hasValidKey(_ headers: HTTPHeaders) -> Bool

  /// Checks a complete request that exceeds `unauthenticatedRequestBytes` and has no valid key in its
  /// headers, before the handler decodes its body. Meanwhile the request counts as unauthenticated.
  func judge(_ request: HTTPRequest) async -> KeyJudgement
}

/// The decision on a large request that has no valid key in its headers.
public enum KeyJudgement: Sendable {
  /// Its body carries a valid key.
  case hasValidKey
  /// It has no key and needs none, so it is served as unauthenticated.
  case needsNoKey
  /// The server sends this response after the delay, without calling the handler.
  case refused(HTTPResponse, after: Duration = .zero)
}
