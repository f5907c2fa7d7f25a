/// The unit of transfer on a peer link after the handshake. On the TLS stream, a four-byte length precedes each frame:
///
///     kind (1)  call (8)  payload
///
/// A message longer than `pieceBytes` is split into several frames, so that other calls can interleave. The first of
/// them carries the total length in four bytes.
struct Frame: Sendable {
  enum Kind: UInt8, Sendable {
    /// A whole request. The first byte is its channel.
    case request = 1
    /// The first frame of a split request: the request's total length, then its first piece.
    case requestStart = 2
    case requestPiece = 3
    /// A whole answer.
    case answer = 4
    case answerStart = 5
    case answerPiece = 6
    /// The call failed without a response; the payload is one byte, a `Refusal`.
    case refusal = 7
    /// The caller cancelled the call and sends no more pieces of the request.
    case cancel = 8
    case ping = 9
    case pong = 10
    /// The sender is closing the link deliberately, so the peer should not suspect a crash.
    case goodbye = 11
    /// The sender will make no more requests on this link, typically because another link replaces it.
    case retire = 12
  }

  enum Refusal: UInt8, Sendable {
    /// The receiver is at its limits and did not execute the request.
    case overloaded = 1
    /// The receiver's handler threw an error.
    case failed = 2
    /// The answer is larger than `maximumMessageBytes`.
    case tooBig = 3
  }

  /// The longest payload of one frame: small enough that other messages need not wait long behind it, large enough that
  /// the size of its header does not matter.
  static let pieceBytes = 65_536
  /// The size of the kind and the call number.
  static let headBytes = 9
  /// The size of a length field: the one before each frame, and the total before the first piece of a split message.
  static let lengthBytes = 4
  /// The sizes that a frame may have, without its length field.
  static let bytes = headBytes...(headBytes + pieceBytes)
  /// The longest message; a longer one ends the link.
  static let maximumMessageBytes = 256 << 20

  let kind: Kind
  /// The number that pairs a request with its answer, or a ping with its pong; 0 in `goodbye` and `retire`.
  let call: UInt64
  let payload: [UInt8]
}

extension Frame {
  /// Appends a frame to `output`, its length before it.
  /// - Parameters:
  ///   - total: the length of the message of which this is the first piece.
  ///   - channel: the request's channel; set only for its first frame.
  static func append(
    _ kind: Kind, call: UInt64, total: Int? = nil, channel: LinkChannel? = nil, _ payload: UnsafeRawBufferPointer,
    to output: inout [UInt8]
  ) {
    // Room for the longest header, 18 bytes: frame length, kind, call, total length and channel.
    withUnsafeTemporaryAllocation(byteCount: 24, alignment: 8) { head in
      var count = lengthBytes
      head[count] = kind.rawValue
      head.storeBytes(of: call.bigEndian, toByteOffset: count + 1, as: UInt64.self)
      count += headBytes
      if let total {
        head.storeBytes(of: UInt32(total).bigEndian, toByteOffset: count, as: UInt32.self)
        count += lengthBytes
      }
      if let channel {
        head[count] = channel.rawValue
        count += 1
      }
      head.storeBytes(of: UInt32(count - lengthBytes + payload.count).bigEndian, toByteOffset: 0, as: UInt32.self)
      output.append(contentsOf: UnsafeRawBufferPointer(rebasing: head[..<count]))
      output.append(contentsOf: payload)
    }
  }

  /// - Parameter bytes: one frame without its length prefix, as `FrameBuffer` delivers it.
  init(_ bytes: UnsafeRawBufferPointer) throws(LinkFault) {
    guard bytes.count >= Self.headBytes, let kind = Kind(rawValue: bytes[0]) else {
      throw LinkFault(reason: "a frame of no known kind")
    }
    self.kind = kind
    call = UInt64(bigEndian: bytes.loadUnaligned(fromByteOffset: 1, as: UInt64.self))
    payload = Array(bytes[Self.headBytes...])
  }
}

/// A message that arrives in pieces.
struct Assembly: Sendable {
  private(set) var bytes: [UInt8] = []
  /// The number of bytes that have not arrived yet.
  private(set) var missing: Int

  /// - Parameter start: the payload of the start frame: the total length, then the first piece.
  init(_ start: [UInt8]) throws(LinkFault) {
    guard start.count >= Frame.lengthBytes else { throw LinkFault(reason: "a message without a length") }
    let length = start.withUnsafeBytes { Int(UInt32(bigEndian: $0.loadUnaligned(as: UInt32.self))) }
    guard length <= Frame.maximumMessageBytes else {
      throw LinkFault(reason: "a message of \(length) bytes exceeds the limit")
    }
    missing = length
    try add(start[Frame.lengthBytes...])
  }

  /// Adds a piece. The first one reserves memory for the whole message, so that nothing is copied as it grows.
  mutating func add(_ piece: some Collection<UInt8>) throws(LinkFault) {
    try drop(piece.count)
    if bytes.isEmpty { bytes.reserveCapacity(piece.count + missing) }
    bytes.append(contentsOf: piece)
  }

  /// Frees the buffered pieces of a refused message. Pass its remaining pieces to `drop`.
  mutating func forget() { bytes = [] }

  /// Accounts for a piece without storing it.
  mutating func drop(_ count: Int) throws(LinkFault) {
    guard count <= missing else { throw LinkFault(reason: "a message exceeds its declared length") }
    missing -= count
  }
}

/// A violation of the protocol by the peer, which ends the link.
struct LinkFault: Error {
  let reason: String

  static let missingStart = LinkFault(reason: "a continuation frame without a start frame")
}

/// What a request on a link is for.
public enum LinkChannel: UInt8, Sendable {
  /// A `Call`.
  case invocation = 1
  /// A push or push-pull of membership state.
  case pushPull = 2
  /// A `MajorityMessage`.
  case majority = 3
}
