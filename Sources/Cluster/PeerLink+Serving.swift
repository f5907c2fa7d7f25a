// Serves the peer's requests within `LinkLimits`. Requests over the limits are refused, and a peer that ignores the
// refusals is disconnected.

extension PeerLink {
  /// A request that has not arrived completely.
  struct Arriving {
    /// Whether the request was refused. Its pieces are then counted and discarded until it ends or is cancelled.
    var isRefused = false
    var message: Assembly
    /// How many bytes of `LinkLimits.requestBytes` it takes.
    let length: Int
  }

  func arrived(_ call: UInt64, whole message: [UInt8]) throws(LinkFault) {
    try checkIsNew(call)
    guard hasCapacity(for: message.count) else { return refuse(call) }
    requestBytes += message.count
    try serve(call, message)
  }

  func arrived(_ call: UInt64, start: [UInt8]) throws(LinkFault) {
    try checkIsNew(call)
    guard arriving.count < 2 * limits.serving else { throw LinkFault(reason: "too many incomplete requests") }
    var message = try Assembly(start)
    let length = message.bytes.count + message.missing
    guard message.missing > 0 else { throw LinkFault(reason: "a start frame that holds a whole message") }
    if hasCapacity(for: length) {
      requestBytes += length
      arriving[call] = Arriving(message: message, length: length)
    } else {
      message.forget()
      arriving[call] = Arriving(isRefused: true, message: message, length: 0)
      refuse(call)
    }
  }

  func arrived(_ call: UInt64, piece: [UInt8]) throws(LinkFault) {
    guard arriving[call] != nil else { throw LinkFault(reason: "a continuation frame without a start frame") }
    let isRefused = arriving[call]!.isRefused
    if isRefused { try arriving[call]!.message.drop(piece.count) } else { try arriving[call]!.message.add(piece) }
    guard arriving[call]!.message.missing == 0 else { return }
    let message = arriving.removeValue(forKey: call)!.message
    if !isRefused { try serve(call, message.bytes) }
  }

  private func checkIsNew(_ call: UInt64) throws(LinkFault) {
    guard serving[call] == nil, arriving[call] == nil else {
      throw LinkFault(reason: "a duplicate call number")
    }
  }

  private func hasCapacity(for bytes: Int) -> Bool {
    running + arriving.count < limits.serving && requestBytes + bytes <= limits.requestBytes
      && outbox.answerBytes <= limits.answerBytes
  }

  private func refuse(_ call: UInt64) { post(.refusal, call: call, [Frame.Refusal.overloaded.rawValue]) }

  private func serve(_ call: UInt64, _ message: [UInt8]) throws(LinkFault) {
    guard let channel = message.first.flatMap(LinkChannel.init(rawValue:)) else {
      throw LinkFault(reason: "a request on an unknown channel")
    }
    running += 1
    serving[call] = Task(executorPreference: loop) { await self.carryOut(call, channel, message) }
  }

  private func carryOut(_ call: UInt64, _ channel: LinkChannel, _ message: [UInt8]) async {
    let answer = try? await server(channel, message)
    running -= 1
    requestBytes -= message.count
    // Send no response if the call was cancelled or the link ended.
    guard serving.removeValue(forKey: call) != nil else { return }
    if let answer, answer.count <= Frame.maximumMessageBytes {
      send(.answer(call), answer)
    } else {
      post(.refusal, call: call, [(answer == nil ? Frame.Refusal.failed : .tooBig).rawValue])
    }
    progressRetirement()
  }

  /// The peer no longer waits for an answer.
  func cancelled(_ call: UInt64) {
    if let request = arriving.removeValue(forKey: call) { requestBytes -= request.length }
    serving.removeValue(forKey: call)?.cancel()
    _ = outbox.remove(.answer(call))
    progressRetirement()
  }
}
