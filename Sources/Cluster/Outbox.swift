import DequeModule

/// The send queue of a link. Single-frame messages have priority, and long messages send one piece each in turn. A 64
/// MiB call therefore delays others by only one piece, and is never starved itself.
struct Outbox: Sendable {
  /// A request or an answer, by the number of its call.
  enum Key: Hashable, Sendable {
    case request(UInt64)
    case answer(UInt64)
  }

  /// One frame's share of a message.
  struct Piece {
    let key: Key
    /// The request's channel; set only for its first piece.
    let channel: LinkChannel?
    /// The whole message, of which this piece is `range`.
    let body: [UInt8]
    let range: Range<Int>

    var isFirst: Bool { range.lowerBound == 0 }
    var isLast: Bool { range.upperBound == body.count }
  }

  private struct Message {
    let channel: LinkChannel?
    let body: [UInt8]
    var sentBytes = 0

    var isShort: Bool { Outbox.isShort(body) }
  }

  /// Whether a message takes one frame, with its channel if it has one.
  static func isShort(_ body: [UInt8]) -> Bool { body.count < Frame.pieceBytes }

  private var messages: [Key: Message] = [:]
  /// The send order of short and of long messages. Keys of removed messages are skipped.
  private var short = Deque<Key>()
  private var long = Deque<Key>()
  /// The bytes of short messages sent since the last piece of a long one.
  private var shortBytesSinceLong = 0
  /// The number of queued requests.
  private(set) var requests = 0
  /// The total size of the queued responses.
  private(set) var answerBytes = 0

  var isEmpty: Bool { messages.isEmpty }

  mutating func add(_ key: Key, channel: LinkChannel? = nil, _ body: [UInt8]) {
    let message = Message(channel: channel, body: body)
    messages[key] = message
    if message.isShort { short.append(key) } else { long.append(key) }
    adjustTotals(for: key, bytes: body.count, messages: 1)
  }

  /// Drops the unsent remainder of a message.
  /// - Returns: the number of bytes already sent; `nil` if the message was sent completely or never queued.
  mutating func remove(_ key: Key) -> Int? {
    guard let message = messages.removeValue(forKey: key) else { return nil }
    adjustTotals(for: key, bytes: -message.body.count, messages: -1)
    return message.sentBytes
  }

  /// The next piece to send.
  mutating func next() -> Piece? {
    while let key = popNextKey() {
      guard let message = messages[key] else { continue }
      let isFirst = message.sentBytes == 0
      // The first frame of a split message also carries the total length and, for a request, the channel byte.
      let capacity = isFirst && !message.isShort ? Frame.pieceBytes - Frame.lengthBytes - 1 : Frame.pieceBytes
      let end = min(message.sentBytes + capacity, message.body.count)
      let piece = Piece(
        key: key, channel: isFirst ? message.channel : nil, body: message.body, range: message.sentBytes..<end)
      if message.isShort { shortBytesSinceLong += end } else { shortBytesSinceLong = 0 }
      if piece.isLast {
        _ = remove(key)
      } else {
        messages[key]!.sentBytes = end
        long.append(key)
      }
      return piece
    }
    return nil
  }

  /// Picks the message to send from next: short ones first, but a long one after every `Frame.pieceBytes` of short
  /// ones.
  private mutating func popNextKey() -> Key? {
    if shortBytesSinceLong < Frame.pieceBytes || long.isEmpty, let key = short.popFirst() { return key }
    return long.popFirst() ?? short.popFirst()
  }

  private mutating func adjustTotals(for key: Key, bytes: Int, messages: Int) {
    switch key {
    case .request: requests += messages
    case .answer: answerBytes += bytes
    }
  }
}
