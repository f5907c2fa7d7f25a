/// A complete message from a client.
public struct WebSocketMessage: Sendable {
  /// The payload; valid UTF-8 if `isText` is true.
  public let bytes: [UInt8]
  /// Whether this is a text message rather than a binary one.
  public let isText: Bool
  /// The budget share in which the handler reserves memory before building its response; released on deallocation.
  public let capacity: BudgetShare
}
