import ExactText

// Serializes responses. Head and body share one buffer, so that a response takes one write and usually one packet.

/// The properties of a response that the connection decides rather than the handler.
struct ResponseFraming: Sendable {
  /// Whether the connection closes after this response.
  var closes: Bool
  /// True for HEAD, whose response states the body's length but omits the body.
  var omitsBody = false
  /// Whether the client uses HTTP/1.0, which needs an explicit `Connection: keep-alive`.
  var isHTTP10 = false
  /// Whether the head states the length of a streamed body.
  var hasStreamedLength = false
  /// The CORS headers.
  var extraFields: [(String, String)] = []

  /// Whether a streamed body is sent in chunked encoding.
  var isChunked: Bool { !isHTTP10 && !hasStreamedLength }
  /// Whether it adds no headers to the response.
  var isPlain: Bool { !closes && !isHTTP10 && extraFields.isEmpty }

  /// Whether the bytes of the body follow the head; 204 and 304 have none by definition (RFC 9110 §6.4.1).
  func sendsBody(of response: HTTPResponse) -> Bool {
    !omitsBody && response.status != 204 && response.status != 304
  }
}

extension [UInt8] {
  /// Appends the head of a response, including the empty line.
  mutating func append(headOf response: HTTPResponse, _ framing: ResponseFraming) {
    if response.isPlainJSON, framing.isPlain {
      append(jsonHead)
      append(decimal: Int64(response.body.count))
      return append("\r\n\r\n")
    }
    appendStatusLine(response.status)
    for (name, value) in response.headers { appendField(name, value) }
    // Responses may contain keys and jobs, so only those with an ETag may be cached, subject to revalidation.
    append(response.entityTag == nil ? "Cache-Control: no-store\r\n" : "Cache-Control: no-cache\r\n")
    append("X-Content-Type-Options: nosniff\r\nReferrer-Policy: no-referrer\r\n")
    if let tag = response.entityTag { appendField("ETag", tag) }
    if let policy = response.contentSecurityPolicy {
      appendField("Content-Security-Policy", policy)
    } else {
      append("Content-Security-Policy: default-src 'none'; frame-ancestors 'none'\r\n")
    }
    for (name, value) in framing.extraFields { appendField(name, value) }
    if framing.closes {
      append("Connection: close\r\n")
    } else if framing.isHTTP10 {
      append("Connection: keep-alive\r\n")
    }
    // A 204 must not have a Content-Length, and a 304's would describe the cached response (RFC 9110 §8.6).
    guard response.status != 204, response.status != 304 else { return append("\r\n") }
    if response.rest != nil, response.streamedLength == nil {
      // HTTP/1.0 has no chunked encoding, so closing the connection ends the body.
      return append(framing.isHTTP10 ? "\r\n" : "Transfer-Encoding: chunked\r\n\r\n")
    }
    append("Content-Length: ")
    append(decimal: Int64(response.streamedLength ?? response.body.count))
    append("\r\n\r\n")
  }

  /// Appends a chunk's size line (RFC 9112, section 7.1).
  mutating func appendChunkSize(_ size: Int) {
    append(contentsOf: String(size, radix: 16).utf8)
    append("\r\n")
  }

  @inline(__always)
  mutating func append(_ text: StaticString) {
    append(contentsOf: UnsafeBufferPointer(start: text.utf8Start, count: text.utf8CodeUnitCount))
  }

  private mutating func appendField(_ name: String, _ value: String) {
    append(contentsOf: name.utf8)
    append(": ")
    let start = count
    append(contentsOf: value.utf8)
    // Replace control characters with spaces, so that a value cannot inject a header.
    for offset in start..<count where self[offset] < 32 || self[offset] == 127 { self[offset] = 32 }
    append("\r\n")
  }

  private mutating func appendStatusLine(_ status: Int) {
    switch status {
    case 200: append("HTTP/1.1 200 OK\r\n")
    case 204: append("HTTP/1.1 204 No Content\r\n")
    case 304: append("HTTP/1.1 304 Not Modified\r\n")
    case 400: append("HTTP/1.1 400 Bad Request\r\n")
    case 401: append("HTTP/1.1 401 Unauthorized\r\n")
    case 403: append("HTTP/1.1 403 Forbidden\r\n")
    case 404: append("HTTP/1.1 404 Not Found\r\n")
    case 405: append("HTTP/1.1 405 Method Not Allowed\r\n")
    case 408: append("HTTP/1.1 408 Request Timeout\r\n")
    case 413: append("HTTP/1.1 413 Content Too Large\r\n")
    case 414: append("HTTP/1.1 414 URI Too Long\r\n")
    case 415: append("HTTP/1.1 415 Unsupported Media Type\r\n")
    case 417: append("HTTP/1.1 417 Expectation Failed\r\n")
    case 426: append("HTTP/1.1 426 Upgrade Required\r\n")
    case 429: append("HTTP/1.1 429 Too Many Requests\r\n")
    case 431: append("HTTP/1.1 431 Request Header Fields Too Large\r\n")
    case 500: append("HTTP/1.1 500 Internal Server Error\r\n")
    case 501: append("HTTP/1.1 501 Not Implemented\r\n")
    case 503: append("HTTP/1.1 503 Service Unavailable\r\n")
    case 505: append("HTTP/1.1 505 HTTP Version Not Supported\r\n")
    default:
      append("HTTP/1.1 ")
      append(decimal: Int64(status))
      append(" \r\n")
    }
  }
}

/// The head of most responses, up to the `Content-Length` value.
private let jsonHead: StaticString = """
  HTTP/1.1 200 OK\r
  Content-Type: application/json\r
  Cache-Control: no-store\r
  X-Content-Type-Options: nosniff\r
  Referrer-Policy: no-referrer\r
  Content-Security-Policy: default-src 'none'; frame-ancestors 'none'\r
  Content-Length:\u{20}
  """
