// llhttp finds the end of each head and body and is paused there, so that requests are validated between two calls
// instead of inside C callbacks.
import CLLHTTP
import Glibc

/// An incremental parser of the requests of one connection.
///
/// `parse` consumes a prefix of its input and reports the result; the caller continues with the rest:
/// ```swift
/// let (consumed, step) = parser.parse(rest)
/// ```
/// After `.head` it must be called again even when nothing is left, because a request may end with its head.
final class RequestParser {
  /// The part of a request that is being read; `boundary` is between two requests.
  enum Phase { case boundary, head, body, trailers }
  enum Step {
    /// Everything was consumed and the message is not complete.
    case needsMore
    /// The head is complete: inspect it, then call `parse` again.
    case head(RequestHead)
    /// The message is complete: `takeBody()` and the head that came before make the request.
    case message
    /// No more can be parsed on this connection.
    case refused(Refusal)
  }

  private(set) var phase = Phase.boundary
  /// The number of body bytes received for the current message.
  var bodyCount: Int { body.count }
  /// The bytes buffered for an incomplete message, excluding a head that was already returned.
  var heldBytes: Int { body.count + partialLines.count }
  /// Whether the last parsed request allows keep-alive.
  private(set) var keepsAlive = true
  /// Whether the last parsed request offers a protocol upgrade (RFC 9110, section 7.8).
  private(set) var offersUpgrade = false

  private let limits: HTTPServerConfiguration
  /// Whether to extract the `Origin` header, which only CORS needs.
  private let wantsOrigin: Bool
  /// llhttp's parser state.
  private let raw: UnsafeMutablePointer<llhttp_t>
  private var body: [UInt8] = []
  /// The `Content-Length` of the current message; 0 if it is chunked.
  private var declaredBytes = 0
  /// The head, or the trailers, of a message whose bytes come in more than one read.
  private var partialLines: [UInt8] = []
  /// The bytes received for the body, including chunk framing.
  private var wireBytesOfBody = 0
  private var chunks = 0
  /// A cached, validated head, since clients tend to repeat the same one. `nil` after a head that is large, or that
  /// closes the connection, offers an upgrade, announces a chunked body or has an `Expect` header.
  private var cachedHead: RequestHead?
  private var cachedHeadBytes: [UInt8] = []
  /// The length of the body that the next `parse` takes without llhttp. `matchesCache` sets it when a request repeats
  /// the cached head and its whole body is in the same input.
  private var cachedLength: Int?

  init(limits: HTTPServerConfiguration, wantsOrigin: Bool) {
    self.limits = limits
    self.wantsOrigin = wantsOrigin
    raw = .allocate(capacity: 1)
    llhttp_init(raw, HTTP_REQUEST, requestCallbacks.settings)
    // Unretained: the parser owns `raw` and outlives every call that hands this pointer back.
    raw.pointee.data = Unmanaged.passUnretained(self).toOpaque()
  }

  deinit { raw.deallocate() }

  /// Removes and returns the body of the completed message.
  func takeBody() -> [UInt8] {
    defer { body = [] }
    return body
  }

  /// Discards a partial message that will not be served. Do not call `parse` afterwards.
  func discard() {
    body = []
    partialLines = []
    cachedLength = nil
  }

  func parse(_ bytes: UnsafeRawBufferPointer) -> (consumed: Int, step: Step) {
    if let length = cachedLength {
      cachedLength = nil
      body = Array(bytes.prefix(length))
      phase = .boundary
      return (length, .message)
    }
    if phase == .boundary {
      guard !bytes.isEmpty else { return (0, .needsMore) }
      if let cachedHead, matchesCache(bytes, cachedHead) {
        phase = .body
        return (cachedHeadBytes.count, .head(cachedHead))
      }
      phase = .head
    }
    // llhttp needs a valid address even for empty input.
    let address = bytes.baseAddress ?? UnsafeRawPointer(("" as StaticString).utf8Start)
    let start = address.assumingMemoryBound(to: CChar.self)
    switch llhttp_execute(raw, start, bytes.count) {
    case HPE_OK:
      return (bytes.count, handlePartial(bytes))
    case HPE_PAUSED:
      let consumed = UnsafePointer(raw.pointee.error_pos)! - start
      llhttp_resume(raw)
      return (consumed, handlePause(UnsafeRawBufferPointer(rebasing: bytes[..<consumed])))
    case let code:
      return (bytes.count, .refused(refusal(code, bytes)))
    }
  }

  /// Returns whether `bytes` starts with a complete message whose head equals the cached one, byte for byte. Such a
  /// message can bypass llhttp, which keeps no state between messages.
  private func matchesCache(_ bytes: UnsafeRawBufferPointer, _ head: RequestHead) -> Bool {
    guard case .length(let length) = head.framing, bytes.count >= cachedHeadBytes.count + Int(length),
      cachedHeadBytes.withUnsafeBytes({ memcmp($0.baseAddress!, bytes.baseAddress!, $0.count) }) == 0
    else { return false }
    cachedLength = Int(length)
    return true
  }

  private func cache(_ head: RequestHead, _ bytes: UnsafeRawBufferPointer) {
    cachedHead = nil
    guard keepsAlive, !offersUpgrade, case .length = head.framing, head.expectation == .none else { return }
    // The cache holds the head twice, as bytes and parsed, and no budget counts it, so only a small head is cached.
    guard 2 * bytes.count <= limits.uncountedBytes else { return }
    cachedHeadBytes.removeAll(keepingCapacity: true)
    cachedHeadBytes.append(contentsOf: bytes)
    cachedHead = head
  }

  /// Records part of an incomplete message and enforces the size limits.
  private func handlePartial(_ bytes: UnsafeRawBufferPointer) -> Step {
    switch phase {
    case .boundary: break
    case .head, .trailers:
      partialLines.append(contentsOf: bytes)
      guard partialLines.count <= limits.maxHeaderBytes else { return .refused(tooLongHead) }
    case .body:
      wireBytesOfBody += bytes.count
      guard hasReasonableFraming else { return .refused(Refusal(431, "the chunk extensions are too long")) }
    }
    return .needsMore
  }

  /// Handles a pause of llhttp at the end of a head, of the last chunk, or of a message.
  private func handlePause(_ bytes: UnsafeRawBufferPointer) -> Step {
    do throws(Refusal) {
      switch phase {
      case .boundary: return .needsMore
      case .head:
        let arrivedInOneRead = partialLines.isEmpty
        let head = try readLines(bytes) { lines throws(Refusal) in try self.head(lines) }
        try begin(head)
        if arrivedInOneRead { cache(head, bytes) }
        return .head(head)
      case .body:
        wireBytesOfBody += bytes.count
        guard hasReasonableFraming else { throw Refusal(431, "the chunk extensions are too long") }
        if raw.pointee.flags & UInt16(F_CHUNKED.rawValue) != 0 {
          phase = .trailers
          return .needsMore
        }
      case .trailers:
        try readLines(bytes) { lines throws(Refusal) in try RequestHead.checkTrailers(lines) }
      }
      phase = .boundary
      return .message
    } catch {
      return .refused(error)
    }
  }

  /// Passes a completed head or trailer section to `body`, without copying if it arrived in one read.
  private func readLines<Result>(
    _ bytes: UnsafeRawBufferPointer, _ body: (UnsafeRawBufferPointer) throws(Refusal) -> Result
  ) throws(Refusal) -> Result {
    guard partialLines.count + bytes.count <= limits.maxHeaderBytes else {
      partialLines.append(contentsOf: bytes)
      throw tooLongHead
    }
    if partialLines.isEmpty { return try body(bytes) }
    var lines = partialLines
    partialLines = []
    lines.append(contentsOf: bytes)
    let outcome = lines.withUnsafeBytes { whole -> Swift.Result<Result, Refusal> in
      do throws(Refusal) { return .success(try body(whole)) } catch { return .failure(error) }
    }
    return try outcome.get()
  }

  private func head(_ lines: UnsafeRawBufferPointer) throws(Refusal) -> RequestHead {
    try RequestHead(
      lines, method: method, version: Int(raw.pointee.http_major) * 10 + Int(raw.pointee.http_minor),
      maxTargetBytes: limits.maxTargetBytes, wantsOrigin: wantsOrigin)
  }

  private func begin(_ head: RequestHead) throws(Refusal) {
    keepsAlive = llhttp_should_keep_alive(raw) != 0
    offersUpgrade = raw.pointee.upgrade != 0
    // Keep llhttp parsing HTTP: the caller rejects CONNECT, and accepts or ignores upgrades.
    raw.pointee.upgrade = 0
    phase = .body
    wireBytesOfBody = 0
    chunks = 0
    declaredBytes = 0
    if case .length(let length) = head.framing {
      guard length <= UInt64(limits.maxRequestBytes) else { throw tooLargeBody }
      declaredBytes = Int(length)
    }
  }

  private var method: HTTPMethod {
    switch llhttp_method_t(rawValue: UInt32(raw.pointee.method)) {
    case HTTP_GET: .get
    case HTTP_HEAD: .head
    case HTTP_POST: .post
    case HTTP_OPTIONS: .options
    case let other: .other(String(cString: llhttp_method_name(other)))
    }
  }

  /// Whether the bytes of a chunked body that are not data stay within bounds. Each chunk may have 16 for its size and
  /// line ends; chunk extensions, which the server ignores, may add `maxHeaderBytes` in all.
  private var hasReasonableFraming: Bool {
    wireBytesOfBody - body.count <= limits.maxHeaderBytes + 16 * chunks
  }

  /// The rejection of an oversized head or trailers. Without a line feed, the request line itself is too long.
  private var tooLongHead: Refusal {
    partialLines.contains(.lineFeed) || phase == .trailers
      ? Refusal(431, "the header fields are longer than \(limits.maxHeaderBytes) bytes")
      : Refusal(414, "the request target is longer than \(limits.maxTargetBytes) bytes")
  }

  private var tooLargeBody: Refusal { Refusal(413, "the body is larger than \(limits.maxRequestBytes) bytes") }

  private func refusal(_ code: llhttp_errno_t, _ bytes: UnsafeRawBufferPointer) -> Refusal {
    switch code {
    // These codes come from `onBody` and `onChunkHeader`, which fail only for the size of the body.
    case HPE_USER, HPE_CB_CHUNK_HEADER: return tooLargeBody
    case HPE_PAUSED_H2_UPGRADE: return .versionNotSupported
    case HPE_INVALID_METHOD:
      // Distinguish an unknown method from input that is not HTTP, such as a TLS handshake.
      let offset = raw.pointee.error_pos.map { UnsafeRawPointer($0) - bytes.baseAddress! } ?? 0
      if bytes.indices.contains(offset), bytes[offset].isASCIILetter { return Refusal(501, "unknown method") }
      return Refusal(400, "this is not an HTTP request")
    default:
      let reason = raw.pointee.reason.map { String(cString: $0) } ?? "malformed request"
      // The same code stands for a version that does not exist and for a malformed end of the line.
      if code == HPE_INVALID_VERSION, reason == "Invalid HTTP version" { return .versionNotSupported }
      return Refusal(400, reason)
    }
  }

  // MARK: callbacks

  fileprivate func onBody(_ bytes: UnsafeRawBufferPointer) -> Int32 {
    guard body.count + bytes.count <= limits.maxRequestBytes else { return Int32(HPE_USER.rawValue) }
    // Allocate the whole body once, since doubling would copy megabytes on the loop. Wait for a sixteenth of it, so that
    // a client cannot cause a large allocation just by declaring a length.
    if body.count + bytes.count >= declaredBytes / 16 { body.reserveCapacity(declaredBytes) }
    body.append(contentsOf: bytes)
    return 0
  }

  /// - Parameter size: the declared size of the chunk, whose data has not been parsed yet.
  fileprivate func onChunkHeader(size: UInt64) -> Int32 {
    chunks += 1
    if size == 0 { return Int32(HPE_PAUSED.rawValue) }
    return size <= UInt64(limits.maxRequestBytes - body.count) ? 0 : Int32(HPE_USER.rawValue)
  }
}

/// The table of callbacks that llhttp reads for every parser; filled once, never written again.
private let requestCallbacks = RequestCallbacks()

private struct RequestCallbacks: @unchecked Sendable {
  // Unchecked: llhttp takes a pointer to memory that must not move; it is immutable after `init` and never freed.
  let settings: UnsafeMutablePointer<llhttp_settings_t>

  init() {
    settings = .allocate(capacity: 1)
    llhttp_settings_init(settings)
    settings.pointee.on_headers_complete = { _ in Int32(HPE_PAUSED.rawValue) }
    settings.pointee.on_message_complete = { _ in Int32(HPE_PAUSED.rawValue) }
    settings.pointee.on_body = { raw, bytes, count in
      Unmanaged<RequestParser>.fromOpaque(raw!.pointee.data)._withUnsafeGuaranteedRef {
        $0.onBody(UnsafeRawBufferPointer(start: bytes, count: count))
      }
    }
    settings.pointee.on_chunk_header = { raw in
      Unmanaged<RequestParser>.fromOpaque(raw!.pointee.data)._withUnsafeGuaranteedRef {
        $0.onChunkHeader(size: raw!.pointee.content_length)
      }
    }
  }
}
