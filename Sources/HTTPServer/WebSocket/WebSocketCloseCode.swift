import ExactText

/// Why a WebSocket connection ends (RFC 6455, section 7.4, and IANA's registry of close codes).
public struct WebSocketCloseCode: RawRepresentable, Hashable, Sendable {
  public let rawValue: UInt16

  public init(rawValue: UInt16) { self.rawValue = rawValue }

  /// The session finished without an error.
  public static let normalClosure = Self(rawValue: 1000)
  /// The server is shutting down.
  public static let goingAway = Self(rawValue: 1001)
  /// The peer violated the framing rules.
  public static let protocolError = Self(rawValue: 1002)
  /// A message of a kind that is not accepted here.
  public static let unsupportedData = Self(rawValue: 1003)
  /// A text that is not UTF-8.
  public static let invalidPayload = Self(rawValue: 1007)
  /// The peer broke a server rule, for example by sending or reading too slowly.
  public static let policyViolation = Self(rawValue: 1008)
  /// A message exceeds the size limit.
  public static let messageTooBig = Self(rawValue: 1009)
  /// The server failed unexpectedly.
  public static let internalError = Self(rawValue: 1011)
  /// The server is temporarily overloaded.
  public static let tryAgainLater = Self(rawValue: 1013)

  /// Encodes the payload of a close frame (RFC 6455, section 5.5.1).
  func payload(reason: String) -> [UInt8] {
    // A control frame holds 125 bytes: 2 for the code, and 3 for the ellipsis that ends a shortened reason.
    [UInt8(rawValue >> 8), UInt8(rawValue & 0xFF)] + reason.shortened(toBytes: 120).utf8
  }

  /// Whether the code is valid in a close frame. 1004 to 1006 and 1015 are reserved, and codes below 3000 must be
  /// registered.
  var isAllowedInFrame: Bool {
    switch rawValue {
    case 1000...1003, 1007...1014, 3000...4999: true
    default: false
    }
  }
}

/// A fatal error of a WebSocket connection, with the code and reason for its close frame.
struct WebSocketFailure: Error, Equatable {
  static let budgetExhausted = WebSocketFailure(.tryAgainLater, "the server's buffer budget is exhausted")

  let code: WebSocketCloseCode
  let reason: String

  init(_ code: WebSocketCloseCode, _ reason: String) {
    self.code = code
    self.reason = reason
  }
}
