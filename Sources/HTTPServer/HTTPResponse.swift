import ExactText

/// A response to a request. The server adds `Content-Length`, `Connection`, any CORS headers, and the headers that
/// prevent caching, MIME sniffing and embedding in another page's frame.
public struct HTTPResponse: Sendable {
  /// The three-digit status code (RFC 9110, section 15).
  public var status: Int
  /// Field names and values; control characters in a value are sent as spaces, so that no value can forge a field.
  public var headers: [(String, String)]
  /// The whole body, or its first chunk if `rest` is set.
  public var body: [UInt8]
  /// The remainder of the body, if the response is streamed in chunks.
  public var rest: Rest?
  /// The length of a streamed body, if it is known. It lets a client notice a cut even behind an HTTP/1.0 proxy.
  package var streamedLength: Int?
  /// The `Content-Security-Policy` value (CSP level 3). `nil` forbids loading any resource and being framed.
  public var contentSecurityPolicy: String?
  /// The `ETag`, including its quotes (RFC 9110, section 8.8.3). A response with one may be cached but must be
  /// revalidated before each use; a response without one is never cached.
  public var entityTag: String?

  /// Creates a response. Include a `Content-Type` in `headers` if it has a body.
  public init(status: Int, headers: [(String, String)] = [], body: [UInt8] = []) {
    self.status = status
    self.headers = headers
    self.body = body
  }

  /// The rest of a streamed body.
  public struct Rest: Sendable {
    /// Returns the next chunk, or `nil` after the last. The server calls it once the previous chunk has drained. If it
    /// throws, the server resets the connection without the terminating chunk (RFC 9112, section 7.1).
    public let next: @Sendable () async throws -> [UInt8]?
    /// The bytes to send after `next` returns `nil`.
    public let end: [UInt8]

    /// Creates a streamed body from the chunks that `next` produces, followed by `end`.
    public init(end: [UInt8], next: @escaping @Sendable () async throws -> [UInt8]?) {
      self.next = next
      self.end = end
    }
  }

  /// Returns an `application/json` response; `body` must be UTF-8.
  public static func json(_ body: [UInt8], status: Int = 200) -> HTTPResponse {
    HTTPResponse(status: status, headers: jsonFields, body: body)
  }

  /// Returns a UTF-8 `text/plain` response.
  public static func text(_ text: String, status: Int = 200) -> HTTPResponse {
    HTTPResponse(status: status, headers: textFields, body: Array(text.utf8))
  }

  /// Returns a response with the given media type.
  public static func bytes(_ body: [UInt8], contentType: String, status: Int = 200) -> HTTPResponse {
    HTTPResponse(status: status, headers: [("Content-Type", contentType)], body: body)
  }

  /// Returns a response without a body.
  public static func empty(_ status: Int = 204) -> HTTPResponse {
    HTTPResponse(status: status)
  }

  /// Whether this is a complete 200 JSON response with no extra headers, which can use the precomputed head.
  var isPlainJSON: Bool {
    status == 200 && entityTag == nil && contentSecurityPolicy == nil && rest == nil && headers.count == 1
      && headers[0].0.isExactly("Content-Type") && headers[0].1.isExactly("application/json")
  }

  // Shared, so that creating a response allocates only its body.
  private static let jsonFields = [("Content-Type", "application/json")]
  private static let textFields = [("Content-Type", "text/plain; charset=utf-8")]
}
