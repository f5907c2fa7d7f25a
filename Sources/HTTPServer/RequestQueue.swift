/// The bounded FIFO of pending work on one connection.
struct RequestQueue: Sendable {
  enum Work: Sendable {
    /// A request for the handler. `hasValidKey` is true if the server has already verified its key.
    case request(HTTPRequest, ResponseFraming, hasValidKey: Bool)
    /// A large request that must pass the key judge before the handler sees it.
    case unjudged(HTTPRequest, ResponseFraming)
    // The rare cases are large; `indirect` keeps them from enlarging every entry.
    /// A response to send after a delay, without calling the handler.
    indirect case answer(HTTPResponse, ResponseFraming, after: Duration = .zero)
    /// An upgrade to a WebSocket; always the last entry.
    indirect case upgrade(WebSocketHandshake)
  }

  /// A work item and the number of request bytes it retains.
  struct Entry: Sendable {
    let work: Work
    let bytes: Int
  }

  /// The limit on queued requests: enough to keep a handler busy, yet cheap even if every connection reaches it.
  private static let maxCount = 16
  /// The limit on queued bytes. The last request added may overshoot it.
  private static let maxBytes = 256 * 1024

  private var entries: [Entry] = []
  /// Bytes of the requests that wait.
  private(set) var bytes = 0

  var isEmpty: Bool { entries.isEmpty }
  /// Whether reading must pause.
  var isFull: Bool { entries.count >= Self.maxCount || bytes >= Self.maxBytes }
  /// Whether reading may resume. The count must fall well below its limit, so that reading does not pause again at
  /// once.
  var hasCapacity: Bool { entries.count <= Self.maxCount / 2 && bytes < Self.maxBytes }

  mutating func append(_ work: Work, bytes: Int) {
    self.bytes += bytes
    entries.append(Entry(work: work, bytes: bytes))
  }

  /// - Precondition: not empty.
  mutating func removeFirst() -> Entry {
    let entry = entries.removeFirst()
    bytes -= entry.bytes
    return entry
  }
}
