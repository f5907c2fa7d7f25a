import TLS

/// Turns a link's messages into frames and batches them into few writes.
struct FrameWriter {
  /// Once the stream has this many bytes queued, messages wait in the outbox, where they can be prioritised.
  private static let highWater = 4 * Frame.pieceBytes

  private let stream: TLSStream
  private(set) var outbox = Outbox()
  /// Frames that go out together at the next `flush`.
  private(set) var buffer: [UInt8] = []

  init(_ stream: TLSStream) { self.stream = stream }

  /// The size of the frames that the socket has not accepted yet.
  var unsentBytes: Int { stream.queuedBytes + buffer.count }

  /// Frames a short message at once unless the link is congested; otherwise queues the message in the outbox.
  /// - Returns: whether the message was framed.
  mutating func add(_ key: Outbox.Key, channel: LinkChannel?, _ body: [UInt8]) -> Bool {
    guard outbox.isEmpty && Outbox.isShort(body) && unsentBytes < Self.highWater else {
      outbox.add(key, channel: channel, body)
      return false
    }
    add(Outbox.Piece(key: key, channel: channel, body: body, range: body.indices))
    return true
  }

  mutating func addControl(_ kind: Frame.Kind, call: UInt64, _ payload: [UInt8]) {
    payload.withUnsafeBytes { Frame.append(kind, call: call, $0, to: &buffer) }
  }

  /// See `Outbox.remove`.
  mutating func remove(_ key: Outbox.Key) -> Int? { outbox.remove(key) }

  /// Frames queued messages up to the high-water mark.
  mutating func fill() {
    while unsentBytes < Self.highWater, let piece = outbox.next() { add(piece) }
  }

  /// Passes the frames to the stream, which keeps what it cannot write and reports errors asynchronously.
  mutating func flush() {
    stream.write(buffer)
    buffer.removeAll(keepingCapacity: buffer.count <= Frame.pieceBytes)
  }

  private mutating func add(_ piece: Outbox.Piece) {
    let isWhole = piece.isFirst && piece.isLast
    let (kind, call): (Frame.Kind, UInt64) =
      switch piece.key {
      case .request(let call): (isWhole ? .request : piece.isFirst ? .requestStart : .requestPiece, call)
      case .answer(let call): (isWhole ? .answer : piece.isFirst ? .answerStart : .answerPiece, call)
      }
    // The total length of a request includes its channel byte.
    let total = piece.isFirst && !isWhole ? piece.body.count + (piece.channel == nil ? 0 : 1) : nil
    piece.body.withUnsafeBytes {
      let payload = UnsafeRawBufferPointer(rebasing: $0[piece.range])
      Frame.append(kind, call: call, total: total, channel: piece.channel, payload, to: &buffer)
    }
  }
}
