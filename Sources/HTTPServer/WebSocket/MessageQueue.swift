import DequeModule

/// A bounded FIFO of one WebSocket client's messages. It also counts those being handled.
struct MessageQueue {
  typealias Message = (bytes: [UInt8], isText: Bool)

  private static let maxWaiting = 16
  private static let maxWaitingBytes = 256 * 1024
  /// The memory overhead of a queued message, in bytes.
  private static let overheadPerMessage = 128

  private var waiting: Deque<Message> = []
  private var waitingBytes = 0
  private(set) var countInFlight = 0
  private var bytesInFlight = 0

  /// Whether no message is queued.
  var isEmpty: Bool { waiting.isEmpty }
  /// Whether reading must pause.
  var isFull: Bool { waiting.count >= Self.maxWaiting || waitingBytes >= Self.maxWaitingBytes }
  /// Whether reading may resume. The count must fall well below its limit, so that reading does not pause again at
  /// once.
  var hasCapacity: Bool { waiting.count <= Self.maxWaiting / 2 && waitingBytes < Self.maxWaitingBytes }
  /// The memory held by queued messages and those being handled.
  var heldBytes: Int { waitingBytes + waiting.count * Self.overheadPerMessage + bytesInFlight }

  mutating func append(_ message: Message) {
    waiting.append(message)
    waitingBytes += message.bytes.count
  }

  /// Dequeues the next message, if any, and counts it as being handled.
  mutating func take() -> Message? {
    guard let message = waiting.popFirst() else { return nil }
    waitingBytes -= message.bytes.count
    countInFlight += 1
    bytesInFlight += message.bytes.count
    return message
  }

  /// Stops counting a handled message of the given size.
  mutating func finish(bytes: Int) {
    countInFlight -= 1
    bytesInFlight -= bytes
  }

  mutating func discardWaiting() {
    waiting = []
    waitingBytes = 0
  }
}
