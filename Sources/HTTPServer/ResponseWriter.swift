/// The sending half of an `HTTPConnection`: it serializes responses, coalesces small ones, and reserves their memory.
final class ResponseWriter {
  /// What the current response waits for.
  enum Phase {
    case idle
    /// The handler is running, and retains a request of this size.
    case handling(requestBytes: Int)
    /// The head is written, and the body follows in chunks.
    case streaming
  }

  /// The size up to which responses are coalesced into one write. A larger body is written separately, without a copy.
  private static let coalescingBytes = 16 * 1024

  /// The reservation for the current response, which the handler also uses.
  let share: BudgetShare
  private(set) var phase = Phase.idle
  private let transport: Transport
  private let setup: ConnectionSetup
  private var output: [UInt8] = []
  /// Whether the current response has begun with `pad`.
  private(set) var isPadding = false

  init(_ transport: Transport, share: BudgetShare, setup: ConnectionSetup) {
    self.transport = transport
    self.share = share
    self.setup = setup
  }

  var isIdle: Bool { if case .idle = phase { true } else { false } }
  var isHandling: Bool { if case .handling = phase { true } else { false } }
  var isFlushed: Bool { output.isEmpty }
  /// Whether the buffer is too large to wait for further responses.
  var isFull: Bool { output.count >= Self.coalescingBytes }

  func beginHandling(requestBytes: Int, hasValidKey: Bool) {
    phase = .handling(requestBytes: requestBytes)
    // This only records whether the client is authenticated; reserving zero bytes cannot fail.
    _ = share.hold(0, hasValidKey: hasValidKey || setup.trustsAllClients)
  }

  func beginStreaming() { phase = .streaming }

  func endPhase() { phase = .idle }

  /// Replaces the handler's reservation with one for the finished response.
  /// - Returns: whether it fits the budget.
  func reserve(_ bytes: Int, for request: HTTPRequest) -> Bool {
    let bytesToReserve = bytes > setup.configuration.uncountedBytes ? bytes : 0
    if share.hold(bytesToReserve) { return true }
    // The response may have failed only the lower limit for unauthenticated clients. A handler that needs no key does
    // not check for one, so look for a key in the headers now, and try again as authenticated.
    guard setup.configuration.keyJudge?.hasValidKey(request.headers) == true else { return false }
    return share.hold(bytesToReserve, hasValidKey: true)
  }

  /// Reserves the output that the peer has not read, since small pipelined responses add up when coalesced.
  /// - Returns: whether it fits the budget.
  func reserveQueuedBytes() -> Bool {
    let queued = transport.stream.queuedBytes
    return queued <= max(share.bytes, setup.configuration.uncountedBytes) || share.hold(queued)
  }

  func append(_ response: HTTPResponse, _ framing: ResponseFraming) {
    output.append(headOf: response, framing)
    guard framing.sendsBody(of: response) else { return }
    if response.rest != nil { return append(chunk: response.body, framing) }
    if response.body.count <= Self.coalescingBytes {
      output.append(contentsOf: response.body)
    } else {
      flush()
      transport.write(response.body)
    }
  }

  /// Sends a space, which JSON allows before a value. The first call fixes the status and the headers.
  func pad(_ framing: ResponseFraming) {
    var start = HTTPResponse.json([UInt8(ascii: " ")])
    start.rest = HTTPResponse.Rest(end: []) { nil }
    // This keeps nginx from buffering the spaces.
    start.headers.append(("X-Accel-Buffering", "no"))
    if exchange(&isPadding, with: true) { append(chunk: start.body, framing) } else { append(start, framing) }
    flush()
  }

  func append(afterPadding response: HTTPResponse, _ framing: ResponseFraming) {
    isPadding = false
    if response.rest == nil { append(lastChunk: response.body, framing) } else { append(chunk: response.body, framing) }
  }

  func append(chunk: [UInt8], _ framing: ResponseFraming) {
    // An empty chunk would terminate the body.
    guard !chunk.isEmpty else { return }
    if framing.isChunked { output.appendChunkSize(chunk.count) }
    flush()
    transport.write(chunk)
    if framing.isChunked { output.append("\r\n") }
  }

  func append(lastChunk chunk: [UInt8], _ framing: ResponseFraming) {
    append(chunk: chunk, framing)
    if framing.isChunked { output.append("0\r\n\r\n") }
  }

  func flush() {
    guard !output.isEmpty else { return }
    transport.write(output)
    // Reuse the buffer, unless that would keep a large allocation for the life of the connection.
    if output.capacity > setup.configuration.uncountedBytes {
      output = []
    } else {
      output.removeAll(keepingCapacity: true)
    }
  }

  /// Writes a 100 (Continue), after any responses that are still buffered.
  func writeContinue() {
    flush()
    transport.write(Array("HTTP/1.1 100 Continue\r\n\r\n".utf8))
  }

  /// Drops what was not flushed.
  func discard() { output = [] }
}
