/// The progress of a WebSocket connection through the closing handshake.
enum WebSocketState: Equatable {
  case open
  /// Receiving has ended. The close frame follows once the earlier messages are handled.
  case finishing(closePayload: [UInt8])
  /// The close frame has been written; nothing may follow it.
  case closing
  case closed

  var canReceive: Bool { if case .open = self { true } else { false } }
  var canSend: Bool { canReceive || closePayload != nil }
  var closePayload: [UInt8]? { if case .finishing(let payload) = self { payload } else { nil } }
}
